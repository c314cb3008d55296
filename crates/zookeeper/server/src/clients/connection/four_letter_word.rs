//! Responds to a four-letter word.
//!
//! Some words list all connections, sessions or watches, which takes tens of milliseconds on a busy
//! server. These words run on another thread, so that the worker's other connections do not wait.

use super::{ConnectionTask, TaskLoopAction};
use crate::admin::server_view;
use crate::process::sync::lock;
use crate::service::SharedServerState;
use member_status::Word;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::task::{JoinHandle, spawn_blocking};

/// A response that another thread computes. Its output is `None` if that thread panicked.
pub(super) type PendingWordResponse = JoinHandle<Option<String>>;

impl ConnectionTask {
    pub(super) fn answer_four_letter_word(&mut self, word: Word, argument: Vec<u8>) {
        tracing::debug!("Processing {} command from {}", word.name(), self.remote);
        {
            // A four-letter word and its response count as packets of both the connection and the
            // server. Close the connection now, so that input after the word is not read and `cons`
            // and `stat` show the connection as closing.
            let connection = &mut self.entry.lock().connection;
            connection.stats.received += 1;
            connection.close();
        }
        lock(&self.worker.counters).traffic.packets_received += 1;
        if !self.service.settings.allows_word(word, self.remote.ip()) {
            self.queue_word_response(word.not_whitelisted_response());
        } else if is_expensive_word(word) {
            self.word_response =
                Some(tokio::spawn(run_expensive_word(Arc::clone(&self.service), word, argument)));
        } else {
            self.queue_word_response(server_view::answer_four_letter_word(
                &self.service,
                word,
                &argument,
            ));
        }
    }

    /// Queues the response to a listing once it is ready. Returns `None` if no listing is running.
    pub(super) fn poll_word_response(&mut self, cx: &mut Context<'_>) -> Option<TaskLoopAction> {
        let Poll::Ready(text) = Pin::new(self.word_response.as_mut()?).poll(cx) else {
            return Some(TaskLoopAction::Wait);
        };
        self.word_response = None;
        self.queue_word_response(text.ok().flatten().unwrap_or_default());
        Some(TaskLoopAction::Again)
    }

    fn queue_word_response(&mut self, text: String) {
        lock(&self.worker.counters).traffic.packets_sent += 1;
        self.outgoing.set_word_response(text);
    }
}

/// Whether the work for a word grows with the number of connections, sessions or watches.
fn is_expensive_word(word: Word) -> bool {
    use Word::{Cons, Crst, Dump, Qtop, Stat, Wchc, Wchp};
    matches!(word, Cons | Crst | Dump | Qtop | Stat | Wchc | Wchp)
}

/// Listings run one at a time, so that they occupy at most one processor.
async fn run_expensive_word(
    state: Arc<SharedServerState>,
    word: Word,
    argument: Vec<u8>,
) -> Option<String> {
    let _turn = state.listing.lock().await;
    let state = Arc::clone(&state);
    spawn_blocking(move || server_view::answer_four_letter_word(&state, word, &argument)).await.ok()
}
