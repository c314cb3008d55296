//! Flow control: how members share the network's capacity.

use super::ms;
use super::world::World;

/// The largest number of bytes that all members together have sent in one rotation.
fn most(world: &World, members: usize) -> usize {
    world.visits.windows(members).map(|visits| visits.iter().sum()).max().unwrap_or(0)
}

#[test]
fn flooding_member_respects_the_window_and_does_not_starve_others() {
    for (flooding, other) in [(0, 1), (1, 0), (2, 1)] {
        let mut world = World::together(3, 1);
        world.visits.clear();
        world.send(flooding, 30_000, 1000);
        world.run(ms(5));
        for size in [0, 10, 1000, 100_000] {
            let names = world.send(other, 1, size);
            world.run(ms(3));
            assert!(world.judge.has(other, &names), "{size} bytes wait at {other}");
        }
        assert!(world.member(flooding).backlog() > 1_000_000, "it still floods the ring");
        let limit = world.limits.window + 3 * world.limits.datagram;
        let most = most(&world, 3);
        assert!((limit / 2..=limit).contains(&most), "{most} bytes in a rotation");
    }
}

#[test]
fn busy_members_share_the_whole_window_equally() {
    let mut world = World::together(3, 1);
    world.visits.clear();
    let names: Vec<_> = [0, 2].map(|node| world.send(node, 20_000, 1000)).into();
    world.run(ms(20));
    let [first, second] = [0, 1].map(|at: usize| world.judge.count(1, &names[at]));
    assert!(first > 1000 && first.abs_diff(second) * 10 < first, "{first} and {second}");
    let rotations = world.visits.len() / 3;
    let sent = world.visits.iter().sum::<usize>() / rotations;
    assert!(sent > world.limits.window * 8 / 10, "{sent} bytes in a rotation of {rotations}");
}
