//! `cargo xtask site`: builds the manual and the laboratory as one static site in `target/site`.
//!
//! The laboratory consists of its web page and a WebAssembly module that does the work of
//! `quorate lab`. `--manual` builds only the manual, which takes seconds.

mod manual;

use crate::project_files;
use anyhow::{Context, Result, bail, ensure};
use std::path::{Path, PathBuf};
use std::{env, fs};

/// The Rust target of the laboratory's module.
pub(crate) const TARGET: &str = "wasm32-unknown-unknown";

/// The top of the site, which leads to the manual.
const FRONT_PAGE: &str = r#"<!doctype html>
<html lang="en">
<title>Quorate</title>
<link rel="icon" href="data:,">
<meta http-equiv="refresh" content="0; url=manual/">
<a href="manual/">Manual</a> <a href="laboratory/">Laboratory</a>
"#;

pub(crate) fn run(flags: &[&str]) -> Result<()> {
    let has_laboratory = match flags {
        [] => true,
        ["--manual"] => false,
        _ => bail!("usage: site [--manual]"),
    };
    let site = project_files::target_dir().join("site");
    manual::build(&site.join("manual"))?;
    fs::write(site.join("index.html"), FRONT_PAGE)?;
    if has_laboratory {
        build_laboratory(&site.join("laboratory"))?;
    }
    Ok(())
}

fn build_laboratory(site: &Path) -> Result<()> {
    let mut cargo = project_files::command("cargo");
    cargo.args(["rustc", "--quiet", "--locked", "--package=lab", "--crate-type=cdylib"]);
    cargo.args(["--profile=site", "--target", TARGET]);
    ensure!(cargo.status().context("starting cargo")?.success(), "the module does not compile");

    let pages = Path::new("crates/simulation/lab/pages");
    if site.exists() {
        fs::remove_dir_all(site)?;
    }
    for source in [pages, Path::new("crates/foundation/web/pages")] {
        let files = project_files::files_with_suffix(source, "")?;
        for file in files.iter().filter(|file| !file.to_string_lossy().ends_with(".d.ts")) {
            let copy = site.join(file.strip_prefix(source)?);
            fs::create_dir_all(copy.parent().context("a file has a directory")?)?;
            fs::copy(file, copy)?;
        }
    }
    let (index, host) =
        (project_files::read_text(&pages.join("index.html"))?, r#"name="lab-host" content="#);
    let served = format!(r#"{host}"server""#);
    ensure!(index.contains(&served), "index.html does not name its host");
    fs::write(site.join("index.html"), index.replace(&served, &format!(r#"{host}"wasm""#)))?;
    fs::write(site.join("licenses.txt"), crate::package::notices::notices_text("lab", TARGET)?)?;
    let size = fs::copy(
        project_files::target_dir().join(TARGET).join("site/lab.wasm"),
        site.join("lab.wasm"),
    )?;
    println!("{} (the module has {} KiB)", site.display(), size / 1024);
    Ok(())
}

/// The directory into which `.ci/install` installs.
fn cache_dir() -> PathBuf {
    let home = env::home_dir().unwrap_or_default().join(".cache/quorate");
    env::var_os("QUORATE_CACHE").map_or(home, PathBuf::from)
}
