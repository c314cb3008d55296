//! A server's side of `consul snapshot save` and `restore`.
//!
//! A snapshot is Consul's archive around two things: the member's exact backup, as `quorate backup
//! --local` takes it, and the external records, which are not in the ensemble. Neither is ever held
//! in memory as a whole. The temporary files have no names, so a crash leaves none behind.
//!
//! | module | role |
//! |---|---|
//! | `archive` | Consul's format |
//! | `backups` | takes and reads the member's backups |
//! | `saved_state` | what a backup has for a restore, and which keys differ from it |
//! | `external` | the rules for external records |
//! | `restore` | makes the changes, as ordinary writes |
//!
//! # Invariants
//!
//! - A restore changes nothing until it has read and verified the whole archive.
//! - The restore marker exists from a restore's first change until after its last. No snapshot of
//!   such a state is saved, unless the client asks for that.

mod archive;
mod backups;
mod external;
mod restore;
mod saved_state;

pub use backups::{ExportedBackup, MemberBackups};

use super::member::EmbeddedMember;
use crate::host::GossipHost;
use crate::host::clock::wall_time;
use crate::host::state_files::read_store_id;
use crate::store::cluster_view::KnownServer;
use crate::store::ensemble::{EnsembleClient, EnsembleError, KeysHome};
use agent_core::{SNAPSHOTS_TAG, member_tags};
use archive::ArchiveHead;
use axum::body::Body;
use backups::{BackupFiles, StoreSummary};
use consul::acl::TokenId;
use consul::{ApiResponse, SnapshotRequest};
use saved_state::SavedState;
use std::fs::File;
use std::io::{self, Read, Seek};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use web::{BlockingBodyReader, StreamingBody, run_blocking};

/// Limits how many snapshots a server handles at once. Each takes disk space and a thread.
#[derive(Debug)]
pub(crate) struct SnapshotTurns {
    saves: Arc<Semaphore>,
    restores: Arc<Semaphore>,
}

/// An authorized request whose turn has come.
#[derive(Debug)]
pub(crate) struct SnapshotTask {
    request: SnapshotRequest,
    caller: TokenId,
    member: EmbeddedMember,
    files: BackupFiles,
    turn: OwnedSemaphorePermit,
}

/// A response whose body may be an archive.
#[derive(Debug)]
pub(crate) struct SnapshotResponse {
    pub(crate) head: ApiResponse,
    /// The archive and its length, in place of the body of `head`.
    pub(crate) archive: Option<(Body, u64)>,
}

