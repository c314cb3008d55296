//! Builds the SASL authentication settings, for clients and between servers.
//!
//! Users and their passwords are in the JAAS file named by `java.security.auth.login.config`. As in
//! ZooKeeper, the server does not start if it cannot read the file. If the file has no section for
//! clients, the server runs without SASL authentication for clients.

use std::path::PathBuf;
use std::sync::Arc;

use crate::ensemble::ExternalInputs;
use crate::error::{Error, SourceLocation};
use crate::model::{
    AcceptedPeerCredentials, ClientKerberosConfig, MemberSaslConfig, OwnSaslCredentials,
    SaslConfig, UserPasswords,
};
use crate::settings::ResolvedSettings;
use sasl::{JaasConfig, Krb5Location, Krb5Options, Krb5Properties, Mechanism, Password, Section};

/// The parsed JAAS file, and its name for use in messages.
struct JaasFile {
    name: Arc<str>,
    jaas: JaasConfig,
}

pub(super) fn build_sasl(
    settings: &mut ResolvedSettings,
    outside: &ExternalInputs<'_>,
    has_members: bool,
) -> SaslConfig {
    let named = settings.text(JAAS_KEY);
    let file = named.as_ref().and_then(|path| read_jaas_file(settings, outside, path));
    // Do not report missing sections if the file could not be read.
    let is_known = file.is_some() || named.is_none();
    let is_between_members = resolve_member_sasl(settings) && has_members && is_known;
    let config = SaslConfig {
        krb5: None,
        canonicalizes_hosts: settings.bool("kerberos.canonicalizeHostNames"),
        clients: file.as_ref().and_then(|file| client_users(settings, file)),
        kerberos: file.as_ref().and_then(|file| build_kerberos(settings, file)),
        keeps_failed_clients: settings.bool("allowSaslFailedClients"),
        members: is_between_members.then(|| build_member_sasl(settings, file.as_ref())).flatten(),
    };
    let uses_kerberos = config.kerberos.is_some()
        || config.members.as_ref().is_some_and(|members| {
            matches!(members.guests, AcceptedPeerCredentials::Tickets { .. })
                || matches!(members.own, Some(OwnSaslCredentials::Tickets { .. }))
        });
    SaslConfig { krb5: uses_kerberos.then(|| krb5_properties(settings, outside)), ..config }
}

fn krb5_properties(
    settings: &mut ResolvedSettings,
    outside: &ExternalInputs<'_>,
) -> Krb5Properties {
    let properties = Krb5Properties::read(|key| settings.text(key));
    if let Some(file) = &properties.file
        && (outside.read)(file.as_ref()) == Ok(None)
    {
        settings.reject_key(KRB5_KEY, "no such file", "the path of a krb5.conf, or omit the key");
    }
    properties
}

fn read_jaas_file(
    settings: &mut ResolvedSettings,
    outside: &ExternalInputs<'_>,
    path: &str,
) -> Option<JaasFile> {
    // Java accepts two prefixes: `file:`, as in a URL, and `=`, which makes this the only JAAS
    // file. Strip both.
    let path = path.trim_start_matches('=');
    let path = path.strip_prefix("file:").map_or(path, |path| path.trim_prefix("//"));
    let bytes = (outside.read)(&PathBuf::from(path));
    let bytes = bytes.and_then(|bytes| bytes.ok_or_else(|| "no such file".to_owned()));
    let text = bytes.and_then(|bytes| match text_files::decode_lossy(&bytes) {
        Ok(decoded) => Ok(decoded.text),
        Err(error) => Err(error.to_string()),
    });
    let text = match text {
        Ok(text) => text,
        Err(wrong) => {
            settings.reject_key(JAAS_KEY, &wrong, "the path of a JAAS file");
            return None;
        }
    };
    let name: Arc<str> = Arc::from(path);
    match JaasConfig::parse_with(&text, &mut |name| settings.use_flag(name)) {
        Ok(jaas) => Some(JaasFile { name, jaas }),
        Err(error) => {
            let allowed = "Section { class required option=\"value\"; };".to_owned();
            let location = SourceLocation { source: name, line: Some(error.line) };
            settings.errors.push(Error::Malformed { at: location, wrong: error.wrong, allowed });
            None
        }
    }
}

