//! The command that shows who holds a lock.

use crate::shell::command::Parsed;
use crate::shell::failure::{About, Failure};
use crate::shell::show::say;
use crate::shell::state::Shell;
use base::WallTime;

/// Prints a line for each contender: whether it holds the lock or is waiting, since when, and its
/// owner text.
pub(crate) async fn locks(shell: &mut Shell, parsed: &Parsed) -> Result<(), Failure> {
    let path = parsed.path(0);
    let contenders = shell.client()?.lock(path).contenders().await.about(path)?;
    for contender in contenders {
        let state = if contender.holds { "holds" } else { "waits" };
        let since = four_letter_words::java_date(WallTime(contender.since_ms));
        let owner = String::from_utf8_lossy(&contender.owner);
        let token = contender.token;
        say(&format!("{state} since {since}  token {token}  {owner:?}  {}", contender.path));
    }
    Ok(())
}
