//! Tests `quorate console` as a process, with the same requests that its page sends.
//! `tests/interop/pages/console` tests the page itself.

mod access;
mod ensemble;
mod import;
mod locks;
mod tree;

use crate::site::WebProcess;
use quorate_client::Client;
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;

/// A console, and a client of the same servers.
struct Console {
    site: WebProcess,
    credentials: Value,
    client: Client,
    runtime: Runtime,
}

impl Console {
    fn start(servers: &str, flags: &[&str]) -> Console {
        let first = ["console", "--http", "127.0.0.1:0", "--server", servers];
        let process = WebProcess::start(&[&first, flags].concat());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        // Use a long session timeout, because this client sends no pings while the test calls the
        // console.
        let builder = Client::builder(servers).session_timeout(Duration::from_secs(600));
        let client = runtime.block_on(builder.connect()).unwrap();
        Console { site: process, credentials: json!({}), client, runtime }
    }

    fn call(&self, name: &str, arguments: &Value) -> Value {
        let body = json!({ "credentials": self.credentials, "arguments": arguments }).to_string();
        let head = format!("POST /any/prefix/api/{name} HTTP/1.1\nhost: localhost");
        serde_json::from_str(self.site.call(&head, &body).split_once("\r\n\r\n").unwrap().1)
            .unwrap()
    }

    #[track_caller]
    fn ok(&self, name: &str, arguments: Value) -> Value {
        let mut response = self.call(name, &arguments);
        assert!(response["failure"].is_null(), "{name}: {response}");
        response["ok"].take()
    }

    /// The kind of a call's failure.
    fn failure(&self, name: &str, arguments: Value) -> Value {
        self.call(name, &arguments)["failure"]["kind"].take()
    }

    /// Repeats a call until its result satisfies `is_wanted`.
    #[track_caller]
    fn until(&self, name: &str, arguments: Value, is_wanted: impl Fn(&Value) -> bool) -> Value {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            let mut response = self.call(name, &arguments);
            if response["failure"].is_null() && is_wanted(&response["ok"]) {
                return response["ok"].take();
            }
            assert!(Instant::now() < deadline, "{name}: {response}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    fn run<T>(&self, call: impl IntoFuture<Output = Result<T, quorate_client::Error>>) -> T {
        self.runtime.block_on(call.into_future()).unwrap()
    }
}

fn text(content: &str) -> Value {
    json!({ "content": content, "format": "text", "isGzip": false })
}

fn acl(scheme: &str, id: &str) -> Value {
    json!([{ "scheme": scheme, "id": id, "permissions": "cdrwa" }])
}

/// One field of each element of a list.
fn column(list: &Value, field: &str) -> Value {
    list.as_array().unwrap().iter().map(|element| element[field].clone()).collect()
}
