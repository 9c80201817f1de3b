//! `meridian audit ...`: who changed what, from where and why. The log is read line by line as the cluster keeps it, and
//! checked here. Each cluster has a log of its own; `list` asks all that it can reach, and takes copies for the rest.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::BufRead,
    path::PathBuf,
    process::ExitCode,
    time::Duration,
};

use anyhow::{Context, bail, ensure};
use clap::{Args, Subcommand, ValueEnum};
use cluster_audit_entry::{Chain, Entry, Mark, Proof};
use jiff::Timestamp;
use proto_messages::meridian::audit::v1::ListAuditEntriesRequest;
use serde::Serialize;

use crate::{GlobalArgs, clusters, connect::Server, inside, output};

mod otlp;

use crate::time_bound::TimeBound;

/// How long another cluster may take to tell its log.
const OTHERS_WITHIN: Duration = Duration::from_secs(10);

/// Commands on the audit log.
#[derive(Clone, Debug, Subcommand)]
pub enum AuditCommand {
    /// List audited actions from all clusters, newest last.
    List(ListArgs),
    /// Verify that no entry was modified or removed.
    Verify(VerifyArgs),
    /// Print the stored entries as JSON lines. `meridian audit verify --file` accepts the output.
    Export(ExportArgs),
}

/// Chooses entries.
#[derive(Clone, Debug, Args)]
pub struct ListArgs {
    /// Show only entries at or after this time, such as 2026-12-21, "2026-12-21 08:00" or
    /// 2026-12-21T08:00+02:00. A time without an offset is UTC. A duration such as 24h or 7d means
    /// that long ago.
    #[arg(
        long,
        default_value = "",
        hide_default_value = true,
        allow_hyphen_values = true
    )]
    pub since: TimeBound,
    /// Show only entries before this time. Takes the same forms as --since.
    #[arg(
        long,
        default_value = "",
        hide_default_value = true,
        allow_hyphen_values = true
    )]
    pub until: TimeBound,
    /// Show only entries whose identity contains this text.
    #[arg(long, default_value = "")]
    pub who: String,
    /// Show only entries whose action or target contains this text.
    #[arg(long, default_value = "")]
    pub what: String,
    /// Maximum number of entries to show. The newest are shown.
    #[arg(long, default_value_t = 50)]
    pub limit: usize,
    /// Read only the log of the cluster at --address.
    #[arg(long)]
    pub here: bool,
    /// Address of another cluster's frontend, as HOST:PORT. Use it when the address that the
    /// clusters use for each other is not reachable from this machine. Can be repeated.
    #[arg(long, conflicts_with = "here")]
    pub also: Vec<String>,
    /// Where and how.
    #[command(flatten)]
    pub global: GlobalArgs,
}

/// What is checked.
#[derive(Clone, Debug, Args)]
pub struct VerifyArgs {
    /// Verify this exported file instead of the server's log.
    #[arg(long)]
    pub file: Option<PathBuf>,
    /// NUMBER:HASH printed by an earlier verification. That entry must still exist, unmodified.
    #[arg(long, value_parser = mark)]
    pub known: Option<Mark>,
    /// Where and how.
    #[command(flatten)]
    pub global: GlobalArgs,
}

/// Which entries are written.
#[derive(Clone, Debug, Args)]
pub struct ExportArgs {
    /// Export only entries after this number, to continue an earlier export.
    #[arg(long, default_value_t = 0)]
    pub after: i64,
    /// Export the replicated copy of this other cluster's log.
    #[arg(long, value_name = "CLUSTER", conflicts_with = "after")]
    pub copy_of: Option<String>,
    /// Format of each line.
    #[arg(long, value_enum, default_value = "entries")]
    pub format: Format,
    /// Where and how.
    #[command(flatten)]
    pub global: GlobalArgs,
}

/// The form of exported lines.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Format {
    /// Entries as stored.
    Entries,
    /// OpenTelemetry logs in JSON, for the collector's `otlpjsonfile` receiver.
    Otlp,
}

/// An action with its end.
#[derive(Clone, Debug, Serialize)]
struct Shown {
    id: i64,
    at: String,
    cluster: String,
    who: String,
    proof: Proof,
    from: String,
    what: String,
    target: String,
    why: String,
    before: String,
    after: String,
    /// `unknown` when no entry tells: it runs, or the process ended first.
    result: String,
    /// Refusals before this one that have no entry.
    untold: u64,
}

#[derive(Debug, Serialize)]
struct Verified {
    entries: i64,
    newest: Mark,
}

