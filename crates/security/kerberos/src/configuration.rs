//! Gives the library the configuration that Java's `java.security.krb5.*` properties describe.

use crate::gssapi::{Name, read_clock_skew, set_variable};
use sasl::Krb5Properties;
use std::sync::OnceLock;

/// Loads the Kerberos library, and applies the properties unless [`prepare_environment`] has.
///
/// # Errors
/// If the library is missing, the configuration is invalid, or the process already has another one.
pub fn configure(properties: &Krb5Properties) -> Result<(), String> {
    prepare_environment(properties)?;
    read_clock_skew().map(drop)
}

/// Applies the properties. As in Java, they hold for the whole process: this sets its
/// `KRB5_CONFIG`, unless the library can use the system's file as it is.
///
/// Call it before the first thread starts, because C libraries read the environment without a lock.
/// Later calls with the same properties change nothing, and have the same result.
///
/// # Errors
/// If the properties are invalid, or the process already has other ones.
pub fn prepare_environment(properties: &Krb5Properties) -> Result<(), String> {
    static APPLIED: OnceLock<(Krb5Properties, Result<(), String>)> = OnceLock::new();
    if let Some(file) = &properties.file {
        // The library would skip the file silently.
        std::fs::read(file).map_err(|error| format!("java.security.krb5.conf: {file}: {error}"))?;
    }
    let has_properties = *properties != Krb5Properties::default();
    if !has_properties && corrected_text(&system_file()).is_none() {
        return Ok(());
    }
    let (applied, result) = APPLIED.get_or_init(|| (properties.clone(), apply(properties)));
    if has_properties && applied != properties {
        return Err("this process already uses other java.security.krb5 properties".to_owned());
    }
    result.clone()
}

/// The default realm of `krb5.conf`, if it has one.
#[must_use]
pub fn default_realm() -> Option<String> {
    let full = Name::principal("any").ok()?.text().ok()?;
    full.rsplit_once('@').map(|(_, realm)| realm.to_owned())
}

fn apply(Krb5Properties { file, realm, kdc }: &Krb5Properties) -> Result<(), String> {
    let file = file.clone().unwrap_or_else(system_file);
    let file = corrected_text(&file).map_or(Ok(file), |text| memory_file(&text))?;
    let files = match (realm, kdc) {
        (None, None) => file,
        (Some(realm), Some(kdc)) => format!("{}:{file}", memory_file(&realm_text(realm, kdc))?),
        _ => return Err("set both java.security.krb5.realm and .kdc, or neither".to_owned()),
    };
    // A program that was started with the right value may already have threads.
    if std::env::var(VARIABLE).as_ref() != Ok(&files) {
        set_variable(VARIABLE, &files);
    }
    Ok(())
}

fn system_file() -> String {
    std::env::var(VARIABLE).unwrap_or_else(|_| "/etc/krb5.conf".to_owned())
}

/// A copy of the file for the library, if it would miss sections that Java reads. It skips all text
/// before the first unindented header, and takes the spaces and capitals in a header literally.
fn corrected_text(file: &str) -> Option<String> {
    let (mut corrected, mut is_first, mut differs) = (String::new(), true, false);
    for line in std::fs::read_to_string(file).ok()?.lines() {
        let name = line.trim().strip_circumfix('[', ']');
        if let Some(header) = name.map(|name| format!("[{}]", name.trim().to_lowercase())) {
            differs |= header != if is_first { line.trim_end() } else { line.trim() };
            is_first = false;
            corrected += &header;
        } else {
            corrected += line.trim();
        }
        corrected.push('\n');
    }
    differs.then_some(corrected)
}

/// Java separates hosts with colons here, so they cannot have ports. The `*` hides the realm's
/// entries in later files.
fn realm_text(realm: &str, kdc: &str) -> String {
    let hosts = kdc.split([':', ' ']).filter(|host| !host.is_empty());
    let hosts: String = hosts.map(|host| format!("kdc = {host}\n")).collect();
    format!("[libdefaults]\ndefault_realm = {realm}\n[realms]\n{realm} = {{\n{hosts}}}*\n")
}

/// The path of a file that needs no writable directory. It stays open, and `kinit` inherits it.
#[cfg(target_os = "linux")]
fn memory_file(text: &str) -> Result<String, String> {
    use std::os::fd::IntoRawFd;
    let file = rustix::fs::memfd_create("krb5.conf", rustix::fs::MemfdFlags::empty());
    let path = format!("/proc/self/fd/{}", file.map_err(|it| it.to_string())?.into_raw_fd());
    std::fs::write(&path, text).map_err(|error| format!("{path}: {error}"))?;
    Ok(path)
}

#[cfg(not(target_os = "linux"))]
fn memory_file(text: &str) -> Result<String, String> {
    Err(format!("outside Linux, use only a krb5.conf in MIT's syntax, with this text:\n{text}"))
}

const VARIABLE: &str = "KRB5_CONFIG";
