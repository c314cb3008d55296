//! Tests which directory Quorate chooses. The candidates are the directories that ZooKeeper 3.8
//! used for the same configuration file.

use expect_test::{Expect, expect};
use proptest::prelude::*;
use std::os::unix::ffi::OsStrExt;

use super::*;
use crate::{ConfigSources, Errors, LoadedConfig};

const FILE: &str = "clientPort=1\ndataDir=/v/d\u{e4}ten";
/// The directory that the file appears to name.
const WRITTEN: &str = "/v/d\u{e4}ten";
/// The directory that ZooKeeper used in the `C.UTF-8` locale.
const OF_ZOOKEEPER: &str = "/v/d\u{c3}\u{a4}ten";
/// The directory that ZooKeeper used in the `C` locale.
const IN_ASCII: &str = "/v/d??ten";

fn load(
    file: &[u8],
    there: &[(&str, DirectoryContents)],
    links: &[(&str, &str)],
) -> Result<LoadedConfig, Errors> {
    let look = |path: &Path| {
        let link = links.iter().find(|(from, _)| Path::new(from) == path);
        let path = link.map_or(path, |(_, to)| Path::new(to));
        let found = there.iter().find(|(name, _)| Path::new(name) == path);
        DirectoryInfo {
            holds: found.map_or(DirectoryContents::Missing, |(_, contents)| *contents),
            path: path.to_owned(),
        }
    };
    ConfigSources::new().file("zoo.cfg", file).config_on_disk(&|_| Ok(None), &look)
}

fn chosen(file: &str, there: &[(&str, DirectoryContents)]) -> PathBuf {
    load(file.as_bytes(), there, &[]).expect("valid").config.storage.data_dir
}

fn check(file: &str, there: &[(&str, DirectoryContents)], expected: Expect) {
    let text = match load(file.as_bytes(), there, &[]) {
        Ok(loaded) => loaded.warnings.iter().map(|warning| format!("{warning}\n")).collect(),
        Err(errors) => format!("{errors}\n"),
    };
    expected.assert_eq(&text);
}

#[test]
fn directory_with_the_database_is_chosen() {
    use DirectoryContents::{Database, MyId, Nothing};
    for directory in [WRITTEN, OF_ZOOKEEPER, IN_ASCII] {
        assert_eq!(chosen(FILE, &[(directory, Database)]), Path::new(directory));
        // The directory with the literal name may exist too, because the start script creates it to
        // store one of the script's own files.
        let others = [(WRITTEN, Nothing), (OF_ZOOKEEPER, MyId), (directory, Database)];
        let others: Vec<_> = others.into_iter().rev().collect();
        assert_eq!(chosen(FILE, &others), Path::new(directory));
    }
    assert_eq!(chosen(FILE, &[(WRITTEN, MyId), (OF_ZOOKEEPER, Nothing)]), Path::new(WRITTEN));
    assert_eq!(chosen(FILE, &[(WRITTEN, Nothing)]), Path::new(WRITTEN));
    assert_eq!(chosen(FILE, &[]), Path::new(OF_ZOOKEEPER));
    let everywhere = [(WRITTEN, Nothing), (OF_ZOOKEEPER, Nothing)];
    assert_eq!(chosen(FILE, &everywhere), Path::new(OF_ZOOKEEPER));
}

