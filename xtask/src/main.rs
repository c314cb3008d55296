//! The project's own tasks: `cargo xtask ci`, `tidy`, `ignored`, `mutants`, `counts`, `readers`,
//! `compat`, `quotes`, `package` and `site`.

mod ci;
mod compat;
mod counts;
mod ignored_tests;
mod layers;
mod markdown;
mod mutants;
mod package;
mod project_files;
mod readers;
mod site;
mod tidy;
mod transcript_quotes;

use anyhow::{Result, bail};
use std::process::ExitCode;

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match run(&args.iter().map(String::as_str).collect::<Vec<_>>()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("xtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(args: &[&str]) -> Result<()> {
    std::env::set_current_dir(project_files::workspace_root())?;
    match args {
        ["ci", flags @ ..] => ci::run(flags),
        ["tidy"] => tidy::run(),
        ["ignored", args @ ..] => ignored_tests::run(args),
        ["mutants", only @ ..] => mutants::run(only),
        ["counts", args @ ..] => counts::run(args),
        ["readers", args @ ..] => readers::run(args),
        ["compat"] => compat::write_generated_rows(),
        ["quotes"] => transcript_quotes::update_quotes(),
        ["package", args @ ..] => package::run(args),
        ["site", flags @ ..] => site::run(flags),
        _ => bail!(
            "tasks:\n  {}\n  {}\n  tidy\n  {}\n  \
             counts [--update] [NAME ...]\n  readers [--scale]\n  compat\n  quotes\n  \
             package [--binary PATH]\n  site [--manual]",
            ci::USAGE,
            ignored_tests::USAGE,
            mutants::USAGE
        ),
    }
}
