//! Decides which drills may run on the user's own clusters: those that affect only their namespace.
//!
//! Steps are allowed by name, so a new kind of step is rejected until it is added here.

use anyhow::{Context, bail, ensure};

use super::{Action, Drill, Kind};

impl Drill {
    /// Rejects a drill that could affect anything outside its namespace.
    pub(crate) fn check_live(&self) -> anyhow::Result<()> {
        self.clone().bind(&mut |_| {})
    }

    /// Returns the drill for two running clusters, whose `names` replace those of `world.clusters`.
    pub(crate) fn on_clusters(mut self, names: &[String]) -> anyhow::Result<Self> {
        let aliases = self.world.clusters.clone();
        self.bind(&mut |cluster| {
            if let Some((_, name)) = aliases.iter().zip(names).find(|(a, _)| *a == cluster) {
                cluster.clone_from(name);
            }
        })?;
        if self.workload.mix.is_empty() {
            let kinds = Kind::ALL.into_iter();
            self.workload.mix = kinds.filter(|kind| *kind != Kind::Upsert).collect();
        }
        Ok(self)
    }

    /// Checks the drill, and passes each cluster name in it to `rename`.
    fn bind(&mut self, rename: &mut dyn FnMut(&mut String)) -> anyhow::Result<()> {
        for (index, step) in self.steps.iter_mut().enumerate() {
            let label = format!("step {} ({})", index + 1, step.action.describe());
            bind_action(&mut step.action, rename).context(label)?;
        }
        let (world, load) = (&mut self.world, &mut self.workload);
        let has = |kind| load.mix.contains(&kind);
        for (is_used, problem) in [
            (
                world.clusters.len() != 2,
                "world.clusters must name two clusters",
            ),
            (
                !world.namespace_in.is_empty(),
                "world.namespace_in must be empty",
            ),
            (world.backup, "world.backup needs a simulation"),
            (
                !world.settings.is_empty(),
                "world.settings changes cluster-wide settings",
            ),
            (
                self.limits.no_branches,
                "limits.no_branches reads the servers' logs",
            ),
            (
                load.neighbours > 0,
                "workload.neighbours creates other namespaces",
            ),
            (
                self.limits.neighbours_pause.is_some(),
                "limits.neighbours_pause needs other namespaces",
            ),
            (
                load.all_rpcs,
                "workload.all_rpcs creates Nexus endpoints and search attributes",
            ),
            (
                has(Kind::Caller),
                "`caller` in workload.mix creates a Nexus endpoint",
            ),
            (
                has(Kind::Upsert),
                "`upsert` in workload.mix needs a search attribute",
            ),
            (
                !load.worker_command.is_empty(),
                "workload.worker_command starts a program",
            ),
        ] {
            ensure!(!is_used, "{problem}");
        }
        let names = [&mut world.clusters, &mut load.clients, &mut load.workers];
        names.into_iter().flatten().for_each(rename);
        Ok(())
    }
}

fn bind_action(action: &mut Action, rename: &mut dyn FnMut(&mut String)) -> anyhow::Result<()> {
    match action {
        Action::Run { meanwhile, .. } => ensure!(
            meanwhile.is_empty(),
            "the commands in `meanwhile` could affect other namespaces"
        ),
        Action::Switchover {
            to, ask, meanwhile, ..
        } => {
            ask.iter_mut().chain([to]).for_each(&mut *rename);
            if let Some(inner) = meanwhile {
                bind_action(inner, rename)?;
            }
        }
        Action::OneOf { actions } => {
            for inner in actions {
                bind_action(inner, rename)?;
            }
        }
        Action::Failover { to: cluster, .. } | Action::StartTimers { cluster, .. } => {
            rename(cluster)
        }
        Action::ExpectActive { cluster, .. } => cluster.iter_mut().for_each(rename),
        Action::ExpectReplication { from, to, .. } | Action::ExpectStreams { from, to, .. } => {
            rename(from);
            rename(to);
        }
        Action::PauseReplication { .. }
        | Action::ResumeReplication {}
        | Action::WaitConverged { .. } => {}
        other => bail!(
            "`{}` is not limited to the canary namespace. A live drill can use only the steps run, \
             switchover, failover, pause_replication, resume_replication, start_timers, \
             expect_active, expect_replication, expect_streams, wait_converged and one_of",
            other.describe()
        ),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drill(tables: &str, step: &str) -> Drill {
        let text = format!(
            "name = 'n'\ntitle = 't'\nsummary = 's'\nlimits = {{}}\n{tables}\n\
             steps = [{{ do = 'run', for = '1s' }}, {{ {step} }}]"
        );
        Drill::parse(&text).expect("a valid drill")
    }

    #[test]
    fn anything_outside_the_namespace_is_rejected_by_name() {
        let safe = "do = 'resume_replication'";
        for (tables, step, expected) in [
            ("", "do = 'partition'", "step 2 (cut all links)"),
            (
                "",
                "do = 'command', cluster = 'west', line = 'x'",
                "step 2 (x at west)",
            ),
            (
                "",
                "do = 'add_attribute', cluster = 'west', name = 'A'",
                "step 2",
            ),
            (
                "",
                "do = 'one_of', actions = [{ do = 'stop_store' }]",
                "database server crashes",
            ),
            (
                "",
                "do = 'run', for = '1s', meanwhile = [{ cluster = 'west', line = 'x' }]",
                "`meanwhile`",
            ),
            (
                "",
                "do = 'switchover', to = 'east', max_pause = '1s', at = 'hold', \
                 meanwhile = { do = 'kill', cluster = 'west' }",
                "`kill -9 all of west` is not limited",
            ),
            ("world.settings.'frontend.rps' = 5", safe, "world.settings"),
            ("world.clusters = ['a']", safe, "two clusters"),
            ("workload.neighbours = 1", safe, "workload.neighbours"),
            ("workload.all_rpcs = true", safe, "workload.all_rpcs"),
            ("workload.mix = ['caller']", safe, "`caller`"),
            ("workload.mix = ['upsert']", safe, "`upsert`"),
            ("workload.worker_command = ['x']", safe, "worker_command"),
        ] {
            let error = drill(tables, step).check_live().expect_err(expected);
            assert!(format!("{error:#}").contains(expected), "{error:#}");
        }
    }

    #[test]
    fn aliases_are_replaced_by_position_even_if_the_names_are_swapped() {
        let drill = drill(
            "workload.clients = ['west']",
            "do = 'failover', to = 'east'",
        );
        let bound = drill.on_clusters(&["east".into(), "west".into()]);
        let bound = bound.expect("a safe drill");
        assert_eq!(bound.world.clusters, ["east", "west"]);
        assert_eq!(bound.workload.clients, ["east"]);
        assert_eq!(bound.steps[1].action.clusters(), ["west"]);
        assert!(!bound.workload.mix.is_empty() && !bound.workload.mix.contains(&Kind::Upsert));
    }
}
