//! Client properties files in the format of ZooKeeper's clients: TLS, SASL and limits.
//!
//! `zkCli.sh` also accepts these properties as JVM flags in `CLIENT_JVMFLAGS`; a file overrides the
//! flags. Keys that do not apply to this client are ignored, because the file may be shared with
//! Java programs. A security-related key that this client cannot honour is an error.

use crate::Error;
use crate::login::LoginMethod;
use crate::tls::{
    KeyOrTrustStore, Options, PasswordSource, RevocationCheckMode, StoreFormat, Version,
};
use java_config::DecodedText;
use sasl::{Credentials, JaasConfig, Mechanism, Section};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Client settings that were read from properties.
///
/// ```no_run
/// use quorate_client::{Client, Properties};
///
/// # fn run() -> Result<(), quorate_client::Error> {
/// let properties = Properties::read("client.properties".as_ref())?;
/// let builder = Client::builder("zk1:2281").properties(&properties);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Properties {
    /// The TLS settings, if `zookeeper.client.secure` is set.
    pub tls: Option<Options>,
    /// `jute.maxbuffer`, in bytes.
    pub frame_size_max: Option<usize>,
    /// `zookeeper.request.timeout`.
    pub request_timeout: Option<Duration>,
    /// The SASL credentials, read from the JAAS file named in `java.security.auth.login.config`.
    pub(crate) login: Option<LoginMethod>,
}

impl Properties {
    /// Whether the properties configure a SASL login.
    #[must_use]
    pub fn has_login(&self) -> bool {
        self.login.is_some()
    }

    /// Reads a file.
    ///
    /// # Errors
    /// [`Error::Properties`] names the file and the line or key.
    pub fn read(path: &Path) -> Result<Properties, Error> {
        let mut properties = RawProperties::default();
        properties.read_file(path)?;
        properties.properties_with_login()
    }

    /// Parses the contents of a file; `name` is used in error messages. No other file is opened, so
    /// no SASL credentials are loaded.
    ///
    /// # Errors
    /// As [`Properties::read`].
    pub fn parse(name: &str, text: &str) -> Result<Properties, Error> {
        let mut properties = RawProperties::default();
        properties.parse_and_add(name, &DecodedText::Certain(text.to_owned()))?;
        properties.to_properties()
    }

    /// The SASL user name and password. `None` if SASL is not configured, or uses Kerberos.
    #[must_use]
    pub fn login(&self) -> Option<(&str, &str)> {
        match &self.login {
            Some(LoginMethod::Password(user, password)) => Some((user, password.reveal())),
            #[cfg(feature = "kerberos")]
            Some(LoginMethod::Tickets(_)) => None,
            None => None,
        }
    }

    /// Whether SASL authentication of any kind is configured.
    #[must_use]
    pub fn logs_in(&self) -> bool {
        self.login.is_some()
    }

    /// The SASL credentials; `None` if SASL is not configured. This is for programs that open their
    /// own connections. For a client, use [`Builder::properties`](crate::Builder::properties).
    ///
    /// # Errors
    /// [`Error::Properties`] if there is no Kerberos key.
    pub fn credentials(&self) -> Result<Option<Arc<dyn Credentials>>, Error> {
        self.login.as_ref().map(LoginMethod::credentials).transpose()
    }

    /// Sets `KRB5_CONFIG` now if a Kerberos login needs that, so that it is not set when a client
    /// starts. The `quorate` command calls this before it starts its threads.
    #[doc(hidden)]
    pub fn prepare_kerberos(&self) {
        if let Some(login) = &self.login {
            login.prepare_kerberos();
        }
    }

    /// Removes a Kerberos login whose only source is a cache without a valid ticket, and returns the
    /// reason. ZooKeeper's client continues without authentication in that case.
    pub fn remove_login_without_ticket(&mut self) -> Option<String> {
        let why = self.login.as_ref()?.missing_ticket()?;
        self.login = None;
        Some(why)
    }

    /// Reads the properties as ZooKeeper's shell would: first the JVM flags in `CLIENT_JVMFLAGS`,
    /// `JVMFLAGS` and the JVM's own variables such as `JAVA_TOOL_OPTIONS`, then the file, if one is
    /// given.
    ///
    /// # Errors
    /// As [`Properties::read`].
    pub fn of_environment(path: Option<&Path>) -> Result<Properties, Error> {
        let variable = |name: &str| std::env::var_os(name).unwrap_or_default();
        Properties::of_variables(|name| variable(name).to_string_lossy().into_owned(), path)
    }

    /// Like [`Properties::of_environment`], but looks up the variables with `variable`.
    ///
    /// # Errors
    /// As [`Properties::read`].
    pub fn of_variables(
        variable: impl Fn(&str) -> String,
        path: Option<&Path>,
    ) -> Result<Properties, Error> {
        let mut properties = RawProperties::default();
        let [tool, jdk, last] = java_config::OPTION_VARIABLES;
        for name in [tool, jdk, "CLIENT_JVMFLAGS", "JVMFLAGS", last] {
            let mut flags = variable(name);
            if java_config::OPTION_VARIABLES.contains(&name) {
                flags = java_config::options_as_flags(&flags);
            }
            properties.add_jvm_flags(name, &flags);
        }
        if let Some(path) = path {
            properties.read_file(path)?;
        }
        properties.properties_with_login()
    }
}

