//! Runs the planned actions one at a time, until the clusters match their description or only the
//! operator can continue.

use std::collections::BTreeSet;

use anyhow::bail;
use proto_failover::meridian::failover::v1::{self as wire, ProblemKind};

use super::{
    action::{Action, Change},
    description::{Description, Namespace, Protection},
    directory::Directory,
    generation,
    observed::Observed,
    plan,
    report::{DirectoryArgs, PairNamespace, PairReport},
    sites::Sites,
    steps::{Step, Steps},
    waiting::{NotYet, Waiting, is_temporary, limited},
};
use crate::output;

pub(super) struct Convergence<'a> {
    pub sites: Sites<'a>,
    pub args: &'a DirectoryArgs,
    pub may_reduce_protection: bool,
}

/// The result of one round.
enum Round {
    Changed(String),
    /// Hosts must be started, or get their files. The actions follow after that.
    NeedsHosts(Vec<Step>, Vec<Action>),
    /// Waiting changes nothing, because the rest needs a migration, or this is a dry run.
    Stopped(Vec<Step>, Vec<Action>),
    /// With the warnings.
    Judged(Vec<PairNamespace>, BTreeSet<String>),
}

impl Convergence<'_> {
    pub(super) async fn run(
        &self,
        directory: &mut Directory,
        report: &mut PairReport,
    ) -> anyhow::Result<()> {
        let mut waiting = Waiting::start();
        loop {
            let round = self.round(directory).await;
            let may_wait = !self.args.dry_run && !waiting.has_lasted(self.args.timeout);
            match round {
                Ok(Round::Changed(action)) if !report.actions.contains(&action) => {
                    report.actions.push(action)
                }
                // A frontend can return the old record for a moment after another one changed it.
                Ok(Round::Changed(_)) if may_wait => waiting.pause([]).await,
                Ok(Round::Changed(action)) => bail!(
                    "the cluster accepted the request to {action}, but does not show the result"
                ),
                Ok(Round::NeedsHosts(steps, _))
                    if !waiting.has_lasted(self.args.wait_for_steps(report)) =>
                {
                    waiting.pause(steps.iter().map(Step::to_string)).await;
                }
                Ok(Round::NeedsHosts(steps, actions) | Round::Stopped(steps, actions)) => {
                    report.steps.extend(steps);
                    report
                        .remaining_actions
                        .extend(actions.iter().map(Action::to_string));
                    return Ok(());
                }
                Ok(Round::Judged(all, _))
                    if may_wait && all.iter().any(|one| !one.is_protected) =>
                {
                    waiting
                        .pause(
                            all.iter()
                                .filter(|one| !one.is_protected)
                                .map(PairNamespace::line),
                        )
                        .await;
                }
                Ok(Round::Judged(all, warnings)) => {
                    report.warnings.extend(warnings);
                    report.namespaces = all;
                    return Ok(());
                }
                Err(error) if may_wait && is_temporary(&error) => {
                    waiting.pause([output::explain(&error)]).await
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn round(&self, directory: &mut Directory) -> anyhow::Result<Round> {
        let description = self.sites.description;
        let observed = self.sites.observe().await;
        directory.state.generations.check(&observed)?;
        if directory.state.learn(&observed) {
            directory.save()?;
        }
        let actions = plan::actions(description, &observed)?;
        if !self.may_reduce_protection
            && let Some(action) = actions
                .iter()
                .find(|action| action.change.reduces_protection())
        {
            bail!("pair.toml would {action}. Correct pair.toml, or pass --reduce-protection");
        }
        generation::publish(directory, &self.sites, &observed).await?;
        let steps = Steps::new(description, directory)?;
        let for_hosts = steps.outstanding(&observed);
        // Writes must not begin to wait for a standby or witness that is about to restart.
        let next = actions
            .iter()
            .find(|action| for_hosts.is_empty() || !action.change.raises_protection());
        if let Some(action) = next
            && !self.args.dry_run
        {
            match limited(execute(&self.sites, action)).await {
                Ok(()) => return Ok(Round::Changed(action.to_string())),
                // A host's outdated files are the likely cause, and the steps are the remedy.
                Err(_) if !for_hosts.is_empty() => {}
                Err(error) => return Err(error),
            }
        }
        if !for_hosts.is_empty() {
            return Ok(Round::NeedsHosts(for_hosts, actions));
        }
        let migration = steps.migration(&observed);
        if !migration.is_empty() || !actions.is_empty() {
            return Ok(Round::Stopped(migration, actions));
        }
        limited(self.judge(&observed)).await
    }

    /// Takes the worse of the sites' verdicts for each described namespace.
    async fn judge(&self, observed: &Observed) -> anyhow::Result<Round> {
        let description = self.sites.description;
        let has_gateway = observed.gateways().any(|it| it.is_connected);
        let mut reports = Vec::new();
        for site in &description.sites {
            reports.push((&site.name, self.sites.status(&site.name).await?));
        }
        let mut verdicts = Vec::new();
        let described = description.namespaces.iter();
        for namespace in described.filter(|it| plan::is_judged(description, observed, &it.name)) {
            let mut statuses = Vec::new();
            for (site, report) in &reports {
                // A site that has not received the change would vouch for the old protection.
                let status = report.namespaces.iter().find(|one| {
                    one.namespace == namespace.name
                        && expected(description, namespace) <= one.configured()
                });
                let missing = || {
                    NotYet(format!(
                        "{site} has not received the settings of {} yet",
                        namespace.name
                    ))
                };
                statuses.push(status.ok_or_else(missing)?.clone());
            }
            verdicts.extend(
                statuses
                    .into_iter()
                    .min_by_key(|one| one.is_protected)
                    .map(PairNamespace::from),
            );
        }
        // These are the problems that an edit can cause, and that only the hosts can find.
        let is_relevant = |problem: &wire::Problem| match problem.kind() {
            ProblemKind::Backup
            | ProblemKind::TokenIssuer
            | ProblemKind::Description
            | ProblemKind::Move => true,
            ProblemKind::Gateway => has_gateway,
            _ => false,
        };
        let problems = reports.into_iter().flat_map(|(_, report)| report.problems);
        let mut warnings = BTreeSet::from_iter(problems.filter(is_relevant).map(|it| it.detail));
        // No step, because the gateways may start only with the application.
        if description.gateway.is_some() && !has_gateway {
            let text = "no gateway is connected to the sites, so its clients reach no cluster";
            warnings.insert(text.to_owned());
        }
        Ok(Round::Judged(verdicts, warnings))
    }
}

pub(super) async fn execute(sites: &Sites<'_>, action: &Action) -> anyhow::Result<()> {
    // A replica leaves only when the remaining sites have been filled.
    if let Change::RemoveReplica { namespace, cluster } = &action.change {
        for site in sites.description.sites.iter().map(|site| &site.name) {
            if site != cluster && namespace.lists(site) && sites.is_partial(site, namespace).await?
            {
                bail!(NotYet(format!(
                    "{site} has not received all runs of {} yet",
                    namespace.name
                )));
            }
        }
    }
    action.run(&sites.connect(&action.site).await?).await?;
    tell!("done: {action}");
    Ok(())
}

pub(super) fn expected(description: &Description, namespace: &Namespace) -> wire::Protection {
    match namespace.protection {
        _ if description.sites.len() == 1 => wire::Protection::None,
        Protection::Asynchronous => wire::Protection::Asynchronous,
        Protection::Synchronous => wire::Protection::Synchronous,
        Protection::Automatic => wire::Protection::Automatic,
    }
}
