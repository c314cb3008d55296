//! Previews and performs imports and copies.
//!
//! Guarantee: an import with its preview's fingerprint makes the previewed writes, or fails.
//! Both come from [`Plan::new`]. Only the servers know whether they would refuse a write, so the
//! preview asks them, with multi requests that cannot commit.

mod acl_comparison;
mod temporary_acls;

use super::export::{ExportFileEntry, SubtreeExportFile, parse_file, read_subtree};
use super::{estimate_request_bytes, to_api_acl, to_client_acl};
use crate::access::Caller;
use crate::api::access::{Failure, FailureKind};
use crate::api::tree::{
    CopyTree, ImportAction, ImportPreview, ImportRequest, ImportSummary, PreviewedZnode,
};
use crate::failure::{self, Result, failure_at_path};
use crate::sessions::parent;
use crate::value;
use quorate_client::{Bytes, Client, Error, ErrorCode, Stat, Transaction, ZnodeMode};
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

pub(crate) async fn plan_import(
    caller: &Caller<'_>,
    wanted: ImportRequest,
) -> Result<ImportPreview> {
    let plan = Plan::new(caller, &wanted.path, parse_file(&wanted.file)?, wanted.overwrite).await?;
    // A read-only console sends no multi, not even one that changes nothing.
    if caller.console.options.allows_writes {
        plan.dry_run(caller).await?;
    }
    let (counts, fingerprint, mut znodes) = (plan.counts(), plan.fingerprint(), plan.znodes);
    znodes.sort_by_key(|znode| znode.action);
    Ok(ImportPreview { counts, znodes, fingerprint })
}

pub(crate) async fn import(caller: &Caller<'_>, wanted: ImportRequest) -> Result<ImportSummary> {
    let plan = Plan::new(caller, &wanted.path, parse_file(&wanted.file)?, wanted.overwrite).await?;
    if wanted.fingerprint.is_some_and(|previewed| previewed != plan.fingerprint()) {
        let why = format!("{} has changed since the preview; nothing was written", wanted.path);
        return Err(FailureKind::Conflict.with_message(why));
    }
    plan.write(caller).await
}

pub(crate) async fn copy(
    caller: &Caller<'_>,
    CopyTree { from, to }: CopyTree,
) -> Result<ImportSummary> {
    let plan = Plan::new(caller, &to, read_subtree(caller, &from).await?.0, false).await?;
    if plan.writes.first().is_none_or(|first| first.path != to) {
        return Err(failure_at_path(&to)(Error::NodeExists));
    }
    plan.write(caller).await
}

/// What an import does to each znode of a file. Parents come before their children.
#[derive(Default)]
struct Plan {
    znodes: Vec<PreviewedZnode>,
    writes: Vec<ImportWrite>,
    /// For each znode, its next sequence number afterwards, and the highest number in the name of a
    /// child that is created.
    counters: BTreeMap<String, (i64, Option<i64>)>,
    /// Covers each action, what it writes, and the revision that it overwrites.
    hasher: DefaultHasher,
}

#[derive(Clone)]
struct ImportWrite {
    path: String,
    data: Option<Bytes>,
    acl: Vec<quorate_client::Acl>,
    /// Set if `acl` is wider than the file's, until the children exist.
    final_acl: Option<Vec<quorate_client::Acl>>,
    /// The version that is replaced; `None` for a create.
    version: Option<i32>,
    request_bytes: usize,
}

impl Plan {
    /// Checks the whole file, so that an invalid file changes nothing.
    async fn new(
        caller: &Caller<'_>,
        top: &str,
        file: SubtreeExportFile,
        overwrite: bool,
    ) -> Result<Plan> {
        let client = caller.client().await?;
        wire::validate_path(top)
            .map_err(|_| failure_at_path(top)(Error::InvalidPath(top.to_owned())))?;
        // A lagging server would miss changes since the preview.
        client.sync(top).await.map_err(failure_at_path(top))?;
        if client.exists(parent(top)).await == Ok(None) && parent(top) != "/" {
            let why = format!("{}: the parent does not exist; create it first", parent(top));
            return Err(FailureKind::NotFound.with_message(why));
        }
        let (mut plan, mut entries) = (Plan::default(), file.znodes.into_iter().peekable());
        while entries.peek().is_some() {
            let ask = |(below, entry): (String, ExportFileEntry)| {
                let path =
                    if top == "/" && !below.is_empty() { below } else { top.to_owned() + &below };
                (client.get_or_null(&path), client.acl(&path), path, entry)
            };
            for (existing, acl, path, entry) in
                Vec::from_iter(entries.by_ref().take(READS_IN_FLIGHT).map(ask))
            {
                let existing =
                    quorate_client::if_there(existing.await).map_err(failure_at_path(&path))?;
                let acl = quorate_client::if_there(acl.await).map_err(failure_at_path(&path))?;
                let has_other_acl = match acl {
                    Some((acl, _)) => acl_comparison::differs(&to_api_acl(acl), &entry.acl),
                    None => Some(false),
                };
                plan.add(caller, path, entry, existing, has_other_acl, overwrite)?;
            }
        }
        // A read-only console sends no multi.
        if caller.console.options.allows_writes && plan.writes.len() > 1 {
            temporary_acls::widen(&client, &mut plan.writes).await;
        }
        Ok(plan)
    }

