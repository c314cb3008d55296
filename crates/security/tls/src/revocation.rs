//! Asks online whether a certificate is revoked, as Java does with `ocsp.enable` and with addresses
//! of revocation lists in certificates.
//!
//! A handshake checks first that a certificate leads to a trusted one. Only then this module looks
//! at the addresses that it names: each has been signed by an authority that is trusted, so nobody
//! else can make a server connect to anything. It goes from the trusted authority downwards, and a
//! responder (OCSP) counts before a list. Guarantee: a certificate of which nobody can tell whether
//! it is revoked is refused.
//!
//! One thread of its own does the talking. Handshakes wait for it without holding anything.

mod answers;
mod http;
mod lists;
mod message;
mod ocsp;

use crate::link::Link;
use crate::path;
use crate::purpose::Purpose;
use answers::{Answer, Answers};
use http::Address;
use ocsp::Question;
use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::time::timeout;
use x509_parser::prelude::GeneralName;

pub(crate) use lists::judge_by_all;
pub use lists::revocation_list;
pub use message::ocsp_statuses;

/// Whom to ask whether a certificate is revoked, and what they have said.
#[derive(Debug)]
pub(crate) struct Revocation {
    trusted: Arc<RootCertStore>,
    provider: Arc<CryptoProvider>,
    sources: Arc<Sources>,
    verdicts: Answers<Verdict>,
    handle: Handle,
    /// `None` only while it is dropped.
    thread: Option<Runtime>,
}

/// Where verdicts come from.
#[derive(Debug)]
struct Sources {
    asks_responders: bool,
    /// Those of a file; without one they are downloaded.
    lists: Option<Vec<CertificateRevocationListDer<'static>>>,
    downloads: Answers<Result<Arc<Vec<u8>>, String>>,
}

/// What is known of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Good,
    /// Since when, and why if that is known.
    Revoked(String),
    /// Why nobody can tell.
    Unknown(String),
}

/// Why a certificate is refused, in words for the operator.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Refusal(String);

impl Revocation {
    /// Starts the thread that asks.
    pub(crate) fn start(
        trusted: Arc<RootCertStore>,
        provider: Arc<CryptoProvider>,
        asks_responders: bool,
        lists: Option<Vec<CertificateRevocationListDer<'static>>>,
    ) -> io::Result<Revocation> {
        let thread = Builder::new_multi_thread()
            .worker_threads(1)
            .max_blocking_threads(LOOKUPS_MAX)
            .thread_name("revocation")
            .enable_all()
            .build()?;
        let downloads = Answers::new(LISTS_MAX);
        let sources = Sources { asks_responders, lists, downloads };
        Ok(Revocation {
            trusted,
            provider,
            sources: Arc::new(sources),
            verdicts: Answers::new(VERDICTS_MAX),
            handle: thread.handle().clone(),
            thread: Some(thread),
        })
    }

    /// Checks a certificate, which comes first, and those that lead from it to a trusted one.
    ///
    /// # Errors
    /// If one of them is revoked, or nobody can tell. The error says which, and why.
    pub(crate) async fn check(
        &self,
        chain: (&CertificateDer<'_>, &[CertificateDer<'_>]),
        purpose: Purpose,
    ) -> io::Result<()> {
        let path = path::find(chain, &self.trusted.roots, purpose, UnixTime::now());
        let path =
            path.map_err(|why| refusal(format!("the peer's certificate is not trusted: {why}")))?;
        let all = async {
            for link in path {
                let name = link.to_string();
                match self.verdict(link).await {
                    Verdict::Good => {}
                    Verdict::Revoked(since) => {
                        return Err(refusal(format!("{name} was revoked at {since}")));
                    }
                    Verdict::Unknown(cause) => {
                        let doubt = "its revocation status is unknown";
                        return Err(refusal(format!("{name} is refused because {doubt}: {cause}")));
                    }
                }
            }
            Ok(())
        };
        timeout(PATIENCE, all).await.unwrap_or_else(|_| Err(refusal(TOO_LATE.to_owned())))
    }

    async fn verdict(&self, link: Link) -> Verdict {
        let mut nonce = [0; 16];
        let random = self.provider.secure_random.fill(&mut nonce);
        let (Ok(()), Ok(question)) = (random, Question::about(link.clone(), nonce)) else {
            return Verdict::Unknown("it cannot be read".to_owned());
        };
        let (sources, handle) = (Arc::clone(&self.sources), self.handle.clone());
        let key = question.key();
        let ask = async move { sources.ask(&question, &link, &handle).await };
        let answer = self.verdicts.get(key, &self.handle, ask).await;
        answer.map_or_else(|| Verdict::Unknown(NOBODY.to_owned()), |answer| answer.value)
    }
}

