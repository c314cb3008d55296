//! `cargo xtask site`: builds the laboratory as a static site in `target/site/laboratory`.
//!
//! The site consists of the laboratory's web page and a WebAssembly module that does the work of
//! `quorate lab`.

use crate::project_files;
use anyhow::{Context, Result, ensure};
use std::path::{Path, PathBuf};
use std::{env, fs};

const TARGET: &str = "wasm32-unknown-unknown";

pub(crate) fn run() -> Result<()> {
    let mut cargo = project_files::command("cargo");
    cargo.args(["rustc", "--quiet", "--locked", "--package=lab", "--crate-type=cdylib"]);
    cargo.args(["--profile=site", "--target", TARGET]);
    cargo.env("RUSTC", wasm_compiler()?);
    ensure!(cargo.status().context("starting cargo")?.success(), "the module does not compile");

    let (pages, site) =
        (Path::new("crates/tools/lab/pages"), project_files::target_dir().join("site/laboratory"));
    if site.exists() {
        fs::remove_dir_all(&site)?;
    }
    for source in [pages, Path::new("crates/service/web/pages")] {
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

/// A compiler with the standard library for WebAssembly: the usual one, or that of `.ci/install`.
fn wasm_compiler() -> Result<PathBuf> {
    let home = env::home_dir().unwrap_or_default().join(".cache/quorate");
    let cache = env::var_os("QUORATE_CACHE").map_or(home, PathBuf::from);
    let has_target = |rustc: &PathBuf| {
        let output = project_files::command(rustc)
            .args(["--print=target-libdir", "--target", TARGET])
            .output();
        output.is_ok_and(|it| Path::new(String::from_utf8_lossy(&it.stdout).trim()).is_dir())
    };
    let found = ["rustc".into(), cache.join("rust-cross/bin/rustc")].into_iter().find(has_target);
    found.with_context(|| format!("run `rustup target add {TARGET}`, or `.ci/install --full`"))
}
