//! The verdict in the form that the web console shows. The page gets these types as JSON, with times
//! in milliseconds since 1970, and their comments become those of its TypeScript types.
#![expect(missing_docs, reason = "a field has a comment only if the page's authors need one")]

use serde::Serialize;

/// All members, as the console last saw them. The console polls them every two seconds.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Overview {
    /// The console's clock.
    pub now: u64,
    pub health: Health,
    /// The top line, such as "Healthy: 3 of 3 voters are in sync".
    pub summary: String,
    /// Why there is no quorum, and anything else that needs attention.
    pub problems: Vec<String>,
    /// Advice on settings that would let the console show more data.
    pub hints: Vec<String>,
    pub members: Vec<Member>,
    /// Newest first.
    pub elections: Vec<Election>,
}

/// Whether the ensemble accepts writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub enum Health {
    Healthy,
    /// It accepts writes, but something needs attention.
    Degraded,
    /// It accepts no writes.
    Down,
    /// The console reaches too few members to tell.
    Unknown,
}

/// A server. A value is `null` if the server does not report it.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// The member's entry in `--server`; `null` if it is not listed there. An unlisted member
    /// is not polled.
    pub address: Option<String>,
    /// Its `myid`.
    pub id: Option<String>,
    pub role: Role,
    /// Why it does not serve, or cannot be reached.
    pub detail: Option<String>,
    /// When it last responded.
    pub seen_at: Option<u64>,
    /// Whether the last poll failed. If so, the values below date from `seenAt`.
    pub is_stale: bool,
    /// Whether the ensemble keeps accepting writes while this member restarts; `null` if
    /// unknown.
    pub may_restart: Option<bool>,
    /// The reason for `mayRestart`, as a sentence.
    pub restart_advice: String,
    pub version: Option<String>,
    pub engine: Option<String>,
    pub zxid: Option<String>,
    /// The number of transactions by which it is behind the leader.
    pub lag: Option<u64>,
    /// The mean request latency since the previous poll. A ZooKeeper server reports the mean
    /// since it started.
    pub latency_ms: Option<f64>,
    pub connections: Option<u64>,
    pub outstanding: Option<u64>,
    pub znodes: Option<u64>,
    /// The size of its snapshots and logs.
    pub disk_used_bytes: Option<u64>,
    pub disk_free_bytes: Option<u64>,
    /// When the first of its certificates expires.
    pub certificate_expires_at: Option<u64>,
    /// The last ten minutes, oldest first. Failed polls leave gaps.
    pub samples: Vec<MemberSample>,
}

/// A member's role.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub enum Role {
    Leader,
    Follower,
    Observer,
    Standalone,
    /// It has no quorum, and serves reads.
    ReadOnly,
    /// It runs, but serves no clients.
    NotServing,
    Unreachable,
    /// It is missing from `--server`.
    #[default]
    NotPolled,
}

impl Role {
    /// The role's name in the output of `quorate ensemble status --json`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Role::Leader => "leader",
            Role::Follower => "follower",
            Role::Observer => "observer",
            Role::Standalone => "standalone",
            Role::ReadOnly => "read_only",
            Role::NotServing => "not_serving",
            Role::Unreachable => "unreachable",
            Role::NotPolled => "not_polled",
        }
    }
}

/// One poll of a member.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct MemberSample {
    pub at: u64,
    pub requests_per_second: Option<f64>,
    pub latency_ms: Option<f64>,
    pub connections: Option<u64>,
    pub lag: Option<u64>,
}

/// A change of leadership.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Election {
    pub at: u64,
    /// The epoch, term, ballot or ring.
    pub epoch: String,
    /// The new leader's id or address.
    pub leader: String,
    pub cause: String,
    /// How long the service was unavailable. Only a member that was serving before the election
    /// can report this.
    pub unavailable_ms: Option<u64>,
}

#[cfg(test)]
mod tests {
    use super::{Election, Health, Member, MemberSample, Overview, Role};
    use ts_rs::{Config, TS};

    fn declare<T: TS>() -> String {
        // Numbers that may exceed 2^53 are sent as strings.
        let declaration = T::decl(&Config::new().with_large_int("number"));
        format!("\n{}export {declaration}\n", T::docs().unwrap_or_default())
    }

    /// `UPDATE_EXPECT=1` rewrites the file, which the console's test copies into the page's types.
    #[test]
    fn the_typescript_types_match_the_json() {
        let declarations = [
            declare::<Overview>(),
            declare::<Health>(),
            declare::<Member>(),
            declare::<Role>(),
            declare::<MemberSample>(),
            declare::<Election>(),
        ];
        let text: String =
            declarations.concat().lines().map(|line| format!("{}\n", line.trim_end())).collect();
        expect_test::expect_file!["../overview.d.ts"].assert_eq(&text);
    }
}
