//! Keeps the responses with keys within the memory of the process.
//!
//! A server shares its process with its member, and the other servers hold as much data. A request
//! that exhausted the memory of one would be repeated on the next, and end the quorum. So a request
//! that does not fit waits for other responses to be sent, and is refused if there are none.
//!
//! The size of the process includes the values that have been read, and the responses that are being
//! sent. Only what requests have yet to allocate is reserved here.

use super::EnsembleError;
use bytes::Bytes;
use consul::ApiResponse;
use consul::kv::Operation;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};

/// The memory for responses.
#[derive(Debug)]
pub(crate) struct ResponseMemory {
    has_spare_memory: fn(usize) -> bool,
    reserved_bytes: AtomicUsize,
    /// The number of [`LargeResponse`]s.
    large_responses: watch::Sender<usize>,
    /// Requests that have not fitted try again one at a time, or they could starve each other.
    retry_turn: Mutex<()>,
}

/// One request's part of the [`ResponseMemory`].
#[derive(Debug)]
pub(crate) struct MemoryReservation {
    memory: Arc<ResponseMemory>,
    /// A deletion is the way out of a shortage, so it is never refused.
    is_deletion: bool,
    reserved_bytes: usize,
    /// What the request needs beyond that.
    unreserved_bytes: usize,
    large_response: Option<LargeResponse>,
}

/// Counts a response from its first reserved byte until it has been sent.
#[derive(Debug)]
struct LargeResponse(watch::Sender<usize>);

/// The body of a large response.
struct CountedBody {
    body: Bytes,
    _response: LargeResponse,
}

impl ResponseMemory {
    pub(crate) fn new(has_spare_memory: fn(usize) -> bool) -> Arc<ResponseMemory> {
        Arc::new(ResponseMemory {
            has_spare_memory,
            reserved_bytes: AtomicUsize::new(0),
            large_responses: watch::Sender::new(0),
            retry_turn: Mutex::new(()),
        })
    }

    /// An empty reservation for these operations.
    pub(super) fn reservation(self: &Arc<Self>, operations: &[Operation]) -> MemoryReservation {
        MemoryReservation {
            memory: Arc::clone(self),
            is_deletion: matches!(operations, [Operation::DeleteAll { .. }]),
            reserved_bytes: 0,
            unreserved_bytes: 0,
            large_response: None,
        }
    }

    /// Reserves the memory for a body that a server is about to send to this agent.
    pub(crate) async fn reserve_body(
        self: &Arc<Self>,
        length: usize,
    ) -> Result<MemoryReservation, EnsembleError> {
        let attempt = || async {
            let mut reservation = self.reservation(&[]);
            reservation.add(length)?;
            Ok(reservation)
        };
        self.retry_until_it_fits(attempt).await
    }

    /// Repeats an attempt that lacks memory, for as long as other responses hold some.
    pub(super) async fn retry_until_it_fits<T, F: Future<Output = Result<T, EnsembleError>>>(
        &self,
        attempt: impl Fn() -> F,
    ) -> Result<T, EnsembleError> {
        let deadline = Instant::now() + WAIT_MAX;
        let mut large_responses = self.large_responses.subscribe();
        let mut turn = None;
        loop {
            let others_before = *large_responses.borrow();
            match attempt().await {
                Err(EnsembleError::NoMemory) => {}
                result => return result,
            }
            let others = *large_responses.borrow();
            if turn.is_none() {
                let lock = timeout_at(deadline, self.retry_turn.lock()).await;
                turn = Some(lock.or(Err(EnsembleError::NoMemory))?);
            } else if others > 0 {
                let sent = large_responses.wait_for(|count| *count < others);
                drop(timeout_at(deadline, sent).await.or(Err(EnsembleError::NoMemory))?);
            } else if others_before == 0 || Instant::now() >= deadline {
                return Err(EnsembleError::NoMemory);
            }
        }
    }
}

impl MemoryReservation {
    /// Reserves what the names of a znode's children take in a plan and in a response.
    pub(super) fn add_names(&mut self, path: &str, names: &[String]) -> Result<(), EnsembleError> {
        let path_bytes: usize = names.iter().map(|name| path.len() + name.len()).sum();
        self.add(names.len() * NAME_BYTES + PATH_COPIES * path_bytes)
    }

    /// Reserves what a key with a value of this length takes there. A response has it in Base64.
    pub(super) fn add_value(&mut self, length: usize) -> Result<(), EnsembleError> {
        self.add(KEY_BYTES + length / 3 * 4)
    }

    /// Builds the response, and ends the reservation.
    pub(super) async fn build_response(
        self,
        build: impl FnOnce() -> ApiResponse + Send + 'static,
    ) -> ApiResponse {
        if self.large_response.is_none() {
            return build();
        }
        // The other thread goes on if the request is cancelled, so it owns the reservation.
        let build_and_release = move || {
            let response = build();
            ApiResponse { body: self.finish(response.body), ..response }
        };
        // This thread also serves gossip or other requests. If encoding stalled it, the other agents
        // would declare this one failed.
        match spawn_blocking(build_and_release).await {
            Ok(response) => response,
            Err(error) => ApiResponse::text(500, &format!("cannot build the response: {error}")),
        }
    }

    /// Ends the reservation. Other requests can wait for the returned body to be sent.
    pub(crate) fn finish(mut self, body: Bytes) -> Bytes {
        match self.large_response.take() {
            Some(response) => Bytes::from_owner(CountedBody { body, _response: response }),
            None => body,
        }
    }

