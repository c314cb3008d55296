//! The directory `server` of a server, with which the commands for ensembles work too.
//!
//! ```text
//! zoo.cfg              written at each start; it keeps only its server lines
//! hosts                each server's Raft address and gossip address, as last seen in gossip
//! agents               the gossip addresses of some other agents
//! joined               exists if the member was made for an ensemble that existed already
//! data/                the member's dataDir
//! local.pem            the certificate with which the agent connects to its member
//! gossip.pem, .crt     certificates derived from the gossip keys, for Raft without a CA
//! ```
//!
//! A server line has the server's name in place of a host, and the ports in it mean nothing. So a
//! server keeps its vote when its address changes, even if all addresses change at once. The line
//! is the one with the id in `data/myid`, whatever its name.

use super::connection::server_certificate_name;
use crate::config::TlsVersion;
use crate::config::options::{AgentOptions, RAFT_PORT};
use crate::config::settings::tls_options;
use agent_core::servers::{AsideReason, ServerLine, ServerLines};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rcgen::{CertificateParams, KeyPair};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};
use tls::KeyOrTrustStore;
use wire::quorum::{Membership, PeerType, ServerSpec};

#[derive(Clone, Debug)]
pub(super) struct MemberFiles {
    directory: PathBuf,
}

/// What the files say about a server's member.
#[derive(Clone, Debug)]
pub(super) struct StoredMember {
    pub(super) id: i64,
    pub(super) membership: Membership,
}

/// Where a server is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ServerAddresses {
    pub(super) raft: SocketAddr,
    pub(super) gossip: SocketAddr,
}

/// The `zoo.cfg` of the server with this data directory. It exists once the server has a member.
#[must_use]
pub fn member_config_path(data_dir: &Path) -> PathBuf {
    MemberFiles::in_data_dir(data_dir).config_path()
}

