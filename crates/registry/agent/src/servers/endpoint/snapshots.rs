//! Serves a [`ServerRequest::Snapshot`](crate::servers::requests::ServerRequest::Snapshot).

use super::{SEND_MAX, ServerEndpoint};
use crate::api::datacenters::ForwardedResponse;
use crate::host::peer_requests::ForwardedHttpRequest;
use crate::servers::connection::{ServerConnection, body_channel};
use crate::servers::requests::ServerResponse;
use crate::servers::snapshots::SnapshotResponse;
use axum::body::Body;
use bytes::Bytes;
use std::io;
use tokio::time::timeout;

impl ServerEndpoint {
    pub(super) async fn serve_snapshot(
        &self,
        mut connection: ServerConnection,
        request: &ForwardedHttpRequest,
    ) -> io::Result<()> {
        let task = match request.to_request() {
            Ok(request) => self.0.http_api.admit_snapshot(&request).await,
            Err(response) => Err(response),
        };
        let SnapshotResponse { head, archive } = match task {
            Ok(task) if task.needs_body() => {
                timeout(SEND_MAX, connection.respond(&ServerResponse::json(&()))).await??;
                let (sender, body) = body_channel();
                tokio::join!(task.run(body), connection.receive_body(sender)).0
            }
            Ok(task) => task.run(Body::empty()).await,
            Err(response) => response.into(),
        };
        let (archive, length) = archive.unzip();
        let response = ServerResponse::Http {
            response: ForwardedResponse::new(head),
            long_body_bytes: usize::try_from(length.unwrap_or(0)).map_err(io::Error::other)?,
            long_body: Bytes::new(),
        };
        timeout(SEND_MAX, connection.respond(&response)).await??;
        match archive {
            Some(archive) => connection.send_body(archive).await,
            None => Ok(()),
        }
    }
}
