//! `cargo xtask package`: builds a Debian package, an archive and their SBOM in `target/package`.
//!
//! The task builds the binary, and runs it to generate the manual and the shell completions. Then
//! it adds the files of `packaging/` and the licences of all linked crates. The build is
//! reproducible: the same commit, toolchain and directory give the same bytes, because all file
//! timestamps are set to the commit time.

pub(crate) mod notices;

use crate::project_files;
use anyhow::{Context, Result, bail, ensure};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Builds both packages. With `--binary PATH`, packs that binary instead of building one.
pub(crate) fn run(args: &[&str]) -> Result<()> {
    let epoch = command_output(Command::new("git").args(["log", "-1", "--format=%ct"]))?;
    let epoch = std::env::var("SOURCE_DATE_EPOCH").unwrap_or_else(|_| epoch.trim().to_owned());
    let binary = match args {
        [] => build_binary(&epoch)?,
        ["--binary", path] => PathBuf::from(path),
        _ => bail!("package [--binary PATH]"),
    };
    let place = Path::new("target/package");
    let dir = StagingDir::new(place.join("tree"))?;
    stage_files(&dir, &binary)?;
    let version = env!("CARGO_PKG_VERSION");
    let deb = place.join("quorate.deb");
    pack_deb(&dir, version, &epoch, &deb)?;
    let triple = host_triple()?;
    // `cargo binstall` finds the archive by this name.
    let archive = place.join(format!("quorate-{version}-{triple}.tar.gz"));
    pack_archive(&dir, version, &epoch, &archive)?;
    let sbom = place.join(format!("quorate-{version}-{triple}.cdx.json"));
    fs::write(&sbom, format!("{:#}\n", notices::sbom(&triple)?))?;
    for path in [&deb, &archive, &sbom] {
        println!("{} ({} KiB)", path.display(), fs::metadata(path)?.len() / 1024);
    }
    Ok(())
}

fn build_binary(epoch: &str) -> Result<PathBuf> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = project_files::command(cargo);
    command.args(["build", "--profile", "dist", "--locked", "-p", "quorate"]);
    command_output(command.env("SOURCE_DATE_EPOCH", epoch))?;
    Ok(project_files::target_dir().join("dist/quorate"))
}

fn host_triple() -> Result<String> {
    Ok(command_output(Command::new("rustc").args(["--print", "host-tuple"]))?.trim().to_owned())
}

/// A staging directory that becomes the root of the package.
struct StagingDir(PathBuf);

impl StagingDir {
    fn new(root: PathBuf) -> Result<StagingDir> {
        if root.exists() {
            fs::remove_dir_all(&root)?;
        }
        fs::create_dir_all(&root)?;
        Ok(StagingDir(root))
    }

    /// Creates the parent directory of a file, and returns the file's path.
    fn prepare_path(&self, name: &str) -> Result<PathBuf> {
        let path = self.0.join(name);
        fs::create_dir_all(path.parent().context("a file has a parent directory")?)?;
        Ok(path)
    }

    fn write(&self, name: &str, bytes: &[u8], mode: u32) -> Result<()> {
        let path = self.prepare_path(name)?;
        fs::write(&path, bytes)?;
        fs::set_permissions(&path, Permissions::from_mode(mode))?;
        Ok(())
    }

    fn copy(&self, from: &str, name: &str, mode: u32) -> Result<()> {
        let bytes = fs::read(from).with_context(|| from.to_owned())?;
        self.write(name, &bytes, mode)
    }

    /// Writes a gzip-compressed file, as Debian requires for manuals and changelogs.
    fn write_gzipped(&self, name: &str, bytes: &[u8]) -> Result<()> {
        self.write(name, bytes, FILE_MODE)?;
        command_output(Command::new("gzip").args(["-9nf"]).arg(self.0.join(name))).map(drop)
    }
}

fn stage_files(dir: &StagingDir, binary: &Path) -> Result<()> {
    let path = dir.prepare_path("usr/bin/quorate")?;
    command_output(Command::new("strip").arg("--strip-debug").arg("-o").arg(&path).arg(binary))?;
    fs::set_permissions(&path, Permissions::from_mode(EXECUTABLE_MODE))?;
    for script in SCRIPTS {
        dir.copy("packaging/zookeeper-script", &format!("usr/bin/{script}"), EXECUTABLE_MODE)?;
    }
    for (from, to) in FILES {
        dir.copy(&format!("packaging/{from}"), to, FILE_MODE)?;
    }
    for (shell, to) in COMPLETIONS {
        let script = command_output(Command::new(&path).args(["completions", shell]))?;
        dir.write(to, script.as_bytes(), FILE_MODE)?;
    }
    let manuals = tempfile::tempdir()?;
    command_output(Command::new(&path).arg("man").arg(manuals.path()))?;
    for page in fs::read_dir(manuals.path())? {
        let page = page?;
        let name = page.file_name().to_string_lossy().into_owned();
        dir.write_gzipped(&format!("usr/share/man/man1/{name}"), &fs::read(page.path())?)?;
    }
    dir.write_gzipped("usr/share/doc/quorate/changelog", &fs::read("CHANGELOG.md")?)?;
    let own = fs::read_to_string("LICENSE")?;
    dir.write("usr/share/doc/quorate/copyright", own.as_bytes(), FILE_MODE)?;
    let notices = notices::notices_text("quorate", &host_triple()?)?;
    dir.write_gzipped("usr/share/doc/quorate/third-party-licences", notices.as_bytes())
}