/// Values by key, each with its source location for error messages.
#[derive(Default)]
struct RawProperties(BTreeMap<String, (String, String)>);

impl RawProperties {
    fn read_file(&mut self, path: &Path) -> Result<(), Error> {
        let name = path.display().to_string();
        let bytes = std::fs::read(path).map_err(|error| properties_error(&name, error))?;
        let text = java_config::decode(&bytes).map_err(|error| properties_error(&name, error))?;
        self.parse_and_add(&name, &text)
    }

    fn parse_and_add(&mut self, name: &str, text: &DecodedText) -> Result<(), Error> {
        if text.as_str().len() > FILE_SIZE_MAX {
            return Err(properties_error(
                name,
                format!("the file is larger than {FILE_SIZE_MAX} bytes"),
            ));
        }
        for entry in java_config::entries(text.as_str()) {
            let place = format!("{name}, line {}", entry.line);
            let read = |part: &str| match text.unescape_and_trim(part) {
                Ok((read, _)) => Ok(read),
                Err(why) => {
                    Err(properties_error(&place, format!("{why}: write \\\\ for a backslash")))
                }
            };
            let (key, value) = entry.split();
            let (key, value) = (read(key)?, read(value)?);
            self.0.insert(key, (value, place));
        }
        Ok(())
    }

    /// Extracts the `-Dkey=value` entries from JVM flags.
    fn add_jvm_flags(&mut self, variable: &str, flags: &str) {
        for word in java_config::split_flags(flags) {
            if let Some(entry) = word.strip_prefix("-D") {
                let (key, value) = entry.split_once('=').unwrap_or((entry, ""));
                self.0.insert(key.to_owned(), (value.to_owned(), variable.to_owned()));
            }
        }
    }

    fn text(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(|(value, _)| java_config::trim(value)).filter(|value| !value.is_empty())
    }

    fn boolean(&self, key: &str) -> Option<bool> {
        self.text(key).map(|text| text.eq_ignore_ascii_case("true"))
    }

    /// An error about the value of a key. The message omits the value, which may be a secret.
    fn value_error(&self, key: &str, why: impl ToString) -> Error {
        let place = self.0.get(key).map_or("", |(_, place)| place);
        properties_error(&format!("{place}: {key}"), why)
    }

    fn number(&self, key: &str) -> Result<Option<u64>, Error> {
        let parse = |text: &str| text.parse().map_err(|_| self.value_error(key, "not a number"));
        self.text(key).map(parse).transpose()
    }

    /// All properties, including the credentials from the JAAS file.
    fn properties_with_login(&self) -> Result<Properties, Error> {
        Ok(Properties { login: self.login()?, ..self.to_properties()? })
    }

    fn to_properties(&self) -> Result<Properties, Error> {
        let secure = self.boolean("zookeeper.client.secure") == Some(true);
        let request_timeout = self.number("zookeeper.request.timeout")?.filter(|ms| *ms > 0);
        Ok(Properties {
            tls: if secure { Some(self.tls_options()?) } else { None },
            frame_size_max: self.number("jute.maxbuffer")?.and_then(|n| usize::try_from(n).ok()),
            request_timeout: request_timeout.map(Duration::from_millis),
            login: None,
        })
    }

    /// The credentials in the JAAS section `Client`, or in the section named in
    /// `zookeeper.sasl.clientconfig`.
    fn login(&self) -> Result<Option<LoginMethod>, Error> {
        const SECTION: &str = "zookeeper.sasl.clientconfig";
        let Some(path) = self.text("java.security.auth.login.config") else { return Ok(None) };
        if self.boolean("zookeeper.sasl.client") == Some(false) {
            return Ok(None);
        }
        let bytes = std::fs::read(path).map_err(|error| properties_error(path, error))?;
        let text =
            text_files::decode_lossy(&bytes).map_err(|error| properties_error(path, error))?.text;
        let jaas = JaasConfig::parse_with(&text, &mut |name| self.text(name).map(str::to_owned));
        let jaas = jaas.map_err(|error| properties_error(path, error))?;
        let name = self.text(SECTION).unwrap_or("Client");
        let Some(section) = jaas.section(name) else {
            // The JAAS file may be meant for servers only, so a missing section is an error only if
            // the properties name that section explicitly.
            let is_named = self.text(SECTION).is_some();
            let missing = || self.value_error(SECTION, format!("{path} has no such section"));
            return if is_named { Err(missing()) } else { Ok(None) };
        };
        let place = format!("{path}, section {name}");
        if section.mechanism() == Mechanism::Kerberos {
            return self.kerberos_login(section, &place).map(Some);
        }
        let why = "expected username=\"...\" and password=\"...\" of a DigestLoginModule";
        let (user, password) = section.login().ok_or_else(|| properties_error(&place, why))?;
        Ok(Some(LoginMethod::Password(user.to_owned(), password.clone())))
    }

