//! One directory of a release's archive: the stored data, and the release's reports about it.

use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::wait_until;
use e2e::servers::ServerKind;
use e2e::signals::KilledOnDrop;
use e2e::{faults, http};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// An unpacked directory, which is removed on drop.
pub(super) struct Fixture {
    directory: TempDir,
}

impl Fixture {
    pub(super) fn unpack(release: &str, name: &str) -> Result<Fixture> {
        let directory = tempfile::Builder::new().prefix("quorate-e2e-").tempdir()?;
        let mut tar = Command::new("tar");
        tar.arg("-xzf").arg(archive(release)).arg("-C").arg(directory.path());
        run(tar.args(["--strip-components=1", name]))?;
        Ok(Fixture { directory })
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// What the release has reported.
    pub(super) fn expected<T: DeserializeOwned>(&self) -> Result<T> {
        Ok(serde_json::from_slice(&fs::read(self.path("expected.json"))?)?)
    }

    /// An ensemble that has not been started. The members' directories move into it.
    pub(super) fn ensemble(&self, engine: &str, ids: &[u64]) -> Result<Ensemble> {
        let mut ensemble = empty_ensemble(engine, ids.len())?;
        for (n, id) in ids.iter().enumerate() {
            ensemble.set_id(n, *id)?;
            fs::remove_dir_all(ensemble.data_directory(n))?;
            fs::rename(self.path(&id.to_string()), ensemble.data_directory(n))?;
        }
        Ok(ensemble)
    }

    /// Runs `quorate` in the directory. It must succeed.
    pub(super) fn run(&self, arguments: &[impl AsRef<OsStr>]) -> Result<()> {
        run(&mut self.command(arguments)?).map(drop)
    }

    /// Starts `quorate` in the directory. A failed test shows its output.
    pub(super) fn spawn(&self, arguments: &[impl AsRef<OsStr>]) -> Result<KilledOnDrop> {
        let log = File::options().create(true).append(true).open(self.path(LOG))?;
        Ok(KilledOnDrop(self.command(arguments)?.stdout(log.try_clone()?).stderr(log).spawn()?))
    }

    fn command(&self, arguments: &[impl AsRef<OsStr>]) -> Result<Command> {
        let mut command = Command::new(std::path::absolute(test_env::quorate_binary()?)?);
        command.args(arguments).current_dir(self.directory.path());
        Ok(command)
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        // The test runner shows this only if the test fails.
        if let Ok(log) = fs::read_to_string(self.path(LOG)) {
            eprintln!("{log}");
        }
    }
}

/// An HTTP request, and the old release's response to it.
#[derive(Deserialize)]
pub(super) struct Query {
    pub(super) request: String,
    token: String,
    body: String,
    status: u16,
    /// Only a success has one.
    response: Option<Value>,
}

impl Query {
    fn check(&self, address: &str) -> Result<()> {
        let token = [("X-Consul-Token", &*self.token)];
        let (status, body) = http::send(address, &self.request, &token, &self.body)?;
        ensure!(status == self.status, "status {status} instead of {}: {body}", self.status);
        if let Some(expected) = &self.response {
            let found = serde_json::from_str(&body)?;
            ensure!(includes(&found, expected), "{found} instead of {expected}");
        }
        Ok(())
    }
}

/// Waits until the server at `address` gives each of the old responses.
pub(super) fn wait_for_responses<'q>(
    address: &str,
    queries: impl IntoIterator<Item = &'q Query>,
) -> Result<()> {
    for query in queries {
        let what = format!("{} has its old response", query.request);
        wait_until(&what, || query.check(address).map(|()| true))?;
    }
    Ok(())
}

/// Whether the values are equal, apart from fields that only `found` has. A release may add fields.
pub(super) fn includes(found: &Value, expected: &Value) -> bool {
    match (found, expected) {
        (Value::Object(found), Value::Object(expected)) => expected
            .iter()
            .all(|(name, value)| found.get(name).is_some_and(|field| includes(field, value))),
        (Value::Array(found), Value::Array(expected)) => {
            found.len() == expected.len()
                && found.iter().zip(expected).all(|(found, expected)| includes(found, expected))
        }
        _ => found == expected,
    }
}

/// Members without data. A single one with ZAB is a standalone server.
pub(super) fn empty_ensemble(engine: &str, size: usize) -> Result<Ensemble> {
    let kind = ServerKind::parse(engine)?;
    let mut config = faults::long_timeout_config(&kind);
    // The commands that read the members' files take the engine from `zoo.cfg`.
    config.lines.push(format!("engine={engine}"));
    config.lines.push(format!("standaloneEnabled={}", kind == ServerKind::QUORATE));
    Ensemble::new(&vec![kind; size], config)
}

/// The names of the directories in a release's archive.
pub(super) fn directories(release: &str) -> Result<BTreeSet<String>> {
    let paths = run(Command::new("tar").arg("-tzf").arg(archive(release)))?;
    Ok(paths.lines().filter_map(|path| Some(path.split_once('/')?.0.to_owned())).collect())
}

fn archive(release: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("testdata/releases/{release}.tar.gz"))
}

fn run(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("{command:?}"))?;
    let text = String::from_utf8(output.stdout)?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?}: {text}{errors}");
    Ok(text)
}

const LOG: &str = "processes.log";
