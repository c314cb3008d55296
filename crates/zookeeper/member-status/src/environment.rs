//! `envi`: the process and its machine, under the keys that tools look for.

use std::fmt;

/// The data for `envi`. `Display` prints the response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EnviResponse {
    /// The full version.
    pub version: String,
    /// The host name.
    pub host_name: String,
    /// The name of the operating system, such as `Linux`.
    pub os_name: String,
    /// The CPU architecture as Java names it: see [`java_arch`].
    pub os_arch: String,
    /// The kernel's version.
    pub os_version: String,
    /// The user that runs the process.
    pub user_name: String,
    /// That user's home directory.
    pub user_home: String,
    /// The working directory.
    pub user_dir: String,
    /// Free memory, in bytes.
    pub memory_free: u64,
    /// The memory limit of the process, in bytes.
    pub memory_max: u64,
    /// The memory that the process uses, in bytes.
    pub memory_total: u64,
}

/// Converts Rust's name for a CPU architecture to Java's.
#[must_use]
pub fn java_arch(arch: &str) -> &str {
    match arch {
        "x86_64" => "amd64",
        "x86" => "i386",
        "powerpc64" => "ppc64",
        other => other,
    }
}

impl fmt::Display for EnviResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "Environment:")?;
        writeln!(f, "zookeeper.version={}", self.version)?;
        writeln!(f, "host.name={}", self.host_name)?;
        // There is no JVM, but tools expect these keys.
        for key in ABSENT_JAVA_KEYS {
            writeln!(f, "{key}=none")?;
        }
        for (key, value) in [
            ("os.name", &self.os_name),
            ("os.arch", &self.os_arch),
            ("os.version", &self.os_version),
            ("user.name", &self.user_name),
            ("user.home", &self.user_home),
            ("user.dir", &self.user_dir),
        ] {
            writeln!(f, "{key}={value}")?;
        }
        for (key, bytes) in [
            ("os.memory.free", self.memory_free),
            ("os.memory.max", self.memory_max),
            ("os.memory.total", self.memory_total),
        ] {
            writeln!(f, "{key}={}MB", bytes >> 20)?;
        }
        Ok(())
    }
}

const ABSENT_JAVA_KEYS: [&str; 7] = [
    "java.version",
    "java.vendor",
    "java.home",
    "java.class.path",
    "java.library.path",
    "java.io.tmpdir",
    "java.compiler",
];