fn pack_deb(dir: &StagingDir, version: &str, epoch: &str, to: &Path) -> Result<()> {
    let size = installed_size(&dir.0)?;
    let libc = required_glibc(&fs::read(dir.0.join("usr/bin/quorate"))?);
    let architecture = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    let control = format!(
        "Package: quorate\nVersion: {version}\nArchitecture: {architecture}\nMaintainer: Quorate\n\
         Installed-Size: {size}\nDepends: libc6 (>= {libc}), libgcc-s1, passwd\nSection: net\n\
         Recommends: libgssapi-krb5-2\nPriority: optional\n\
         Description: coordination server for ZooKeeper's clients\n \
         It takes the place of Apache ZooKeeper, with the same protocol, files and\n \
         configuration, and needs no Java.\n"
    );
    dir.write("DEBIAN/control", control.as_bytes(), FILE_MODE)?;
    let configuration = FILES.iter().filter(|(_, to)| to.starts_with("etc/"));
    let configuration: String = configuration.map(|(_, to)| format!("/{to}\n")).collect();
    dir.write("DEBIAN/conffiles", configuration.as_bytes(), FILE_MODE)?;
    for script in ["postinst", "prerm", "postrm"] {
        dir.copy(
            &format!("packaging/debian/{script}"),
            &format!("DEBIAN/{script}"),
            EXECUTABLE_MODE,
        )?;
    }
    let mut command = Command::new("dpkg-deb");
    command.args(["--root-owner-group", "-Zxz", "--build"]).arg(&dir.0).arg(to);
    command_output(command.env("SOURCE_DATE_EPOCH", epoch))?;
    fs::remove_dir_all(dir.0.join("DEBIAN"))?;
    Ok(())
}

/// The archive has the directories `bin`, `conf`, `share` and `lib`, so it runs wherever it is
/// unpacked. Its configuration is only a sample, because it names the directories of the Debian
/// package.
fn pack_archive(dir: &StagingDir, version: &str, epoch: &str, to: &Path) -> Result<()> {
    let name = format!("quorate-{version}");
    let tar = to.with_extension("");
    let mut command = Command::new("tar");
    command.args(["--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--format=gnu"]);
    command.arg(format!("--mtime=@{epoch}")).arg("-C").arg(&dir.0);
    let (sample, conf) = ("etc/quorate/zoo.cfg", format!("{name}/conf/zoo_sample.cfg"));
    command.arg(format!("--transform=s,^usr,{name},;s,^{sample},{conf},")).arg("-cf");
    command_output(command.arg(std::path::absolute(&tar)?).args(["usr", sample]))?;
    command_output(Command::new("gzip").args(["-9nf"]).arg(&tar)).map(drop)
}

/// The total size of the files below a directory, each rounded up to whole KiB.
fn installed_size(directory: &Path) -> Result<u64> {
    let mut size = 0;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let about = entry.metadata()?;
        size += if about.is_dir() {
            installed_size(&entry.path())?
        } else {
            about.len().div_ceil(1024)
        };
    }
    Ok(size)
}

/// The newest glibc version whose symbols the binary uses.
fn required_glibc(binary: &[u8]) -> String {
    const MARK: &[u8] = b"GLIBC_2.";
    let versions = binary.windows(MARK.len()).enumerate().filter(|(_, window)| *window == MARK);
    let minor = versions.filter_map(|(at, _)| {
        let digits = binary[at + MARK.len()..].iter().take_while(|byte| byte.is_ascii_digit());
        digits.map(|byte| char::from(*byte)).collect::<String>().parse::<u32>().ok()
    });
    format!("2.{}", minor.max().unwrap_or(0))
}

/// Runs a program, and returns its standard output.
fn command_output(command: &mut Command) -> Result<String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.stderr(std::process::Stdio::inherit()).output().context(name.clone())?;
    ensure!(output.status.success(), "{name}: {}", output.status);
    Ok(String::from_utf8_lossy_owned(output.stdout))
}

const FILE_MODE: u32 = 0o644;
const EXECUTABLE_MODE: u32 = 0o755;
/// The names of the ZooKeeper scripts that the binary emulates.
const SCRIPTS: [&str; 5] =
    ["zkServer.sh", "zkCli.sh", "zkCleanup.sh", "zkTxnLogToolkit.sh", "zkSnapShotToolkit.sh"];
/// Files of `packaging/`, and their paths in the package.
const FILES: [(&str, &str); 9] = [
    ("zoo.cfg", "etc/quorate/zoo.cfg"),
    ("zookeeper-env.sh", "etc/quorate/zookeeper-env.sh"),
    ("default", "etc/default/quorate"),
    ("quorate.service", "usr/lib/systemd/system/quorate.service"),
    ("quorate-agent.service", "usr/lib/systemd/system/quorate-agent.service"),
    ("quorate-backup.service", "usr/lib/systemd/system/quorate-backup.service"),
    ("quorate-backup.timer", "usr/lib/systemd/system/quorate-backup.timer"),
    ("sysusers.conf", "usr/lib/sysusers.d/quorate.conf"),
    ("tmpfiles.conf", "usr/lib/tmpfiles.d/quorate.conf"),
];
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "usr/share/bash-completion/completions/quorate"),
    ("zsh", "usr/share/zsh/vendor-completions/_quorate"),
    ("fish", "usr/share/fish/vendor_completions.d/quorate.fish"),
];

#[cfg(test)]
mod tests {
    use super::required_glibc;

    #[test]
    fn the_newest_glibc_counts() {
        assert_eq!(
            required_glibc(b"\0GLIBC_2.2.5\0GLIBC_2.34\0GLIBC_2.9\0GLIBC_PRIVATE\0"),
            "2.34"
        );
        assert_eq!(required_glibc(b"static"), "2.0");
    }
}
