//! Writes the results of this agent's checks into their records.

use super::Registry;
use crate::contract::Output;
use crate::limits::RegistrationError;
use crate::model::{Check, RecordKey, RecordValue, Status, truncate_output};
use base::{Time, WallTime};

/// A check result.
#[derive(Clone, Copy, Debug)]
pub struct CheckReport<'a> {
    /// The host that the check is registered on.
    pub node: &'a str,
    /// The check's ID.
    pub check: &'a str,
    /// The resulting status.
    pub status: Status,
    /// The check's output, which is truncated to [`OUTPUT_MAX`](crate::model::OUTPUT_MAX).
    pub output: &'a str,
    /// When the check ran. For display only.
    pub at: WallTime,
}

impl Registry {
    /// Records a check result. A status change is gossiped immediately, and so is the first output
    /// after a registration. Later outputs are gossiped after
    /// [`Config::output_delay_max`](crate::Config::output_delay_max).
    ///
    /// # Errors
    /// If this agent has no such check.
    pub fn report_check(
        &mut self,
        now: Time,
        check_report: CheckReport<'_>,
        out: &mut Vec<Output>,
    ) -> Result<(), RegistrationError> {
        let key = RecordKey::Check(check_report.node.to_owned(), check_report.check.to_owned());
        let Some(RecordValue::Check(old)) = self.own_record(&key) else {
            return Err(RegistrationError::Unknown(key.to_string()));
        };
        let output = truncate_output(check_report.output).to_owned();
        let check = if old.status != check_report.status {
            let since_ms = u64::try_from(check_report.at.0).unwrap_or(0);
            Check { status: check_report.status, output, since_ms, ..old }
        } else if old.output == output {
            return Ok(());
        } else if self.provider.has_written_output(&key) {
            let until = now + self.replica.config().output_delay_max;
            self.provider.delay_output(key, Check { output, ..old }, until);
            return Ok(());
        } else {
            Check { output, ..old }
        };
        self.write_check_results(now, vec![(key, RecordValue::Check(check))], out)
    }

    pub(super) fn write_check_results(
        &mut self,
        now: Time,
        results: Vec<(RecordKey, RecordValue)>,
        out: &mut Vec<Output>,
    ) -> Result<(), RegistrationError> {
        self.register(now, &results, out)?;
        for (key, value) in results {
            if matches!(value, RecordValue::Check(check) if !check.output.is_empty()) {
                self.provider.mark_output_written(key);
            }
        }
        Ok(())
    }
}
