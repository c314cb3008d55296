//! Tests the start and the end of `quorate demo`. `tests/interop/pages/console` tests its page.

use crate::agents::eventually;
use crate::site::WebProcess;
use crate::{command, run};
use rustix::process::{Pid, Signal};
use serde_json::{Value, json};
use std::net::TcpStream;
use std::path::Path;

fn call(site: &WebProcess, name: &str, arguments: Value) -> Value {
    let body = json!({ "arguments": arguments }).to_string();
    let response = site.call(&format!("POST /api/{name} HTTP/1.1\nhost: localhost"), &body);
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
}

fn is_running(pid: Pid) -> bool {
    let process = platform::ProcessHandle::open(pid);
    process.and_then(|it| it.command_line().ok()).is_some_and(|words| !words.is_empty())
}

#[test]
fn demos_run_side_by_side_and_leave_nothing_however_they_end() {
    let demos = [Signal::INT, Signal::KILL].map(|signal| {
        let mut demo = command(&["demo"]);
        demo.env("CONSUL_LOCAL_CONFIG", "for another agent").env("JVMFLAGS", "-Djute.maxbuffer=1");
        (WebProcess::spawn(demo), signal)
    });
    for (mut demo, signal) in demos {
        let state = call(&demo, "demo", json!({}))["ok"].take();
        let pid = |it: &Value| Pid::from_raw(it["pid"].as_i64().unwrap() as i32).unwrap();
        let pids: Vec<Pid> = state["processes"].as_array().unwrap().iter().map(pid).collect();
        let directory = Path::new(state["directory"].as_str().unwrap());
        assert!(pids.len() == 13 && pids.iter().copied().all(is_running) && directory.exists());
        let pause = json!({ "process": "member-1", "action": "pause" });
        assert_eq!(call(&demo, "demoAct", pause.clone())["ok"]["title"], "You paused member-1.");
        assert_eq!(call(&demo, "demoAct", pause)["failure"]["kind"], "invalid");

        crate::signal(&demo.child, signal);
        let status = demo.child.wait().unwrap();
        let leftover = || {
            let running = pids.iter().find(|pid| is_running(**pid)).map(Pid::to_string);
            running.or_else(|| directory.exists().then(|| directory.display().to_string()))
        };
        if signal == Signal::INT {
            assert_eq!((status.code(), leftover()), (Some(0), None), "{}", demo.log());
        }
        eventually("the cleanup", leftover);
        assert!(TcpStream::connect(&demo.address).is_err());
    }
}

#[test]
fn an_ordinary_console_has_no_controls() {
    let server = quorate_test::Server::start().unwrap();
    let console = ["console", "--http=127.0.0.1:0", "--allow-writes", "--server", server.address()];
    let console = WebProcess::start(&console);
    assert_eq!(call(&console, "about", json!({}))["ok"]["isDemo"], false);
    let kill = json!({ "process": "member-1", "action": "kill" });
    assert_eq!(call(&console, "demoAct", kill)["failure"]["kind"], "notFound");
}

#[test]
fn an_unknown_engine_is_refused_with_the_choices() {
    let error = String::from_utf8(run(&["demo", "--engine", "pbft"]).stderr).unwrap();
    assert!(error.contains("zab, raft, paxos, totem"), "{error}");
}
