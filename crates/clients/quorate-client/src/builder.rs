//! The settings of a client, and how it is started.

use crate::driver::Driver;
use crate::handle::{DriverHandle, SharedClientState};
use crate::login::LoginMethod;
use crate::outage::{OutageListener, OutageReporter};
use crate::{Bytes, Client, ClientSessionStatus, Error, Properties, SessionIdentity, State};
use client_core::{
    Config, ConnectString, ConnectStringError, FRAME_SIZE_MAX_DEFAULT, LINEARIZABLE_READS,
    READS_SCHEME,
};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// The default number of events that a watch buffers for its consumer.
const WATCH_BUFFER_DEFAULT: usize = 1024;

/// The settings of a client. Everything except the servers has a default.
///
/// ```
/// use quorate_client::Client;
/// use std::time::Duration;
///
/// let builder = Client::builder("zk1,zk2:2182,[::1]:2183/app")
///     .session_timeout(Duration::from_secs(10))
///     .request_timeout(Duration::from_secs(5))
///     .auth("digest", "user:password");
/// ```
#[must_use = "a builder does nothing before `connect` or `start`"]
#[derive(Clone)]
pub struct Builder {
    config: Result<Config, ConnectStringError>,
    connect_timeout: Option<Duration>,
    request_timeout: Option<Duration>,
    seed: Option<u64>,
    watch_buffer: usize,
    reply_size_max_bytes: usize,
    auths: Vec<(String, Bytes)>,
    linearizable_reads: bool,
    tls: Option<::tls::Options>,
    login: Option<LoginMethod>,
    outage_listener: Option<OutageListener>,
}

impl Builder {
    pub(crate) fn new(servers: &str) -> Builder {
        Builder {
            config: servers.parse::<ConnectString>().map(Config::new),
            connect_timeout: None,
            request_timeout: None,
            seed: None,
            watch_buffer: WATCH_BUFFER_DEFAULT,
            reply_size_max_bytes: FRAME_SIZE_MAX_DEFAULT,
            auths: Vec::new(),
            linearizable_reads: false,
            tls: None,
            login: None,
            outage_listener: None,
        }
    }

    fn map_config(mut self, change: impl FnOnce(&mut Config)) -> Self {
        if let Ok(config) = &mut self.config {
            change(config);
        }
        self
    }

    /// How long the session survives without a connection. Default: 30 s. Servers have their own
    /// bounds and may grant a different value.
    ///
    /// With a short timeout, a pause of this process or a leader election expires the session and
    /// deletes its ephemeral znodes. With a long timeout, other clients wait that long for a lock
    /// whose holder has died.
    pub fn session_timeout(self, timeout: Duration) -> Self {
        self.map_config(|config| config.session_timeout = timeout)
    }

