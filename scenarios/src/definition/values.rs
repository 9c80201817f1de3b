//! Checks the numbers, process lists and live settings of a drill before anything starts.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, ensure};

use super::{Action, Drill, Span, World};
use crate::world::live_settings;

const SERVICES: [&str; 4] = ["frontend", "history", "matching", "worker"];
const SHARDS_MAX: u32 = 16_384;
/// Half of the server's limit, which leaves room for clock differences.
const PAUSE_MAX: Span = Span::seconds(300);

impl Drill {
    /// Rejects live settings that the server would reject or ignore.
    pub fn check_settings(&self) -> anyhow::Result<()> {
        check_settings(&self.world.settings).context("world.settings")?;
        self.for_each_action(&|action| match action {
            Action::Settings { to } => check_settings(to),
            _ => Ok(()),
        })
    }

    /// Rejects values with which the drill cannot run.
    pub(super) fn check_values(&self) -> anyhow::Result<()> {
        self.world.check_values()?;
        let load = &self.workload;
        for (key, rate) in [
            ("cart_signals_per_second", load.cart_signals_per_second),
            ("updates_per_second", load.updates_per_second),
            ("interventions_per_second", load.interventions_per_second),
            ("mix_per_second", load.mix_per_second),
        ] {
            let is_valid = rate >= 0.0 && rate.is_finite();
            ensure!(is_valid, "workload.{key} is {rate}; use 0 or more");
        }
        for (key, factor) in [("time", self.short.time), ("rate", self.short.rate)] {
            let is_valid = factor > 0.0 && factor.is_finite();
            ensure!(is_valid, "short.{key} is {factor}; use more than 0");
        }
        self.for_each_action(&|action| self.check_action(action))
    }

