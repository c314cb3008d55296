//! Tests how a server uses file descriptors, disk space and directories, and how it copes when
//! these are unavailable.

use super::client::{Client, word};
use super::{TestServer, config, options};
use crate::Server;
use std::path::Path;
use std::thread;
use storage::simulated::SimulatedDisk;

#[test]
fn a_write_waits_until_a_file_can_be_opened() {
    let disk = SimulatedDisk::default();
    // Without preallocation, no file is opened in advance.
    let config = config(Path::new("/data"), &[("preAllocSize", "0")]);
    let server = Server::start_on(disk.clone(), config, options()).unwrap();
    let address = server.address();
    disk.set_out_of_files(true);
    let key = thread::spawn(move || Client::open(address));
    while !word(address, b"srvr").contains("Outstanding: 1") {
        assert!(!key.is_finished(), "no session without a log");
    }
    // Each `mntr` locks the driver briefly. A worker that finds the driver locked leaves the
    // pending write to the thread that holds the lock.
    for _ in 0..200 {
        word(address, b"mntr");
    }
    disk.set_out_of_files(false);
    let mut key = key.join().unwrap();
    assert_eq!(key.create("/a", b"one"), 0);
    server.stop();
}

#[test]
fn log_directory_may_be_an_alias_of_the_data_directory() {
    let links = tempfile::tempdir().unwrap();
    let mut test_server = TestServer::start(&[]);
    let mut key = Client::open(test_server.address);
    assert_eq!(key.create("/a", b"one"), 0);
    test_server.stop();
    let (dir, link) = (test_server.dir.path(), links.path().join("link"));
    std::os::unix::fs::symlink(dir, &link).unwrap();
    let roundabout = dir.join("version-2/..");
    for (round, name) in [link, roundabout].iter().enumerate() {
        let options = [("dataLogDir", name.to_str().unwrap())];
        let server = Server::start(config(dir, &options), super::options()).unwrap();
        let mut key = Client::open(server.address());
        assert_eq!(key.get("/a", false), Ok(b"one".to_vec()));
        assert_eq!(key.create(&format!("/{round}"), b""), 0);
        server.stop();
    }
    let server = Server::start(config(dir, &[]), options()).unwrap();
    let mut key = Client::open(server.address());
    assert!(key.get("/0", false).is_ok() && key.get("/1", false).is_ok());
    server.stop();
}

#[test]
fn shutdown_releases_preallocated_space() {
    let mut server = TestServer::start(&[("preAllocSize", "1024")]);
    for round in 0..3 {
        let mut key = Client::open(server.address);
        assert_eq!(key.create(&format!("/{round}"), b""), 0);
        server.restart();
    }
    server.stop();
    let files = std::fs::read_dir(server.dir.path().join("version-2")).unwrap();
    for file in files.map(Result::unwrap) {
        let len = file.metadata().unwrap().len();
        assert!(len < 4096, "{}: {len} bytes", file.path().display());
    }
}