pub(crate) async fn run(command: AuditCommand) -> anyhow::Result<ExitCode> {
    match command {
        AuditCommand::List(args) => list(args).await?,
        AuditCommand::Verify(args) => verify(args).await?,
        AuditCommand::Export(args) => {
            let server = args.global.connect.connect().await?;
            let write = |line: &str| {
                match args.format {
                    Format::Entries => inside::say_json(line),
                    Format::Otlp => inside::say_json(&otlp::logs(line)?.to_string()),
                }
                Ok(())
            };
            match &args.copy_of {
                Some(cluster) => {
                    if read_copy(&server, cluster, write).await? == 0 {
                        tell!(
                            "warning: this cluster has no audit entries of a cluster named {cluster}; \
                             check the name with `meridian cluster list`"
                        );
                    }
                }
                None => read(&server, args.after, write).await?,
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Takes the entries after this one, one by one.
async fn read(
    server: &Server,
    mut after_id: i64,
    mut take: impl FnMut(&str) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    loop {
        let request = ListAuditEntriesRequest {
            after_id,
            ..Default::default()
        };
        let page = server.audit().list_audit_entries(request).await;
        let page = page
            .context(server.cannot("read the audit log"))?
            .into_inner();
        for line in &page.entries {
            take(line)?;
            after_id = Entry::parse(line)
                .context("cannot parse an audit entry")?
                .id;
        }
        if page.entries.is_empty() || after_id >= page.last_id {
            return Ok(());
        }
    }
}

/// Takes the entries that the server has copied from another cluster, each once. Returns their number.
async fn read_copy(
    server: &Server,
    cluster: &str,
    mut take: impl FnMut(&str) -> anyhow::Result<()>,
) -> anyhow::Result<usize> {
    let mut request = ListAuditEntriesRequest {
        copy_of: cluster.to_owned(),
        ..Default::default()
    };
    let mut seen = BTreeSet::new();
    loop {
        let page = server.audit().list_audit_entries(request.clone()).await;
        let page = page
            .with_context(|| server.cannot(&format!("read the copy of {cluster}'s audit log")))?
            .into_inner();
        if page.entries.is_empty() {
            return Ok(seen.len());
        }
        for line in page
            .entries
            .iter()
            .filter(|line| seen.insert((*line).clone()))
        {
            take(line)?;
        }
        request.after_id = page.last_id;
    }
}

async fn list(args: ListArgs) -> anyhow::Result<()> {
    let server = args.global.connect.connect().await?;
    let mut shown = actions(&server).await?;
    // Where commands run inside another program there is one way only, to the server that is named.
    if !args.here && !inside::is_inside() {
        for log in others(&server, &args).await? {
            shown.extend(log);
        }
        shown.sort_by(|a, b| (&a.at, &a.cluster, a.id).cmp(&(&b.at, &b.cluster, b.id)));
    }
    let now = Timestamp::try_from(inside::now())?;
    shown.retain(|s| args.wants(s, now));
    let (omitted, shown) = shown.split_at(shown.len().saturating_sub(args.limit));
    if !omitted.is_empty() {
        let (limit, all) = (shown.len(), shown.len() + omitted.len());
        tell!("showing the newest {limit} of {all} entries; raise --limit to see earlier ones");
    }
    args.global.output.print(&shown, |shown| rows(shown))
}

/// All that one cluster did, in order.
async fn actions(server: &Server) -> anyhow::Result<Vec<Shown>> {
    let mut shown = Vec::new();
    read(server, 0, |line| add(&mut shown, line)).await?;
    Ok(shown)
}

/// Adds an action, or its end.
fn add(shown: &mut Vec<Shown>, line: &str) -> anyhow::Result<()> {
    let entry = Entry::parse(line).context("cannot parse an audit entry")?;
    if entry.ends == 0 {
        shown.push(entry.into());
    } else if let Some(begun) = shown.iter_mut().rfind(|s| s.id == entry.ends) {
        (begun.result, begun.after) = (entry.result, entry.after);
    }
    Ok(())
}

/// The logs of the other clusters, as the caller who asks them himself. Of one that does not answer, the server's copy.
async fn others(server: &Server, args: &ListArgs) -> anyhow::Result<Vec<Vec<Shown>>> {
    let here = clusters::current_name(server).await?;
    let known = clusters::all(server).await?;
    let mut known: BTreeMap<_, _> = known
        .into_iter()
        .map(|c| (c.cluster_name, c.cluster_address))
        .filter(|(name, _)| *name != here)
        .collect();
    let mut logs = Vec::new();
    for address in &args.also {
        let (name, log) = other(args, address)
            .await
            .with_context(|| format!("cannot read the audit log at {address} (--also)"))?;
        known.remove(&name);
        if name != here {
            logs.push(with_lost_entries(server, &name, log).await?);
        }
    }
    let asked = known
        .iter()
        .map(|(name, address)| async move { (name, address, other(args, address).await) });
    for (name, address, log) in futures::future::join_all(asked).await {
        match log {
            Ok((_, log)) => logs.push(with_lost_entries(server, name, log).await?),
            Err(error) => {
                tell!(
                    "warning: showing the copy of {name}'s audit log stored in {here}, which \
                     omits namespaces that {here} does not have. To read the original, pass a \
                     reachable frontend with --also HOST:PORT. The request to {address} failed: \
                     {}",
                    output::explain(&error)
                );
                let mut copy = Vec::new();
                read_copy(server, name, |line| add(&mut copy, line)).await?;
                logs.push(copy);
            }
        }
    }
    Ok(logs)
}

/// Adds the entries of a cluster's earlier databases, which only the server's copy still has.
async fn with_lost_entries(
    server: &Server,
    cluster: &str,
    mut log: Vec<Shown>,
) -> anyhow::Result<Vec<Shown>> {
    let mut copy = Vec::new();
    read_copy(server, cluster, |line| add(&mut copy, line)).await?;
    let present: BTreeSet<_> = log
        .iter()
        .map(|shown| (shown.id, shown.at.clone()))
        .collect();
    copy.retain(|shown| !present.contains(&(shown.id, shown.at.clone())));
    log.extend(copy);
    Ok(log)
}

/// The name and the log of the cluster at this address.
async fn other(args: &ListArgs, address: &str) -> anyhow::Result<(String, Vec<Shown>)> {
    let connect = args.global.connect.at(address);
    let asked = async {
        let server = connect.connect().await?;
        Ok((
            clusters::current_name(&server).await?,
            actions(&server).await?,
        ))
    };
    match tokio::time::timeout(OTHERS_WITHIN, asked).await {
        Ok(told) => told,
        Err(_) => bail!("no response within {} s", OTHERS_WITHIN.as_secs()),
    }
}

impl ListArgs {
    fn wants(&self, shown: &Shown, now: Timestamp) -> bool {
        let has = |text: &str, part: &str| text.to_lowercase().contains(&part.to_lowercase());
        // An entry with a damaged time is shown rather than hidden.
        let is_in_range = shown.at.parse().ok().is_none_or(|at: Timestamp| {
            self.since.resolve(now).is_none_or(|since| since <= at)
                && self.until.resolve(now).is_none_or(|until| at < until)
        });
        is_in_range
            && has(&shown.who, &self.who)
            && (has(&shown.what, &self.what) || has(&shown.target, &self.what))
    }
}

/// Returns the entry in a line of a file, or `None` for a blank line. Editors add byte order marks
/// and blank lines, and neither is part of the hash chain.
pub(crate) fn entry_text(line: &str) -> Option<&str> {
    let line = line.trim_start_matches('\u{feff}');
    (!line.trim().is_empty()).then_some(line)
}

async fn verify(args: VerifyArgs) -> anyhow::Result<()> {
    let (mut chain, mut entries, mut is_known) = (Chain::default(), 0, args.known.is_none());
    let mut take = |line: &str| {
        let entry = chain.add(line)?;
        entries += 1;
        if let Some(known) = &args.known
            && known.id == entry.id
        {
            ensure!(
                *known == Mark::of(entry.id, line.as_bytes()),
                "audit entry {} was modified: its hash does not match --known",
                entry.id
            );
            is_known = true;
        }
        Ok(())
    };
    match &args.file {
        Some(path) => {
            let file = std::fs::File::open(path);
            let file = file.with_context(|| format!("cannot open {}", path.display()))?;
            for line in std::io::BufReader::new(file).lines() {
                let line = line.with_context(|| format!("cannot read {}", path.display()))?;
                entry_text(&line).map(&mut take).transpose()?;
            }
        }
        None => {
            let server = args.global.connect.connect().await?;
            read(&server, 0, take).await?;
        }
    }
    let newest = chain.end()?;
    if let (Some(known), false) = (&args.known, is_known) {
        bail!("audit entry {} (--known) is missing from the log", known.id);
    }
    args.global
        .output
        .print(&Verified { entries, newest }, |v| {
            vec![format!(
                "{} entries, none modified, none missing; the newest is {}:{}",
                v.entries, v.newest.id, v.newest.hash
            )]
        })
}

fn mark(text: &str) -> Result<Mark, String> {
    let (id, hash) = text.split_once(':').ok_or("expected NUMBER:HASH")?;
    Ok(Mark {
        id: id.parse().map_err(|_| format!("{id} is not a number"))?,
        hash: hash.to_owned(),
    })
}

fn rows(shown: &[Shown]) -> Vec<String> {
    let header = [
        "time", "cluster", "id", "who", "what", "target", "result", "why", "changed",
    ];
    let row = |s: &Shown| {
        let time = s.at.split('.').next().unwrap_or_default();
        let who = match s.proof {
            Proof::None if !s.who.is_empty() => format!("{}?", s.who),
            Proof::None => format!("? {}", s.from),
            _ => s.who.clone(),
        };
        // The server ends its description of a namespace with the settings that differ.
        let changed = s
            .after
            .split_once("; changed ")
            .map_or("", |(_, list)| list);
        vec![
            time.replace('T', " "),
            s.cluster.clone(),
            s.id.to_string(),
            who,
            s.what.clone(),
            s.target.clone(),
            s.result.clone(),
            s.why.clone(),
            changed.to_owned(),
        ]
    };
    output::table(&header, shown.iter().map(row))
}

impl From<Entry> for Shown {
    fn from(entry: Entry) -> Self {
        Self {
            id: entry.id,
            at: entry.at,
            cluster: entry.cluster,
            who: entry.who,
            proof: entry.proof,
            from: entry.from,
            what: entry.what,
            target: entry.target,
            why: entry.why,
            before: entry.before,
            after: entry.after,
            result: match entry.result.is_empty() {
                true => "unknown".to_owned(),
                false => entry.result,
            },
            untold: entry.untold,
        }
    }
}
