//! The licences of all crates that are linked into the binary, with the texts that the crates ship.
//! Identical texts appear only once. The software bill of materials (SBOM) lists the same crates.

use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::process::Command;

/// The notices of a package that is built for this target, as one text.
pub(crate) fn notices_text(root: &str, triple: &str) -> Result<String> {
    let metadata = cargo_metadata(triple)?;
    let mut list = String::new();
    let mut texts: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for package in
        linked_packages(&metadata, root).context("unexpected format of cargo metadata")?
    {
        let field = |name: &str| package[name].as_str().unwrap_or("unknown");
        let name = format!("{} {}", field("name"), field("version"));
        writeln!(list, "{name}: {}, {}", field("license"), field("repository"))?;
        let directory = Path::new(field("manifest_path"))
            .parent()
            .context("a manifest has a parent directory")?;
        for text in licences_in(directory)? {
            texts.entry(text).or_default().insert(name.clone());
        }
    }
    list.push_str("Preact, in the laboratory's page: MIT, https://github.com/preactjs/preact\n");
    let preact = fs::read_to_string("crates/foundation/web/pages/vendor/preact-license.txt")?;
    texts.entry(preact).or_default().insert("Preact".to_owned());
    let mut all = format!("Quorate contains these libraries:\n\n{list}");
    for (text, names) in &texts {
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        write!(all, "\n{}\n{}\n\n{}\n", "=".repeat(80), names.join(", "), text.trim())?;
    }
    Ok(all)
}

/// The SBOM of the binary for this target, in the format CycloneDX 1.5.
pub(crate) fn sbom(triple: &str) -> Result<Value> {
    let metadata = cargo_metadata(triple)?;
    let linked = linked_packages(&metadata, "quorate").context("unexpected cargo metadata")?;
    let crates = linked.into_iter().map(|package| {
        let [name, version, license] =
            ["name", "version", "license"].map(|field| package[field].as_str().unwrap_or_default());
        // Old manifests write `MIT/Apache-2.0`, which is not an SPDX expression.
        json!({
            "type": "library", "name": name, "version": version,
            "purl": format!("pkg:cargo/{name}@{}", version.replace('+', "%2B")),
            "licenses": [{ "expression": license.replace('/', " OR ") }],
        })
    });
    let preact = json!({
        "type": "library", "name": "preact", "purl": "pkg:npm/preact",
        "licenses": [{ "expression": "MIT" }],
    });
    let program =
        json!({ "type": "application", "name": "quorate", "version": env!("CARGO_PKG_VERSION") });
    Ok(json!({
        "bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
        "metadata": { "component": program },
        "components": crates.chain([preact]).collect::<Vec<_>>(),
    }))
}

fn cargo_metadata(triple: &str) -> Result<Value> {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args(["metadata", "--format-version=1", "--locked", "--filter-platform"]);
    Ok(serde_json::from_str(&super::command_output(command.arg(triple.trim()))?)?)
}

/// The third-party packages that the binary is linked with, sorted by name.
fn linked_packages<'m>(metadata: &'m Value, root: &str) -> Option<Vec<&'m Value>> {
    let nodes = metadata["resolve"]["nodes"].as_array()?;
    let packages = metadata["packages"].as_array()?;
    let start = packages.iter().find(|package| package["name"] == root)?;
    let (mut found, mut next) = (BTreeSet::new(), vec![start["id"].as_str()?]);
    while let Some(id) = next.pop() {
        if !found.insert(id) {
            continue;
        }
        let node = nodes.iter().find(|node| node["id"] == id)?;
        let is_linked = |dependency: &&Value| {
            let kinds = dependency["dep_kinds"].as_array();
            kinds.is_some_and(|kinds| kinds.iter().any(|kind| kind["kind"].is_null()))
        };
        let linked = node["deps"].as_array()?.iter().filter(is_linked);
        next.extend(linked.filter_map(|dependency| dependency["pkg"].as_str()));
    }
    let is_theirs = |package: &&Value| {
        !package["source"].is_null() && package["id"].as_str().is_some_and(|id| found.contains(id))
    };
    let mut theirs: Vec<&Value> = packages.iter().filter(is_theirs).collect();
    theirs.sort_by_key(|package| (package["name"].as_str(), package["version"].as_str()));
    Some(theirs)
}

/// The texts of the files that hold licences and notices.
fn licences_in(directory: &Path) -> Result<Vec<String>> {
    let mut texts = BTreeMap::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_uppercase();
        let is_licence =
            ["LICEN", "COPY", "NOTICE", "UNLICENSE"].iter().any(|word| name.starts_with(word));
        if is_licence && entry.path().is_file() {
            texts.insert(name, String::from_utf8_lossy(&fs::read(entry.path())?).into_owned());
        }
    }
    Ok(texts.into_values().collect())
}

#[cfg(test)]
mod tests {
    use super::linked_packages;
    use serde_json::json;

    #[test]
    fn build_and_dev_dependencies_are_omitted() {
        let package = |name: &str, source| json!({"id": name, "name": name, "version": "1", "source": source});
        let needs = |name: &str, kind| json!({"pkg": name, "dep_kinds": [{"kind": kind}]});
        let none: Option<&str> = None;
        let metadata = json!({
            "packages": [
                package("quorate", none), package("ours", none), package("linked", Some("registry")),
                package("builder", Some("registry")), package("tester", Some("registry")),
            ],
            "resolve": {"nodes": [
                {"id": "quorate", "deps": [needs("ours", none), needs("tester", Some("dev"))]},
                {"id": "ours", "deps": [needs("linked", none), needs("builder", Some("build"))]},
                {"id": "linked", "deps": []},
            ]},
        });
        let names: Vec<_> = linked_packages(&metadata, "quorate")
            .unwrap()
            .iter()
            .map(|found| &found["name"])
            .collect();
        assert_eq!(names, ["linked"]);
    }
}