    #[cfg(not(feature = "kerberos"))]
    #[expect(clippy::unused_self, reason = "with the feature it is used")]
    fn kerberos_login(&self, _: &Section, place: &str) -> Result<LoginMethod, Error> {
        let why = "this program was built without Kerberos: build it with the feature `kerberos`";
        Err(properties_error(place, why))
    }

    /// The Kerberos settings. Server principals are derived as in ZooKeeper's client.
    #[cfg(feature = "kerberos")]
    fn kerberos_login(&self, section: &Section, place: &str) -> Result<LoginMethod, Error> {
        let text = |key: &str| self.text(key).map(str::to_owned);
        let krb5 =
            sasl::Krb5Options::of(section).map_err(|missing| properties_error(place, missing))?;
        let canonical = self.boolean("zookeeper.sasl.client.canonicalize.hostname") != Some(false);
        let named = text("zookeeper.server.principal");
        let service = self.text("zookeeper.sasl.client.username").unwrap_or("zookeeper");
        let servers = kerberos::ServerPrincipalPattern {
            is_canonical: named.is_none() && canonical,
            principal: named.unwrap_or_else(|| format!("{service}/_HOST")),
            realm: text("zookeeper.server.realm"),
        };
        let kinit = text("zookeeper.kinit").unwrap_or_else(|| "/usr/bin/kinit".to_owned());
        let properties = sasl::Krb5Properties::read(text);
        Ok(LoginMethod::Tickets(crate::login::KerberosSettings {
            krb5,
            servers,
            kinit,
            properties,
        }))
    }

    fn tls_options(&self) -> Result<Options, Error> {
        const CONTEXT: &str = "zookeeper.ssl.context.supplier.class";
        if self.text(CONTEXT).is_some() {
            return Err(self.value_error(CONTEXT, "this client cannot load Java classes"));
        }
        let [ocsp, crl] = ["zookeeper.ssl.ocsp", "zookeeper.ssl.crl"].map(|key| self.boolean(key));
        let [ocsp, crl] = [ocsp, crl].map(|asks| asks == Some(true));
        let lists = self.text("zookeeper.ssl.crl.location").filter(|_| ocsp || crl);
        let suites = self.text("zookeeper.ssl.ciphersuites");
        Ok(Options {
            key_store: self.key_store("zookeeper.ssl.keyStore")?,
            trust_store: self.key_store("zookeeper.ssl.trustStore")?,
            versions: self.tls_versions()?,
            cipher_suites: suites.map(|text| split_list(text).map(str::to_owned).collect()),
            check_server_name: self.boolean("zookeeper.ssl.hostnameVerification") != Some(false),
            revocation_lists: lists.map(PathBuf::from),
            revocation_online: RevocationCheckMode::from_settings(ocsp, crl, lists.is_some()),
            ..Options::default()
        })
    }

    fn key_store(&self, name: &str) -> Result<Option<KeyOrTrustStore>, Error> {
        let text = |suffix: &str| self.text(&format!("{name}.{suffix}"));
        let Some(path) = text("location") else { return Ok(None) };
        let format = text("type").map(|format| {
            let why = "expected JKS, PEM or PKCS12";
            StoreFormat::named(format).ok_or_else(|| self.value_error(&format!("{name}.type"), why))
        });
        // As in ZooKeeper, a password file overrides the password.
        let password = match (text("passwordPath"), text("password")) {
            (Some(file), _) => PasswordSource::File(file.into()),
            (None, Some(text)) => PasswordSource::Text(text.to_owned()),
            (None, None) => PasswordSource::None,
        };
        Ok(Some(KeyOrTrustStore { path: path.into(), format: format.transpose()?, password }))
    }

    /// The TLS versions in `enabledProtocols`. If that key is absent, the single version in
    /// `protocol`.
    fn tls_versions(&self) -> Result<Vec<Version>, Error> {
        const LIST: &str = "zookeeper.ssl.enabledProtocols";
        let Some(list) = self.text(LIST) else {
            let only = self.text("zookeeper.ssl.protocol").and_then(Version::named);
            return Ok(only.map_or(vec![Version::Tls12, Version::Tls13], |only| vec![only]));
        };
        let versions: Vec<Version> = split_list(list).filter_map(Version::named).collect();
        if versions.is_empty() {
            return Err(self.value_error(
                LIST,
                "expected TLSv1.2, TLSv1.3 or both: older versions are insecure",
            ));
        }
        Ok(versions)
    }
}

fn split_list(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|word| !word.is_empty())
}

fn properties_error(place: &str, why: impl ToString) -> Error {
    Error::Properties(format!("{place}: {}", why.to_string()))
}

/// The maximum size of a properties file, in bytes. Real files have only a few lines.
const FILE_SIZE_MAX: usize = 1 << 20;

#[cfg(test)]
mod tests;
