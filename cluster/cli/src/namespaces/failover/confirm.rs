//! Suggests a switchover to an operator who types a forced failover while a switchover would work.
//! A script is never asked, and makes no additional call.

use std::{
    io::{IsTerminal, stderr, stdin, stdout},
    time::Duration,
};

use cluster_runtime::terminal::shell_option;

use super::FailoverArgs;
use crate::{Format, connect::Server, inside, readiness};

/// In an outage the verdict waits for the failed cluster, and the failover must not.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns whether to continue with the forced failover.
pub(super) async fn may_force(args: &FailoverArgs, server: &Server) -> anyhow::Result<bool> {
    let is_lossless = args.dry_run || args.accept_loss == Some(0);
    if is_lossless || args.global.output != Format::Text || !is_typed() {
        return Ok(true);
    }
    let read = readiness::read(server, args.namespace.to_string());
    let Ok(Ok(verdicts)) = tokio::time::timeout(VERDICT_TIMEOUT, read).await else {
        return Ok(true);
    };
    let mut ready = verdicts.iter().filter(|one| one.is_ready);
    let Some(verdict) = ready.find(|one| one.to.as_ref() == Some(&args.to)) else {
        return Ok(true);
    };
    tell!(
        "{} is reachable and {} is ready. A forced failover can lose recent writes; a switchover \
         loses none. Run this against the active cluster:",
        verdict.from,
        args.to
    );
    tell!(
        "  meridian namespace switchover {} {}",
        shell_option("--namespace", &args.namespace),
        shell_option("--to", &args.to)
    );
    eprint!("Force the failover anyway? [y/N] ");
    let mut answer = String::new();
    stdin().read_line(&mut answer)?;
    Ok(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}

/// A script that runs on a terminal passes the terminal on. But only an interactive shell makes
/// each command the leader of a process group, which Linux shows.
fn is_typed() -> bool {
    let is_terminal = stdin().is_terminal() && stdout().is_terminal() && stderr().is_terminal();
    let leads_group = || {
        let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
        let group = stat.rsplit_once(") ")?.1.split(' ').nth(2)?;
        Some(group.parse::<u32>().ok()? == std::process::id())
    };
    !inside::is_inside() && is_terminal && leads_group() == Some(true)
}
