//! `quorate tx watch`: periodically lists in-doubt transactions. Operators use it during outages,
//! so it keeps running when the ensemble or a database is down, and never leaves a stale list on
//! the screen.

use crate::tx::TxConnectOptions;
use crate::tx::operate::ToolAccess;
use anyhow::Result;
use std::io::Write;
use std::pin::pin;
use std::time::Duration;
use tx_server::ServiceCallPolicy;

/// Redraws the list repeatedly until the process is terminated. `every` is the pause between
/// redraws.
pub(crate) async fn run(
    place: &TxConnectOptions,
    every: Duration,
    out: &mut impl Write,
) -> Result<bool> {
    let policy = ServiceCallPolicy::default();
    let tool = place.operator_tool("quorate tx watch", policy, ToolAccess::Read).await?;
    loop {
        let mut survey = pin!(tool.gather_in_doubt());
        let answer = match tokio::time::timeout(STALE_AFTER, &mut survey).await {
            Ok(answer) => answer,
            Err(_) => {
                redraw_screen(out, "waiting for the ensemble or a database\n")?;
                survey.await
            }
        };
        redraw_screen(
            out,
            &answer.map_or_else(|error| format!("{error}\n"), |survey| tool.format_list(&survey)),
        )?;
        tokio::time::sleep(every).await;
    }
}

/// Clears the screen and prints `text`, as watch(1) does.
fn redraw_screen(out: &mut impl Write, text: &str) -> std::io::Result<()> {
    write!(out, "\x1b[H\x1b[2J{text}")?;
    out.flush()
}

/// If a refresh takes longer than this, the previous list is stale and is cleared.
const STALE_AFTER: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use super::run;
    use crate::tx::{Command, TxArguments};
    use clap::{Args, FromArgMatches};
    use quorate_client::Client;
    use std::io::{Result, Write};
    use std::time::Duration;
    use test_env::databases::{DatabaseKind, DatabaseServer};
    use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

    /// A fake terminal that buffers output, and sends it to the test on `flush`.
    struct Screen(Vec<u8>, UnboundedSender<String>);

    impl Write for Screen {
        fn write(&mut self, some: &[u8]) -> Result<usize> {
            self.0.write(some)
        }

        fn flush(&mut self) -> Result<()> {
            let text = String::from_utf8(std::mem::take(&mut self.0)).unwrap();
            self.1.send(text).map_err(std::io::Error::other)
        }
    }

    async fn shows(screens: &mut UnboundedReceiver<String>, text: &str) {
        let look = async { while !screens.recv().await.unwrap().contains(text) {} };
        let seen = tokio::time::timeout(Duration::from_secs(60), look).await;
        assert!(seen.is_ok(), "it never shows {text:?}");
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs databases"]
    async fn watch_shows_in_doubt_transactions_and_ensemble_outages() {
        let postgres = DatabaseServer::start(DatabaseKind::Postgres, &[]).unwrap();
        let mut ensemble = quorate_test::Server::start().unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        let socket = postgres.socket().display().to_string().replace('/', "%2F");
        std::fs::write(&file, format!("bank postgres://postgres@{socket}/postgres")).unwrap();
        let words = ["tx", "watch", "--server", ensemble.address(), "--databases"];
        let words = words.map(str::to_owned).into_iter().chain([file.path().display().to_string()]);
        let parsed = TxArguments::augment_args(clap::Command::new("tx")).get_matches_from(words);
        let Command::Watch { place, .. } = TxArguments::from_arg_matches(&parsed).unwrap().command
        else {
            panic!("it is another command")
        };
        let (sender, mut screens) = unbounded_channel();
        let watch = tokio::spawn(async move {
            run(&place, Duration::from_millis(50), &mut Screen(Vec::new(), sender)).await
        });
        shows(&mut screens, "no transaction server has used").await;
        let program = quorate_tx::Coordinator::at(ensemble.address()).sweep_every(None);
        program.start().await.unwrap().close(Duration::ZERO).await;
        shows(&mut screens, "nothing is in doubt").await;

        let client = Client::connect(ensemble.address()).await.unwrap();
        let (domain, _) = client.get("/quorate/tx").await.unwrap();
        let name = format!("quorate/{}/99-1/0", String::from_utf8(domain.to_vec()).unwrap());
        postgres.run_sql(&format!("BEGIN; SELECT 1; PREPARE TRANSACTION '{name}'")).unwrap();
        shows(&mut screens, "99-1                 bank").await;
        ensemble.stop();
        shows(&mut screens, "the ensemble").await;
        ensemble.start_again().unwrap();
        shows(&mut screens, "99-1                 bank").await;
        postgres.run_sql(&format!("ROLLBACK PREPARED '{name}'")).unwrap();
        shows(&mut screens, "nothing is in doubt").await;

        // The output has no reader any more.
        drop(screens);
        assert!(watch.await.unwrap().is_err());
    }
}