fn client_users(settings: &mut ResolvedSettings, file: &JaasFile) -> Option<UserPasswords> {
    let name = settings.text("sasl.serverconfig").unwrap_or_default();
    let Some(section) = file.jaas.section(&name) else {
        let location = SourceLocation { source: Arc::clone(&file.name), line: None };
        settings
            .warn(&location, format!("no section {name}: clients cannot authenticate with SASL"));
        return None;
    };
    if is_kerberos(section) {
        return None;
    }
    let mut users = digest_md5_users(settings, file, section, &name)?;
    if users.is_empty() {
        let location = SourceLocation { source: Arc::clone(&file.name), line: Some(section.line) };
        let why = "it has no user_NAME options, and login modules are not run";
        settings.warn(&location, format!("section {name}: no user can authenticate: {why}"));
    }
    if let Some(password) = settings.text(SUPER_PASSWORD_KEY) {
        match users.get_mut("super") {
            Some(of_super) => *of_super = Password::new(password),
            None => {
                let why = format!("the section {name} has no user_super");
                settings.warn_of_no_effect(SUPER_PASSWORD_KEY, &why);
            }
        }
    }
    Some(users)
}

/// Whether the section uses Kerberos and this build supports Kerberos.
fn is_kerberos(section: &Section) -> bool {
    cfg!(feature = "kerberos") && section.mechanism() == Mechanism::Kerberos
}

fn build_kerberos(settings: &ResolvedSettings, file: &JaasFile) -> Option<ClientKerberosConfig> {
    let name = settings.text("sasl.serverconfig").unwrap_or_default();
    let section = file.jaas.section(&name).filter(|section| is_kerberos(section))?;
    let option = |name: &str| section.option(name).map(Password::reveal);
    let realm = option("principal").and_then(|principal| principal.rsplit_once('@'));
    Some(ClientKerberosConfig {
        keytab: option("keyTab").map(PathBuf::from),
        realm: realm.map_or_default(|(_, realm)| realm.to_owned()),
        rules: settings.text("security.auth_to_local").unwrap_or_default(),
        removes_host: settings.bool("kerberos.removeHostFromPrincipal"),
        removes_realm: settings.bool("kerberos.removeRealmFromPrincipal"),
    })
}

/// Returns the users of a DIGEST-MD5 section. A Kerberos section is reported as unsupported by this
/// build.
fn digest_md5_users(
    settings: &mut ResolvedSettings,
    file: &JaasFile,
    section: &Section,
    name: &str,
) -> Option<UserPasswords> {
    if section.mechanism() == Mechanism::DigestMd5 {
        return Some(section.users());
    }
    let wrong = format!("section {name}: this build has no Kerberos");
    reject_jaas_section(
        settings,
        file,
        section,
        wrong,
        "org.apache.zookeeper.server.auth.DigestLoginModule",
    );
    None
}

fn reject_jaas_section(
    settings: &mut ResolvedSettings,
    file: &JaasFile,
    at: &Section,
    wrong: String,
    allowed: &str,
) {
    let location = SourceLocation { source: Arc::clone(&file.name), line: Some(at.line) };
    settings.errors.push(Error::Malformed { at: location, wrong, allowed: allowed.to_owned() });
}

/// Whether members authenticate to each other with SASL. Also checks that the keys are consistent
/// with each other, because members that require authentication would reject a member that does not
/// authenticate.
fn resolve_member_sasl(settings: &mut ResolvedSettings) -> bool {
    for (key, needed) in
        [(SERVER_KEY, ENABLE_KEY), (LEARNER_KEY, ENABLE_KEY), (SERVER_KEY, LEARNER_KEY)]
    {
        if settings.bool(key) && !settings.bool(needed) {
            let wrong = format!("{needed} is not true");
            settings.reject_key(key, &wrong, &format!("{needed}=true, or false"));
            return false;
        }
    }
    settings.bool(ENABLE_KEY)
}

