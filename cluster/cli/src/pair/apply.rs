//! `meridian pair apply`: makes the files, and then the running clusters, match `pair.toml`.
//!
//! The edit is checked before any file changes, because an operator may copy whatever is in the
//! directory. After that, each round reads the clusters to find what is left, so the command can be
//! killed and repeated.

use std::{path::PathBuf, process::ExitCode};

use anyhow::{Context, bail, ensure};
use clap::Args;
use cluster_runtime::terminal::shell_option;

use super::{
    access, adopt,
    authorities::{Authorities, Holder, Phase},
    beside::OtherPairs,
    converge::{self, Convergence},
    description::Description,
    directory::Directory,
    files::{self, PROFILES},
    guard::{Departure, Edit},
    helm_commands::{HelmCommands, run_lines},
    neighbours,
    observed::Observed,
    plan,
    renumber::{self, Rebuild},
    report::{DirectoryArgs, PairReport},
    sites::Sites,
    steps::{Step, Steps},
    waiting::retry,
};

/// The options of `meridian pair apply`.
#[derive(Clone, Debug, Args)]
pub struct ApplyArgs {
    /// Allow removing a site, and lowering the protection or a retention of a namespace.
    #[arg(long)]
    pub reduce_protection: bool,
    /// Allow taking a namespace or a role away from a client, and removing gateways that are in use.
    #[arg(long)]
    pub remove_access: bool,
    /// Continue with this directory although a newer copy has been applied, because that copy is lost.
    /// The steps that follow undo that copy's changes, including its revocations.
    #[arg(long)]
    pub supersede: bool,
    /// The database that pair.toml now names for this site has the site's data: it has only moved, or
    /// you are undoing a change. Can be repeated.
    #[arg(long, value_name = "SITE")]
    pub keeps_data: Vec<String>,
    /// The directory of another pair. Once this pair matches its description, print the rebuilds that
    /// give its sites other names and failover versions than that pair's. Can be repeated.
    #[arg(long, value_name = "DIR")]
    pub beside: Vec<PathBuf>,
    /// The directory and the output format.
    #[command(flatten)]
    pub common: DirectoryArgs,
}

pub(super) async fn run(args: ApplyArgs) -> anyhow::Result<ExitCode> {
    let operator = &args.common.operator;
    let mut directory = args.common.open()?;
    let authorities = Authorities::open(&directory.root, operator.clone())?;
    let mut report = PairReport::new(&args.common);
    if !directory.has_description() {
        report
            .files
            .push(adopt::run(&mut directory, &authorities, operator).await?);
    }
    let before = directory.applied()?;
    let (description, text) = directory.description()?;
    if args.supersede {
        directory.state.neighbours.clear();
    }
    let others = neighbours::read(&description, &mut directory)?;
    for site in &args.keeps_data {
        ensure!(
            description.site(site).is_some(),
            "--keeps-data names {site}, which is not a site"
        );
        directory.state.leaving.remove(site);
    }
    let observed = Sites::new(&before, &directory.root, operator)
        .observe()
        .await;
    let rebuilds = rebuilds(&args, &description, &observed)?;
    if args.supersede {
        directory.state.generations.supersede(&observed);
    }
    directory.state.generations.check(&observed)?;
    if description != before || !directory.state.leaving.is_empty() {
        admit(
            &args,
            &before,
            &description,
            &observed,
            &mut directory,
            &mut report,
        )
        .await?;
    }
    revoke_dropped(&before, &description, &authorities)?;
    directory.state.description = text;
    report
        .files
        .extend(directory.update(files::generate(&description, &authorities, &others)?)?);

    let convergence = Convergence {
        sites: Sites::new(&description, &directory.root, operator),
        args: &args.common,
        may_reduce_protection: args.reduce_protection,
    };
    // No later run would print these steps, so they are printed after a failure too.
    let mut unobservable = Steps::new(&description, &directory)?.unobservable(&report.files);
    unobservable.extend(uninstall_dropped(&before, &description, &directory));
    if let Err(error) = convergence.run(&mut directory, &mut report).await {
        for step in report.steps.iter().chain(&unobservable) {
            tell!("still to do: {step}");
        }
        return Err(error);
    }
    report.steps.extend(unobservable);
    (report.steps).extend(neighbours::outstanding(&description, &directory, operator).await?);
    if authorities.phase() != Phase::Settled {
        let text = format!(
            "the CAs are being replaced; for the next step, run: {}",
            directory.command("rotate --ca")
        );
        report.steps.push(Step::new("ca", text));
    }
    // A rebuild leaves one copy, so it must not begin before the previous one has ended.
    if report.is_settled() {
        report.steps.extend(steps_of(&rebuilds, &directory));
    }
    report.conclude(next_command(&args, &directory), args.common.output)
}

fn rebuilds(
    args: &ApplyArgs,
    description: &Description,
    observed: &Observed,
) -> anyhow::Result<Vec<Rebuild>> {
    let others = OtherPairs::read(description, &args.beside)?;
    let namespaces = observed.namespaces();
    renumber::rebuilds(description, &others, |site| {
        namespaces.iter().any(|one| one.active == site)
    })
}

