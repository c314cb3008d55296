//! Asks each member for its busiest clients and paths, for `quorate top` and the web console.

use crate::{EnsembleEndpoints, FourLetterResponse, ServerEndpoint};
use member_status::{TopUsageReport, Word};

impl EnsembleEndpoints {
    /// Each member's address, with its response to `qtop` or the reason why there is none.
    pub async fn fetch_top_from_all(&self) -> Vec<(String, Result<TopUsageReport, String>)> {
        self.run_on_each(async |server| (server.host.to_string(), fetch_top(&server).await)).await
    }
}

async fn fetch_top(server: &ServerEndpoint) -> Result<TopUsageReport, String> {
    let response = server.send_four_letter_word(Word::Qtop, &[]).await;
    let reason = match response.map_err(|error| format!("unreachable: {error}"))? {
        FourLetterResponse::Text(text) => match serde_json::from_str(&text) {
            Ok(top) => return Ok(top),
            Err(_) => "the response is malformed: check that this is a client port",
        },
        FourLetterResponse::NotServing => "not serving clients",
        FourLetterResponse::NotAllowed => {
            "add qtop to 4lw.commands.whitelist, or run `quorate top --local ZOO_CFG` on its host"
        }
        FourLetterResponse::UnknownWord => {
            match server.send_four_letter_word(Word::Srvr, &[]).await {
                Ok(FourLetterResponse::Text(_)) => {
                    "runs ZooKeeper, which does not report its clients"
                }
                Ok(FourLetterResponse::NotServing) => "not serving clients",
                Ok(FourLetterResponse::NotAllowed | FourLetterResponse::UnknownWord) | Err(_) => {
                    "closed the connection: it may require TLS, or have reached maxClientCnxns"
                }
            }
        }
    };
    Err(reason.to_owned())
}