    fn add(&mut self, bytes: usize) -> Result<(), EnsembleError> {
        self.unreserved_bytes += bytes;
        if self.is_deletion || self.unreserved_bytes < STEP_BYTES {
            return Ok(());
        }
        if self.large_response.is_none() {
            self.large_response = Some(LargeResponse::new(&self.memory.large_responses));
        }
        let step = std::mem::take(&mut self.unreserved_bytes);
        self.reserved_bytes += step;
        let of_all_requests = self.memory.reserved_bytes.fetch_add(step, Ordering::SeqCst) + step;
        if !(self.memory.has_spare_memory)(of_all_requests) {
            return Err(EnsembleError::NoMemory);
        }
        Ok(())
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.memory.reserved_bytes.fetch_sub(self.reserved_bytes, Ordering::SeqCst);
    }
}

impl LargeResponse {
    fn new(counter: &watch::Sender<usize>) -> LargeResponse {
        counter.send_modify(|count| *count += 1);
        LargeResponse(counter.clone())
    }
}

impl Drop for LargeResponse {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

impl AsRef<[u8]> for CountedBody {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

/// How long a request waits for memory. An agent gives a server twice as long.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// Measuring the process takes time, so a request reserves at least this much at once. A request
/// for one key needs less.
const STEP_BYTES: usize = 1 << 20;
/// The entries for a name in the lists and maps of a plan, without its text.
const NAME_BYTES: usize = 100;
/// How many of those have the text at the same time.
const PATH_COPIES: usize = 3;
/// The entries for a key in a plan and its outcome, and its JSON without the name and the value.
const KEY_BYTES: usize = 600;

#[cfg(test)]
mod tests {
    use super::{EnsembleError, ResponseMemory};
    use consul::ApiResponse;
    use consul::kv::Operation;
    use std::cell::Cell;
    use std::pin::pin;
    use std::sync::mpsc;
    use std::task::{Context, Waker};
    use std::thread;

    const MIB: usize = 1 << 20;

    #[test]
    fn concurrent_lists_share_the_spare_memory() {
        let memory = ResponseMemory::new(|bytes| bytes <= 10 * MIB);
        let list = [Operation::List(String::new())];
        let mut first = memory.reservation(&list);
        assert!(first.add_value(6 * MIB).is_ok());
        assert!(memory.reservation(&list).add_value(3 * MIB).is_err());
        assert!(memory.reservation(&list).add_value(MIB).is_ok());
        drop(first);
        assert!(memory.reservation(&list).add_value(7 * MIB).is_ok());
    }

    #[tokio::test]
    async fn a_request_waits_for_a_response_to_be_sent_and_is_refused_if_there_is_none() {
        let memory = ResponseMemory::new(|_| true);
        let mut reservation = memory.reservation(&[]);
        reservation.add_value(MIB).unwrap();
        let response = reservation.build_response(|| ApiResponse::text(200, "")).await;
        let fits = Cell::new(false);
        let attempt = || async { if fits.get() { Ok(()) } else { Err(EnsembleError::NoMemory) } };
        let mut waiting = pin!(memory.retry_until_it_fits(attempt));
        assert!(waiting.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        drop(response);
        fits.set(true);
        assert!(waiting.await.is_ok());

        fits.set(false);
        let alone = pin!(memory.retry_until_it_fits(attempt));
        assert!(alone.poll(&mut Context::from_waker(Waker::noop())).is_ready());
    }

    #[tokio::test]
    async fn only_a_large_response_is_built_on_another_thread() {
        let memory = ResponseMemory::new(|_| true);
        let runtime_thread = thread::current().id();
        for (length, expected) in [(100, "here"), (MIB, "elsewhere")] {
            let build = move || {
                let is_here = thread::current().id() == runtime_thread;
                ApiResponse::text(200, if is_here { "here" } else { "elsewhere" })
            };
            let mut reservation = memory.reservation(&[]);
            reservation.add_value(length).unwrap();
            assert_eq!(reservation.build_response(build).await, ApiResponse::text(200, expected));
        }
    }

    #[tokio::test]
    async fn a_cancelled_request_keeps_its_reservation_until_the_response_is_built() {
        let memory = ResponseMemory::new(|bytes| bytes <= 10 * MIB);
        let mut reservation = memory.reservation(&[]);
        reservation.add_value(6 * MIB).unwrap();
        let (finish, finished) = mpsc::channel();
        let mut request = Box::pin(reservation.build_response(move || finished.recv().unwrap()));
        assert!(request.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        drop(request);

        let second_list = || async { memory.reservation(&[]).add_value(6 * MIB) };
        assert!(second_list().await.is_err());
        finish.send(ApiResponse::text(200, "")).unwrap();
        assert!(memory.retry_until_it_fits(second_list).await.is_ok());
    }

    #[test]
    fn without_spare_memory_only_large_reads_are_refused() {
        let memory = ResponseMemory::new(|_| false);
        let names = vec!["key".to_owned(); 100_000];
        let list = [Operation::Names(String::new())];
        assert!(memory.reservation(&list).add_names("/", &names).is_err());
        let deletion = [Operation::DeleteAll { prefix: String::new(), is_stepwise: true }];
        assert!(memory.reservation(&deletion).add_names("/", &names).is_ok());
        let get = [Operation::Get("key".to_owned())];
        assert!(memory.reservation(&get).add_value(MIB / 2).is_ok());
    }
}
