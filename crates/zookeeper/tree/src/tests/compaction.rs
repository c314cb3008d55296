//! Tests that compaction frees memory, and changes nothing else.

use super::model::{Kind, dump};
use super::{apply, create_as, delete, set, tree};
use base::Rng;

#[test]
fn one_pass_frees_what_scattered_deletes_have_left() {
    let mut tree = tree();
    // The empty znodes share chunks with the root, whose handle a free record also has.
    for n in 0..27_000 {
        let data = vec![n as u8; [0, 100, 1000][n % 3]];
        apply(&mut tree, 1, &create_as(Kind::Plain, &format!("/{n}"), Some(&data)));
    }
    assert_eq!(tree.reclaimable_bytes(), 0);
    for n in (0..27_000).filter(|n| n % 4 != 0) {
        apply(&mut tree, 2, &delete(&format!("/{n}")));
    }
    assert!(tree.reclaimable_bytes() > 7_300_000);
    let before = dump(&tree);
    while tree.compact_next_nodes() {}
    assert_eq!(tree.reclaimable_bytes(), 0);
    assert_eq!(dump(&tree), before);
}

#[test]
fn writes_between_the_steps_give_the_same_tree() {
    for seed in 0..8 {
        let (mut rng, mut compacted, mut plain) = (Rng::new(seed), tree(), tree());
        for zxid in 1..6000 {
            let path = format!("/{}", rng.below(1000));
            // The usual size changes, so that chunks of the earlier size become sparse.
            let size = [3000, 1500, 5000, 0, 2000, 3900, 9][(zxid / 1000 + rng.below(2)) as usize];
            let data = vec![zxid as u8; size];
            let op = match rng.below(4) {
                0 => delete(&path),
                1 => set(&path, &data),
                2 => create_as(Kind::Ephemeral, &path, Some(&data)),
                _ => create_as(Kind::Plain, &path, Some(&data)),
            };
            apply(&mut compacted, zxid as i64, &op);
            apply(&mut plain, zxid as i64, &op);
            if rng.below(20) == 0 {
                compacted.compact_next_nodes();
            }
        }
        assert_eq!(dump(&compacted), dump(&plain), "seed {seed}");
        assert!(compacted.reclaimable_bytes() < plain.reclaimable_bytes(), "seed {seed}");
    }
}
