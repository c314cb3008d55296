//! Passes a request for `/v1/snapshot` to a server, and streams the archive in either direction.

use super::{ForwardError, Forwarder, to_api_response};
use crate::host::peer_requests::ForwardedHttpRequest;
use crate::servers::connection::{REQUEST_MAX_BYTES, ServerConnection, body_channel};
use crate::servers::requests::{ServerRequest, ServerResponse};
use crate::servers::snapshots::{SnapshotResponse, require_upgraded};
use crate::store::cluster_view::KnownServer;
use axum::body::Body;
use consul::{ApiRequest, ApiResponse};
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// A server's first response.
pub(crate) enum ForwardedSnapshot {
    Done(SnapshotResponse),
    /// The server has admitted a restore.
    NeedsBody(SnapshotUpload),
}

/// A server that waits for the archive.
pub(crate) struct SnapshotUpload {
    forwarder: Forwarder,
    server: KnownServer,
    connection: ServerConnection,
}

impl Forwarder {
    /// Tries the servers in turn. None changes anything before it gets the body.
    pub(crate) async fn forward_snapshot(&self, request: &ApiRequest<'_>) -> ForwardedSnapshot {
        let request = ForwardedHttpRequest::new(request, &self.0.host.acl());
        let request = ServerRequest::Snapshot(request);
        let view = Arc::clone(&self.0.cluster.borrow());
        let mut unreachable = ForwardError::no_server();
        let mut failure = None;
        for position in self.server_order(&view) {
            let server = &view.servers[position];
            if let Err(response) = require_upgraded(&self.0.host, server) {
                failure.get_or_insert(SnapshotResponse::from(response));
                continue;
            }
            match self.ask_for_snapshot(server, &request).await {
                Ok(ForwardedSnapshot::Done(response)) if response.head.status == 500 => {
                    failure = Some(response);
                }
                Ok(forwarded) => return forwarded,
                Err(error) => unreachable = unreachable.or_unreachable(server, &error),
            }
        }
        ForwardedSnapshot::Done(failure.unwrap_or_else(|| to_api_response(Err(unreachable)).into()))
    }

    async fn ask_for_snapshot(
        &self,
        server: &KnownServer,
        request: &ServerRequest,
    ) -> io::Result<ForwardedSnapshot> {
        let mut connection = self.0.dialer.connect(server.address).await?;
        let response = self.wait_for_server(server, SNAPSHOT_MAX, connection.call(request)).await?;
        let length = match &response {
            ServerResponse::Done(_) => {
                let upload =
                    SnapshotUpload { forwarder: self.clone(), server: server.clone(), connection };
                return Ok(ForwardedSnapshot::NeedsBody(upload));
            }
            ServerResponse::Http { long_body_bytes, .. } => *long_body_bytes as u64,
            ServerResponse::Unavailable(why)
            | ServerResponse::Failed(why)
            | ServerResponse::Full(why) => return Err(io::Error::other(why.clone())),
        };
        let mut response = SnapshotResponse::from(response.into_http());
        if length > 0 {
            let (sender, archive) = body_channel();
            tokio::spawn(async move { connection.receive_body(sender).await });
            response.archive = Some((archive, length));
        }
        Ok(ForwardedSnapshot::Done(response))
    }
}

impl SnapshotUpload {
    /// Sends the archive. The restored ACLs take effect on this agent before the client learns of
    /// them.
    pub(crate) async fn send(self, body: Body) -> ApiResponse {
        let SnapshotUpload { forwarder, server, mut connection } = self;
        let exchange = async {
            connection.send_body(body).await?;
            connection.receive::<ServerResponse>(REQUEST_MAX_BYTES).await
        };
        let response = match forwarder.wait_for_server(&server, SNAPSHOT_MAX, exchange).await {
            Ok(response) => response.into_http(),
            Err(error) => {
                let name = &server.name;
                let text = format!(
                    "the restore may be incomplete, so run it again: the server {name}: {error}"
                );
                ApiResponse::text(500, &text)
            }
        };
        if response.status == 200 {
            forwarder.try_refresh_acls().await;
            forwarder.0.host.save_acl_copy().await;
        }
        response
    }
}

/// Far more than a snapshot of many gigabytes takes.
const SNAPSHOT_MAX: Duration = Duration::from_secs(3600);
