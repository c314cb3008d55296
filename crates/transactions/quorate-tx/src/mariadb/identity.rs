//! The identity of a server's data.
//!
//! MySQL stores a UUID with its data. MariaDB only has `server_uid`, a hash of its MAC address and
//! port, which changes in a new container. Its identity is therefore `UUID.SERVER_ID@SERVER_UID`,
//! with a UUID from the table `quorate_identity`. The server id tells a replica from its primary.
//! The second alternative is in the stored records of 0.1, and all that remains without the table.

use super::{MariaDbConnection, MariaDbDriver, variable_value};
use crate::ResourceFailure;
use crate::pool::{DatabaseDriver, DatabaseError, TextRows, first_value};

/// `variables` is the result of [`VARIABLES_QUERY`](super::dialect::VARIABLES_QUERY).
pub(super) async fn read_identity(
    connection: &mut MariaDbConnection,
    variables: &TextRows,
) -> Result<String, DatabaseError> {
    let value = |name| variable_value(variables, name);
    let host = match (value("server_uuid"), value("server_uid")) {
        ("", "") => format!("{}:{}", value("hostname"), value("port")),
        ("", uid) => uid.to_owned(),
        (uuid, _) => return Ok(uuid.to_owned()),
    };
    let mut data = query_optional_value(connection, SELECT_IDENTITY).await?;
    if data.is_empty() && value("read_only") == "OFF" {
        data = query_optional_value(connection, &format!("{CREATE_IDENTITY}; {SELECT_IDENTITY}"))
            .await?;
    }
    Ok(if data.is_empty() { host } else { format!("{data}@{host}") })
}

/// The first value, or nothing if the table or a privilege is missing.
async fn query_optional_value(
    connection: &mut MariaDbConnection,
    sql: &str,
) -> Result<String, DatabaseError> {
    match MariaDbDriver::run(connection, sql).await {
        Err(DatabaseError { failure: ResourceFailure::Refused(_), .. }) => Ok(String::new()),
        rows => Ok(first_value(&rows?).to_owned()),
    }
}

/// The warning for a MariaDB server whose identity depends on its host.
pub(super) fn host_dependence_warning(identity: &str, variables: &TextRows) -> Option<String> {
    let is_lasting = identity.contains('@') || !variable_value(variables, "server_uuid").is_empty();
    (!is_lasting).then(|| {
        format!(
            "after a move to another host or container, open transactions need an operator; \
                 to avoid that, run in this database: {CREATE_IDENTITY}"
        )
    })
}

const SELECT_IDENTITY: &str =
    "SELECT CONCAT(HEX(identity), '.', @@server_id) FROM quorate_identity";
const CREATE_IDENTITY: &str = "CREATE TABLE IF NOT EXISTS quorate_identity \
    (id INT PRIMARY KEY, identity BINARY(16) NOT NULL) ENGINE = InnoDB; \
    INSERT IGNORE INTO quorate_identity VALUES (1, UNHEX(REPLACE(UUID(), '-', '')))";
