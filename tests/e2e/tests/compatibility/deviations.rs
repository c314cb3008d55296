//! Tests that requests which harm ZooKeeper do not harm Quorate. Each test has a server of its own.
//!
//! While one client misbehaves, another one must be served as before. Then the server is killed and
//! restarts from its log, and must have the same tree and the same digests.

use anyhow::{Context, Result, ensure};
use e2e::load::{self, create_open_znode, read_tree, superuser_session};
use e2e::play::{Client, ReceivedItem};
use e2e::program::{ConnectParams, Password, Request, RequestField};
use e2e::raw::{self, Connection, FrameReadOutcome, framed};
use e2e::servers::{Config, Server, ServerKind};
use e2e::tree;
use jute::{Decode, Reader};
use wire::{Acl, ConnectResponse, MultiHeader, OpCode, Stat};

const MARSHALLING: i32 = -5;
const UNIMPLEMENTED: i32 = -6;
const BAD_ARGUMENTS: i32 = -8;
const INVALID_ACL: i32 = -114;

/// Runs `misbehave` alongside another client, which must be served as before.
fn check(misbehave: impl FnOnce(&Server, &mut Client) -> Result<()>) -> Result<()> {
    let properties = vec!["znode.container.checkIntervalMs=50".to_owned()];
    let config = Config { properties, ..load::config(&["tickTime=2000", "snapCount=1000000"]) };
    let mut server = Server::start(ServerKind::QUORATE, config)?;
    let mut bystander = superuser_session(server.address())?;
    create_open_znode(&mut bystander, "/before", "")?;
    let mut client = Client::open(server.address())?;
    misbehave(&server, &mut client).with_context(|| server.log_tail())?;
    create_open_znode(&mut bystander, "/after", "").context("the bystander")?;
    let before = read_tree(server.address())?;
    server.kill()?;
    server.start_again()?;
    tree::check_equal(&before, &read_tree(server.address())?)?;
    ensure!(raw::digest_mismatches(server.address())? == 0, "digests do not match");
    create_open_znode(&mut superuser_session(server.address())?, "/again", "")?;
    Ok(())
}

/// A create request with the given opcode and an open ACL.
fn create_with(op: OpCode, path: &str, flags: i32) -> Request {
    Request::create(op, path, RequestField::Bytes(b"x".to_vec()), flags)
}

/// A createTTL request with an open ACL.
fn create_ttl(path: &str, flags: i32, ttl: i64) -> Request {
    let acl = RequestField::acl(&Acl::open());
    let fields = vec![
        path.into(),
        RequestField::Null,
        acl,
        RequestField::Int(flags),
        RequestField::Long(ttl),
    ];
    Request::new(OpCode::CreateTtl, fields)
}

/// Sends one request that must make the server close the connection. Returns the error code of the
/// reply.
fn ask_to_end(client: &mut Client, request: Request) -> Result<i32> {
    let items = client.exchange_until_closed(&[request])?;
    match items.as_slice() {
        [ReceivedItem::Reply { header, .. }, ReceivedItem::Closed] => Ok(header.err),
        other => anyhow::bail!("no reply and end: {other:?}"),
    }
}

/// Waits until the server has deleted a node by itself.
fn wait_until_gone(client: &mut Client, path: &str) -> Result<()> {
    let (header, _) = client.call(Request::read(OpCode::Exists, path, true))?;
    if header.err != 0 {
        return Ok(());
    }
    let items = client.receive_next()?;
    ensure!(matches!(items[..], [ReceivedItem::Event { .. }]), "{path} stays: {items:?}");
    Ok(())
}

/// Checks that a node is a container: the server deletes it once its last child is deleted.
fn is_container(client: &mut Client, path: &str) -> Result<()> {
    let child = format!("{path}/child");
    client.call_ok(create_with(OpCode::Create, &child, 0))?;
    client.call_ok(Request::delete(&child))?;
    wait_until_gone(client, path)
}