impl MemberFiles {
    pub(super) fn in_data_dir(data_dir: &Path) -> MemberFiles {
        let directory = crate::host::state_files::own_directory(data_dir).join("server");
        // The files name each other, and commands read them from any working directory.
        MemberFiles { directory: std::path::absolute(&directory).unwrap_or(directory) }
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(super) fn config_path(&self) -> PathBuf {
        self.directory.join("zoo.cfg")
    }

    pub(super) fn member_data_dir(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// This server's member. `None` if it has none yet.
    pub(super) fn read_member(&self) -> io::Result<Option<StoredMember>> {
        let Some(membership) = self.read_membership()? else {
            // A crash may have left the id, but only a member that has run makes directories.
            let mut entries = fs::read_dir(self.member_data_dir()).into_iter().flatten().flatten();
            if entries.any(|entry| entry.path().is_dir()) {
                return Err(io::Error::other("it has a member's data, but its zoo.cfg is missing"));
            }
            return Ok(None);
        };
        let id = read_if_exists(&self.member_data_dir().join("myid"))?.unwrap_or_default();
        let id =
            id.trim().parse().map_err(|_| io::Error::other("data/myid is missing or invalid"))?;
        Ok(Some(StoredMember { id, membership }))
    }

    /// The members that the files list. `None` if this server has no member yet.
    pub(super) fn read_membership(&self) -> io::Result<Option<Membership>> {
        let Some(config) = read_if_exists(&self.config_path())? else { return Ok(None) };
        let lines = match self.dynamic_file(&config) {
            Some(path) => fs::read_to_string(path)?,
            None => server_lines(&config),
        };
        let membership = Membership::of_text(lines.as_bytes(), false);
        membership.map(Some).ok_or_else(|| io::Error::other("its server lines are invalid"))
    }

    /// Only the file's name counts, so that the data directory can move.
    fn dynamic_file(&self, config: &str) -> Option<PathBuf> {
        let path = config.lines().find_map(|line| line.strip_prefix("dynamicConfigFile="))?;
        Some(self.directory.join(Path::new(path.trim()).file_name()?))
    }

    /// Records that the member is made for an existing ensemble, so that it never founds one.
    pub(super) fn record_ensemble(&self) -> io::Result<()> {
        self.create_directory()?;
        self.replace(JOINED_FILE, "")
    }

    pub(super) fn write_member_id(&self, id: i64) -> io::Result<()> {
        self.create_directory()?;
        fs::create_dir_all(self.member_data_dir())?;
        keyring::replace_file(&self.member_data_dir().join("myid"), format!("{id}\n").as_bytes())
    }

    /// Completes the files of a member without data.
    pub(super) fn write_lines(&self, membership: &Membership) -> io::Result<()> {
        self.replace("zoo.cfg", &server_lines(&membership.file_text()))
    }

    /// Renames the directory, and returns its new path.
    pub(super) fn move_aside(&self, reason: AsideReason) -> io::Result<PathBuf> {
        let prefix = match reason {
            AsideReason::Removed => REMOVED_PREFIX,
            AsideReason::Withdrawn => WITHDRAWN_PREFIX,
        };
        let mut names =
            (1..).map(|number| self.directory.with_extension(format!("{prefix}{number}")));
        let aside = names.find(|path| !path.exists()).expect("the range has no end");
        fs::rename(&self.directory, &aside)?;
        Ok(aside)
    }

    /// A directory which shows that this server has belonged to an ensemble.
    pub(super) fn find_old_data(&self) -> io::Result<Option<PathBuf>> {
        if self.directory.join(JOINED_FILE).try_exists()? {
            return Ok(Some(self.directory.clone()));
        }
        let prefix = self.directory.with_extension(REMOVED_PREFIX).display().to_string();
        for entry in fs::read_dir(self.directory.parent().expect("it is in the data directory"))? {
            let path = entry?.path();
            if path.display().to_string().starts_with(&prefix) {
                return Ok(Some(path));
            }
        }
        Ok(None)
    }

    /// Writes the settings into `zoo.cfg`. Returns the TLS options for connecting to the member.
    pub(super) fn write_config(&self, options: &AgentOptions) -> io::Result<tls::Options> {
        let old = fs::read_to_string(self.config_path())?;
        let mut seed = [0; keyring::KEY];
        getrandom::fill(&mut seed).expect("the system has random numbers");
        let local = DerivedIdentity::new(&seed);
        self.replace("local.pem", &(local.certificate + &local.key))?;
        let mut text = FIXED_SETTINGS.to_owned();
        let session_max = options.session_grace().max(RESTORE_WAIT).as_millis().to_string();
        let mut settings = vec![
            ("dataDir", self.path_text("data")),
            ("quorate.cluster", options.datacenter.clone()),
            ("quorate.hostsFile", self.path_text("hosts")),
            ("maxSessionTimeout", session_max),
            ("ssl.keyStore.location", self.path_text("local.pem")),
            ("ssl.trustStore.location", self.path_text("local.pem")),
        ];
        settings.extend(self.raft_tls_settings(options)?);
        let dynamic_file = self.dynamic_file(&old).map(|path| path.display().to_string());
        settings.extend(dynamic_file.map(|path| ("dynamicConfigFile", path)));
        for (key, value) in settings {
            writeln!(text, "{key}={}", value.replace('\\', "\\\\")).expect("memory never fails");
        }
        self.replace("zoo.cfg", &(text + &server_lines(&old)))?;
        let store = Some(KeyOrTrustStore::at(self.directory.join("local.pem")));
        Ok(tls::Options {
            key_store: store.clone(),
            trust_store: store,
            check_server_name: false,
            ..tls::Options::default()
        })
    }

    /// Raft uses the site's certificates where Consul would require them, and otherwise the gossip key.
    fn raft_tls_settings(&self, options: &AgentOptions) -> io::Result<Vec<(&'static str, String)>> {
        let rpc = &options.config.rpc;
        let mut settings = vec![("sslQuorum", "true".to_owned())];
        let (key_store, trust_store) = if rpc.endpoint.verify_incoming == Some(true) {
            let tls = tls_options(&rpc.endpoint).map_err(io::Error::other)?;
            (absolute_paths(tls.key_store)?, absolute_paths(tls.trust_store)?)
        } else if !options.keys.is_empty() {
            (self.path_text("gossip.pem"), self.path_text("gossip.crt"))
        } else {
            return Ok(Vec::new());
        };
        settings.extend([
            ("ssl.quorum.keyStore.location", key_store),
            ("ssl.quorum.keyStore.type", "PEM".to_owned()),
            ("ssl.quorum.trustStore.location", trust_store),
            ("ssl.quorum.trustStore.type", "PEM".to_owned()),
            ("ssl.quorum.hostnameVerification", "false".to_owned()),
            ("sslQuorumReloadCertFiles", "true".to_owned()),
        ]);
        if rpc.endpoint.verify_incoming == Some(true) && rpc.verify_server_hostname == Some(true) {
            settings.push(("quorate.memberCertificateName", server_certificate_name(options)));
        }
        if rpc.endpoint.min_version == Some(TlsVersion::Tls13) {
            settings.push(("ssl.quorum.enabledProtocols", "TLSv1.3".to_owned()));
        }
        Ok(settings)
    }

    /// Writes the certificates for these secrets, of which the first is the primary gossip key's.
    pub(super) fn write_gossip_certificates(
        &self,
        secrets: &[[u8; keyring::KEY]],
    ) -> io::Result<()> {
        let all: Vec<DerivedIdentity> = secrets.iter().map(DerivedIdentity::new).collect();
        let Some(primary) = all.first() else { return Ok(()) };
        let trusted: String = all.iter().map(|identity| &*identity.certificate).collect();
        self.replace("gossip.crt", &trusted)?;
        self.replace("gossip.pem", &format!("{}{}", primary.certificate, primary.key))
    }

    /// The last known addresses, by [host label](host_label).
    pub(super) fn read_hosts(&self) -> io::Result<BTreeMap<String, ServerAddresses>> {
        let mut hosts = BTreeMap::new();
        for line in read_if_exists(&self.directory.join("hosts"))?.unwrap_or_default().lines() {
            if let [label, raft, gossip] = line.split_whitespace().collect::<Vec<_>>()[..]
                && let (Ok(raft), Ok(gossip)) = (raft.parse(), gossip.parse())
            {
                hosts.insert(label.to_owned(), ServerAddresses { raft, gossip });
            }
        }
        Ok(hosts)
    }

    pub(super) fn write_hosts(&self, hosts: &BTreeMap<String, ServerAddresses>) -> io::Result<()> {
        let mut text = String::new();
        for (label, ServerAddresses { raft, gossip }) in hosts {
            writeln!(text, "{label} {raft} {gossip}").expect("memory never fails");
        }
        self.replace("hosts", &text)
    }

    pub(super) fn read_known_agents(&self) -> io::Result<Vec<SocketAddr>> {
        let text = read_if_exists(&self.directory.join("agents"))?.unwrap_or_default();
        Ok(text.lines().filter_map(|line| line.parse().ok()).collect())
    }

    pub(super) fn write_known_agents(&self, addresses: &[SocketAddr]) -> io::Result<()> {
        let lines: Vec<String> = addresses.iter().map(SocketAddr::to_string).collect();
        self.replace("agents", &lines.join("\n"))
    }

    /// The member's data has the tokens' secrets, so only the agent's user may enter.
    fn create_directory(&self) -> io::Result<()> {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.directory)
    }

    fn replace(&self, name: &str, text: &str) -> io::Result<()> {
        keyring::replace_file(&self.directory.join(name), text.as_bytes())
    }

    fn path_text(&self, name: &str) -> String {
        self.directory.join(name).display().to_string()
    }
}

/// A self-signed certificate and its key, as PEM. The same seed always gives the same pair.
struct DerivedIdentity {
    certificate: String,
    key: String,
}

impl DerivedIdentity {
    fn new(seed: &[u8; keyring::KEY]) -> DerivedIdentity {
        let key = KeyPair::try_from([&ED25519_PKCS8_PREFIX[..], seed].concat());
        let key = key.expect("any 32 bytes are an Ed25519 key");
        let certificate = CertificateParams::default().self_signed(&key);
        let certificate = certificate.expect("the default parameters are valid").pem();
        DerivedIdentity { certificate, key: key.serialize_pem() }
    }
}

/// A node name as the host of a server line. Characters that a line cannot have are escaped, and so
/// are the dots of a name that looks like an address.
pub(super) fn host_label(name: &str) -> String {
    const IN_ADDRESS: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
    const IN_NAME: &AsciiSet = &IN_ADDRESS.remove(b'.');
    let encoded = if name.parse::<IpAddr>().is_ok() { IN_ADDRESS } else { IN_NAME };
    utf8_percent_encode(name, encoded).to_string()
}

pub(super) fn label_of(server: &ServerSpec) -> &str {
    &server.addresses()[0].host
}

pub(super) fn name_of(server: &ServerSpec) -> String {
    percent_encoding::percent_decode_str(label_of(server)).decode_utf8_lossy().into_owned()
}

pub(super) fn line_of(server: &ServerSpec) -> ServerLine {
    let is_voter = server.role() == PeerType::Participant;
    ServerLine { id: server.id(), name: name_of(server), is_voter }
}

pub(super) fn lines_of(membership: &Membership) -> ServerLines {
    let members = membership.servers().map(line_of).collect();
    ServerLines { version: membership.version(), members }
}

pub(super) fn membership_with(lines: &ServerLines) -> Membership {
    let text = Vec::from_iter(lines.members.iter().map(line_text)).join("\n");
    Membership::of_text(text.as_bytes(), false).expect("every name fits into a line")
}

pub(super) fn line_text(ServerLine { id, name, is_voter }: &ServerLine) -> String {
    let role = if *is_voter { PeerType::Participant } else { PeerType::Observer };
    format!("server.{id}={}:{RAFT_PORT}:{}:{}", host_label(name), RAFT_PORT + 1, role.name())
}

fn server_lines(config: &str) -> String {
    let lines = config.lines().filter(|line| line.starts_with("server."));
    lines.flat_map(|line| [line, "\n"]).collect()
}

fn absolute_paths(store: Option<KeyOrTrustStore>) -> io::Result<String> {
    let mut paths = Vec::new();
    for path in store.map_or_default(|it| it.path).to_string_lossy().split(',') {
        paths.push(std::path::absolute(path)?.display().to_string());
    }
    Ok(paths.join(","))
}

fn read_if_exists(path: &Path) -> io::Result<Option<String>> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some),
    }
}

