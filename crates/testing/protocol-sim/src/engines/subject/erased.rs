//! A type-erased subject, so that the simulator is compiled once and not once for each engine.

use super::{AnyEngine, Properties, Subject};
use crate::engines::disk::Durable;
use base::{NodeId, Rng, Time};
use broadcast::Output;
use std::ops::Deref;
use std::rc::Rc;

/// Any subject. It dereferences to the methods of [`Subject`] that create nothing.
pub(crate) struct AnySubject {
    pub(crate) properties: Properties,
    subject: Rc<dyn Subject>,
    /// See [`Subject::recover`].
    pub(crate) recover: Box<Recover>,
}

type Recover = dyn Fn(NodeId, &Durable, Time, &mut Rng, &mut Vec<Output>) -> AnyEngine;

impl AnySubject {
    pub(crate) fn new<S: Subject>(subject: S) -> AnySubject {
        let subject = Rc::new(subject);
        AnySubject {
            properties: S::properties(),
            subject: subject.clone(),
            recover: Box::new(move |node, durable, now, rng, out| {
                Box::new(S::recover(&subject, node, durable, now, rng, out))
            }),
        }
    }
}

impl Deref for AnySubject {
    type Target = dyn Subject;

    fn deref(&self) -> &dyn Subject {
        &*self.subject
    }
}
