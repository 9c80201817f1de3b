//! `cargo xtask layers|tidy|compat`: checks of the project's own rules, and the suites of SDKs.

use std::process::{Command, ExitCode};

use anyhow::Context;

fn main() -> anyhow::Result<ExitCode> {
    let root = xtask::root();
    let findings = match std::env::args().nth(1).as_deref() {
        Some("layers") => [xtask::layers::check(&root)?, xtask::features::check(&root)?].concat(),
        Some("tidy") => [
            xtask::tidy::check(&root)?,
            xtask::checklists::check(&root)?,
            xtask::jobs::check(&root)?,
        ]
        .concat(),
        Some("soak") => {
            let arguments = clap::Parser::parse_from(std::env::args_os().skip(1));
            return Ok(xtask::soak::run(&root, &arguments));
        }
        Some("dist") => {
            let arguments = clap::Parser::parse_from(std::env::args_os().skip(1));
            return xtask::dist::run(&root, &arguments).map(|()| ExitCode::SUCCESS);
        }
        Some("compat") => {
            let ended = Command::new("python3")
                .args(["-m", "scenarios.compat.suites"])
                .current_dir(&root)
                .args(std::env::args().skip(2))
                .status()
                .context("run python3")?;
            return Ok(ExitCode::from(u8::from(!ended.success())));
        }
        _ => {
            eprintln!(
                "usage: cargo xtask layers|tidy|compat|soak|dist\n  layers  compare the crate graph, and the files of crates, with .ci/layers.toml\n  tidy    module docs, file lengths, unfinished code, the tests and jobs that the docs name\n  compat  run the suite of an SDK against Temporal Server and Meridian (--help)\n  soak    run new seeds over all drills that can be simulated (--help)\n  dist    build a tarball and a Debian package (--help)"
            );
            return Ok(ExitCode::from(2));
        }
    };
    for finding in &findings {
        println!("{finding}");
    }
    Ok(if findings.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}
