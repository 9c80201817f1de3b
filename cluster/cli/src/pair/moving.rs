//! `meridian namespace move`: moves a namespace to another pair, or to other connected clusters.
//!
//! Each round takes a [`reading`] of the clusters, derives the [`route`], and lets the [`runner`]
//! perform the one step that is due. Before the copy and before the switchover, [`obstacles`] names
//! what would break. For generated pairs, [`directories`] first makes them trust each other.

mod directories;
mod obstacles;
mod options;
mod reading;
mod report;
mod route;
mod runner;

use std::process::ExitCode;

use anyhow::Context;

use self::{directories::Pairs, reading::Member, report::MoveReport, runner::Runner};
use crate::clusters;
pub use options::MoveArgs;

pub(crate) async fn run(mut args: MoveArgs) -> anyhow::Result<ExitCode> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let mut report = MoveReport::new(&args);
    match &args.to_pair {
        Some(to_pair) => {
            Box::pin(between_pairs(
                &args,
                Pairs::open(&args, to_pair)?,
                &mut report,
            ))
            .await?
        }
        None => Box::pin(between_clusters(&args, &mut report)).await?,
    }
    report.conclude(args.global.output)
}

async fn between_pairs(
    args: &MoveArgs,
    mut pairs: Pairs<'_>,
    report: &mut MoveReport,
) -> anyhow::Result<()> {
    let runner = Runner::new(args, pairs.members(), pairs.targets()?).managing_connections();
    let mut route = runner.first_route().await?;
    if !route.lists_targets() {
        pairs.check_backup(&route)?;
        runner.check_targets(&route).await?;
        report.add_obstacles(pairs.obstacles()?, args);
        report.add_obstacles(obstacles::of_nexus(&route).await?, args);
        if report.obstacles.is_empty() || args.dry_run {
            pairs.connect(&route, report).await?;
        }
        if !args.dry_run && !report.is_clear() {
            return Ok(());
        }
        route = runner.first_route().await?;
    }
    runner.run(route, report).await?;
    if report.has_arrived() && !args.dry_run {
        pairs.check_protection(report).await?;
        if report.is_finished() {
            pairs.disconnect(report).await?;
        }
    }
    Ok(())
}

/// The operator connects and disconnects such clusters.
async fn between_clusters(args: &MoveArgs, report: &mut MoveReport) -> anyhow::Result<()> {
    let connect = &args.global.connect;
    let server = connect.connect().await?;
    let here = clusters::current_name(&server).await?;
    let mut members =
        Vec::from_iter(
            clusters::all(&server)
                .await?
                .into_iter()
                .map(|known| Member {
                    connect: if known.cluster_name == here {
                        connect.clone()
                    } else {
                        connect.at(&known.cluster_address)
                    },
                    name: known.cluster_name,
                    peer_address: known.cluster_address,
                }),
        );
    members.sort_by_key(|member| member.name != here);
    for name in &args.to {
        let known = members.iter().find(|member| member.name == *name);
        known.with_context(|| {
            format!("{here} does not know cluster {name}; see docs/guides/connect-by-hand.md")
        })?;
    }
    let runner = Runner::new(args, members, args.to.clone());
    let route = runner.first_route().await?;
    if !route.lists_targets() {
        runner.check_targets(&route).await?;
        report.add_obstacles(obstacles::of_nexus(&route).await?, args);
        if !args.dry_run && !report.is_clear() {
            return Ok(());
        }
    }
    runner.run(route, report).await
}
