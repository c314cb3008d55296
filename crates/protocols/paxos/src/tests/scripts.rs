//! Golden transcripts. `docs/protocols/engines.md` explains their format.

use super::harness::Setup;
use std::path::Path;

#[test]
fn transcripts_match() {
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    sim_kit::cluster::scripts::check_scripts::<Setup>(&scripts);
}
