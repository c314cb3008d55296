//! The SQL statements and error codes of MariaDB and MySQL.

/// The format id of Quorate's XIDs: "Qtx" in ASCII.
pub(super) const XID_FORMAT_ID: &str = "5338232";
/// The first MariaDB release in which prepared transactions survive their connection.
pub(super) const OLDEST_MARIADB: (u16, u16, u16) = (10, 5, 0);
/// Only MariaDB executes text in `/*M! */`, and only MySQL executes text in `/*!80000 */`.
pub(super) const PREPARE: &str = "/*M! SET STATEMENT pseudo_slave_mode = 1 FOR */ XA PREPARE";
pub(super) const IDLE_LIMIT: &str = "/*M! idle_transaction_timeout */ /*!80000 wait_timeout */";
pub(super) const VARIABLES_QUERY: &str = "SHOW VARIABLES WHERE Variable_name IN \
    ('server_uid', 'server_uuid', 'hostname', 'port', 'read_only', 'xa_detach_on_prepare')";
/// The settings that change what a later transaction's statements do.
pub(super) const SESSION_QUERY: &str = "SELECT DATABASE(), CURRENT_ROLE(), @@autocommit, \
    @@sql_mode, @@time_zone, @@character_set_client, @@character_set_results, \
    @@collation_connection, @@foreign_key_checks, @@unique_checks, @@sql_safe_updates, \
    @@sql_select_limit, @@sql_log_bin, @@innodb_lock_wait_timeout, \
    /*M! @@tx_isolation, @@tx_read_only */ \
    /*!80000 @@transaction_isolation, @@transaction_read_only */";
/// Aurora's replicas set only `innodb_read_only`.
pub(super) const LIST_BRANCHES_QUERY: &str =
    "SELECT 'read_only', IF(@@innodb_read_only, 'ON', @@read_only); XA RECOVER";
pub(super) const DURABILITY_QUERY: &str = "SELECT @@innodb_flush_log_at_trx_commit";
/// MySQL recovers prepared transactions with the help of its binary log.
pub(super) const UNSYNCED_BINLOG_QUERY: &str =
    "SELECT @@log_bin AND @@sync_binlog <> 1 AND VERSION() NOT LIKE '%MariaDB%'";
/// Lists blocked statements. The database does not report which branch an InnoDB transaction
/// belongs to.
pub(super) const LOCK_WAITERS_QUERY: &str = "SELECT CONCAT('InnoDB transaction ', b.trx_id), \
    LEFT(COALESCE(r.trx_query, ''), 200) FROM /*M! information_schema.innodb_lock_waits */ \
    /*!80000 (SELECT requesting_engine_transaction_id requesting_trx_id, \
    blocking_engine_transaction_id blocking_trx_id FROM performance_schema.data_lock_waits) */ w \
    JOIN information_schema.innodb_trx r ON r.trx_id = w.requesting_trx_id \
    JOIN information_schema.innodb_trx b ON b.trx_id = w.blocking_trx_id \
    WHERE b.trx_mysql_thread_id = 0";
/// Counts detached transactions. Recent transactions are excluded, because `innodb_trx` is a cache
/// and may be stale.
pub(super) const DETACHED_COUNT_QUERY: &str = "SELECT COUNT(*) FROM information_schema.innodb_trx WHERE \
    trx_mysql_thread_id = 0 AND trx_state = 'RUNNING' AND trx_started < NOW() - INTERVAL 1 MINUTE";
pub(super) const UNKNOWN_CONNECTION: &str = "1094";
pub(super) const INCOMPLETE_ROLLBACK: &str = "1196";
pub(super) const DEADLOCK: &str = "1213";
pub(super) const UNKNOWN_SAVEPOINT: &str = "1305";
pub(super) const UNKNOWN_XID: &str = "1397";
pub(super) const RESOURCE_MANAGER_ERROR: u16 = 1401;
pub(super) const ROLLED_BACK: &str = "1402";
pub(super) const DUPLICATE_XID: &str = "1440";
/// Error codes for: the server is shutting down, has too many connections, has closed this
/// connection, or has interrupted the statement.
pub(super) const INTERRUPTION_CODES: [u16; 8] = [1040, 1053, 1152, 1180, 1317, 1927, 2013, 4031];
