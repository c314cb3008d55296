//! Compares the estimated memory of watches with what the allocator has handed out.

use allocator::meter::heap_size_of;
use base::ConnectionId;
use keeper::{WatchTable, total_watch_memory};
use wire::EventType;

fn path(number: u32) -> String {
    format!("/service/instance-{number:09}")
}

fn connection(slot: u32) -> ConnectionId {
    ConnectionId { slot, generation: 1 }
}

/// Each of `paths` paths gets `sharers` watchers, which are `stride` apart among `connections`.
#[derive(Clone, Copy, Debug)]
struct Shape {
    paths: u32,
    sharers: u32,
    stride: u32,
    connections: u32,
}

fn table_of(shape: Shape) -> WatchTable {
    let mut table = WatchTable::default();
    for number in 0..shape.paths {
        let path = path(number);
        for sharer in 0..shape.sharers {
            table.watch_data(
                connection((number + sharer * shape.stride) % shape.connections),
                &path,
            );
        }
    }
    table
}

#[test]
fn the_estimate_covers_the_memory_and_wastes_less_than_half_of_it() {
    for (paths, sharers, stride, connections) in [
        (60_000, 1, 0, 1),
        (57_345, 1, 0, 1), // the index has just doubled
        (60_000, 1, 0, 1000),
        (10_000, 1, 0, 10_000),
        (40_000, 2, 1, 2),
        (40_000, 3, 331, 1000),
        (10_000, 15, 67, 1000),
        (1000, 1000, 1, 1000),
        (1, 10_000, 1, 10_000),
    ] {
        let shape = Shape { paths, sharers, stride, connections };
        let table = table_of(shape);
        let usage = table.total_usage();
        let actual = heap_size_of(table);
        assert!((actual..actual * 3 / 2).contains(&usage.bytes), "{shape:?} {usage:?} {actual}");
        let path_bytes = paths as usize * path(0).len();
        let bounds =
            total_watch_memory(paths as usize, path_bytes, usage.count, connections as usize);
        assert!(bounds.contains(&usage.bytes), "{shape:?} {usage:?} {bounds:?}");
    }
}

#[test]
fn a_watch_that_many_clients_share_takes_about_a_byte() {
    let shape = Shape { paths: 1000, sharers: 1000, stride: 1, connections: 1000 };
    let actual = heap_size_of(table_of(shape));
    assert!(actual < 2_000_000, "{actual}");
}

#[test]
fn a_few_survivors_do_not_keep_the_memory_of_a_runaway_client() {
    let mut table = table_of(Shape { paths: 200_000, sharers: 1, stride: 0, connections: 1 });
    table.watch_data(connection(1), "/late");
    table.triggered(EventType::NodeDeleted, &path(0));
    table.remove_connection(connection(0));
    assert_eq!(table.count(), 1);
    let actual = heap_size_of(table);
    assert!(actual < 300_000, "{actual}");
}
