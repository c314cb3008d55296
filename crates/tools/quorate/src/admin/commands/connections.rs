//! Commands about client connections.

use super::server::statistics as server_statistics;
use crate::admin::json::JsonObject;
use member_status::{ConnectionInfo, ServerDataSource, SocketInterest, java_address};
use server::ServerView;

pub(super) fn detailed_connections(view: &mut ServerView) -> JsonObject {
    with_connection_lists(JsonObject::default(), &view.connections(), connection_details)
}

/// The output of `server_stats`, plus a summary of each connection.
pub(super) fn statistics(view: &mut ServerView) -> JsonObject {
    let answer = server_statistics(view);
    with_connection_lists(answer, &view.connections(), connection_summary)
}

pub(super) fn reset_connection_stats(view: &mut ServerView) -> JsonObject {
    view.reset_connection_stats();
    JsonObject::default()
}

fn with_connection_lists(
    answer: JsonObject,
    all: &[ConnectionInfo],
    show: fn(&ConnectionInfo) -> JsonObject,
) -> JsonObject {
    let (secure, others) = all.iter().partition(|connection| connection.is_at_secure_port);
    let shown =
        |some: Vec<&ConnectionInfo>| some.into_iter().map(show).collect::<Vec<JsonObject>>();
    answer.with("connections", shown(others)).with("secure_connections", shown(secure))
}

fn connection_summary(connection: &ConnectionInfo) -> JsonObject {
    // The interest bits of Java's selector: 1 is read, 4 is write.
    let interest = match connection.interest {
        SocketInterest::None => 0,
        SocketInterest::Read => 1,
        SocketInterest::Write => 4,
        SocketInterest::Both => 5,
    };
    JsonObject::default()
        .with("remote_socket_address", java_address(connection.remote).trim_start_matches('/'))
        .with("interest_ops", interest)
        .with("outstanding_requests", connection.queued)
        .with("packets_received", connection.received)
        .with("packets_sent", connection.sent)
}

fn connection_details(connection: &ConnectionInfo) -> JsonObject {
    let answer = connection_summary(connection);
    let Some(session) = &connection.session else { return answer };
    answer
        .with("session_id", session.id.0)
        .with("last_operation", session.last_operation)
        .with("established", session.established.0)
        .with("session_timeout", session.timeout_ms)
        .with("last_cxid", session.last_cxid)
        .with("last_zxid", session.last_zxid.0)
        .with("last_response_time", session.last_response_ms)
        .with("last_latency", session.last_latency_ms)
        .with("min_latency", session.latency.min())
        .with("avg_latency", session.latency.whole_average())
        .with("max_latency", session.latency.max())
}

#[cfg(test)]
mod tests {
    use super::{ConnectionInfo, JsonObject, SocketInterest, with_connection_lists};

    #[test]
    fn connections_to_the_secure_port_are_listed_separately() {
        let all = [(1, true), (2, false)].map(|(port, is_at_secure_port)| ConnectionInfo {
            remote: ([127, 0, 0, 1], port).into(),
            is_at_secure_port,
            interest: SocketInterest::Read,
            queued: 0,
            received: 0,
            sent: 0,
            session: None,
        });
        let show =
            |it: &ConnectionInfo| JsonObject::default().with("port", u64::from(it.remote.port()));
        let expected = JsonObject::default()
            .with("connections", vec![show(&all[1])])
            .with("secure_connections", vec![show(&all[0])]);
        assert_eq!(with_connection_lists(JsonObject::default(), &all, show), expected);
    }
}
