//! Cleanup after a program: reads the whole tree, closes all sessions, and deletes all nodes.

use super::client::Client;
use super::describe::{describe_acl, describe_data, describe_string};
use super::names::DecodeResult;
use super::{ProgramRunner, SUPER_USER};
use crate::program::{ConnectParams, Request, RequestField};
use crate::tree::filter_replies;
use anyhow::{Result, bail, ensure};
use jute::Reader;
use wire::{Acl, AuthId, OpCode, ReplyHeader};

/// Nodes that always exist, and cannot be deleted.
const RESERVED_PATHS: &[&str] = &["/", "/zookeeper", "/zookeeper/quota", "/zookeeper/config"];
/// The number of nodes whose requests are sent together.
const NODES_PER_BATCH: usize = 100;

impl ProgramRunner<'_> {
    /// Writes the tree into the transcript, closes all sessions, and deletes all nodes.
    pub(super) fn finish(&mut self) -> Result<()> {
        let paths = self.dump_tree()?;
        self.close_sessions()?;
        self.delete_all_nodes(&paths)?;
        self.supervisor.close()?;
        Ok(())
    }

    /// Reads every node, parents first, and returns the paths.
    fn dump_tree(&mut self) -> Result<Vec<String>> {
        let mut paths = vec!["/".to_owned()];
        let mut next = 0;
        while next < paths.len() {
            let batch: Vec<String> = paths[next..].iter().take(NODES_PER_BATCH).cloned().collect();
            next += batch.len();
            let replies = self.send_as_superuser(
                &batch.iter().flat_map(|path| node_read_requests(path)).collect::<Vec<_>>(),
            )?;
            for (path, replies) in batch.iter().zip(replies.chunks(3)) {
                let mut children = self.dump_node(path, replies)?;
                children.sort();
                let parent = if path == "/" { "" } else { path };
                paths.extend(children.iter().map(|child| format!("{parent}/{child}")));
            }
        }
        Ok(paths)
    }

    fn dump_node(&mut self, path: &str, replies: &[(ReplyHeader, Vec<u8>)]) -> Result<Vec<String>> {
        if let Some((header, _)) = replies.iter().find(|(header, _)| header.err != 0) {
            self.lines.push(format!("node {path} cannot be read: {}", header.err));
            return Ok(Vec::new());
        }
        let mut decode = || -> DecodeResult<(String, Vec<String>)> {
            let data = describe_data(&mut Reader::new(&replies[1].1))?;
            let acl = describe_acl(&mut Reader::new(&replies[2].1))?;
            let mut reader = Reader::new(&replies[0].1);
            let count = reader.count(4)?.unwrap_or(0);
            let children =
                (0..count).map(|_| describe_string(&mut reader)).collect::<DecodeResult<_>>()?;
            Ok((format!("{data} {acl} {}", self.names.format_stat(&mut reader)?), children))
        };
        match decode() {
            Ok((line, children)) => {
                self.lines.push(format!("node {path} {line}"));
                Ok(children)
            }
            Err(error) => bail!("node {path}: {error}"),
        }
    }

    /// Sends requests as the supervisor, and returns the replies.
    fn send_as_superuser(&mut self, requests: &[Request]) -> Result<Vec<(ReplyHeader, Vec<u8>)>> {
        let items = self.supervisor.exchange(requests)?;
        ensure!(self.supervisor.is_connected(), "the supervisor lost its connection");
        filter_replies(items, requests.len())
    }

    fn close_sessions(&mut self) -> Result<()> {
        let mut clients = std::mem::take(&mut self.clients);
        let abandoned = std::mem::take(&mut self.abandoned);
        for client in clients.iter_mut().filter(|c| c.session.is_some()) {
            self.close_session(client)?;
        }
        for session in abandoned {
            self.close_session(&mut Client::from_session(session))?;
        }
        Ok(())
    }

    fn close_session(&mut self, client: &mut Client) -> Result<()> {
        if !client.is_connected() {
            client.connect(self.server.address(), &ConnectParams::resume_session(), &[])?;
        }
        client.close()?;
        Ok(())
    }

    /// Deletes all nodes except the reserved ones. Restores the data and ACLs of the reserved
    /// nodes.
    fn delete_all_nodes(&mut self, paths: &[String]) -> Result<()> {
        let doomed = paths.iter().rev().filter(|path| !RESERVED_PATHS.contains(&path.as_str()));
        let mut requests: Vec<Request> = doomed.map(|path| Request::delete(path)).collect();
        for &path in RESERVED_PATHS {
            let perms = if path == "/zookeeper/config" { 1 } else { 31 };
            let acl = RequestField::acl(&[Acl { perms, id: AuthId::new("world", "anyone") }]);
            requests.push(Request::set_data(path, RequestField::Bytes(Vec::new()), -1));
            requests
                .push(Request::new(OpCode::SetAcl, vec![path.into(), acl, RequestField::Int(-1)]));
        }
        for batch in requests.chunks(NODES_PER_BATCH) {
            self.send_as_superuser(batch)?;
        }
        let zxid = self.names.format_zxid(self.supervisor.last_zxid);
        self.lines.push(format!("all deleted by {} at {zxid}", SUPER_USER));
        Ok(())
    }
}

fn node_read_requests(path: &str) -> [Request; 3] {
    [
        Request::read(OpCode::GetChildren2, path, false),
        Request::read(OpCode::GetData, path, false),
        Request::new(OpCode::GetAcl, vec![path.into()]),
    ]
}
