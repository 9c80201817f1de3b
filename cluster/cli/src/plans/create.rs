//! `meridian plan create`: builds the request from a file and from flags.

use std::{collections::BTreeSet, path::PathBuf, process::ExitCode, time::Duration};

use anyhow::{bail, ensure};
use clap::{ArgGroup, Args};
use proto_failover::meridian::failover::v1::{
    CreatePlanRequest, PlanOrigin, PlanProblem, WaveSelector,
};
use proto_messages::time;

use super::{CALL_TIMEOUT, file::PlanFile, forecast::Forecast, report::PlanRecord, selection};
use crate::{GlobalArgs, output};

const PROBLEMS_SHOWN: usize = 10;

/// A new plan. Flags override the file.
#[derive(Clone, Debug, Args)]
#[command(group(ArgGroup::new("namespaces").required(true).args(["file", "all", "select"])))]
pub struct CreateArgs {
    /// Name of the plan. Generated unless it is given here or in the file.
    pub name: Option<String>,
    /// Read the plan from this TOML file. Flags override its settings.
    #[arg(long, short, value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Move every namespace that is replicated to the target.
    #[arg(long)]
    pub all: bool,
    /// Move the namespaces whose data has this entry. Repeat it to require several entries.
    #[arg(long, value_name = "KEY=VALUE", value_parser = entry)]
    pub select: Vec<(String, String)>,
    /// Cluster to make active. --address must be a frontend of this cluster or of --from.
    #[arg(long, value_name = "CLUSTER", required_unless_present = "file")]
    pub to: Option<String>,
    /// Select only namespaces that are active in this cluster.
    #[arg(long, value_name = "CLUSTER")]
    pub from: Option<String>,
    /// Split the selection into waves of this many namespaces.
    #[arg(long, value_name = "COUNT", conflicts_with = "file", value_parser = clap::value_parser!(u32).range(1..))]
    pub wave_size: Option<u32>,
    /// Time between the end of a wave and the start of the next.
    #[arg(long, value_name = "DURATION", value_parser = proto_ids::duration_argument)]
    pub wait_between_waves: Option<Duration>,
    /// Number of namespaces that move concurrently. Defaults to 16.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=256))]
    pub concurrency: Option<u32>,
    /// Maximum write pause of each namespace. Defaults to 5s.
    #[arg(long, value_name = "DURATION", value_parser = proto_ids::duration_argument)]
    pub max_pause: Option<Duration>,
    /// Fail a namespace if its preflight checks have warnings.
    #[arg(long)]
    pub strict: bool,
    /// Move the other namespaces after one has failed, instead of pausing.
    #[arg(long)]
    pub continue_on_failure: bool,
    /// Force the failover if the active cluster does not respond. This can lose writes.
    #[arg(long)]
    pub force_if_down: bool,
    /// Fail a forced failover if the target may be missing writes that are older than this.
    #[arg(long, value_name = "DURATION", value_parser = proto_ids::duration_argument)]
    pub accept_loss_window: Option<Duration>,
    /// Force a failover even if the target is a partial replica.
    #[arg(long)]
    pub accept_partial: bool,
    /// Move a namespace even if the target cannot be verified or the loss cannot be measured.
    #[arg(long)]
    pub accept_unknown: bool,
    /// Validate and print the plan without storing it.
    #[arg(long)]
    pub dry_run: bool,
    /// Where and how.
    #[command(flatten)]
    pub global: GlobalArgs,
}