fn steps_of(rebuilds: &[Rebuild], directory: &Directory) -> Vec<Step> {
    let (profiles, apply) = (directory.shown(PROFILES), directory.command("apply"));
    let step =
        |rebuild: &Rebuild| Step::new(&rebuild.site, rebuild.instructions(&profiles, &apply));
    rebuilds.iter().map(step).collect()
}

fn next_command(args: &ApplyArgs, directory: &Directory) -> String {
    let beside = args.beside.iter();
    let beside = beside.map(|other| shell_option("--beside", &other.display().to_string()));
    let words = [directory.command("apply")].into_iter().chain(beside);
    Vec::from_iter(words).join(" ")
}

/// Checks an edit against the running clusters, and removes a site that the edit drops.
async fn admit(
    args: &ApplyArgs,
    before: &Description,
    after: &Description,
    observed: &Observed,
    directory: &mut Directory,
    report: &mut PairReport,
) -> anyhow::Result<()> {
    let sites = Sites::new(before, &directory.root, &args.common.operator);
    directory.state.learn(observed);
    if !directory.state.has_run {
        return Ok(());
    }
    let edit = Edit {
        before,
        after,
        leaving: directory.state.leaving.keys().cloned().collect(),
        keeping_data: &args.keeps_data,
    };
    let departure = edit.departure()?;
    edit.check_dropped_links(observed)?;
    edit.check_backup_storage(observed)?;
    neighbours::check_edit(before, after, observed)?;
    access::check_names(after, observed)?;
    if !args.remove_access {
        access::check_kept(before, after, observed)?;
    }
    match departure {
        // This repeats in every run until the site has restarted, because a failover can make it active.
        Some(Departure::NewDatabase(site)) => {
            let checked = edit.check_copies(site, &sites, observed).await;
            checked.with_context(|| format!("{site} must not start on an empty database now (pass --keeps-data {site} if the database has its data)"))?;
            if let Some(id) = database_id(site, observed) {
                directory.state.leaving.entry(site.to_owned()).or_insert(id);
            }
        }
        Some(Departure::Removed(site)) => {
            let checked = edit.check_copies(site, &sites, observed).await;
            checked.with_context(|| format!("cannot remove {site}"))?;
            remove(args, site, &sites, observed, report).await?;
            directory.state.leaving.remove(site);
        }
        None => {}
    }
    Ok(())
}

/// Runs before the description counts as applied, so that an interrupted removal is repeated.
async fn remove(
    args: &ApplyArgs,
    site: &str,
    sites: &Sites<'_>,
    observed: &Observed,
    report: &mut PairReport,
) -> anyhow::Result<()> {
    let actions = plan::removal(site, observed);
    if !actions.is_empty() && !args.reduce_protection {
        bail!(
            "without {site}, the namespaces have only one copy. To accept that, pass --reduce-protection"
        );
    }
    for action in actions {
        if args.common.dry_run {
            report.remaining_actions.push(action.to_string());
        } else {
            // The server refuses to remove the active cluster, should a failover happen meanwhile.
            retry(args.common.timeout, async || {
                converge::execute(sites, &action).await
            })
            .await?;
            report.actions.push(action.to_string());
        }
    }
    report.steps.push(Step::new(
        site,
        "stop its hosts for good. Its database is not deleted",
    ));
    Ok(())
}

/// Returns the id of a site's database, from the site or else from its peer.
fn database_id(site: &str, observed: &Observed) -> Option<String> {
    let own = observed.clusters.get(site).map(|cluster| &cluster.own);
    let record = own.or_else(|| {
        observed
            .clusters
            .values()
            .find_map(|cluster| cluster.peers.get(site))
    });
    record.map(|record| record.cluster_id.clone())
}

/// Returns a step for each Helm release that the edit has removed.
fn uninstall_dropped(
    before: &Description,
    after: &Description,
    directory: &Directory,
) -> Vec<Step> {
    let (Some(old), Some(new)) = (&before.kubernetes, &after.kubernetes) else {
        return Vec::new();
    };
    let dropped = (old.releases.keys()).filter(|name| !new.releases.contains_key(*name));
    let steps = dropped.filter_map(|name| {
        let uninstall = run_lines(&[HelmCommands::of(name, before, directory)?.uninstall()]);
        let text =
            format!("pair.toml no longer has this release; once nothing uses it, {uninstall}");
        Some(Step::new(name, text))
    });
    steps.collect()
}

fn revoke_dropped(
    before: &Description,
    after: &Description,
    authorities: &Authorities,
) -> anyhow::Result<()> {
    let kept = Holder::all(after);
    for holder in Holder::all(before) {
        if !kept
            .iter()
            .any(|one| one.ca == holder.ca && one.name == holder.name)
        {
            authorities.revoke(&holder)?;
        }
    }
    Ok(())
}