#[test]
fn create_ttl_with_non_ttl_flags_is_refused() -> Result<()> {
    check(|_, client| {
        for flags in 0..=4 {
            // Try negative TTLs too: the non-TTL create modes are stored with a negative TTL, and
            // ZooKeeper accepts such a TTL in this request.
            for ttl in [3_600_000, 0, -1, i64::MIN] {
                let (header, _) = client.call(create_ttl("/a", flags, ttl))?;
                ensure!(header.err == BAD_ARGUMENTS, "flags {flags} ttl {ttl}: {}", header.err);
            }
        }
        client.call_ok(create_with(OpCode::CreateTtl, "/a", 5))?;
        Ok(())
    })
}

#[test]
fn a_create_with_the_flags_of_a_container_makes_one() -> Result<()> {
    check(|_, client| {
        for op in [OpCode::Create, OpCode::Create2] {
            client.call_ok(create_with(op, "/c", 4))?;
            is_container(client, "/c")?;
        }
        Ok(())
    })
}

#[test]
fn a_container_with_other_flags_is_a_container() -> Result<()> {
    check(|_, client| {
        for flags in [0, 1, 2, 3] {
            let (_, body) = client.call_ok(create_with(OpCode::CreateContainer, "/c", flags))?;
            let mut reader = Reader::new(&body);
            let path = reader.string()?.context("no path")?.into_owned();
            ensure!(path.len() == if flags >= 2 { 12 } else { 2 }, "flags {flags}: {path}");
            ensure!(Stat::decode(&mut reader)?.ephemeral_owner == 0, "flags {flags}: an owner");
            is_container(client, &path)?;
        }
        Ok(())
    })
}

#[test]
fn server_only_opcodes_close_the_connection() -> Result<()> {
    check(|server, client| {
        let container = Request::new(OpCode::DeleteContainer, vec!["/before".into()]);
        ensure!(ask_to_end(client, container)? == UNIMPLEMENTED);
        let session = Request::new(OpCode::CreateSession, vec![RequestField::Int(30_000)]);
        ensure!(ask_to_end(&mut Client::open(server.address())?, session)? == UNIMPLEMENTED);
        ensure!(read_tree(server.address())?.contains_key("/before"), "it was deleted");
        Ok(())
    })
}

#[test]
fn a_truncated_write_gets_its_own_zxid() -> Result<()> {
    check(|_, client| {
        let mut last = client.last_zxid;
        let open = RequestField::acl(&Acl::open());
        let whole = [
            create_with(OpCode::Create, "/cut", 0),
            create_with(OpCode::Create2, "/cut", 0),
            create_with(OpCode::CreateContainer, "/cut", 4),
            create_with(OpCode::CreateTtl, "/cut", 5),
            Request::delete("/before"),
            Request::set_data("/before", RequestField::Bytes(b"data".to_vec()), -1),
            Request::new(OpCode::SetAcl, vec!["/before".into(), open, RequestField::Int(-1)]),
        ];
        for request in whole {
            for cut in [1, 3, 5, 1000] {
                let (header, _) = client.call(Request { cut, ..request.clone() })?;
                ensure!(header.err == MARSHALLING, "{request:?} cut={cut}: {}", header.err);
                ensure!(header.zxid > last, "zxid {} after {last}", header.zxid);
                last = header.zxid;
            }
        }
        ensure!(client.call(create_with(OpCode::Create, "/whole", 0))?.0.zxid == last + 1);
        Ok(())
    })
}

#[test]
fn a_malformed_quota_does_not_block_writes() -> Result<()> {
    check(|server, client| {
        let mut quotas = superuser_session(server.address())?;
        let texts = ["garbage", "count=x,bytes=y", "", "=,=,=", "count=99999999999999999999"];
        for (number, quota) in texts.into_iter().enumerate() {
            let node = format!("/zookeeper/quota/q{number}");
            create_open_znode(&mut quotas, &node, "")?;
            create_open_znode(&mut quotas, &format!("{node}/zookeeper_limits"), quota)?;
            create_open_znode(&mut quotas, &format!("{node}/zookeeper_stats"), quota)?;
            let path = format!("/q{number}");
            client.call_ok(create_with(OpCode::Create, &path, 0)).context(quota)?;
            let below = create_with(OpCode::Create, &format!("{path}/below"), 0);
            client.call_ok(below).context(quota)?;
            client
                .call_ok(Request::set_data(&path, RequestField::Filled(100), -1))
                .context(quota)?;
        }
        Ok(())
    })
}

