//! Runs a program against two servers at once, and finds the first difference.

use crate::allowed_differences::{AllowedDifference, applicable_rules, lines_match};
use crate::coverage::Coverage;
use crate::play::{Transcript, run_program};
use crate::program::Program;
use crate::servers::{Config, Server, ServerKind};
use anyhow::Result;
use std::fmt;
use std::thread;

/// Two servers that get the same requests, so that their trees and counters stay equal.
#[derive(Debug)]
pub struct ServerPair {
    /// The server that is correct by definition. It is ZooKeeper, except in tests of the comparison
    /// itself.
    pub reference: Server,
    /// The server under test.
    pub subject: Server,
}

/// The first difference between two servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Divergence {
    /// The index of the step in which the servers differ. It equals the number of steps if only the
    /// final trees differ.
    pub step: usize,
    /// What the reference's clients saw in that step.
    pub reference: Vec<String>,
    /// What the clients of the server under test saw.
    pub subject: Vec<String>,
    /// Whether both servers ran the whole program in spite of the difference.
    pub complete: bool,
}

impl ServerPair {
    /// Starts two servers on empty directories.
    ///
    /// # Errors
    /// If one of them does not start.
    pub fn start(kinds: &(ServerKind, ServerKind), config: &Config) -> Result<ServerPair> {
        let (reference, subject) = kinds.clone();
        thread::scope(|scope| {
            let subject = scope.spawn(|| Server::start(subject, config.clone()));
            let reference = Server::start(reference, config.clone());
            let subject = subject.join().expect("starting a server does not panic");
            Ok(ServerPair { reference: reference?, subject: subject? })
        })
    }

    /// Runs a program on both servers. The returned coverage counts what happened on the reference.
    pub fn run(&mut self, program: &Program) -> (Option<Divergence>, Coverage) {
        let rules = applicable_rules(self.reference.kind(), self.subject.kind());
        let (reference, subject) = (&mut self.reference, &mut self.subject);
        let ((left, coverage), (right, _)) = thread::scope(|scope| {
            let right = scope.spawn(|| run_program(subject, program));
            (run_program(reference, program), right.join().expect("playing does not panic"))
        });
        (first_divergence(&left, &right, &rules), coverage)
    }
}

fn first_divergence(
    left: &Transcript,
    right: &Transcript,
    rules: &[&AllowedDifference],
) -> Option<Divergence> {
    let agree = |a: &[String], b: &[String]| {
        let equal = |a: &[String], b: &[String]| {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| lines_match(a, b, rules))
        };
        equal(a, b) || equal(&sort_session_end_events(a), &sort_session_end_events(b))
    };
    let steps = left.steps.len().max(right.steps.len());
    let lines = |transcript: &Transcript, step: usize| {
        transcript.steps.get(step).cloned().unwrap_or_default()
    };
    let complete = left.failure.is_none() && right.failure.is_none();
    for step in 0..steps {
        let (a, b) = (lines(left, step), lines(right, step));
        if !agree(&a, &b) {
            return Some(Divergence { step, reference: a, subject: b, complete });
        }
    }
    if complete {
        return None;
    }
    let (a, b) = (left.failure.clone(), right.failure.clone());
    // A server failure is reported even if the other server has failed too.
    let line = |failure: Option<String>| vec![failure.unwrap_or_else(|| "goes on".to_owned())];
    Some(Divergence { step: steps, reference: line(a), subject: line(b), complete })
}

/// Sorts the events that are caused by the end of a session. This is needed because the reference
/// deletes the session's ephemeral nodes in hash table order.
fn sort_session_end_events(lines: &[String]) -> Vec<String> {
    let mut lines = lines.to_vec();
    if lines.iter().any(|line| line.contains(": close_session ")) {
        for run in lines.chunk_by_mut(|a, b| event_of(a).is_some() && event_of(a) == event_of(b)) {
            run.sort();
        }
    }
    lines
}

/// The client and the zxid of the event that a line shows.
fn event_of(line: &str) -> Option<(&str, &str)> {
    let (client, event) = line.split_once(": event ")?;
    Some((client, event.split(' ').find(|word| word.starts_with("zxid="))?))
}

/// How many equal lines a report shows before the first difference.
const CONTEXT_LINES: usize = 4;
/// How many lines per server a report shows, starting at the first difference.
const DIFFERING_LINES_SHOWN: usize = 12;

impl fmt::Display for Divergence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let equal = self.reference.iter().zip(&self.subject).take_while(|(a, b)| a == b).count();
        let start = equal.saturating_sub(CONTEXT_LINES);
        writeln!(f, "they differ in step {}", self.step)?;
        for line in &self.reference[start..equal] {
            writeln!(f, "        both  {line}")?;
        }
        for line in self.reference[equal..].iter().take(DIFFERING_LINES_SHOWN) {
            writeln!(f, "   reference  {line}")?;
        }
        for line in self.subject[equal..].iter().take(DIFFERING_LINES_SHOWN) {
            writeln!(f, "     subject  {line}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::first_divergence;
    use crate::play::Transcript;

    fn transcript(steps: &[&[&str]]) -> Transcript {
        let lines = |step: &&[&str]| step.iter().map(|line| (*line).to_owned()).collect();
        Transcript { steps: steps.iter().map(lines).collect(), failure: None }
    }

    #[test]
    fn the_first_difference_is_found() {
        let left = transcript(&[&["a"], &["b", "c"], &["d"]]);
        let right = transcript(&[&["a"], &["b", "x"], &["y"]]);
        let found = first_divergence(&left, &right, &[]).unwrap();
        assert_eq!((found.step, found.subject[1].as_str()), (1, "x"));
        assert_eq!(first_divergence(&left, &left, &[]), None);
    }

    #[test]
    fn a_missing_line_a_missing_step_and_a_failure_are_differences() {
        let left = transcript(&[&["a"], &["b"]]);
        assert!(first_divergence(&left, &transcript(&[&["a"]]), &[]).is_some());
        assert!(first_divergence(&left, &transcript(&[&["a"], &[]]), &[]).is_some());
        let failed = Transcript { failure: Some("gone".to_owned()), ..left.clone() };
        assert!(first_divergence(&left, &failed, &[]).is_some());
    }
}
