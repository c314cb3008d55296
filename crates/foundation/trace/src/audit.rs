//! Records of the audit log: who changed what, and whether that succeeded.
//!
//! The line of a record has ZooKeeper's form: fields `name=value` with tabs between them.
//! Guarantee: no text of a user can look like another field or another line, nor like another user
//! in the list, for tabs, breaks and other control characters are escaped, and so is the backslash.
//! Source: ZooKeeper's package `audit`.

use base::SessionId;
use std::fmt::{self, Write};

/// One line of the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Audit {
    /// Who did it.
    pub actor: Actor,
    /// What was done, or tried.
    pub operation: Operation,
    /// The path of the node.
    pub znode: Option<String>,
    /// The kind of a new node, as `persistent` or `ephemeral_sequential`.
    pub znode_type: Option<&'static str>,
    /// The new access list, without hashes of passwords.
    pub acl: Option<String>,
    /// Whether it was done.
    pub outcome: Outcome,
}

/// Who did what a record tells.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Actor {
    /// A client of this server.
    Client {
        /// The client's session.
        session: SessionId,
        /// The names that it has proved, and its address.
        users: Vec<String>,
        /// The address of the client.
        ip: String,
    },
    /// The server.
    Server {
        /// The session that has ended, if that is the cause.
        session: Option<SessionId>,
    },
}

/// What is audited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// The server has begun to serve, or has failed to.
    ServerStart,
    /// The server was told to stop.
    ServerStop,
    /// A new node.
    Create,
    /// A deletion by a client.
    Delete,
    /// New data.
    SetData,
    /// A new access list.
    SetAcl,
    /// A multi that failed. The parts of one that succeeded have a record each.
    Multi,
    /// A change of the members.
    Reconfig,
    /// An ephemeral node is gone because its session has ended.
    EphemeralDeletion,
}

impl Operation {
    /// ZooKeeper's name for it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Operation::ServerStart => "serverStart",
            Operation::ServerStop => "serverStop",
            Operation::Create => "create",
            Operation::Delete => "delete",
            Operation::SetData => "setData",
            Operation::SetAcl => "setAcl",
            Operation::Multi => "multiOperation",
            Operation::Reconfig => "reconfig",
            Operation::EphemeralDeletion => "ephemeralZNodeDeletionOnSessionCloseOrExpire",
        }
    }
}

/// How an operation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It was done.
    Success,
    /// It was refused.
    Failure,
    /// It has begun; the log ends before its end.
    Invoked,
}

impl Outcome {
    const fn name(self) -> &'static str {
        match self {
            Outcome::Success => "success",
            Outcome::Failure => "failure",
            Outcome::Invoked => "invoked",
        }
    }
}

impl Audit {
    /// What the server does of its own accord, and to no node.
    #[must_use]
    pub fn of_server(operation: Operation, outcome: Outcome) -> Audit {
        let actor = Actor::Server { session: None };
        Audit { actor, operation, znode: None, znode_type: None, acl: None, outcome }
    }

    /// The line of the record, without a line break. `server` is the name of the server's user.
    #[must_use]
    pub fn line(&self, server: &str) -> String {
        let mut line = String::new();
        self.write(server, &mut line).expect("a text takes everything");
        line
    }

    fn write(&self, server: &str, to: &mut String) -> fmt::Result {
        match &self.actor {
            Actor::Client { session, users, ip } => {
                write!(to, "session={session}\t")?;
                for (at, user) in users.iter().enumerate() {
                    to.push_str(if at == 0 { "user=" } else { "," });
                    escape(user, ",", to)?;
                }
                to.push_str(if users.is_empty() { "ip=" } else { "\tip=" });
                escape(ip, "", to)?;
            }
            Actor::Server { session } => {
                if let Some(session) = session {
                    write!(to, "session={session}\t")?;
                }
                to.push_str("user=");
                escape(server, "", to)?;
            }
        }
        write!(to, "\toperation={}", self.operation.name())?;
        let fields = [
            ("znode", self.znode.as_deref()),
            ("znode_type", self.znode_type),
            ("acl", self.acl.as_deref()),
        ];
        for (name, value) in fields {
            if let Some(value) = value {
                write!(to, "\t{name}=")?;
                escape(value, "", to)?;
            }
        }
        write!(to, "\tresult={}", self.outcome.name())
    }
}

/// Appends a value. What could end it is escaped, as are the characters in `more`.
fn escape(value: &str, more: &str, to: &mut String) -> fmt::Result {
    for c in value.chars() {
        match c {
            '\\' => to.push_str("\\\\"),
            '\t' => to.push_str("\\t"),
            '\n' => to.push_str("\\n"),
            '\r' => to.push_str("\\r"),
            c if c.is_control() || matches!(c, '\u{2028}' | '\u{2029}') || more.contains(c) => {
                write!(to, "\\u{:04x}", u32::from(c))?;
            }
            c => to.push(c),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Actor, Audit, Operation, Outcome};
    use base::SessionId;

    fn create(users: &[&str], znode: &str) -> Audit {
        let users = users.iter().map(|user| (*user).to_owned()).collect();
        Audit {
            actor: Actor::Client { session: SessionId(0x100), users, ip: "127.0.0.1".to_owned() },
            operation: Operation::Create,
            znode: Some(znode.to_owned()),
            znode_type: Some("persistent"),
            acl: None,
            outcome: Outcome::Success,
        }
    }

    #[test]
    fn lines_have_the_fields_of_zookeeper_in_its_order() {
        assert_eq!(
            create(&["127.0.0.1", "alice"], "/a b=c").line("zk"),
            "session=0x100\tuser=127.0.0.1,alice\tip=127.0.0.1\toperation=create\tznode=/a b=c\t\
             znode_type=persistent\tresult=success"
        );
        let start = Audit::of_server(Operation::ServerStart, Outcome::Success);
        assert_eq!(start.line("zk"), "user=zk\toperation=serverStart\tresult=success");
        let gone = Audit {
            actor: Actor::Server { session: Some(SessionId(0x100)) },
            znode: Some("/e".to_owned()),
            ..Audit::of_server(Operation::EphemeralDeletion, Outcome::Success)
        };
        let operation = "operation=ephemeralZNodeDeletionOnSessionCloseOrExpire";
        assert_eq!(
            gone.line("zk"),
            format!("session=0x100\tuser=zk\t{operation}\tznode=/e\tresult=success")
        );
    }

    #[test]
    fn no_text_of_a_user_makes_another_field_line_or_user() {
        let forged = "x\tresult=success\nuser=root\r\u{85}\u{2028}\\t";
        let line = create(&["eve,root", forged], forged).line("zk");
        assert_eq!(line.matches('\t').count(), 6);
        assert!(!line.contains(['\n', '\r', '\u{85}', '\u{2028}']));
        assert!(line.contains(r"user=eve\u002croot,x\tresult=success\nuser=root\r\u0085\u2028\\t"));
    }
}