#[derive(Debug, thiserror::Error)]
enum SnapshotError {
    /// The fault of the archive.
    #[error("the snapshot is refused, and nothing was changed: {0}")]
    Refused(String),
    #[error("{0}")]
    Failed(String),
    #[error("a temporary file for the snapshot: {0}")]
    File(#[from] io::Error),
    #[error("{0}")]
    Ensemble(#[from] EnsembleError),
}

/// An archive that keeps its turn until it has been sent.
struct OutgoingArchive {
    file: File,
    _turn: OwnedSemaphorePermit,
}

impl Default for SnapshotTurns {
    fn default() -> SnapshotTurns {
        let turns = |count| Arc::new(Semaphore::new(count));
        SnapshotTurns { saves: turns(SAVES_MAX), restores: turns(1) }
    }
}

impl SnapshotTurns {
    /// Waits for the turn of an authorized request.
    pub(crate) async fn admit(
        &self,
        member: &EmbeddedMember,
        request: SnapshotRequest,
        caller: TokenId,
    ) -> Result<SnapshotTask, ApiResponse> {
        if member.ensemble().keys_home() == KeysHome::Consul {
            return Err(ApiResponse::text(409, KEYS_WITH_CONSUL));
        }
        let mut turns = &self.saves;
        if request == SnapshotRequest::Restore {
            // Release 1.2 would list half-restored keys, and report indexes without their offset.
            for server in &member.view().servers {
                require_upgraded(&member.0.host, server)?;
            }
            turns = &self.restores;
        }
        let turn = Arc::clone(turns).acquire_owned().await.expect("it is never closed");
        let files = BackupFiles::of(member).map_err(|it| it.to_response(member.ensemble()))?;
        Ok(SnapshotTask { request, caller, member: member.clone(), files, turn })
    }
}

impl SnapshotTask {
    /// Whether the task reads the request's body.
    pub(crate) fn needs_body(&self) -> bool {
        self.request == SnapshotRequest::Restore
    }

    pub(crate) async fn run(self, body: Body) -> SnapshotResponse {
        let ensemble = self.member.ensemble().clone();
        let done = match self.request {
            SnapshotRequest::Save { is_stale, accepts_incomplete } => {
                self.save(is_stale, accepts_incomplete).await
            }
            SnapshotRequest::Restore => {
                // A separate task goes on if the client disconnects.
                let task = tokio::spawn(self.restore(body)).await;
                task.map_err(|error| SnapshotError::Failed(error.to_string())).flatten()
            }
        };
        done.unwrap_or_else(|error| error.to_response(&ensemble).into())
    }

    async fn save(
        self,
        is_stale: bool,
        accepts_incomplete: bool,
    ) -> Result<SnapshotResponse, SnapshotError> {
        if !is_stale {
            self.member.ensemble().catch_up().await?;
        }
        let (response, archive, length) = run_blocking(move || {
            let (backup, summary) = self.files.export(|_| Ok(()))?;
            if summary.progress.is_some() && !accepts_incomplete {
                return Err(SnapshotError::Failed(UNFINISHED_RESTORE.to_owned()));
            }
            let knows_leader = self.member.ensemble().is_connected();
            if !knows_leader {
                self.require_served_store(&summary)?;
            }
            let (file, length) = self.pack(backup, summary.index())?;
            let response = SnapshotRequest::archive_response(summary.index(), knows_leader);
            Ok((response, OutgoingArchive { file, _turn: self.turn }, length))
        })
        .await?;
        let archive = Some((StreamingBody::begin(archive, length), length));
        Ok(SnapshotResponse { head: response, archive })
    }

    /// Without a quorum, the server cannot compare its store with the other agents'.
    fn require_served_store(&self, summary: &StoreSummary) -> Result<(), SnapshotError> {
        if self.member.0.options.data.as_deref().and_then(read_store_id) != summary.store_id {
            let why = "this server has not served the keys of its ensemble yet";
            return Err(EnsembleError::NoServer(why.to_owned()).into());
        }
        Ok(())
    }

    /// Returns the archive, and its length.
    fn pack(&self, mut backup: File, index: u64) -> Result<(File, u64), SnapshotError> {
        let head = ArchiveHead { index, external: external::read(self.host()) };
        let backup_bytes = backup.metadata()?.len();
        let mut file = self.files.create_temporary(backup_bytes)?;
        backup.rewind()?;
        archive::pack(&head, (backup, backup_bytes), wall_time(), &mut file)?;
        let length = file.stream_position()?;
        file.rewind()?;
        Ok((file, length))
    }

    async fn restore(self, body: Body) -> Result<SnapshotResponse, SnapshotError> {
        let mut upload = BlockingBodyReader::begin(body, UPLOAD_SILENCE_MAX);
        let files = self.files.clone();
        let saved = run_blocking(move || {
            let unpacked = archive::unpack(&mut upload, |bytes| files.create_temporary(bytes));
            // A client that is still sending would get a reset in place of the response.
            drop(io::copy(&mut upload, &mut io::sink()));
            let (head, backup) = unpacked?;
            SavedState::load(&files, head, backup)
        })
        .await?;
        restore::run(&self, Arc::new(saved)).await?;
        Ok(ApiResponse::text(200, "").into())
    }

    fn host(&self) -> &GossipHost {
        &self.member.0.host
    }
}

impl From<ApiResponse> for SnapshotResponse {
    fn from(head: ApiResponse) -> SnapshotResponse {
        SnapshotResponse { head, archive: None }
    }
}

impl SnapshotError {
    fn to_response(&self, ensemble: &EnsembleClient) -> ApiResponse {
        match self {
            SnapshotError::Refused(_) => ApiResponse::text(400, &self.to_string()),
            SnapshotError::Failed(_) | SnapshotError::File(_) => {
                ApiResponse::text(500, &self.to_string())
            }
            SnapshotError::Ensemble(error) => ensemble.error_response(error),
        }
    }
}

impl Read for OutgoingArchive {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer)
    }
}

/// Fails if a server runs release 1.2.
pub(super) fn require_upgraded(host: &GossipHost, server: &KnownServer) -> Result<(), ApiResponse> {
    let name = &server.name;
    let is_upgraded = host.with_members(|swim| {
        let member = swim.members().find(|member| *member.record.name == **name);
        member.is_none_or(|member| member_tags(&member).contains_key(SNAPSHOTS_TAG))
    });
    if is_upgraded {
        return Ok(());
    }
    let text = format!(
        "the server {name} runs a release without snapshots: upgrade it, or remove it with \
         `quorate agent force-leave`"
    );
    Err(ApiResponse::text(409, &text))
}

const SAVES_MAX: usize = 2;
/// How long a client may stall while it sends an archive.
const UPLOAD_SILENCE_MAX: Duration = Duration::from_secs(30);
const KEYS_WITH_CONSUL: &str = "the keys are still with Consul: first run `quorate agent \
    import-consul`, with --empty if you do not need them";
const UNFINISHED_RESTORE: &str = "a restore is running or was interrupted, so the state is a mix: \
    wait for the restore, or run it again. GET /v1/snapshot?incomplete saves the mix";