#[test]
fn a_wrong_password_does_not_disconnect_the_session_owner() -> Result<()> {
    check(|server, owner| {
        let session = owner.session.clone().context("no session")?;
        let mut thief = Client::from_session(session.clone());
        let params = ConnectParams {
            resumes_session: true,
            password: Password::Wrong,
            ..ConnectParams::new_session()
        };
        let items = thief.connect(server.address(), &params, &[])?;
        let [ReceivedItem::Hello(frame), ReceivedItem::Closed] = items.as_slice() else {
            anyhow::bail!("no refusal: {items:?}");
        };
        let answer = ConnectResponse::decode(&mut Reader::new(frame))?;
        ensure!(answer.session_id == 0, "session {:#x}", answer.session_id);
        owner.call_ok(create_with(OpCode::Create, "/owned", 1))?;
        Ok(())
    })
}

#[test]
fn pipelined_writes_to_the_root_and_its_children_are_consistent() -> Result<()> {
    check(|_, client| {
        let set = |path| Request::set_data(path, RequestField::Bytes(b"root".to_vec()), -1);
        let create = |path| create_with(OpCode::Create, path, 0);
        let operations = vec![create("/m"), set("/"), create("/n")];
        let batch = [
            create("/a"),
            set("/"),
            create_with(OpCode::Create, "/s-", 2),
            Request::delete("/a"),
            set("/"),
            Request::multi(operations),
            create_with(OpCode::Create, "/s-", 2),
        ];
        let replies = tree::send_requests(client, &batch)?;
        ensure!(replies.iter().all(|(header, _)| header.err == 0), "{replies:?}");
        // The root's children are /zookeeper, /before, two sequential znodes, /m and /n.
        let exists = Request::read(OpCode::Exists, "/", false);
        let stat = Stat::decode(&mut Reader::new(&client.call(exists)?.1))?;
        ensure!(stat.version == 3 && stat.num_children == 6, "{stat:?}");
        Ok(())
    })
}

/// Sends a multi, and returns the error of each operation.
fn multi(client: &mut Client, operations: Vec<Request>) -> Result<Vec<i32>> {
    let (_, body) = client.call_ok(Request::multi(operations))?;
    let mut reader = Reader::new(&body);
    let mut errors = Vec::new();
    loop {
        let header = MultiHeader::decode(&mut reader)?;
        if header.done {
            return Ok(errors);
        }
        ensure!(header.op == -1, "operation {} was done", header.op);
        errors.push(reader.int()?);
    }
}

#[test]
fn a_multi_rejects_operations_that_are_invalid_alone() -> Result<()> {
    check(|_, client| {
        let good = || create_with(OpCode::Create, "/good", 0);
        for (path, ttl) in [("/a", 3_600_000), ("/a", -1), ("/missing/a", 0)] {
            let errors = multi(client, vec![good(), create_ttl(path, 0, ttl)])?;
            ensure!(errors == [0, BAD_ARGUMENTS], "ttl {ttl}: {errors:?}");
        }
        let fields =
            vec!["/a".into(), RequestField::Null, RequestField::Null, RequestField::Int(0)];
        let last = client.last_zxid;
        let errors = multi(client, vec![Request::new(OpCode::Create, fields), good()])?;
        ensure!(errors == [INVALID_ACL, -2], "{errors:?}");
        ensure!(client.call_ok(good())?.0.zxid == last + 2, "the multi has its own zxid");
        Ok(())
    })
}

#[test]
fn sync_echoes_an_emoji_as_utf_8() -> Result<()> {
    check(|_, client| {
        let path = "/\u{1f600}";
        let (_, body) = client.call_ok(Request::new(OpCode::Sync, vec![path.into()]))?;
        ensure!(Reader::new(&body).buffer()? == Some(path.as_bytes()), "{body:?}");
        Ok(())
    })
}