impl Drop for Revocation {
    fn drop(&mut self) {
        // It may be dropped where waiting is forbidden.
        self.thread.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

impl Sources {
    /// Asks the responder, and takes the lists if it cannot tell.
    async fn ask(&self, question: &Question, link: &Link, thread: &Handle) -> Answer<Verdict> {
        let mut causes = Vec::new();
        if self.asks_responders {
            match self.ask_responder(question, link).await {
                Ok(answer) => return answer,
                Err(cause) => causes.push(cause),
            }
        }
        match self.ask_lists(link, thread).await {
            Ok(answer) => answer,
            Err(cause) => {
                causes.push(cause);
                let until = UnixTime::now().as_secs() + BRIEFLY;
                Answer { value: Verdict::Unknown(causes.join("; ")), until }
            }
        }
    }

    async fn ask_responder(
        &self,
        question: &Question,
        link: &Link,
    ) -> Result<Answer<Verdict>, String> {
        let text = ocsp::responder(&link.certificate).ok_or("it names no OCSP responder")?;
        let bytes = question.encode().map_err(|error| error.to_string())?;
        let answer = fetch(&text, Some(&bytes), ANSWER_SIZE_MAX, ANSWER_MAX).await?;
        let verdict = question.judge(&answer, UnixTime::now());
        verdict.map_err(|cause| format!("the responder {text} is unusable: {cause}"))
    }

    async fn ask_lists(&self, link: &Link, thread: &Handle) -> Result<Answer<Verdict>, String> {
        let now = || UnixTime::now().as_secs();
        if let Some(lists) = &self.lists {
            return lists::judge_by_all(lists, link, now());
        }
        let mut cause = None;
        for address in lists::addresses(&link.certificate) {
            let judged = self.download(&address, thread).await.and_then(|list| {
                lists::judge(&list, link, now())
                    .map_err(|why| format!("the revocation list {address} is unusable: {why}"))
            });
            match judged {
                Ok(answer) => return Ok(answer),
                Err(why) => cause = Some(why),
            }
        }
        Err(cause.unwrap_or_else(|| "it names no revocation list".to_owned()))
    }

    /// The list at an address. It is kept for a while, for all certificates that name it.
    async fn download(&self, address: &str, thread: &Handle) -> Result<Arc<Vec<u8>>, String> {
        let text = address.to_owned();
        let ask = async move {
            let value = fetch(&text, None, LIST_SIZE_MAX, LIST_MAX).await.map(Arc::new);
            let kept = if value.is_ok() { LIST_KEPT } else { BRIEFLY };
            Answer { value, until: UnixTime::now().as_secs() + kept }
        };
        let answer = self.downloads.get(address.as_bytes().to_vec(), thread, ask).await;
        answer.map_or_else(|| Err(NOBODY.to_owned()), |answer| answer.value)
    }
}

async fn fetch(
    text: &str,
    question: Option<&[u8]>,
    size_max: usize,
    time_max: Duration,
) -> Result<Vec<u8>, String> {
    let address = Address::parse(text)
        .ok_or_else(|| format!("it names {text:?}, which is not a plain HTTP URL"))?;
    match timeout(time_max, address.ask(question, size_max)).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(error)) => Err(format!("{text} does not respond: {error}")),
        Err(_) => Err(format!("{text} did not respond within {} s", time_max.as_secs())),
    }
}

/// The address, if a certificate names something by one.
fn uri<'a>(name: &GeneralName<'a>) -> Option<&'a str> {
    if let GeneralName::URI(address) = name { Some(address) } else { None }
}

fn refusal(cause: String) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, Refusal(cause))
}

/// How long a handshake waits for all answers. Members give up a connection after 5 seconds, and a
/// cause in the log is worth more than that.
const PATIENCE: Duration = Duration::from_secs(4);
/// How long a responder may take.
const ANSWER_MAX: Duration = Duration::from_secs(3);
/// Answers have less than 4 KiB, with the certificates of their signers.
const ANSWER_SIZE_MAX: usize = 64 << 10;
/// How long a list may take. If it comes too late for one handshake, it is there for the next.
const LIST_MAX: Duration = Duration::from_secs(30);
/// The longest list: half a million certificates.
const LIST_SIZE_MAX: usize = 16 << 20;
/// How long a list and what it says are remembered, in seconds.
const LIST_KEPT: u64 = 600;
/// How many lists are kept.
const LISTS_MAX: usize = 8;
/// How many verdicts are remembered. Each takes less than a kilobyte.
const VERDICTS_MAX: usize = 16 << 10;
/// How many names may be looked up at a time, each by a thread.
const LOOKUPS_MAX: usize = 4;
/// How long something counts that may change at any time, in seconds: a failure, or an answer
/// without an end. A crowd that comes together still asks once.
const BRIEFLY: u64 = 1;
/// By how many seconds clocks may differ, as in Java.
const SKEW: u64 = 15 * 60;
const NOBODY: &str = "the revocation check was cancelled because this server is stopping";
const TOO_LATE: &str = "the revocation check of the peer's certificate timed out";

#[cfg(test)]
mod tests;
