//! Commands for whole subtrees: `deleteall`, `tree`, `find`.

use crate::shell::command::ParsedLine;
use crate::shell::failure::{CommandFailure, PathContext};
use crate::shell::show::{print_notice, print_result};
use crate::shell::state::Shell;
use crate::shell::subtree::{self, IN_FLIGHT_MAX};
use quorate_client::Error;
use quorate_client::subtree::{PathError, SubtreeDeleter};
use wildmatch::WildMatch;

/// The default of zkCli.
const DELETE_BATCH_DEFAULT: usize = 1000;

pub(crate) async fn delete_all(
    shell: &mut Shell,
    parsed: &ParsedLine,
) -> Result<(), CommandFailure> {
    let (client, path) = (shell.client()?, parsed.path_argument(0));
    let batch: Option<usize> = parsed.flag_number("b", "-b argument must be an int value")?;
    let batch = batch.unwrap_or(DELETE_BATCH_DEFAULT).max(1);
    let begin = async || SubtreeDeleter::new(&client, path, None).await;
    // Like zkCli, delete nothing if a part of the subtree cannot be listed.
    begin().await.or_else(failure)?.check_listable().await.or_else(failure)?;
    let mut deleter = begin().await.or_else(failure)?;
    let mut failed = false;
    loop {
        let paths = deleter.next_batch(batch).await.or_else(failure)?;
        if paths.is_empty() {
            break;
        }
        for remaining in deleter.delete(paths).await.failures {
            if remaining.error.is_final() {
                return failure(remaining);
            }
            failed = true;
        }
    }
    if failed {
        return Err(CommandFailure::Other(
            "Failed to delete some node(s) in the subtree!".to_owned(),
        ));
    }
    Ok(())
}

fn failure<T>(PathError { path, error }: PathError) -> Result<T, CommandFailure> {
    Err(error).at_path(&path)
}

pub(crate) async fn tree(shell: &mut Shell, parsed: &ParsedLine) -> Result<(), CommandFailure> {
    let top = parsed.path_argument(0);
    let depth: Option<usize> = parsed.flag_number("d", "-d argument must be a number")?;
    let depth = depth.unwrap_or(usize::MAX);
    let paths = subtree::list_subtree_to_depth(&shell.client()?, top, depth).await?;
    print_result(&draw_tree(top, &paths));
    Ok(())
}

/// Draws the tree of these paths, which are sorted depth first.
fn draw_tree(top: &str, paths: &[String]) -> String {
    let depth = |path: &str| if path == "/" { 0 } else { path.matches('/').count() };
    let base = depth(top);
    let depths: Vec<usize> = paths.iter().map(|path| depth(path) - base).collect();
    let mut lines = vec![top.to_owned()];
    // For each depth, whether the current ancestor has a later sibling.
    let mut goes_on: Vec<bool> = Vec::new();
    for (at, path) in paths.iter().enumerate().skip(1) {
        let own = depths[at];
        let has_sibling = depths[at + 1..].iter().take_while(|d| **d >= own).any(|d| *d == own);
        goes_on.truncate(own - 1);
        let indent: String =
            goes_on.iter().map(|goes_on| if *goes_on { "│   " } else { "    " }).collect();
        let branch = if has_sibling { "├── " } else { "└── " };
        let name = path.rsplit('/').next().unwrap_or_default();
        lines.push(format!("{indent}{branch}{name}"));
        goes_on.push(has_sibling);
    }
    lines.join("\n")
}

pub(crate) async fn find(shell: &mut Shell, parsed: &ParsedLine) -> Result<(), CommandFailure> {
    let (client, top) = (shell.client()?, parsed.path_argument(0));
    let mut paths = subtree::list_subtree(&client, top).await?;
    if let Some(glob) = parsed.flag_value("name") {
        let glob = WildMatch::new(glob);
        paths.retain(|path| glob.matches(path.rsplit('/').next().unwrap_or_default()));
    }
    let needs_data = parsed.flag_value("data").is_some();
    if !needs_data && !parsed.has_flag("e") {
        if !paths.is_empty() {
            print_result(&paths.join("\n"));
        }
        return Ok(());
    }
    let text = parsed.flag_value("data").unwrap_or_default().as_bytes();
    let mut unread = 0;
    for batch in paths.chunks(IN_FLIGHT_MAX) {
        let calls: Vec<_> = batch.iter().map(|path| client.get(path)).collect();
        for (path, call) in batch.iter().zip(calls) {
            let (data, stat) = match call.await {
                Ok(found) => found,
                Err(Error::NoNode) => continue,
                Err(Error::NoAuth) => {
                    unread += 1;
                    continue;
                }
                Err(error) => return Err(error).at_path(path),
            };
            let holds = text.is_empty() || data.windows(text.len()).any(|window| window == text);
            if holds && (stat.ephemeral_owner != 0 || !parsed.has_flag("e")) {
                print_result(path);
            }
        }
    }
    if unread > 0 {
        print_notice(&format!("no permission to read {unread} nodes"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::draw_tree;

    #[test]
    fn tree_drawing_shows_the_hierarchy() {
        let paths = ["/a", "/a/b", "/a/b/c", "/a/b/d", "/a/e"].map(str::to_owned);
        assert_eq!(draw_tree("/a", &paths), "/a\n├── b\n│   ├── c\n│   └── d\n└── e");
        let paths = ["/", "/x", "/x/y"].map(str::to_owned);
        assert_eq!(draw_tree("/", &paths), "/\n└── x\n    └── y");
    }
}
