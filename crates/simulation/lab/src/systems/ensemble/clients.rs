//! Turns commands into requests of the production client, and records the client's results as
//! operations.

use super::EnsembleSystem;
use super::znodes::LOCK_PATH;
use crate::command::ResolvedCommand;
use crate::recording::{ClientOutcome, NoteKind};
use crate::systems::{CLIENT_NAMES, CommandError};
use client_core::{
    ANY_VERSION, Error, LINEARIZABLE_READS, LockAttempt, LockMode, LockQueueEntry, MultiWriteOp,
    NamingScheme, READS_SCHEME, RecipeId, RecipeUpdate, Reply, Request, WatcherId, ZnodeMode,
};
use sim::sandbox::{ClientEvent, DISPLAYED_SERVICE, DISPLAYED_ZNODE};
use sim_kit::Violation;
use std::collections::BTreeMap;
use trace::view::{comma_separated, format_zxid};
use wire::{Acl, AuthId, ErrorCode, perms};

/// What the laboratory knows about a client.
#[derive(Debug, Default)]
pub(super) struct TrackedClient {
    /// The operation of each open request, by the request's number.
    open_operations: BTreeMap<u64, OpenOperation>,
    /// The attempt to get the lock, and its operation.
    lock: Option<(RecipeId, usize)>,
    /// The fencing token of the last lock that it held.
    token: Option<i64>,
    has_run: bool,
}

/// An operation that waits for its result.
#[derive(Clone, Copy, Debug)]
struct OpenOperation {
    /// Its index in the recording.
    index: usize,
    kind: OperationKind,
}

/// The operations whose results are recorded in a special way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OperationKind {
    /// A read of the register `x`, which the consistency checks include.
    ReadRegister,
    GetData,
    /// A missing parent means that no instance is registered.
    Discover,
    /// The data's version is of no interest.
    SetAcl,
    Other,
}

impl OperationKind {
    fn of_command(verb: &str) -> OperationKind {
        match verb {
            "read" | "sync-read" => OperationKind::ReadRegister,
            "get" => OperationKind::GetData,
            "discover" => OperationKind::Discover,
            "protect" => OperationKind::SetAcl,
            _ => OperationKind::Other,
        }
    }
}

impl EnsembleSystem {
    /// Performs a command that names a client, and perhaps a server.
    pub(super) fn perform_client_command(
        &mut self,
        client: usize,
        server: Option<usize>,
        command: &ResolvedCommand,
    ) -> Result<(), CommandError> {
        let is_linked = server == self.sandbox.server_of(client);
        match (command.verb, server) {
            ("restart", _) => self.sandbox.start_client(client),
            _ if !self.sandbox.is_running(client) => return Err("the client is down".into()),
            ("crash", _) => {
                self.sandbox.kill_client(client);
                self.end_session_operations(client, "the client crashed");
            }
            ("pause", _) => self.sandbox.pause_client(client, command.duration()),
            ("hold" | "break", _) if !is_linked => {
                return Err("the client is not connected to that server".into());
            }
            ("hold", _) => self.sandbox.delay_connection(
                client,
                command.members[0] < self.servers,
                command.duration(),
            ),
            ("break", _) => self.sandbox.disconnect_client(client),
            ("connect", Some(server)) => self.sandbox.move_client(client, server),
            ("sicken", _) => self.add_client_note(
                client,
                "its service stops working; its session stays alive".to_owned(),
            ),
            ("lock", _) => self.request_lock(client)?,
            ("unlock", _) => {
                let (recipe, operation) = self.clients[client]
                    .lock
                    .take()
                    .ok_or("the client has not asked for the lock")?;
                self.end_operation(operation, ClientOutcome::Failed, "given up");
                self.sandbox.stop_recipe(client, recipe)?;
            }
            ("store" | "store-fenced", _) => {
                let token = self.clients[client].token.filter(|_| command.verb == "store-fenced");
                if token.is_none() && command.verb == "store-fenced" {
                    return Err("the client has never held the lock".into());
                }
                let leaves = self.sandbox.paused_until(client).max(self.now);
                let storage = self.storage.as_mut().ok_or("the system has no storage")?;
                storage.begin_write(self.now, leaves, self.servers + client, token);
            }
            ("add" | "observer" | "remove", Some(server)) => {
                let votes = (command.verb != "remove").then_some(command.verb == "add");
                let operation =
                    self.begin_operation(client, format!("{} {}", command.verb, server + 1));
                let number = self.sandbox.reconfigure(client, server, votes)?;
                let open = OpenOperation { index: operation, kind: OperationKind::Other };
                self.clients[client].open_operations.insert(number, open);
            }
            _ => self.send_request(client, server, command)?,
        }
        Ok(())
    }