/// Only the agent can connect, so the znodes need no ACLs, and `reconfig` no superuser.
const FIXED_SETTINGS: &str = "\
# The agent rewrites this file at each start.
engine=raft
tickTime=1000
initLimit=30
syncLimit=5
reconfigEnabled=true
standaloneEnabled=false
quorate.bootstrap=never
autopurge.purgeInterval=1
admin.enableServer=false
secureClientPort=0
secureClientPortAddress=127.0.0.1
skipACL=yes
";
const JOINED_FILE: &str = "joined";
const REMOVED_PREFIX: &str = "removed-";
const WITHDRAWN_PREFIX: &str = "unused-";
/// A restore waits for `maxSessionTimeout`. This covers sessions with a TTL of up to 30 seconds.
const RESTORE_WAIT: Duration = Duration::from_secs(60);
/// What precedes the seed in a private key of RFC 8410.
const ED25519_PKCS8_PREFIX: [u8; 16] =
    [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];

#[cfg(test)]
mod tests {
    use super::{AsideReason, DerivedIdentity, MemberFiles, ServerLine, ServerLines};
    use super::{lines_of, membership_with};

    #[test]
    fn any_node_name_fits_into_a_server_line() {
        for name in ["web-1", "Web_1.example.com", "10.0.0.1", "::1", "a b;c=ä%41"] {
            let members = vec![ServerLine { id: 1, name: name.to_owned(), is_voter: true }];
            let lines = ServerLines { version: 0, members };
            assert_eq!(lines_of(&membership_with(&lines)), lines);
        }
    }