fn entry(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

pub(super) async fn run(args: CreateArgs) -> anyhow::Result<ExitCode> {
    let file = args.file.as_deref().map(PlanFile::read).transpose()?;
    let mut request = file
        .as_ref()
        .map(|file| file.request.clone())
        .unwrap_or_default();
    args.apply(&mut request)?;
    let server = args.global.connect.connect().await?;
    let response = server
        .within(CALL_TIMEOUT, server.failover().create_plan(request.clone()))
        .await;
    let response = response
        .map_err(|status| server.failover_error("create the plan", status))?
        .into_inner();
    let Some(plan) = response.plan else {
        bail!(
            "the plan is invalid: {}",
            describe(&response.problems, file.as_ref())
        );
    };
    let forecast = Forecast::of(&server, &plan).await;
    let (mut notes, mut not_replicated) = (Vec::new(), None);
    if request.waves.iter().any(|wave| wave.all) {
        let (from, to) = (&request.source_cluster, &request.target_cluster);
        match selection::select(&server, from, to).await {
            Ok((_, names)) => {
                notes.extend(selection::left_behind(&names, from, to));
                not_replicated = Some(names);
            }
            // The plan is stored, so the command must report it.
            Err(error) => tell!("warning: {}", output::explain(&error)),
        }
        let mut sources = BTreeSet::from_iter(plan.steps.iter().map(|step| &step.source_cluster));
        sources.remove(&plan.coordinator);
        for source in sources {
            notes.push(selection::unlisted(&plan.coordinator, source));
        }
    }
    let mut record = PlanRecord::from(plan);
    record.not_replicated = not_replicated;
    record.forecast = forecast;
    args.global
        .output
        .print(&record, |plan| plan.created_lines(&notes, args.dry_run))?;
    Ok(ExitCode::SUCCESS)
}

impl CreateArgs {
    fn apply(&self, request: &mut CreatePlanRequest) -> anyhow::Result<()> {
        request.set_origin(PlanOrigin::Operator);
        for (flag, field) in [
            (&self.name, &mut request.name),
            (&self.to, &mut request.target_cluster),
            (&self.from, &mut request.source_cluster),
        ] {
            if let Some(flag) = flag {
                field.clone_from(flag);
            }
        }
        ensure!(
            !request.target_cluster.is_empty(),
            "the plan has no target; set `to` in the file, or pass --to"
        );
        if self.file.is_none() {
            let wave = WaveSelector {
                data: self.select.iter().cloned().collect(),
                all: self.all,
                size: self.wave_size.unwrap_or(0),
                ..Default::default()
            };
            ensure!(
                wave.data.len() == self.select.len(),
                "--select names a key twice; a namespace has one value for each key"
            );
            request.waves = vec![wave];
        }
        request.dry_run = self.dry_run;
        let options = request.options.get_or_insert_default();
        for (flag, field) in [
            (self.wait_between_waves, &mut options.wait_between_waves),
            (self.max_pause, &mut options.max_pause),
            (self.accept_loss_window, &mut options.accept_loss_window),
        ] {
            *field = flag.map(time::duration_to_proto).or(*field);
        }
        options.concurrency = self.concurrency.unwrap_or(options.concurrency);
        options.strict |= self.strict;
        options.continue_on_failure |= self.continue_on_failure;
        options.force_if_down |= self.force_if_down;
        options.accept_partial |= self.accept_partial;
        options.accept_unknown |= self.accept_unknown;
        if !self.global.connect.reason.is_empty() {
            options.reason.clone_from(&self.global.connect.reason);
        }
        Ok(())
    }
}

fn describe(problems: &[PlanProblem], file: Option<&PlanFile>) -> String {
    let shown = problems.iter().take(PROBLEMS_SHOWN).map(|problem| {
        let place = file.and_then(|file| file.place(problem));
        let key = match problem.field.as_str() {
            "waves" | "target_cluster" | "source_cluster" => None,
            key => Some(key.to_owned()),
        };
        let parts: Vec<_> = [place, key, Some(problem.message.clone())]
            .into_iter()
            .flatten()
            .collect();
        parts.join(": ")
    });
    let mut shown: Vec<_> = shown.collect();
    if shown.len() < problems.len() {
        shown.push(format!("and {} more", problems.len() - shown.len()));
    }
    shown.join(". ")
}