    fn send_request(
        &mut self,
        client: usize,
        server: Option<usize>,
        command: &ResolvedCommand,
    ) -> Result<(), CommandError> {
        server.into_iter().for_each(|server| self.sandbox.move_client(client, server));
        let (verb, path) = (command.verb, &command.path);
        if path == DISPLAYED_ZNODE && !matches!(verb, "watch" | "list") {
            return Err("x has its own commands, and must exist for the whole run".into());
        }
        let at = server.map_or_default(|server| format!(" at server {}", server + 1));
        let (operation, request) = if let "write" | "write-if" = verb {
            let (version, suffix) = match verb {
                "write" => (ANY_VERSION, at),
                _ => (command.number as i32, format!(" if version {}", command.number)),
            };
            let (operation, value) =
                self.recorder.borrow_mut().begin_write(self.now, self.servers + client, &suffix);
            let data = Some(value.to_string().into());
            (
                operation,
                Request::Write(MultiWriteOp::SetData {
                    path: DISPLAYED_ZNODE.to_owned(),
                    data,
                    version,
                }),
            )
        } else {
            let text = match verb {
                "read" => format!("read{at}"),
                "sync-read" => format!("sync, read{at}"),
                "linearizable" => "linearizable reads".to_owned(),
                "register" | "discover" => format!("{verb}{at}"),
                "login" => "log in".to_owned(),
                "set" => format!("set {path} to {}", command.number),
                "ephemeral" | "sequential" | "container" => format!("create {verb} {path}"),
                "ttl" => format!("create {path} with TTL"),
                _ => format!("{verb} {path}"),
            };
            (self.begin_operation(client, text), self.build_request(client, command)?)
        };
        let number = self.sandbox.send_request(client, request)?;
        let open = OpenOperation { index: operation, kind: OperationKind::of_command(verb) };
        self.clients[client].open_operations.insert(number, open);
        Ok(())
    }

    /// Builds the request for any command other than a write of the register `x`. If the command
    /// needs another request before it, such as a `sync`, this function sends that one.
    fn build_request(
        &mut self,
        client: usize,
        command: &ResolvedCommand,
    ) -> Result<Request, Violation> {
        let (path, name, version) = (command.path.clone(), CLIENT_NAMES[client], ANY_VERSION);
        let read = Request::GetData { path: DISPLAYED_ZNODE.to_owned(), watch: None };
        Ok(match command.verb {
            "read" => read,
            "sync-read" => self
                .sandbox
                .send_request(client, Request::Sync { path: DISPLAYED_ZNODE.to_owned() })
                .map(|_| read)?,
            "linearizable" => Request::Auth {
                scheme: READS_SCHEME.to_owned(),
                credentials: LINEARIZABLE_READS.into(),
            },
            "register" => {
                self.sandbox.send_request(
                    client,
                    create_request(DISPLAYED_SERVICE, ZnodeMode::Persistent),
                )?;
                create_request(&format!("{DISPLAYED_SERVICE}/{name}"), ZnodeMode::Ephemeral)
            }
            "discover" => Request::Children { path: DISPLAYED_SERVICE.to_owned(), watch: None },
            "create" => create_request(&path, ZnodeMode::Persistent),
            "ephemeral" => create_request(&path, ZnodeMode::Ephemeral),
            "sequential" => create_request(&path, ZnodeMode::PersistentSequential),
            "container" => create_request(&path, ZnodeMode::Container),
            "ttl" => create_request(&path, ZnodeMode::PersistentWithTtl(command.duration())),
            "get" => Request::GetData { path, watch: None },
            "set" => {
                let data = Some(command.number.to_string().into());
                Request::Write(MultiWriteOp::SetData { path, data, version })
            }
            "login" => Request::Auth {
                scheme: "digest".to_owned(),
                credentials: format!("{name}:password").into_bytes().into(),
            },
            "protect" => {
                let own = Acl { perms: perms::ALL, id: AuthId::new("auth", "") };
                Request::SetAcl { path, acl: [vec![own], Acl::read_only()].concat(), version }
            }
            "delete" => Request::Write(MultiWriteOp::Delete { path, version }),
            "list" => Request::Children { path, watch: None },
            _ => {
                // A watcher's id may be used only once.
                let id = self.recorder.borrow().recording.operations.len() as u64;
                Request::Exists { path, watch: Some(WatcherId(id)) }
            }
        })
    }

    fn request_lock(&mut self, client: usize) -> Result<(), CommandError> {
        if self.clients[client].lock.is_some() {
            return Err("the client holds the lock or waits for it".into());
        }
        let operation = self.begin_operation(client, "lock".to_owned());
        let entry = LockQueueEntry::new(
            LOCK_PATH,
            NamingScheme::Curator,
            LockMode::Lock,
            operation as u128,
        );
        let recipe = self
            .sandbox
            .start_recipe(client, LockAttempt::new(entry, Default::default(), Acl::open()))?;
        self.clients[client].lock = Some((recipe, operation));
        Ok(())
    }

    fn begin_operation(&self, client: usize, request: String) -> usize {
        self.recorder.borrow_mut().begin_operation(self.now, self.servers + client, request)
    }

    fn end_operation(&self, operation: usize, outcome: ClientOutcome, result: &str) {
        self.recorder.borrow_mut().complete_operation(self.now, operation, outcome, result);
    }

    fn add_client_note(&self, client: usize, text: String) {
        let member = Some(self.servers + client);
        self.recorder.borrow_mut().add_note(self.now, member, NoteKind::Report, text);
    }

