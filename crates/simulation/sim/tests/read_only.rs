//! Ensembles whose members enter read-only mode soon after they lose their quorum.

use crate::campaign;
use broadcast::EngineKind;
use sim::ensemble_options_for;

#[test]
#[ignore = "long"]
fn read_only_members_serve_only_whole_transactions() {
    for engine in EngineKind::ALL {
        let coverage = campaign(0..100, 50, |seed| {
            let mut options = ensemble_options_for(engine, seed);
            if let Some(ensemble) = &mut options.ensemble {
                ensemble.read_only_after = Some(options.tick / 10);
            }
            options
        });
        assert!(coverage.read_only_sessions > 100, "{engine}: {coverage}");
    }
}