fn build_member_sasl(
    settings: &mut ResolvedSettings,
    file: Option<&JaasFile>,
) -> Option<MemberSaslConfig> {
    let mut section = |key: &str| {
        let name = settings.text(key).unwrap_or_default();
        let found = file.and_then(|file| Some((file, file.jaas.section(&name)?)));
        if found.is_none() {
            let wrong = match file {
                Some(file) => format!("{} has no section {name}", file.name),
                None => format!("{JAAS_KEY} is not set"),
            };
            let allowed = format!("true with a JAAS file that has the section {name}");
            settings.reject_key(ENABLE_KEY, &wrong, &allowed);
        }
        found.map(|(file, section)| (file, section, name))
    };
    let (_, accepting, accepting_name) = section("quorum.auth.server.saslLoginContext")?;
    let (file, dialling, dialling_name) = section("quorum.auth.learner.saslLoginContext")?;
    let guests = accepted_peer_credentials(settings, file, accepting, &accepting_name)?;
    let own = if is_kerberos(dialling) {
        own_kerberos_credentials(settings, file, dialling, &dialling_name)
    } else {
        digest_md5_users(settings, file, dialling, &dialling_name)?;
        own_password_credentials(settings, file, dialling, &dialling_name)
    };
    let required = settings.bool(SERVER_KEY);
    Some(MemberSaslConfig { guests, required, own: own.filter(|_| settings.bool(LEARNER_KEY)) })
}

fn accepted_peer_credentials(
    settings: &mut ResolvedSettings,
    file: &JaasFile,
    section: &Section,
    name: &str,
) -> Option<AcceptedPeerCredentials> {
    if !is_kerberos(section) {
        return digest_md5_users(settings, file, section, name).map(AcceptedPeerCredentials::Users);
    }
    let option = |name: &str| section.option(name).map(|value| value.reveal().to_owned());
    let keytab = option("keyTab").map_or(Krb5Location::System, Krb5Location::At);
    // In the JDK, `*` means all keys in the keytab.
    let principal = option("principal").filter(|principal| principal != "*");
    Some(AcceptedPeerCredentials::Tickets { keytab, principal })
}

/// Returns this member's user name and password. They are required only if the member authenticates
/// to its peers.
fn own_password_credentials(
    settings: &mut ResolvedSettings,
    file: &JaasFile,
    section: &Section,
    name: &str,
) -> Option<OwnSaslCredentials> {
    let own = section.login();
    if own.is_none() && settings.bool(LEARNER_KEY) {
        let wrong = format!("section {name} has no username and password");
        reject_jaas_section(
            settings,
            file,
            section,
            wrong,
            "username=\"NAME\" password=\"PASSWORD\"",
        );
    }
    own.map(|(user, password)| OwnSaslCredentials::Password(user.to_owned(), password.clone()))
}

/// Returns this member's Kerberos credentials. They are required only if the member authenticates
/// to its peers.
fn own_kerberos_credentials(
    settings: &mut ResolvedSettings,
    file: &JaasFile,
    section: &Section,
    name: &str,
) -> Option<OwnSaslCredentials> {
    match Krb5Options::of(section) {
        Ok(krb5) => Some(OwnSaslCredentials::Tickets {
            krb5,
            others: settings.text("quorum.auth.kerberos.servicePrincipal").unwrap_or_default(),
            realm: settings.text("server.realm"),
            kinit: settings.text("kinit").unwrap_or_default(),
        }),
        Err(missing) => {
            if settings.bool(LEARNER_KEY) {
                let wrong = format!("section {name} cannot obtain Kerberos tickets: {missing}");
                let allowed = "useKeyTab=true keyTab=\"FILE\" principal=\"NAME\"";
                reject_jaas_section(settings, file, section, wrong, allowed);
            }
            None
        }
    }
}

const JAAS_KEY: &str = "java.security.auth.login.config";
const KRB5_KEY: &str = "java.security.krb5.conf";
const SUPER_PASSWORD_KEY: &str = "SASLAuthenticationProvider.superPassword";
const ENABLE_KEY: &str = "quorum.auth.enableSasl";
const LEARNER_KEY: &str = "quorum.auth.learnerRequireSasl";
const SERVER_KEY: &str = "quorum.auth.serverRequireSasl";
