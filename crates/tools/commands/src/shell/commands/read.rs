//! Commands that read nodes: `get`, `ls`, `stat`, and those that count or list them.

use crate::shell::command::Parsed;
use crate::shell::failure::{About, Failure};
use crate::shell::show::{self, say, tell};
use crate::shell::state::Shell;
use crate::shell::subtree;
use crate::shell::watching::On;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use quorate_client::{Error, if_there};

pub(crate) async fn get(shell: &mut Shell, parsed: &Parsed) -> Result<(), Failure> {
    let (client, path) = (shell.client()?, parsed.path(0));
    let (data, stat) = if wants_watch(parsed, "get [-s] [-w] path") {
        let (data, stat, watch) = client.get_watched(path).await.about(path)?;
        shell.watching.follow(watch, On::Data);
        (data, stat)
    } else {
        client.get(path).await.about(path)?
    };
    match subtree::or_null(&client, path, data).await {
        None => say("null"),
        Some(data) if parsed.has("b") => say(&BASE64_STANDARD.encode(data)),
        Some(data) if parsed.has("x") => say(&show::hexdump(&data)),
        Some(data) => say(&String::from_utf8_lossy(&data)),
    }
    show::say_stat_if_asked(parsed, &stat);
    Ok(())
}

pub(crate) async fn ls(shell: &mut Shell, parsed: &Parsed) -> Result<(), Failure> {
    let (client, path) = (shell.client()?, parsed.path(0));
    let is_watched = wants_watch(parsed, "ls [-w] path");
    if parsed.has("R") {
        return ls_all(shell, path, is_watched).await;
    }
    let (names, stat) = if is_watched {
        let (names, stat, watch) = client.children_with_stat_watched(path).await.about(path)?;
        shell.watching.follow(watch, On::Children);
        (names, stat)
    } else {
        client.children_with_stat(path).await.about(path)?
    };
    say(&show::list(names));
    show::say_stat_if_asked(parsed, &stat);
    Ok(())
}

/// Prints all paths under a node, one per line: first all children of a node, and then the
/// descendants of each child.
async fn ls_all(shell: &Shell, top: &str, is_watched: bool) -> Result<(), Failure> {
    let client = shell.client()?;
    // zkCli also reads the top node, which requires read permission and can set a watch on its
    // data.
    if is_watched {
        let (_, _, watch) = client.get_watched(top).await.about(top)?;
        shell.watching.follow(watch, On::Data);
    } else {
        client.get(top).await.about(top)?;
    }
    let paths = subtree::paths(&client, top).await?;
    for path in paths.iter().filter(|_| is_watched) {
        if let Some((_, watch)) = if_there(client.children_watched(path).await).about(path)? {
            shell.watching.follow(watch, On::Children);
        }
    }
    say(&subtree::children_together(paths).join("\n"));
    Ok(())
}

pub(crate) async fn stat(shell: &mut Shell, parsed: &Parsed) -> Result<(), Failure> {
    let (client, path) = (shell.client()?, parsed.path(0));
    let stat = if wants_watch(parsed, "stat [-w] path") {
        let (stat, watch) = client.exists_watched(path).await.about(path)?;
        shell.watching.follow(watch, On::Data);
        stat
    } else {
        client.exists(path).await.about(path)?
    };
    say(&show::stat(&stat.ok_or(Error::NoNode).about(path)?));
    Ok(())
}

pub(crate) async fn count(shell: &mut Shell, parsed: &Parsed) -> Result<(), Failure> {
    let path = parsed.path(0);
    let count = shell.client()?.descendant_count(path).await.about(path)?;
    say(&count.to_string());
    Ok(())
}

pub(crate) async fn ephemerals(shell: &mut Shell, parsed: &Parsed) -> Result<(), Failure> {
    let path = parsed.path(0);
    let paths = shell.client()?.ephemerals(path).await.about(path)?;
    say(&show::list(paths));
    Ok(())
}

/// Whether the user requested a watch. A second argument is the deprecated way to request one. If
/// the user passes that argument, a notice shows the new syntax, which is given in `instead`.
fn wants_watch(parsed: &Parsed, instead: &str) -> bool {
    if parsed.word(1).is_some() {
        let name = instead.split(' ').next().unwrap_or_default();
        tell(&format!(
            "'{name} path [watch]' has been deprecated. Please use '{instead}' instead."
        ));
    }
    parsed.has("w") || parsed.word(1).is_some()
}
