//! Commands that read nodes: `get`, `ls`, `stat`, and those that count or list them.

use crate::shell::command::ParsedLine;
use crate::shell::failure::{CommandFailure, PathContext};
use crate::shell::show::{self, print_notice, print_result};
use crate::shell::state::Shell;
use crate::shell::subtree;
use crate::shell::watch_printer::WatchType;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use quorate_client::subtree::page_if_too_large;
use quorate_client::{Client, Error, Stat, if_there};

pub(crate) async fn get(shell: &mut Shell, parsed: &ParsedLine) -> Result<(), CommandFailure> {
    let (client, path) = (shell.client()?, parsed.path_argument(0));
    let (data, stat) = if wants_watch(parsed, "get [-s] [-w] path") {
        let (data, stat, watch) = client.get_watched(path).await.at_path(path)?;
        shell.watch_printer.follow_watch(watch, WatchType::Data);
        (data, stat)
    } else {
        client.get(path).await.at_path(path)?
    };
    match subtree::detect_null_data(&client, path, data).await {
        None => print_result("null"),
        Some(data) if parsed.has_flag("b") => print_result(&BASE64_STANDARD.encode(data)),
        Some(data) if parsed.has_flag("x") => print_result(&show::hexdump(&data)),
        Some(data) => print_result(&String::from_utf8_lossy(&data)),
    }
    show::print_stat_if_requested(parsed, &stat);
    Ok(())
}

pub(crate) async fn ls(shell: &mut Shell, parsed: &ParsedLine) -> Result<(), CommandFailure> {
    let (client, path) = (shell.client()?, parsed.path_argument(0));
    let is_watched = wants_watch(parsed, "ls [-w] path");
    if parsed.has_flag("R") {
        return ls_recursively(shell, path, is_watched).await;
    }
    let (names, stat) = if is_watched {
        let (names, stat, watch) = client.children_with_stat_watched(path).await.at_path(path)?;
        shell.watch_printer.follow_watch(watch, WatchType::Children);
        (names, stat)
    } else {
        children_with_stat(&client, path).await.at_path(path)?
    };
    print_result(&show::format_sorted_list(names));
    show::print_stat_if_requested(parsed, &stat);
    Ok(())
}

async fn children_with_stat(client: &Client, path: &str) -> Result<(Vec<String>, Stat), Error> {
    let error = match client.children_with_stat(path).await {
        Ok(listing) => return Ok(listing),
        Err(error) => error,
    };
    let names = page_if_too_large(client, path, Err(error)).await?;
    Ok((names, client.exists(path).await?.ok_or(Error::NoNode)?))
}

/// Prints all paths under a node, one per line: first all children of a node, and then the
/// descendants of each child.
async fn ls_recursively(shell: &Shell, top: &str, is_watched: bool) -> Result<(), CommandFailure> {
    let client = shell.client()?;
    // zkCli also reads the top node, which requires read permission and can set a watch on its
    // data.
    if is_watched {
        let (_, _, watch) = client.get_watched(top).await.at_path(top)?;
        shell.watch_printer.follow_watch(watch, WatchType::Data);
    } else {
        client.get(top).await.at_path(top)?;
    }
    let paths = subtree::list_subtree(&client, top).await?;
    for path in paths.iter().filter(|_| is_watched) {
        if let Some((_, watch)) = if_there(client.children_watched(path).await).at_path(path)? {
            shell.watch_printer.follow_watch(watch, WatchType::Children);
        }
    }
    print_result(&subtree::to_zkcli_order(paths).join("\n"));
    Ok(())
}

pub(crate) async fn stat(shell: &mut Shell, parsed: &ParsedLine) -> Result<(), CommandFailure> {
    let (client, path) = (shell.client()?, parsed.path_argument(0));
    let stat = if wants_watch(parsed, "stat [-w] path") {
        let (stat, watch) = client.exists_watched(path).await.at_path(path)?;
        shell.watch_printer.follow_watch(watch, WatchType::Data);
        stat
    } else {
        client.exists(path).await.at_path(path)?
    };
    print_result(&show::format_stat(&stat.ok_or(Error::NoNode).at_path(path)?));
    Ok(())
}

pub(crate) async fn count_descendants(
    shell: &mut Shell,
    parsed: &ParsedLine,
) -> Result<(), CommandFailure> {
    let path = parsed.path_argument(0);
    let count = shell.client()?.descendant_count(path).await.at_path(path)?;
    print_result(&count.to_string());
    Ok(())
}

pub(crate) async fn ephemerals(
    shell: &mut Shell,
    parsed: &ParsedLine,
) -> Result<(), CommandFailure> {
    let path = parsed.path_argument(0);
    let paths = shell.client()?.ephemerals(path).await.at_path(path)?;
    print_result(&show::format_sorted_list(paths));
    Ok(())
}

/// Whether the user requested a watch. A second argument is the deprecated way to request one. If
/// the user passes that argument, a notice shows the new syntax, which is given in `instead`.
fn wants_watch(parsed: &ParsedLine, instead: &str) -> bool {
    if parsed.argument(1).is_some() {
        let name = instead.split(' ').next().unwrap_or_default();
        print_notice(&format!(
            "'{name} path [watch]' has been deprecated. Please use '{instead}' instead."
        ));
    }
    parsed.has_flag("w") || parsed.argument(1).is_some()
}