    fn add(
        &mut self,
        caller: &Caller<'_>,
        path: String,
        entry: ExportFileEntry,
        existing: Option<(Option<Bytes>, Stat)>,
        has_other_acl: Option<bool>,
        overwrite: bool,
    ) -> Result<()> {
        let binary = entry.base64.as_deref().map(value::from_base64).transpose()?;
        let data = binary.or(entry.text.map(String::into_bytes)).map(Bytes::from);
        let (action, replaced) = match &existing {
            None => (ImportAction::Create, None),
            Some((old, _)) if *old == data => match has_other_acl {
                Some(true) => (ImportAction::Keep, None),
                Some(false) | None => (ImportAction::Unchanged, None),
            },
            Some((_, stat)) if overwrite => (ImportAction::Overwrite, Some(stat)),
            Some(_) => (ImportAction::Keep, None),
        };
        let is_ephemeral = existing.as_ref().is_some_and(|(_, stat)| stat.ephemeral_owner != 0);
        (&path, action, is_ephemeral, &data, &entry.acl).hash(&mut self.hasher);
        replaced.map(|stat| stat.mzxid).hash(&mut self.hasher);
        self.znodes.push(PreviewedZnode {
            path: path.clone(),
            action,
            is_ephemeral,
            has_other_acl,
        });
        self.track_counters(&path, existing.as_ref().map(|(_, stat)| stat));
        let acl = match action {
            ImportAction::Create => to_client_acl(&path, entry.acl)?,
            ImportAction::Overwrite => Vec::new(),
            ImportAction::Keep | ImportAction::Unchanged => return Ok(()),
        };
        let request_bytes =
            estimate_request_bytes(caller, &path, data.as_deref().unwrap_or_default(), &acl)?;
        let version = replaced.map(|stat| stat.version);
        self.writes.push(ImportWrite { path, data, acl, final_acl: None, version, request_bytes });
        Ok(())
    }

    fn track_counters(&mut self, path: &str, existing: Option<&Stat>) {
        // The cversion counts each child when it is created, and again when it is deleted.
        let creates = |stat: &Stat| (i64::from(stat.cversion) + i64::from(stat.num_children)) / 2;
        if let Some((next, highest)) = self.counters.get_mut(parent(path))
            && existing.is_none()
        {
            let number = wire::split_sequential(path).map(|(_, number)| i64::from(number));
            (*next, *highest) = (*next + 1, number.max(*highest));
        }
        self.counters.insert(path.to_owned(), (existing.map_or(0, creates), None));
    }

    /// No request sets a sequence counter, so a queue that is imported may collide with itself.
    fn counter_warning(&self) -> Option<String> {
        let mut lagging =
            self.counters.iter().filter(|(_, (next, highest))| *highest >= Some(*next));
        let (path, _) = lagging.next()?;
        let others = match lagging.count() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        Some(format!(
            "The children of {path}{others} have higher numbers than their parent's sequence \
             counter. New sequential znodes there would fail, or sort first. To restore a queue with \
             its counter, use `quorate backup` and `quorate restore`."
        ))
    }

    fn counts(&self) -> ImportSummary {
        let count = |action| self.znodes.iter().filter(|it| it.action == action).count() as u64;
        ImportSummary {
            created: count(ImportAction::Create),
            changed: count(ImportAction::Overwrite),
            unchanged: count(ImportAction::Unchanged),
            kept: count(ImportAction::Keep),
            warning: self.counter_warning(),
        }
    }

    fn fingerprint(&self) -> String {
        format!("{:016x}", self.hasher.finish())
    }

    /// Groups the writes into as few multi requests as possible, so a small import is atomic.
    fn batches(&self, caller: &Caller<'_>) -> Result<Vec<&[ImportWrite]>> {
        let limit = caller.servers()?.request_bytes_max / 2;
        let (mut rest, mut batches) = (&self.writes[..], Vec::new());
        while !rest.is_empty() {
            let mut bytes = 0;
            let fits = |write: &&ImportWrite| {
                bytes += write.request_bytes;
                bytes <= limit
            };
            let (batch, later) =
                rest.split_at(rest.iter().take(WRITES_PER_MULTI).take_while(fits).count().max(1));
            batches.push(batch);
            rest = later;
        }
        Ok(batches)
    }