    /// How long [`Builder::connect`] waits for a session. Default: the session timeout.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.connect_timeout = Some(timeout);
        self
    }

    /// The timeout of every call. Default: none, so a call waits as long as the session lives,
    /// across any number of reconnects. A write that times out may still have been applied: see
    /// [`Error::outcome_unknown`].
    pub fn request_timeout(mut self, timeout: Duration) -> Self {
        self.request_timeout = Some(timeout);
        self
    }

    /// Allows connections to read-only servers, which have lost their quorum. They may return stale
    /// reads, and they reject writes. The client keeps looking for a read-write server meanwhile.
    /// Default: no.
    pub fn read_only(self, allowed: bool) -> Self {
        self.map_config(|config| config.read_only = allowed)
    }

    /// Adds credentials that are sent first on every connection.
    pub fn auth(mut self, scheme: &str, credentials: impl Into<Bytes>) -> Self {
        self.auths.push((scheme.to_owned(), credentials.into()));
        self
    }

    /// Encrypts all connections. Servers accept TLS on a separate port, `secureClientPort`.
    /// Default: plain text.
    ///
    /// ```
    /// use quorate_client::Client;
    /// use quorate_client::tls::{KeyOrTrustStore, Options, PasswordSource};
    ///
    /// let options = Options {
    ///     trust_store: Some(KeyOrTrustStore::at("authority.pem")),
    ///     // Only if the servers ask for a certificate:
    ///     key_store: Some(KeyOrTrustStore {
    ///         password: PasswordSource::File("client.password".into()),
    ///         ..KeyOrTrustStore::at("client.p12")
    ///     }),
    ///     ..Options::default()
    /// };
    /// let builder = Client::builder("zk1:2281,zk2:2281").tls(options);
    /// ```
    pub fn tls(mut self, options: ::tls::Options) -> Self {
        self.tls = Some(options);
        self
    }

    /// Authenticates on every connection with SASL DIGEST-MD5. The session then has the identity
    /// `sasl:` followed by the user name. The password is not sent over the network, but all other
    /// traffic is unencrypted, so use TLS as well.
    pub fn login(mut self, user: &str, password: &str) -> Self {
        self.login = Some(LoginMethod::Password(user.to_owned(), sasl::Password::new(password)));
        self
    }

    /// Applies the settings from ZooKeeper client properties.
    ///
    /// With Kerberos, the first client may set `KRB5_CONFIG`, which is not safe while another thread
    /// uses the environment. To avoid that, start the program with `KRB5_CONFIG` set to a file in
    /// MIT's syntax, and omit the properties `java.security.krb5.*`.
    pub fn properties(mut self, properties: &Properties) -> Self {
        self.tls = properties.tls.clone().or(self.tls);
        self.login = properties.login.clone().or(self.login);
        self.request_timeout = properties.request_timeout.or(self.request_timeout);
        match properties.frame_size_max {
            Some(bytes) => self.frame_size_max(bytes),
            None => self,
        }
    }

    /// Makes every read reflect all writes that were acknowledged to any client before the read was
    /// sent. This costs a round trip between the servers. Without this option, a server returns the
    /// state that it has applied locally, unless the server is configured otherwise.
    ///
    /// Only Quorate servers support this. With any other server the session ends with
    /// [`Error::LinearizableReadsRefused`].
    pub fn linearizable_reads(mut self, wanted: bool) -> Self {
        self.linearizable_reads = wanted;
        self
    }

    /// Takes over the session of another client, which loses it.
    pub fn resume(self, identity: SessionIdentity) -> Self {
        self.map_config(|config| config.resume = identity)
    }

    /// How many times a read is sent in total before it fails with a connection loss. Default: 5.
    /// Writes are never sent twice.
    pub fn read_attempts(self, attempts: u32) -> Self {
        self.map_config(|config| config.read_attempts = attempts)
    }

    /// How many calls may be outstanding; further calls fail with [`Error::Overloaded`]. Default:
    /// 65,536. This bounds memory use during a long disconnection.
    pub fn outstanding_max(self, requests: usize) -> Self {
        self.map_config(|config| config.outstanding_max = requests)
    }

    /// How many events a watch buffers for its consumer. Default: 1024. A consumer that falls
    /// further behind gets [`EventKind::Lagged`](crate::EventKind::Lagged) instead of the dropped
    /// events.
    pub fn watch_buffer(mut self, events: usize) -> Self {
        self.watch_buffer = events.max(1);
        self
    }

    /// The maximum size of requests and responses, in bytes. Set it to the servers'
    /// `jute.maxbuffer`. Default: 1,048,575. If this value is above the servers' limit, a server
    /// closes the connection when it receives an oversized request. If this value is below the
    /// servers' limit, a read whose response exceeds the value fails with [`Error::ReplyTooLarge`].
    pub fn frame_size_max(mut self, bytes: usize) -> Self {
        self.reply_size_max_bytes = bytes;
        self.map_config(|config| config.frame_size_max_bytes = bytes)
    }

    /// The maximum size of responses alone, in bytes; call it after [`Builder::frame_size_max`]. A
    /// response can be larger than any request: it adds a stat to the data, or lists many children.
    pub fn response_size_max(mut self, bytes: usize) -> Self {
        self.reply_size_max_bytes = bytes;
        self
    }

    /// Treats the session as expired if no server responds for this long. By default, the client
    /// waits until a server reports the expiry. Use at least the session timeout, or the client
    /// abandons sessions that are still alive.
    pub fn expire_unheard_after(self, limit: Duration) -> Self {
        self.map_config(|config| config.expire_unheard_after = Some(limit))
    }

    /// Calls `listener` with a line for the user when the client has had no connection for about a
    /// second. The line names each server and the cause, such as a missing quorum. Further lines
    /// follow when a cause changes, and when the client has connected.
    pub fn on_outage(mut self, listener: fn(&str)) -> Self {
        self.outage_listener = Some(listener);
        self
    }

    /// Sets the seed for the order of the servers and the backoff jitter. Default: a random seed
    /// from the operating system. Intended for tests: clients with the same seed all connect to the
    /// same server first.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = Some(seed);
        self
    }

    /// Starts a client without waiting for its session; calls are queued until it is connected.
    /// Must be called within a tokio runtime.
    ///
    /// # Errors
    /// [`Error::ConnectString`] or [`Error::NoEntropy`]. If a file cannot be used, [`Error::Tls`]
    /// or [`Error::Properties`].
    pub fn start(self) -> Result<Client, Error> {
        let mut config = self.config?;
        config.seed = match self.seed {
            Some(seed) => seed,
            None => u64::from_le_bytes(random_bytes()?),
        };
        let login = self.login.as_ref().map(LoginMethod::credentials).transpose()?;
        let tls = self.tls.map(::tls::Client::open).transpose();
        let tls = tls.map_err(|error| Error::Tls(error.to_string()))?.map(Arc::new);
        let status = ClientSessionStatus {
            state: State::Connecting,
            identity: config.resume,
            session_timeout: config.session_timeout,
        };
        let (publisher, status) = watch::channel(status);
        if let Some(listener) = self.outage_listener {
            let (hosts, tls) = (config.servers.hosts.clone(), tls.clone());
            let connect_timeout = self.connect_timeout.unwrap_or(config.session_timeout);
            let reporter = OutageReporter { hosts, tls, listener, connect_timeout };
            tokio::spawn(reporter.run(status.clone()));
        }
        let (failure, failures) = watch::channel(None);
        let shared =
            SharedClientState::new(config.outstanding_max, self.watch_buffer, status, failures);
        let shared = Arc::new(shared);
        let (commands, queue) = mpsc::unbounded_channel();
        let frame_size_max = self.reply_size_max_bytes;
        let driver = Driver::new(
            config,
            frame_size_max,
            publisher,
            failure,
            Arc::clone(&shared),
            tls,
            login,
        );
        tokio::spawn(driver.run(queue));
        let client =
            Client::new(DriverHandle { commands, shared, request_timeout: self.request_timeout });
        if self.linearizable_reads {
            client.add_auth_no_wait(READS_SCHEME.to_owned(), Bytes::from(LINEARIZABLE_READS));
        }
        for (scheme, credentials) in self.auths {
            client.add_auth_no_wait(scheme, credentials);
        }
        Ok(client)
    }

    /// Starts a client and waits for its session.
    ///
    /// # Errors
    /// [`Error::ConnectString`], [`Error::Unreachable`] or [`Error::Tls`] if the client cannot
    /// connect. [`Error::SessionExpired`] if the session cannot be resumed. [`Error::AuthFailed`],
    /// [`Error::LoginRefused`] or [`Error::LinearizableReadsRefused`] if the server rejects the
    /// client.
    pub async fn connect(self) -> Result<Client, Error> {
        let session_timeout = self.config.as_ref().map(|config| config.session_timeout);
        let timeout = self.connect_timeout.or(session_timeout.ok()).unwrap_or_default();
        let linearizable_reads = self.linearizable_reads;
        let auths = self.auths.clone();
        let client = self.start()?;
        let mut status = client.subscribe();
        let settled = status.wait_for(|s| s.is_connected() || s.state.is_final());
        tokio::select! {
            settled = tokio::time::timeout(timeout, settled) => match settled {
                Ok(Ok(status)) if status.is_connected() => {}
                Ok(_) => return Err(client.final_error()),
                Err(_) => return Err(client.connect_timeout_error()),
            },
            error = client.wait_for_security_error() => return Err(error),
        }
        if linearizable_reads {
            let request = client.add_auth(READS_SCHEME, LINEARIZABLE_READS);
            tokio::time::timeout(timeout, request).await.map_err(|_| Error::Unreachable)??;
        }
        // A rejection closes the connection, which would leave the caller's first write in doubt.
        for (scheme, credentials) in auths {
            let request = client.add_auth(&scheme, credentials);
            tokio::time::timeout(timeout, request).await.map_err(|_| Error::Unreachable)??;
        }
        Ok(client)
    }
}

impl std::fmt::Debug for Builder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Credentials stay out of logs.
        f.debug_struct("Builder").field("config", &self.config).finish_non_exhaustive()
    }
}

/// Random bytes from the operating system.
pub(crate) fn random_bytes<const N: usize>() -> Result<[u8; N], Error> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|error| Error::NoEntropy(error.to_string()))?;
    Ok(bytes)
}
