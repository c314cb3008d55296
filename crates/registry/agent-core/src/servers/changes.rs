//! Reconfigurations. The host reads the current lines from the ensemble, applies a change
//! to them, and writes the result on the condition that their version is still the same.

use super::facts::KnownServer;
use super::lines::{ServerLine, ServerLines};

/// A change that a server or an operator asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberChange {
    /// Adds a server without a vote. It claims one when it has caught up.
    Add {
        /// The server's name.
        name: String,
        /// A number from the ensemble that grows with each attempt to add a server.
        count: i64,
    },
    /// Gives a member that serves a vote, and its server's name.
    Claim {
        /// The member.
        id: i64,
        /// The name under which its server runs.
        name: String,
    },
    /// Removes the member with this id, at an operator's request.
    Remove(i64),
    /// Removes the member with this name at an operator's request, unless it runs under a new one.
    RemoveNamed(String),
    /// Removes a member whose server is dead.
    RemoveDead {
        /// The member.
        id: i64,
        /// The version of the lines in which it is dispensable. A deposed leader has old ones.
        version: i64,
    },
}

impl MemberChange {
    /// The lines after this change, with the version of `current`. `None` if there is nothing to
    /// do.
    ///
    /// # Errors
    /// Why the change is impossible.
    pub fn apply(
        &self,
        current: &ServerLines,
        servers: &[KnownServer],
    ) -> Result<Option<ServerLines>, &'static str> {
        let mut next = current.clone();
        match self {
            MemberChange::Add { name, count } => add_observer(&mut next, name, *count)?,
            MemberChange::Claim { id, name } => claim_line(&mut next, *id, name, servers),
            MemberChange::Remove(id) => next.members.retain(|line| line.id != *id),
            MemberChange::RemoveNamed(name) => next
                .members
                .retain(|line| line.name != *name || line.other_holder(name, servers).is_some()),
            MemberChange::RemoveDead { id, version } => {
                if *version == current.version {
                    next.members.retain(|line| line.id != *id || line.has_live_server(servers));
                }
            }
        }
        if next.voters().next().is_none() {
            return Err("the only voter cannot be removed");
        }
        Ok(if next == *current { None } else { Some(next) })
    }
}

/// Ids go round, so that a removed server that returns finds no other one under its id.
fn add_observer(lines: &mut ServerLines, name: &str, count: i64) -> Result<(), &'static str> {
    if lines.named(name).is_some() {
        return Ok(());
    }
    let mut ids = (0..MEMBER_ID_MAX).map(|step| (FOUNDERS_MAX + count + step) % MEMBER_ID_MAX + 1);
    let id = ids.find(|id| lines.with_id(*id).is_none()).ok_or("there are too many servers")?;
    lines.members.push(ServerLine { id, name: name.to_owned(), is_voter: false });
    lines.members.sort_by_key(|line| line.id);
    Ok(())
}

/// Another member with that name gets the old one in exchange, because names are unique.
fn claim_line(lines: &mut ServerLines, id: i64, name: &str, servers: &[KnownServer]) {
    let Some(own) = lines.with_id(id).cloned() else { return };
    if own.name != name && own.other_holder(name, servers).is_some() {
        return;
    }
    for line in &mut lines.members {
        if line.id == id {
            *line = ServerLine { id, name: name.to_owned(), is_voter: true };
        } else if line.name == name {
            line.name.clone_from(&own.name);
        }
    }
}

/// A session's id has 8 bits for its member.
const MEMBER_ID_MAX: i64 = 255;
/// The first added server gets an id above those of any usual number of founders.
const FOUNDERS_MAX: i64 = 8;
