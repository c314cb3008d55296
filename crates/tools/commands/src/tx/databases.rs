//! The file that lists the databases.

use anyhow::{Context, Result, bail};
use quorate_tx::{CoordinatorBuilder, MariaDb, Postgres};
use std::collections::BTreeMap;
use std::path::Path;
use tx_server::{ClientDatabase, TccResource};

/// Databases by name.
#[derive(Debug, Default)]
pub(crate) struct ConfiguredDatabases(pub(crate) BTreeMap<String, ClientDatabase>);

impl ConfiguredDatabases {
    pub(crate) fn read(path: &Path) -> Result<ConfiguredDatabases> {
        let text = text_files::read(path).with_context(|| path.display().to_string())?;
        ConfiguredDatabases::parse(&text).with_context(|| path.display().to_string())
    }

    /// Parses lines that consist of a name and a URL. A line may contain a password, so errors
    /// never quote it.
    fn parse(text: &str) -> Result<ConfiguredDatabases> {
        let mut databases = BTreeMap::new();
        for mut entry in text_files::entries(text) {
            let number = entry.line;
            let name = entry.word()?;
            let url = entry.last_word()?;
            // An invalid name may be a URL with a password.
            if !quorate_tx::is_name(name) || url.is_empty() {
                bail!(
                    "line {number}: expected a name of up to 64 letters, digits and -_. and a URL"
                );
            }
            let database = match url.split_once("://").map(|(scheme, _)| scheme) {
                Some("postgres" | "postgresql") => {
                    Postgres::new(name, url).map(ClientDatabase::Postgres)
                }
                Some("mysql") => MariaDb::new(name, url).map(ClientDatabase::MariaDb),
                Some("mariadb") => MariaDb::new(name, &url.replacen("mariadb", "mysql", 1))
                    .map(ClientDatabase::MariaDb),
                _ => {
                    bail!("line {number}: expected a URL that begins with postgres:// or mysql://")
                }
            };
            if name == TccResource::NAME {
                bail!("line {number}: the name {name:?} is reserved for steps");
            }
            let database = database.with_context(|| format!("line {number}"))?;
            if databases.insert(name.to_owned(), database).is_some() {
                bail!("line {number}: duplicate name {name:?}");
            }
        }
        Ok(ConfiguredDatabases(databases))
    }

    pub(crate) fn add_to(&self, builder: CoordinatorBuilder) -> CoordinatorBuilder {
        self.0.values().fold(builder, |builder, database| match database {
            ClientDatabase::Postgres(database) => builder.database(database),
            ClientDatabase::MariaDb(database) => builder.database(database),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::ConfiguredDatabases;

    #[test]
    fn bom_crlf_and_comments_are_accepted() {
        let text = "\u{feff}# ours\r\nbank\tpostgres://app:s3cret@db1/bank\r\n\r\n  shop   mysql://app@db2:3307/shop  \r\n";
        let databases = ConfiguredDatabases::parse(text).unwrap();
        assert_eq!(databases.0.keys().collect::<Vec<_>>(), ["bank", "shop"]);
    }

    #[test]
    fn quotes_and_comments_are_not_part_of_a_url() {
        let text =
            "'bank' \"postgres://app:a#b@db1/bank\"\nshop mysql://db2?ssl-mode=REQUIRED # new";
        let databases = ConfiguredDatabases::parse(text).unwrap();
        assert_eq!(databases.0.keys().collect::<Vec<_>>(), ["bank", "shop"]);
    }

    #[test]
    fn errors_name_the_line_and_no_password() {
        for (text, expected) in [
            ("bank", "line 1: expected a name"),
            ("\nbank oracle://app:s3cret@db", "line 2: expected a URL"),
            ("bank postgres://app:s3cret@db/bank old", "line 1: unexpected text"),
            ("postgres://app:s3cret@db/a postgres://db/b", "line 1: expected a name"),
            ("b/k postgres://app:s3cret@db", "line 1"),
            ("bank postgres://app:s3cret@db:port/x", "line 1"),
            ("bank mysql://app:s3cret@db:port/x", "line 1"),
            ("a mysql://h/x\na mysql://h/x", "line 2: duplicate name \"a\""),
        ] {
            let error = format!("{:#}", ConfiguredDatabases::parse(text).unwrap_err());
            assert!(error.starts_with(expected) && !error.contains("s3cret"), "{text:?}: {error}");
        }
    }
}
