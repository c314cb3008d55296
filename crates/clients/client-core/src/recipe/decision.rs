//! A write-once value: the first value that any client proposes is decided for all clients.
//!
//! The value is the data of a znode whose ACL allows reads by all clients and forbids changes. A
//! proposer reads the znode and creates it if it does not exist. The proposer reads again if
//! another client won the race or the reply was lost.
//!
//! Guarantee: the result was the znode's data at some point during the call, and later calls return
//! the same result unless the znode is deleted.

use super::flow::{Flow, Link};
use super::{Loss, News, Recipe};
use crate::{Error, Mode, Op, Reply, Request};
use bytes::Bytes;
use wire::{Acl, ErrorCode, perms};

/// A proposal for the value of a znode.
#[derive(Clone, Debug)]
pub struct Decision {
    /// The path of the znode.
    pub path: String,
    /// The proposed value. It becomes the decided value, unless another value was decided first.
    pub value: Bytes,
}

/// If this many replies are lost and the znode still does not exist, the recipe assumes that the
/// value is too large for the servers. A server closes the connection when a request exceeds its
/// size limit, so without this limit the recipe would retry forever.
const LOST_MAX: u32 = 10;

impl Decision {
    /// The recipe that proposes the value and reports the decided one.
    #[must_use]
    pub fn recipe(self) -> impl Recipe + 'static {
        Flow::new(|link| async move { self.decide(&link).await.unwrap_or_else(News::Failed) })
    }

    async fn decide(&self, link: &Link) -> Result<News, Loss> {
        let folder = self.path.rsplit_once('/').map_or("", |(folder, _)| folder);
        let mut lost = 0;
        while !link.is_stopped() {
            match self.look(link).await {
                Ok(Some((acl, value))) if is_fixed(&acl) => return Ok(News::Decided(value)),
                Ok(Some(_)) => {
                    return self.unfit("the node is writable, so it is not a decided value");
                }
                Ok(None) => {}
                Err(Error::ConnectionLost) => continue,
                Err(error) => return Err(error.into()),
            }
            let create =
                Op::create(self.path.clone(), &self.value, &Acl::read_only(), Mode::Persistent);
            match link.write(create).await {
                Ok(_) => return Ok(News::Decided(self.value.clone())),
                Err(Error::Refused(ErrorCode::NodeExists)) => {}
                Err(Error::Unknown) if lost < LOST_MAX => lost += 1,
                Err(Error::Unknown) => {
                    return self
                        .unfit("no server accepted the value: it may exceed their size limit");
                }
                Err(Error::Refused(ErrorCode::NoNode)) if !folder.is_empty() => {
                    link.ensure_path(folder, &Bytes::new(), &Acl::open()).await?;
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(News::Left)
    }

    /// Reads the ACL and the data of the znode in one round trip; `None` if it does not exist.
    async fn look(&self, link: &Link) -> Result<Option<(Vec<Acl>, Bytes)>, Error> {
        loop {
            let path = || self.path.clone();
            let sync = link.ask(Request::Sync { path: path() });
            // Read the ACL first. If the ACL is read-only, the data cannot change any more, so the
            // next read returns the final value.
            let acl = link.ask(Request::GetAcl { path: path() });
            let data = link.ask(Request::GetData { path: path(), watch: None });
            let (sync, acl, data) = (sync.await, acl.await, data.await);
            match sync.and(acl).and_then(|acl| Ok((acl, data?))) {
                Ok((Reply::Acl(acl, node), Reply::Data(data, stat))) => {
                    // A different czxid means that the znode was replaced between the two reads.
                    if node.czxid == stat.czxid {
                        return Ok(Some((acl, data.unwrap_or_default())));
                    }
                }
                Ok(_) => return Err(Error::BadReply),
                Err(Error::Refused(ErrorCode::NoNode)) => return Ok(None),
                Err(error) => return Err(error),
            }
        }
    }

    fn unfit(&self, why: &str) -> Result<News, Loss> {
        Err(Loss::Unfit { path: self.path.clone(), why: why.to_owned() })
    }
}

fn is_fixed(acl: &[Acl]) -> bool {
    acl.iter().all(|entry| entry.perms & (perms::WRITE | perms::ADMIN) == 0)
}

#[cfg(test)]
mod tests {
    use super::{Decision, LOST_MAX, is_fixed};
    use crate::recipe::harness::{Harness, Node, Scenario, run};
    use crate::recipe::{Fact, Loss, News, Recipe, Step};
    use crate::{Error, Request};
    use wire::ErrorCode;

    const PATH: &str = "/a/value";

    /// A scenario in which each client proposes a new value every time. An operator deletes the
    /// znode, or replaces it with an ordinary one.
    struct Once;

    impl Scenario for Once {
        const PATIENCE: u64 = 10;

        fn begin(harness: &mut Harness<Once>, _: usize) -> Box<dyn Recipe> {
            let value = harness.random().to_string().into();
            Box::new(Decision { path: PATH.to_owned(), value }.recipe())
        }

        #[allow(clippy::wildcard_enum_match_arm)] // other updates concern no znode
        fn told(harness: &mut Harness<Once>, at: usize, news: &News) {
            let was_there = |is_wanted: &dyn Fn(&Node) -> bool| {
                harness.since_begin(at).filter_map(|tree| tree.get(PATH)).any(is_wanted)
            };
            match news {
                News::Decided(value) => {
                    let holds =
                        |node: &Node| is_fixed(&node.acl) && node.data.as_ref() == Some(value);
                    assert!(was_there(&holds), "client {at} is told a value that did not hold");
                    harness.marks.done += 1;
                }
                News::Failed(Loss::Unfit { why, .. }) => {
                    assert!(was_there(&|node| !is_fixed(&node.acl)), "{why}");
                    harness.marks.held += 1;
                }
                News::Failed(loss) => assert_eq!(*loss, Loss::Error(Error::SessionExpired)),
                _ => {}
            }
        }

        fn meddle(harness: &mut Harness<Once>) {
            harness.delete(PATH);
            if harness.rng.one_in(4) {
                harness.create(PATH);
            }
        }

        fn is_done(_: &Harness<Once>, _: usize) -> bool {
            false
        }
    }

    #[test]
    fn every_proposer_learns_the_decided_value() {
        let marks = run(1000, 1000, || Once);
        let reached = [marks.done, marks.held, marks.stopped, marks.unknown];
        assert!(reached.iter().all(|mark| *mark > 200), "{marks:?}");
    }

    /// A server closes the connection on a request above its size limit.
    #[test]
    fn an_oversized_value_fails_after_limited_retries() {
        let decision = Decision { path: "/a".to_owned(), value: vec![0; 1000].into() };
        let mut recipe = decision.recipe();
        let (mut steps, mut creates) = (Vec::new(), 0);
        recipe.handle(Fact::Begun, &mut steps);
        let last = loop {
            let step = steps.remove(0);
            let Step::Ask(n, request) = step else { break step };
            let is_create = matches!(request, Request::Write(_));
            creates += u32::from(is_create);
            let error = if is_create { Error::Unknown } else { Error::Refused(ErrorCode::NoNode) };
            recipe.handle(Fact::Answered(n, Err(error)), &mut steps);
        };
        assert!(matches!(last, Step::Tell(News::Failed(Loss::Unfit { .. }))), "{last:?}");
        assert_eq!(creates, LOST_MAX + 1);
    }
}