/// Whether the server has replied with an error, or has closed the connection without a reply.
fn is_refusal(items: &[ReceivedItem]) -> bool {
    matches!(items, [ReceivedItem::Reply { header, .. }, ..] if header.err != 0)
        || items == [ReceivedItem::Closed]
}

#[test]
fn a_multi_of_ten_thousand_multis_is_refused() -> Result<()> {
    check(|server, client| {
        let mut body = Vec::new();
        for _ in 0..10_000 {
            jute::put_int(&mut body, OpCode::Multi.number());
            jute::put_bool(&mut body, false);
            jute::put_int(&mut body, -1);
        }
        for op in [OpCode::Multi, OpCode::MultiRead] {
            let items =
                client.exchange(&[Request::new(op, vec![RequestField::Raw(body.clone())])])?;
            ensure!(is_refusal(&items), "{op:?}: {items:?}");
            *client = Client::open(server.address())?;
        }
        Ok(())
    })
}

/// Reads until the server closes the connection, which it must do.
fn end(connection: &mut Connection) -> Result<Vec<u8>> {
    let (bytes, ended) = connection.receive_to_end()?;
    ensure!(ended, "the connection stays open");
    Ok(bytes)
}

#[test]
fn invalid_frame_lengths_close_the_connection() -> Result<()> {
    check(|server, client| {
        for length in [-1, i32::MIN, i32::MAX, 0x0010_0000, 0x7f00_0000] {
            let mut connection = server.connect()?;
            connection.send(&length.to_be_bytes());
            connection.send(&[0xff; 64]);
            connection.shutdown_write();
            ensure!(end(&mut connection)?.is_empty(), "length {length} is answered");
        }
        for length in [-1, i32::MIN, i32::MAX] {
            let mut client = Client::open(server.address())?;
            let items = client.send_and_drain(&length.to_be_bytes())?;
            ensure!(items == [ReceivedItem::Closed], "length {length}: {items:?}");
        }
        client.call_ok(create_with(OpCode::Create, "/fine", 0))?;
        Ok(())
    })
}

#[test]
fn invalid_lengths_inside_a_request_are_rejected() -> Result<()> {
    check(|server, _| {
        for length in [-2, i32::MIN, i32::MAX, 1_000_000] {
            for op in [OpCode::Create, OpCode::SetData, OpCode::GetData, OpCode::SetWatches] {
                let mut client = Client::open(server.address())?;
                let fields = vec![RequestField::Int(length), RequestField::Raw(b"/abc".to_vec())];
                let items = client.exchange(&[Request::new(op, fields)])?;
                ensure!(is_refusal(&items), "{op:?} with {length}: {items:?}");
            }
        }
        Ok(())
    })
}

#[test]
fn idle_and_partial_connections_do_not_block_other_clients() -> Result<()> {
    check(|server, client| {
        let mut hello = Vec::new();
        jute::Writer::new(&mut hello).int(0).long(0).int(30_000).long(0).buffer(Some(&[0; 16]));
        let hello = framed(&hello);
        let mut open = Vec::new();
        for size in 0..hello.len() {
            let mut connection = server.connect()?;
            connection.send(&hello[..size]);
            open.push(connection);
        }
        let mut half = Vec::new();
        create_with(OpCode::Create, "/half", 0).encode(1, 0, &mut half);
        for size in [1, 4, 8, half.len() - 1] {
            let mut connection = server.connect()?;
            connection.send(&hello);
            let answer = connection.receive()?;
            ensure!(matches!(answer, FrameReadOutcome::Frame(_)), "no session: {answer:?}");
            connection.send(&half[..size]);
            open.push(connection);
        }
        for number in 0..20 {
            let path = format!("/served{number}");
            client.call_ok(create_with(OpCode::Create, &path, 0))?;
        }
        for connection in &mut open {
            connection.shutdown_write();
            end(connection)?;
        }
        ensure!(!read_tree(server.address())?.contains_key("/half"), "half a request was done");
        Ok(())
    })
}
