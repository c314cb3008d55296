//! Runs `quorate migrate` for members that are down.

use crate::ensemble::Ensemble;
use crate::servers::quorate_command;
use anyhow::{Result, bail};

impl Ensemble {
    /// Runs the command for a member that is down and has run before. On the command line, `flags`
    /// come after the path of the member's `zoo.cfg`. Returns what the command prints.
    ///
    /// # Errors
    /// The output of the command, if it fails.
    pub fn migrate(&self, n: usize, flags: &[&str]) -> Result<String> {
        // An earlier start of the member left its `zoo.cfg` next to its data directory.
        let file = self.data_directory(n).with_extension("cfg");
        let output = quorate_command("migrate")?.arg(file).args(flags).output()?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if !output.status.success() {
            bail!("member {}: {}: {}", n + 1, output.status, text(&output.stderr));
        }
        Ok(text(&output.stdout))
    }

    /// Runs the command, expects it to refuse, and returns the reason.
    ///
    /// # Errors
    /// If the command succeeds.
    pub fn expect_migration_refusal(&self, n: usize, flags: &[&str]) -> Result<String> {
        match self.migrate(n, flags) {
            Ok(printed) => bail!("member {} is moved: {printed}", n + 1),
            Err(why) => Ok(why.to_string()),
        }
    }
}