    fn check_action(&self, action: &Action) -> anyhow::Result<()> {
        match action {
            Action::OneOf { actions } => ensure!(!actions.is_empty(), "`actions` is empty"),
            Action::Settings { .. } => ensure!(
                !self.world.settings.is_empty(),
                "this step requires at least one entry in world.settings"
            ),
            Action::StartBatch { per_second, .. } => ensure!(
                *per_second >= 0.0 && per_second.is_finite(),
                "`per_second` is {per_second}; use 0 or more"
            ),
            Action::PauseReplication { at_most } => ensure!(
                *at_most <= PAUSE_MAX,
                "`at_most` is {at_most}; use at most {PAUSE_MAX}"
            ),
            Action::HurtStore { fails, .. } => ensure!(
                (0.0..=1.0).contains(fails),
                "`fails` is {fails}; use a fraction from 0 to 1"
            ),
            Action::Delay {
                lost_per_mille,
                torn_per_mille,
                ..
            } => ensure!(
                *lost_per_mille.max(torn_per_mille) <= 1_000,
                "`lost_per_mille` and `torn_per_mille` must be at most 1000"
            ),
            Action::StartTimers {
                shortest, longest, ..
            } => ensure!(shortest <= longest, "`shortest` is longer than `longest`"),
            Action::Kill { service, .. } | Action::Freeze { service, .. } => {
                service.as_deref().map_or(Ok(()), check_service)?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Visits the action of each step, and the actions inside it.
    fn for_each_action(&self, visit: &dyn Fn(&Action) -> anyhow::Result<()>) -> anyhow::Result<()> {
        for (index, step) in self.steps.iter().enumerate() {
            let mut pending = vec![&step.action];
            while let Some(action) = pending.pop() {
                visit(action).with_context(|| format!("step {}", index + 1))?;
                match action {
                    Action::OneOf { actions } => pending.extend(actions),
                    Action::Switchover { meanwhile, .. } => pending.extend(meanwhile.as_deref()),
                    _ => {}
                }
            }
        }
        Ok(())
    }
}

impl World {
    fn check_values(&self) -> anyhow::Result<()> {
        for (key, names) in [
            ("clusters", &self.clusters),
            ("namespace_in", &self.namespace_in),
        ] {
            let mut seen = BTreeSet::new();
            for name in names {
                ensure!(seen.insert(name), "world.{key} names {name:?} twice");
            }
        }
        let others = self.other_shards.iter();
        let others = others.map(|(name, count)| (format!("other_shards.{name}"), *count));
        for (key, count) in others.chain([("shards".to_owned(), self.shards)]) {
            let is_valid = (1..=SHARDS_MAX).contains(&count);
            ensure!(is_valid, "world.{key} is {count}; use 1 to {SHARDS_MAX}");
        }
        ensure!(!self.processes.is_empty(), "world.processes is empty");
        let partial = self.processes.iter().filter(|process| *process != "all");
        let mut services = partial.flat_map(|process| process.split('+').map(str::trim));
        let checked = services.try_for_each(check_service);
        checked.context("world.processes")
    }
}

fn check_service(name: &str) -> anyhow::Result<()> {
    let known = SERVICES.join(", ");
    ensure!(
        SERVICES.contains(&name),
        "{name:?} is not a service; use {known}"
    );
    Ok(())
}

fn check_settings(settings: &BTreeMap<String, toml::Value>) -> anyhow::Result<()> {
    for (name, value) in settings {
        let alone = BTreeMap::from([(name.clone(), value.clone())]);
        // The error's context is a line of the generated file, which would mislead here.
        let notes = scenarios_sim::check_settings(&live_settings(&alone))
            .map_err(|error| anyhow::anyhow!("{name}: {}", error.root_cause()))?;
        ensure!(
            notes.is_empty() || !value.is_table(),
            "{name} is a table; put quotes around a setting's whole name"
        );
        ensure!(notes.is_empty(), "{}", notes.join("; "));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(tables: &str, step: &str) -> Result<(), String> {
        let text = format!(
            "name = 'n'\ntitle = 't'\nsummary = 's'\nlimits = {{}}\n{tables}\n\
             steps = [{{ do = 'heal' }}, {{ {step} }}]"
        );
        let checked = Drill::parse(&text).and_then(|drill| drill.check_settings());
        checked.map_err(|error| format!("{error:#}"))
    }

    #[test]
    fn impossible_values_are_rejected_with_their_key() {
        check("world.settings.'frontend.rps' = 5", "do = 'heal'").expect("valid");
        for (tables, expected) in [
            ("world.shards = 0", "world.shards is 0"),
            (
                "world.other_shards.east = 0",
                "world.other_shards.east is 0",
            ),
            (
                "world.clusters = ['a', 'a']",
                "world.clusters names \"a\" twice",
            ),
            (
                "world.processes = ['frontend+histroy']",
                "\"histroy\" is not a service",
            ),
            (
                "workload.updates_per_second = -1.0",
                "updates_per_second is -1",
            ),
            ("workload.mix_per_second = nan", "mix_per_second is NaN"),
            ("short.time = 0.0", "short.time is 0"),
            (
                "world.settings.'frontend.rsp' = 5",
                "did you mean frontend.rps?",
            ),
            (
                "world.settings.'frontend.rps' = 'x'",
                "frontend.rps: \"x\" is not a number",
            ),
            ("world.settings.frontend.rps = 5", "put quotes around"),
        ] {
            let message = check(tables, "do = 'heal'").expect_err(tables);
            assert!(message.contains(expected), "{tables}: {message}");
        }
    }

    #[test]
    fn steps_inside_steps_are_checked() {
        let world = "world.settings.'frontend.rps' = 5";
        for (inner, expected) in [
            (
                "do = 'hurt_store', cluster = 'west', fails = 2.0",
                "step 2: `fails` is 2",
            ),
            (
                "do = 'kill', cluster = 'west', service = 'db'",
                "step 2: \"db\" is not a service",
            ),
            (
                "do = 'settings', to = { 'frontend.rsp' = 1 }",
                "step 2: unknown setting",
            ),
        ] {
            let step = format!("do = 'one_of', actions = [{{ {inner} }}]");
            let message = check(world, &step).expect_err(inner);
            assert!(message.contains(expected), "{inner}: {message}");
        }
    }
}