    /// Ends the operations that a client can no longer get results for.
    fn end_session_operations(&mut self, client: usize, why: &str) {
        let TrackedClient { open_operations, lock, .. } = &mut self.clients[client];
        let requests = std::mem::take(open_operations).into_values().map(|open| open.index);
        let lock_attempt = lock.take().map(|(_, operation)| operation);
        for operation in requests.chain(lock_attempt) {
            self.end_operation(operation, ClientOutcome::Unknown, why);
        }
    }

    pub(super) fn handle_client_event(
        &mut self,
        client: usize,
        client_event: ClientEvent,
    ) -> Result<(), Violation> {
        match client_event {
            ClientEvent::NewSession
                if std::mem::replace(&mut self.clients[client].has_run, true) =>
            {
                self.end_session_operations(client, "the session ended");
                self.add_client_note(client, "starts a new session".to_owned());
            }
            ClientEvent::NewSession if client == 0 => {
                _ = self
                    .sandbox
                    .send_request(client, create_request(DISPLAYED_ZNODE, ZnodeMode::Persistent))?
            }
            ClientEvent::NewSession => {}
            ClientEvent::Result(number, result) => {
                if let Some(operation) = self.clients[client].open_operations.remove(&number) {
                    self.record_result(operation, result);
                }
            }
            ClientEvent::Recipe(recipe, update) => self.handle_lock_event(client, recipe, update),
            ClientEvent::Watch(event) => self.add_client_note(
                client,
                format!("its watch fires: {:?} {}", event.kind, event.path),
            ),
        }
        Ok(())
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the other events belong to other recipes")]
    fn handle_lock_event(&mut self, client: usize, recipe: RecipeId, update: RecipeUpdate) {
        let Some((_, operation)) = self.clients[client].lock.filter(|it| it.0 == recipe) else {
            return;
        };
        let (outcome, text) = match update {
            RecipeUpdate::Held { token, .. } => {
                self.clients[client].token = Some(token);
                (ClientOutcome::Succeeded, format!("token {}", format_zxid(token)))
            }
            RecipeUpdate::Lost(loss) | RecipeUpdate::Failed(loss) => {
                self.clients[client].lock = None;
                self.add_client_note(client, format!("has lost the lock: {loss}"));
                (ClientOutcome::Failed, loss.to_string())
            }
            RecipeUpdate::Waiting { ahead, .. } => {
                return self.add_client_note(client, format!("waits for the lock, behind {ahead}"));
            }
            _ => return,
        };
        self.end_operation(operation, outcome, &text);
    }

    fn record_result(&self, open: OpenOperation, result: Result<Reply, Error>) {
        let OpenOperation { index: operation, kind } = open;
        let mut recorder = self.recorder.borrow_mut();
        let (outcome, text) = match result {
            Ok(Reply::Data(data, stat)) if kind == OperationKind::ReadRegister => {
                let text = String::from_utf8_lossy(data.as_deref().unwrap_or_default());
                recorder.complete_read(self.now, operation, text.parse().unwrap_or(0));
                return recorder.record_timestamp(operation, stat.version as u64);
            }
            Ok(Reply::Data(data, _)) if kind == OperationKind::GetData => {
                let text = String::from_utf8_lossy(data.as_deref().unwrap_or_default());
                (ClientOutcome::Succeeded, format!("“{text}”"))
            }
            Ok(Reply::Children(names)) => {
                let mut names: Vec<_> = names.iter().map(|name| name.to_string()).collect();
                names.sort();
                (ClientOutcome::Succeeded, comma_separated(names))
            }
            Ok(Reply::Stat(_)) if kind == OperationKind::SetAcl => {
                (ClientOutcome::Succeeded, "ok".to_owned())
            }
            Ok(Reply::Stat(stat)) => {
                recorder.record_timestamp(operation, stat.version as u64);
                (ClientOutcome::Succeeded, format!("version {}", stat.version))
            }
            Ok(Reply::Exists(stat)) => (
                ClientOutcome::Succeeded,
                if stat.is_some() { "exists" } else { "absent" }.to_owned(),
            ),
            Ok(_) => (ClientOutcome::Succeeded, "ok".to_owned()),
            Err(Error::Refused(ErrorCode::NoNode)) if kind == OperationKind::Discover => {
                (ClientOutcome::Succeeded, "none".to_owned())
            }
            Err(Error::Refused(code)) => (ClientOutcome::Failed, format!("{code:?}")),
            Err(Error::Unknown) => (ClientOutcome::Unknown, "connection lost".to_owned()),
            Err(error @ Error::TimedOut { outcome_unknown: true }) => {
                (ClientOutcome::Unknown, error.to_string())
            }
            Err(error) => (ClientOutcome::Failed, error.to_string()),
        };
        recorder.complete_operation(self.now, operation, outcome, &text);
    }
}

fn create_request(path: &str, mode: ZnodeMode) -> Request {
    let data = (path == DISPLAYED_ZNODE).then(|| "0".into());
    Request::Write(MultiWriteOp::Create { path: path.to_owned(), data, acl: Acl::open(), mode })
}
