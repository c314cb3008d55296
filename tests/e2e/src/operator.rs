//! Operator actions and queries on an ensemble, for tests of operating procedures.

use crate::ensemble::{Ensemble, SERVE_TIME_MAX};
use crate::play::Client;
use crate::program::Request;
use crate::{load, raw, tree};
use anyhow::{Context, Result, ensure};
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

/// Polls until `is_done` holds. An error counts as "not yet".
///
/// # Errors
/// If that takes longer than an ensemble may take to serve.
pub fn wait_until(what: &str, mut is_done: impl FnMut() -> Result<bool>) -> Result<()> {
    let deadline = Instant::now() + SERVE_TIME_MAX;
    loop {
        let last = is_done();
        if matches!(last, Ok(true)) {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "timed out waiting until {what}: {last:?}");
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Like [`wait_until`], but with a given time limit. An error from `is_done` ends the wait.
pub fn wait_within(
    limit: Duration,
    what: &str,
    mut is_done: impl FnMut() -> Result<bool>,
) -> Result<()> {
    let deadline = Instant::now() + limit;
    while !is_done()? {
        ensure!(Instant::now() < deadline, "timed out waiting until {what}");
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// Copies a directory with everything in it but sockets.
///
/// # Errors
/// If a file cannot be copied.
pub fn copy_directory(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() {
            copy_directory(&from, &to)?;
        } else if from.is_file() {
            fs::copy(from, to)?;
        }
    }
    Ok(())
}

/// Creates a node, in a session of its own.
///
/// # Errors
/// If the server does not acknowledge it.
pub fn create_znode(address: SocketAddr, path: &str) -> Result<()> {
    in_session(address, |client| load::create_open_znode(client, path, "").map(drop))
}

fn in_session<T>(address: SocketAddr, work: impl FnOnce(&mut Client) -> Result<T>) -> Result<T> {
    let mut client = Client::open(address)?;
    let result = work(&mut client)?;
    // If closing the session fails, the session expires by itself.
    let _ = client.close();
    Ok(result)
}

impl Ensemble {
    /// Compiles `faulty.c` and preloads the library into a member. The C compiler is the one that
    /// Rust uses for linking.
    ///
    /// # Errors
    /// If the compiler fails.
    pub fn preload_fault_library(&mut self, n: usize) -> Result<()> {
        let library = self.log_path(n).with_extension("so");
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/src/faulty.c");
        let mut compiler = std::process::Command::new("cc");
        let built = compiler.args(["-shared", "-fPIC", source, "-o"]).arg(&library).status()?;
        ensure!(built.success(), "cc failed");
        self.set_env_var(n, "LD_PRELOAD", &library.to_string_lossy());
        Ok(())
    }

    /// Creates a node through member `n`, in a session of its own.
    ///
    /// # Errors
    /// If the member does not acknowledge it.
    pub fn create_znode(&self, n: usize, path: &str) -> Result<()> {
        create_znode(self.address(n), path)
    }

    /// The paths of the nodes that member `n` has after a `sync`, excluding the root and
    /// `/zookeeper`.
    ///
    /// # Errors
    /// If the member does not answer.
    pub fn znode_paths(&self, n: usize) -> Result<Vec<String>> {
        in_session(self.address(n), |client| {
            client.call(Request::sync("/"))?;
            let is_own = |path: &String| path != "/" && !path.starts_with("/zookeeper");
            Ok(tree::read(client)?.into_keys().filter(is_own).collect())
        })
    }

    /// Like [`Ensemble::znode_paths`], but tries again if the member does not answer. On a busy
    /// machine, an election can close the connections of a member that has just served.
    ///
    /// # Errors
    /// If the member does not answer in time.
    pub fn wait_for_znode_paths(&self, n: usize) -> Result<Vec<String>> {
        let mut paths = Vec::new();
        wait_until(&format!("member {} answers", n + 1), || {
            paths = self.znode_paths(n)?;
            Ok(true)
        })?;
        Ok(paths)
    }

    /// Checks that every running member has exactly these nodes.
    ///
    /// # Errors
    /// If a member has different nodes.
    pub fn check_all_have_znodes(&self, expected: &[&str]) -> Result<()> {
        for n in self.running_members() {
            let paths = self.wait_for_znode_paths(n)?;
            ensure!(paths == expected, "member {} has {paths:?}", n + 1);
        }
        Ok(())
    }

    /// Checks that each of the `others` has the same tree as member `n`, after a sync.
    pub fn check_trees(&self, n: usize, others: impl IntoIterator<Item = usize>) -> Result<()> {
        let read = |n: usize| -> Result<tree::Tree> {
            // An election may interrupt the read. A difference is never retried.
            let mut tree = load::with_retries(|| load::read_synced_tree(self.address(n)))?;
            // `/zookeeper/config` differs per member, because each writes it itself when it starts.
            tree.remove(load::OWN_NODE).context("no configuration")?;
            Ok(tree)
        };
        let first = read(n).with_context(|| format!("member {}", n + 1))?;
        others.into_iter().try_for_each(|other| {
            let compared = read(other).and_then(|tree| tree::check_equal(&first, &tree));
            compared.with_context(|| format!("member {}", other + 1))
        })
    }

    /// The value of a metric in the `mntr` output of member `n`. `name` omits the prefix `zk_`.
    ///
    /// # Errors
    /// If there is no such line.
    pub fn metric(&self, n: usize, name: &str) -> Result<String> {
        raw::four_letter_field(self.address(n), "mntr", &format!("zk_{name}\t"))
    }

    /// The ids of the participants in the `conf` output of member `n`.
    ///
    /// # Errors
    /// If the member does not answer.
    pub fn voters(&self, n: usize) -> Result<Vec<u64>> {
        let reply = raw::four_letter_word(self.address(n), "conf")?;
        let voters = reply.lines().filter(|line| line.contains(":participant"));
        Ok(voters
            .filter_map(|line| line.strip_prefix("server.")?.split('=').next()?.parse().ok())
            .collect())
    }

    /// Waits until member `n`'s log contains this text.
    ///
    /// # Errors
    /// If the text does not appear in time.
    pub fn wait_for_log(&self, n: usize, text: &str) -> Result<()> {
        wait_until(&format!("member {} logs {text:?}", n + 1), || {
            Ok(self.log_text(n)?.contains(text))
        })
    }

    /// Gives a stopped member a new disk, with nothing on it but `myid`.
    ///
    /// # Errors
    /// If the files cannot be removed.
    pub fn replace_disk(&self, n: usize) -> Result<()> {
        let data = self.data_directory(n);
        fs::remove_dir_all(&data)?;
        fs::create_dir(&data)?;
        Ok(fs::write(data.join("myid"), format!("{}\n", self.id(n)))?)
    }

    /// Stops a member, starts it again, and waits until all running members serve.
    ///
    /// # Errors
    /// If a member does not serve.
    pub fn restart(&mut self, n: usize) -> Result<()> {
        self.stop(n)?;
        self.start(n)?;
        self.wait_until_all_serve()
    }
}

const POLL_INTERVAL: Duration = Duration::from_millis(50);