    async fn write(&self, caller: &Caller<'_>) -> Result<ImportSummary> {
        let (client, batches) = (caller.client().await?, self.batches(caller)?);
        if batches.len() > 1 {
            self.dry_run(caller).await?;
        }
        let mut done = 0;
        for batch in batches {
            if let Err(error) = client.multi(to_multi(batch)).await {
                let Failure { kind, message } = explain(batch, &error);
                let total = self.writes.len();
                let narrowed = temporary_acls::narrow(&client, &self.writes[..done]).await;
                let message = narrowed
                    .err()
                    .map_or(message.clone(), |it| format!("{message}; {}", it.message));
                return Err(
                    kind.with_message(format!("{message} ({done} of {total} writes were done)"))
                );
            }
            done += batch.len();
        }
        temporary_acls::narrow(&client, &self.writes).await?;
        Ok(self.counts())
    }

    /// Fails if the servers would refuse a write: because of an ACL, an ephemeral parent or a
    /// quota. Each batch is tried alone, so a quota that only their sum exceeds goes unnoticed.
    async fn dry_run(&self, caller: &Caller<'_>) -> Result<()> {
        let (client, servers) = (caller.client().await?, caller.servers()?);
        let creates = self.writes.iter().filter(|write| write.version.is_none());
        let creates: BTreeMap<&str, &ImportWrite> = creates.map(|it| (&*it.path, it)).collect();
        let checks = 2 * estimate_request_bytes(caller, "/", &[], &[])?;
        let room = servers.request_bytes_max.saturating_sub(checks);
        for batch in self.batches(caller)? {
            let trial = trial_writes(batch, &creates, room);
            try_without_commit(&client, &trial).await.map_err(|error| {
                let Failure { kind, message } = explain(&trial, &error);
                kind.with_message(format!("{message}; nothing was written"))
            })?;
        }
        Ok(())
    }
}

/// The writes that stand for a batch in a dry run, in at most `room` bytes. They begin with the
/// ancestors that earlier batches would have created. Values are zeros, because servers may log a
/// multi that fails.
fn trial_writes(
    batch: &[ImportWrite],
    creates: &BTreeMap<&str, &ImportWrite>,
    mut room: usize,
) -> Vec<ImportWrite> {
    let size = |write: &ImportWrite| write.data.as_ref().map_or(0, Bytes::len);
    let mut writes = BTreeMap::new();
    for write in batch {
        writes.insert(&write.path, (write, size(write)));
        let mut child = write;
        while let Some(ancestor) = creates.get(parent(&child.path))
            && !writes.contains_key(&ancestor.path)
        {
            writes.insert(&ancestor.path, (*ancestor, 0));
            child = ancestor;
        }
    }
    let shrink = |(write, wanted): (&ImportWrite, usize)| {
        room = room.checked_sub(write.request_bytes - size(write))?;
        let zeros = wanted.min(room);
        room -= zeros;
        Some(ImportWrite { data: Some(vec![0; zeros].into()), ..write.clone() })
    };
    writes.into_values().map_while(shrink).collect()
}

/// Sends the writes with two checks that contradict each other, so the multi always fails. Servers
/// report the first operation that fails; if that is a check, they have accepted every write.
async fn try_without_commit(
    client: &Client,
    writes: &[ImportWrite],
) -> std::result::Result<(), Error> {
    match client.multi(to_multi(writes).check("/", Some(0)).check("/", Some(1))).await {
        Err(Error::Transaction { index, .. }) if index >= writes.len() => Ok(()),
        result => result.map(drop),
    }
}

fn to_multi(writes: &[ImportWrite]) -> Transaction {
    let add = |multi: Transaction, write: &ImportWrite| {
        let (path, data) = (&write.path, write.data.clone().unwrap_or_default());
        let multi = match write.version {
            None => multi.create_with_acl(path, data, ZnodeMode::Persistent, write.acl.clone()),
            version => multi.set(path, data, version),
        };
        if write.data.is_none() { multi.null_data() } else { multi }
    };
    writes.iter().fold(Transaction::new(), add)
}

/// Names the write at which a multi has failed, and the reason.
fn explain(writes: &[ImportWrite], error: &Error) -> Failure {
    let (index, cause) = if let Error::Transaction { index, error } = error {
        (*index, &**error)
    } else {
        (0, error)
    };
    let Some(ImportWrite { path, version, .. }) = writes.get(index) else {
        return failure_at_path("the import")(error.clone());
    };
    let why = if *cause == Error::NoAuth && version.is_none() {
        format!("the ACL of {} does not allow you to create children", parent(path))
    } else if *cause == Error::Refused(ErrorCode::NoChildrenForEphemerals) {
        "its parent is ephemeral, and cannot have children".to_owned()
    } else if *cause == Error::Refused(ErrorCode::InvalidAcl) {
        "the servers do not accept its ACL".to_owned()
    } else {
        cause.to_string()
    };
    failure::failure_kind(cause).with_message(format!("{path}: {why}"))
}

const READS_IN_FLIGHT: usize = 64;
const WRITES_PER_MULTI: usize = 500;
