//! A server that has no connections left for blocking queries.

use super::access::status;
use super::servers::{KEY, new_server};
use super::{Agent, header, read_response};
use rustix::process::Signal;
use std::net::TcpStream;
use std::process::Command;

#[test]
fn a_server_that_is_full_of_blocking_queries_keeps_sessions_and_takes_writes() {
    let mut server = new_server("s", 1, &format!("{KEY}quorate {{ session_grace = \"4s\" }}"));
    // This leaves 128 connections for agents.
    let script = "ulimit -n 1024; exec \"$0\" agent -config-dir conf";
    server.spawn(Command::new("sh").args(["-c", script, env!("CARGO_BIN_EXE_quorate")]));
    let joining = format!("{KEY}{}", server.join());
    let [busy, mut doomed] = ["busy", "doomed"].map(|name| Agent::started(name, &joining));
    busy.shows("kv/watched", "HTTP/1.1 404", true);
    doomed.shows("kv/watched", "HTTP/1.1 404", true);
    let of_busy = busy.create_session("", r#"{"TTL":"1m"}"#);
    let of_doomed = doomed.create_session("", "");
    busy.put("kv/watched", "old");
    let index = header(&busy.get("kv/watched"), "X-Consul-Index").to_owned();
    let query = format!("GET /v1/kv/watched?raw&index={index}");
    let mut queries: Vec<TcpStream> = Vec::new();
    let probe = format!("kv/watched?index={index}&wait=1ms");
    while queries.len() < 150 || !busy.get(&probe).contains("Too many requests") {
        assert!(queries.len() < 500, "the server refuses nothing");
        queries.push(busy.begin_request(&query, "", ""));
    }

    // A new agent needs new connections, as one does whose server has failed.
    let late = Agent::started("late", &joining);
    late.logs("the servers serve keys and locks");
    let of_late = late.create_session("", "");
    assert_eq!(late.put(&format!("kv/lock?acquire={of_late}"), ""), "true");
    busy.put(&format!("session/renew/{of_busy}"), "");
    // Once this session has ended, the others have needed heartbeats too.
    doomed.stop(Signal::KILL);
    server.shows("session/list", &of_doomed, false);
    let sessions = server.get("session/list");
    assert!(sessions.contains(&of_busy) && sessions.contains(&of_late), "{sessions}");

    busy.put("kv/watched", "new");
    let responses: Vec<String> = queries.into_iter().map(read_response).collect();
    let (served, refused): (Vec<_>, Vec<_>) = responses.iter().partition(|it| it.ends_with("new"));
    assert!((1..=96).contains(&served.len()), "{} were served", served.len());
    assert!(refused.iter().all(|response| status(response) == "500"), "{refused:?}");
}