#[test]
fn ambiguous_directory_names_are_reported() {
    check(
        FILE,
        &[(OF_ZOOKEEPER, DirectoryContents::Database)],
        expect![[r#"
        zoo.cfg line 2: dataDir=/v/däten: using the directory "/v/dÃ¤ten", because ZooKeeper reads this file as ISO-8859-1; to use the name as written, stop the server, rename the directory, and write dataDir=/v/d\u00e4ten
    "#]],
    );
    check(
        FILE,
        &[(WRITTEN, DirectoryContents::Database)],
        expect![[r#"
        zoo.cfg line 2: dataDir=/v/däten: ZooKeeper would use "/v/dÃ¤ten", because it reads this file as ISO-8859-1; write dataDir=/v/d\u00e4ten, which names this directory for both
    "#]],
    );
    check(
        FILE,
        &[(IN_ASCII, DirectoryContents::Database)],
        expect![[r#"
        zoo.cfg line 2: dataDir=/v/däten: using the directory "/v/d??ten", because it holds the data; ZooKeeper may use "/v/dÃ¤ten"
    "#]],
    );
    let both =
        [(WRITTEN, DirectoryContents::Database), (OF_ZOOKEEPER, DirectoryContents::Database)];
    check(
        FILE,
        &both,
        expect![[r#"
        zoo.cfg line 2: dataDir=/v/däten: this can mean "/v/dÃ¤ten" or "/v/däten", and both hold a database (ZooKeeper uses the first) (allowed: one of them: move the other away)
    "#]],
    );
    let escaped = "clientPort=1\ndataDir=/v/d\\u00e4ten";
    check(escaped, &[(WRITTEN, DirectoryContents::Database)], expect![[r#""#]]);
    check(escaped, &[], expect![[r#""#]]);
    check(
        escaped,
        &[(OF_ZOOKEEPER, DirectoryContents::Database)],
        expect![[r#"
        zoo.cfg line 2: dataDir=/v/däten: using the directory "/v/dÃ¤ten", because it holds the data; ZooKeeper may use "/v/däten"
    "#]],
    );
}

#[test]
fn linked_paths_count_as_one_directory() {
    let there = [(OF_ZOOKEEPER, DirectoryContents::Database)];
    let loaded = load(FILE.as_bytes(), &there, &[(WRITTEN, OF_ZOOKEEPER)]).expect("one database");
    assert_eq!(
        (loaded.config.storage.data_dir, loaded.warnings),
        (OF_ZOOKEEPER.into(), Vec::new())
    );
    let links = [("/logs", "/v"), ("/v/./", "/v")];
    for logs in ["/logs", "/v/./"] {
        let file = format!("clientPort=1\ndataDir=/v\ndataLogDir={logs}");
        let storage = load(file.as_bytes(), &[], &links).expect("valid").config.storage;
        assert_eq!(storage.data_log_dir, storage.data_dir);
    }
}

#[test]
fn encoding_of_other_lines_does_not_affect_a_path() {
    let of_bytes = |bytes: &[u8]| {
        let there = [(OF_ZOOKEEPER, DirectoryContents::Database)];
        load(bytes, &there, &[]).expect("valid").config.storage.data_dir
    };
    let latin_1 = b"# caf\xe9\n";
    assert_eq!(of_bytes(&[latin_1, FILE.as_bytes()].concat()), Path::new(OF_ZOOKEEPER));
    assert_eq!(of_bytes(&[b"\xef\xbb\xbf", FILE.as_bytes()].concat()), Path::new(OF_ZOOKEEPER));
    let path = of_bytes(b"clientPort=1\ndataDir=/v/\xe9");
    assert_eq!(path, Path::new("/v/\u{e9}"), "a file in ISO-8859-1");
}

#[test]
fn command_line_paths_are_used_literally() {
    let sources = ConfigSources::new().option("dataDir", WRITTEN);
    let look =
        |path: &Path| DirectoryInfo { holds: DirectoryContents::Database, path: path.to_owned() };
    let loaded = sources.config_on_disk(&|_| Ok(None), &look).expect("valid");
    assert_eq!(loaded.config.storage.data_dir, Path::new(WRITTEN));
}

proptest! {
    #[test]
    fn a_path_is_found_from_its_text(bytes in prop::collection::vec(1_u8.., 1..20)) {
        let path = Path::new(std::ffi::OsStr::from_bytes(&bytes));
        let text = path_to_text(path);
        let line = properties::write_entry("dataDir", &text);
        let read = properties::read("f", line.as_bytes()).entries.remove(0);
        prop_assume!(read.value == text);
        let setting = RawSetting::of_file(read, &std::sync::Arc::from("f"));
        prop_assert!(candidate_paths(&setting).iter().any(|reading| reading == path));
    }
}
