//! Tests of the send queue and its spools, with real files.

use super::{LinkSendQueue, SendQueueItem, SendQueueLimits, write_until_blocked};
use crate::peers::tests::links::{PatternSource, pattern};
use base::Rng;
use bytes::Bytes;
use std::io;
use std::path::Path;
use std::task::{Poll, Waker};
use std::time::Instant;

fn frames(texts: &[&'static str]) -> Vec<Bytes> {
    texts.iter().map(|text| Bytes::from_static(text.as_bytes())).collect()
}

fn queue_in(directory: &Path, memory_bytes: usize) -> LinkSendQueue {
    LinkSendQueue::new(SendQueueLimits { memory_bytes, directory: directory.to_owned() })
}

/// Takes `size` bytes or all that there are, `step` bytes at a time.
fn take(queue: &mut LinkSendQueue, size: usize, step: usize) -> Result<Vec<u8>, String> {
    let mut all = Vec::new();
    while all.len() < size {
        let Poll::Ready(next) = queue.poll_next_write(Waker::noop()) else {
            std::thread::yield_now();
            continue;
        };
        let Some(first) = next?.into_iter().next() else { break };
        let size = step.min(first.len()).min(size - all.len());
        all.extend_from_slice(&first[..size]);
        queue.consume(size);
    }
    Ok(all)
}

#[test]
fn order_is_preserved_across_memory_files_and_snapshots() {
    let directory = tempfile::tempdir().unwrap();
    for seed in 0..20 {
        let mut rng = Rng::new(seed);
        let mut queue = queue_in(directory.path(), *rng.pick(&[0, 1000, 1 << 20]));
        let (mut pushed, mut taken) = (0, 0);
        for _ in 0..30 {
            let size = 1 + rng.below(1 << 19) as usize;
            match rng.below(6) {
                0 => {
                    let mut source = PatternSource::new(pushed, pushed + 3 * size);
                    source.holds_memory = rng.below(2) == 0;
                    queue.push_source(Box::new(source)).unwrap();
                    pushed += 3 * size;
                }
                1 | 2 => {
                    let bytes = take(&mut queue, size, 1 + size / 7).unwrap();
                    assert!(bytes == pattern(taken, bytes.len()), "seed {seed}, at {taken}");
                    taken += bytes.len();
                }
                _ => {
                    queue.push([pattern(pushed, size).into()].into_iter()).unwrap();
                    queue.push_timing_mark(Instant::now());
                    pushed += size;
                }
            }
            let remaining = queue.bulk_progress().map(|it| it.remaining as usize);
            assert!(remaining.is_none_or(|it| it == pushed - taken), "seed {seed}");
        }
        let rest = take(&mut queue, usize::MAX, usize::MAX).unwrap();
        assert!(rest == pattern(taken, pushed - taken), "seed {seed}");
        assert!(queue.is_empty() && queue.size == 0 && queue.bulk_progress().is_none());
    }
    assert_eq!(directory.path().read_dir().unwrap().count(), 0, "the files have no names");
}

#[test]
fn frames_beyond_the_limit_leave_the_queue_in_memory() {
    let directory = tempfile::tempdir().unwrap();
    let mut queue = queue_in(directory.path(), 10_000);
    (0..1000).for_each(|n| queue.push([pattern(n * 1000, 1000).into()].into_iter()).unwrap());
    assert!(queue.size <= 11_000, "{}", queue.size);
    assert!(matches!(queue.pieces.back(), Some(SendQueueItem::Backlog(_))));
    assert!(take(&mut queue, usize::MAX, usize::MAX).unwrap() == pattern(0, 1_000_000));
}

#[test]
fn backlog_that_the_disk_refuses_ends_the_link_and_a_snapshot_needs_no_disk() {
    let mut queue = queue_in(Path::new("/nonexistent"), 0);
    queue.push_source(Box::new(PatternSource::new(0, 5 << 20))).unwrap();
    assert!(take(&mut queue, usize::MAX, usize::MAX).unwrap() == pattern(0, 5 << 20));
    (0..2).for_each(|_| queue.push([pattern(0, 1 << 20).into()].into_iter()).unwrap_or_default());
    let reason = loop {
        match queue.push(std::iter::empty()) {
            Ok(()) => std::thread::yield_now(),
            Err(reason) => break reason,
        }
    };
    assert!(reason.starts_with("cannot keep the backlog of the peer on disk"), "{reason}");
}

#[test]
fn a_mark_is_reached_when_all_before_it_is_written_and_writes_nothing() {
    let mut queue = LinkSendQueue::default();
    queue.push_timing_mark(Instant::now()); // the queue is empty
    assert!(queue.is_empty());
    queue.push(frames(&["ab"]).into_iter()).unwrap();
    queue.push_timing_mark(Instant::now());
    queue.push_source(Box::new(PatternSource::new(0, 1))).unwrap();
    queue.push_timing_mark(Instant::now());
    queue.push(frames(&["c", "d"]).into_iter()).unwrap();
    queue.consume(1);
    assert_eq!(queue.take_wait_times().len(), 0);
    queue.consume(1);
    assert_eq!(queue.take_wait_times().len(), 1);
    assert_eq!(take(&mut queue, usize::MAX, 1).unwrap()[1..], *b"cd");
    assert_eq!(queue.take_wait_times().len(), 1);
    for text in ["e", "f"] {
        queue.push(frames(&[text]).into_iter()).unwrap();
        queue.push_timing_mark(Instant::now());
    }
    assert_eq!(take(&mut queue, usize::MAX, 2).unwrap(), b"ef");
    assert_eq!(queue.take_wait_times().len(), 2);
}

#[test]
fn partial_write_resumes_until_the_socket_is_full() {
    for (cut, room) in [(1, 100), (3, 100), (100, 100), (2, 4), (3, 0)] {
        let mut taken = Vec::new();
        let written = write_until_blocked(&frames(&["ab", "cde", "f"]), |slices| {
            if taken.len() >= room {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            let all: Vec<u8> = slices.iter().flat_map(|slice| slice.to_vec()).collect();
            let size = cut.min(all.len());
            taken.extend_from_slice(&all[..size]);
            Ok(size)
        });
        assert_eq!(written.unwrap(), taken.len());
        assert_eq!(taken, b"abcdef"[..taken.len()]);
        assert!(taken.len() == 6 || taken.len() == room, "{cut} {room}");
    }
}
