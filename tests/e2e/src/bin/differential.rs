//! Compares a server with ZooKeeper, using random programs or a program from a file.

use anyhow::{Context, Result};
use clap::Parser;
use e2e::campaign::{DifferentialCampaign, PROFILES, Report};
use e2e::play::run_program;
use e2e::program::Program;
use e2e::servers::{Server, ServerKind};
use std::path::PathBuf;
use std::process::ExitCode;

/// Runs programs (sequences of client requests) against both ZooKeeper and a server under test, and
/// compares everything that the clients see.
#[derive(Parser)]
struct Arguments {
    /// Number of requests to send to each server.
    #[arg(long, default_value_t = 20_000)]
    requests: usize,
    /// Seed of the first random program; later programs use consecutive seeds.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Version of ZooKeeper to compare with: 3.8 or 3.9.
    #[arg(long, default_value = "3.8")]
    reference: String,
    /// Server under test: quorate, raft (Quorate over Raft), java38 or java39 (ZooKeeper).
    #[arg(long, default_value = "quorate")]
    sut: String,
    /// File with a program to run instead of random ones.
    #[arg(long)]
    program: Option<PathBuf>,
    /// Configuration of both servers for `--program`: extended (quotas, TTL znodes) or plain.
    #[arg(long, default_value = "extended")]
    profile: String,
    /// If the servers differ, search for the smallest program that reproduces the difference.
    #[arg(long)]
    shrink: bool,
    /// Print the program generated from `--seed` without running it.
    #[arg(long)]
    print: bool,
    /// Run `--program` on the server under test alone, and print what its clients see.
    #[arg(long)]
    transcript: bool,
}

fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    let campaign = DifferentialCampaign {
        kinds: (ServerKind::parse(&arguments.reference)?, ServerKind::parse(&arguments.sut)?),
        seed: arguments.seed,
        requests: arguments.requests,
        shrink: arguments.shrink,
    };
    if arguments.print {
        print!("{}", e2e::generate::program(arguments.seed, campaign.dialect()));
        return Ok(ExitCode::SUCCESS);
    }
    println!("{} against {}, seed {}", campaign.kinds.1, campaign.kinds.0, campaign.seed);
    match &arguments.program {
        Some(path) => run_file(&campaign, &arguments, path),
        None => run_campaign(&campaign),
    }
}

fn run_file(
    campaign: &DifferentialCampaign,
    arguments: &Arguments,
    path: &PathBuf,
) -> Result<ExitCode> {
    let text = std::fs::read_to_string(path).with_context(|| path.display().to_string())?;
    let program = Program::parse(&text)?;
    let name = &arguments.profile;
    let profile = PROFILES.iter().find(|p| p.name == name);
    let profile = profile.with_context(|| format!("--profile {name}: not extended or plain"))?;
    if arguments.transcript {
        let mut server = Server::start(campaign.kinds.1.clone(), profile.config())?;
        let transcript = run_program(&mut server, &program).0;
        let steps = program.steps.iter().map(ToString::to_string).chain(["the end\n".to_owned()]);
        for (step, lines) in steps.zip(&transcript.steps) {
            print!("{step}");
            lines.iter().for_each(|line| println!("        {line}"));
        }
        if let Some(failure) = transcript.failure {
            println!("failed: {failure}");
        }
        return Ok(ExitCode::SUCCESS);
    }
    let Some(divergence) = campaign.run_on_fresh_pair(profile, &program)? else {
        println!("the servers agree");
        return Ok(ExitCode::SUCCESS);
    };
    println!("{divergence}");
    if arguments.shrink
        && let Some((small, divergence)) =
            campaign.shrink_program(profile, &program, &divergence)?
    {
        println!("{small}\n{divergence}");
    }
    Ok(ExitCode::FAILURE)
}

/// The number of programs between two progress lines.
const PROGRESS_EVERY: usize = 50;

fn run_campaign(campaign: &DifferentialCampaign) -> Result<ExitCode> {
    let report = campaign.run(|report| {
        if report.programs.is_multiple_of(PROGRESS_EVERY) {
            println!(
                "{} programs, {} requests, {:.0}/s",
                report.programs,
                report.requests,
                requests_per_second(report)
            );
        }
    })?;
    println!("{}", report.coverage);
    println!(
        "{} requests in {} programs, {:.0}/s",
        report.requests,
        report.programs,
        requests_per_second(&report)
    );
    if let Some(program) = &report.failure {
        println!("{program}");
        return Ok(ExitCode::FAILURE);
    }
    let missing = report.coverage.uncovered_cases(campaign.dialect());
    if !missing.is_empty() {
        println!("the servers agree, but no program reached: {}", missing.join(", "));
        return Ok(ExitCode::FAILURE);
    }
    println!("the servers agree");
    Ok(ExitCode::SUCCESS)
}

fn requests_per_second(report: &Report) -> f64 {
    report.requests as f64 / report.elapsed.as_secs_f64().max(0.001)
}