    #[test]
    fn only_a_joined_or_removed_member_counts_as_old_data() {
        let data_dir = tempfile::tempdir().unwrap();
        let files = MemberFiles::in_data_dir(data_dir.path());
        files.write_member_id(1).unwrap();
        assert!(files.read_member().unwrap().is_none());
        files.move_aside(AsideReason::Withdrawn).unwrap();
        assert_eq!(files.find_old_data().unwrap(), None);
        files.record_ensemble().unwrap();
        assert_eq!(files.find_old_data().unwrap().unwrap(), files.directory());
        let aside = files.move_aside(AsideReason::Removed).unwrap();
        assert_eq!(files.find_old_data().unwrap(), Some(aside));
    }

    #[test]
    fn servers_with_one_gossip_key_derive_one_certificate() {
        let certificate = |byte| DerivedIdentity::new(&[byte; 32]).certificate;
        assert_eq!(certificate(1), certificate(1));
        assert_ne!(certificate(1), certificate(2));
    }

    #[test]
    fn host_labels_keep_their_stored_form() {
        assert_eq!(super::host_label("a-1_b.c d:ü"), "a-1_b.c%20d%3A%C3%BC");
        assert_eq!(super::host_label("10.0.0.1"), "10%2E0%2E0%2E1");
    }
}
