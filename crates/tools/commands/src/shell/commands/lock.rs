//! The command that shows who holds a lock.

use crate::shell::command::ParsedLine;
use crate::shell::failure::{CommandFailure, PathContext};
use crate::shell::show::print_result;
use crate::shell::state::Shell;
use base::WallTime;

/// Prints a line for each contender: whether it holds the lock or is waiting, since when, and its
/// owner text.
pub(crate) async fn print_lock_contenders(
    shell: &mut Shell,
    parsed: &ParsedLine,
) -> Result<(), CommandFailure> {
    let path = parsed.path_argument(0);
    let contenders = shell.client()?.lock(path).contenders().await.at_path(path)?;
    for contender in contenders {
        let state = if contender.holds { "holds" } else { "waits" };
        let since = member_status::java_date(WallTime(contender.since_ms));
        let owner = String::from_utf8_lossy(&contender.owner);
        let token = contender.token;
        print_result(&format!(
            "{state} since {since}  token {token}  {owner:?}  {}",
            contender.path
        ));
    }
    Ok(())
}
