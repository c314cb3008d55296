//! Commands that run locally in the shell, and commands that open or close the session.

use crate::shell::command::ParsedLine;
use crate::shell::command_table::{self, COMMANDS};
use crate::shell::failure::CommandFailure;
use crate::shell::show::print_result;
use crate::shell::state::Shell;

pub(crate) async fn connect(shell: &mut Shell, parsed: &ParsedLine) -> Result<(), CommandFailure> {
    let servers = parsed.argument(0).unwrap_or(&shell.servers).to_owned();
    shell.connect(&servers).await
}

pub(crate) async fn close(shell: &mut Shell, _: &ParsedLine) -> Result<(), CommandFailure> {
    shell.disconnect().await;
    Ok(())
}

pub(crate) async fn quit(shell: &mut Shell, _: &ParsedLine) -> Result<(), CommandFailure> {
    shell.disconnect().await;
    shell.should_quit = true;
    Ok(())
}

pub(crate) async fn history(shell: &mut Shell, _: &ParsedLine) -> Result<(), CommandFailure> {
    shell.print_history();
    Ok(())
}

/// Reports an error. This handler never runs for a valid `redo`, because the shell first replaces
/// the command with the history line that it refers to.
pub(crate) async fn redo(_: &mut Shell, _: &ParsedLine) -> Result<(), CommandFailure> {
    Err(CommandFailure::Other("No redoing redos".to_owned()))
}

pub(crate) async fn print_watches(
    shell: &mut Shell,
    parsed: &ParsedLine,
) -> Result<(), CommandFailure> {
    match parsed.argument(0) {
        None => {
            let state = if shell.watch_printer.is_printing() { "on" } else { "off" };
            print_result(&format!("printwatches is {state}"));
        }
        Some(word) => shell.watch_printer.set_printing(word == "on"),
    }
    Ok(())
}

pub(crate) async fn version(_: &mut Shell, _: &ParsedLine) -> Result<(), CommandFailure> {
    let (compatible, ours) = (member_status::COMPATIBLE_VERSION, env!("CARGO_PKG_VERSION"));
    print_result(&format!("ZooKeeper CLI version: {compatible}-quorate-{ours}"));
    Ok(())
}

pub(crate) async fn help(_: &mut Shell, parsed: &ParsedLine) -> Result<(), CommandFailure> {
    let Some(name) = parsed.argument(0) else {
        for command in COMMANDS {
            print_result(&format!("\t{}", command.usage_line()));
        }
        return Ok(());
    };
    let command = command_table::find_command(name)
        .ok_or_else(|| CommandFailure::UnknownCommand(name.to_owned()))?;
    print_result(&format!("{}\n{}", command.usage_line(), command.help));
    for flag in command.flags {
        let value = flag.value.map_or_default(|value| format!(" {value}"));
        print_result(&format!("  -{}{value}: {}", flag.name, flag.help));
    }
    Ok(())
}
