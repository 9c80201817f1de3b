//! The directories of the two pairs of a move: their descriptions name each other as neighbours, and
//! their hosts get the files that follow from that.

use std::{collections::BTreeSet, path::Path, time::Duration};

use anyhow::{Context, ensure};
use serde_json::Value;

use super::{
    obstacles::Obstacle, options::MoveArgs, reading::Member, report::MoveReport, route::Route,
};
use crate::{
    certificates::Operator,
    pair::{
        authorities::{Authorities, Phase},
        converge::expected,
        description::{self, Description, edit},
        directory::Directory,
        files, generation, neighbours,
        report::HOSTS_WAIT,
        sites::Sites,
        steps::{Step, Steps},
        waiting::Waiting,
    },
};

pub(super) struct Pairs<'a> {
    args: &'a MoveArgs,
    old: Pair,
    new: Pair,
}

/// Holds the directory's lock.
struct Pair {
    directory: Directory,
    description: Description,
    operator: Operator,
    authorities: Authorities,
}

impl<'a> Pairs<'a> {
    pub fn open(args: &'a MoveArgs, to_pair: &Path) -> anyhow::Result<Self> {
        let same = args
            .from_pair
            .canonicalize()
            .ok()
            .zip(to_pair.canonicalize().ok());
        ensure!(
            same.is_none_or(|(one, other)| one != other),
            "--from-pair and --to-pair name the same directory"
        );
        let old = Pair::open(&args.from_pair, args).context("--from-pair")?;
        let new = Pair::open(to_pair, args).context("--to-pair")?;
        for site in &new.description.sites {
            ensure!(
                old.description.site(&site.name).is_none(),
                "both pairs have a site named {}; see docs/guides/maintain-a-pair.md#renumber-a-pair",
                site.name
            );
        }
        Ok(Self { args, old, new })
    }

    /// The old pair comes first, so that its namespace is meant if both have one of that name.
    pub fn members(&self) -> Vec<Member> {
        let of = |pair: &Pair| {
            Vec::from_iter(pair.description.sites.iter().map(|site| Member {
                name: site.name.clone(),
                connect: pair.sites().operator_args(site),
                peer_address: site.address_for_peer(),
            }))
        };
        of(&self.old).into_iter().chain(of(&self.new)).collect()
    }

    /// Returns the new pair's sites, beginning with the one that becomes active.
    pub fn targets(&self) -> anyhow::Result<Vec<String>> {
        let mut sites = Vec::from_iter(self.new.description.sites.iter().map(|it| it.name.clone()));
        for name in &self.args.to {
            ensure!(
                sites.contains(name),
                "--to names {name}, which is not a site of --to-pair"
            );
        }
        sites.sort_by_key(|name| self.args.to.first() != Some(name));
        Ok(sites)
    }

    /// A backup keeps its URI, and the new active cluster continues its chain.
    pub fn check_backup(&self, route: &Route) -> anyhow::Result<()> {
        let Some(backup) = &route.namespace.backup else {
            return Ok(());
        };
        let (name, uri) = (&route.namespace.name, &backup.uri);
        let storage = self.new.description.backups.as_ref();
        let storage = storage.filter(|it| it.contains(uri)).with_context(|| {
            format!(
                "the new pair could not continue the backup of {name} in {uri}. Give its [backups] a \
                 storage that contains that URI, and run: {}",
                self.new.directory.command("apply")
            )
        })?;
        let is_encrypted =
            |it: &description::Backups| it.key_file.is_some() || it.key_secret.is_some();
        ensure!(
            is_encrypted(storage)
                || !self
                    .old
                    .description
                    .backups
                    .as_ref()
                    .is_some_and(is_encrypted),
            "the backup of {name} is encrypted; give the new pair's [backups] the same keys"
        );
        Ok(())
    }

    /// Returns what the descriptions and the files show before any cluster has the other's namespace.
    pub fn obstacles(&self) -> anyhow::Result<Vec<Obstacle>> {
        let (old, new) = (&self.old.description, &self.new.description);
        let mut obstacles = Vec::new();
        let has_gateway = old.gateway.is_some() || new.gateway.is_some();
        for described in old.namespaces.iter().filter(|_| has_gateway) {
            let name = &described.name;
            if new.namespaces.iter().any(|it| it.name == *name)
                && !old.shares(name)
                && **name != *self.args.namespace
            {
                let detail = format!(
                    "both pairs have a namespace {name}. Their gateways will list all four clusters, so one \
                     that starts during an outage can choose the other pair's"
                );
                obstacles.push(Obstacle::new("name-conflicts", detail));
            }
        }
        let (ours, theirs) = (
            self.old.settings(&self.args.namespace)?,
            self.new.settings(&self.args.namespace)?,
        );
        let keys = BTreeSet::from_iter(
            ours.symmetric_difference(&theirs)
                .map(|(key, _)| key.as_str()),
        );
        if !keys.is_empty() {
            let detail = format!(
                "the pairs' settings.yaml differ in {}. Give the new pair's sites the same values",
                Vec::from_iter(keys).join(", ")
            );
            obstacles.push(Obstacle::new("settings", detail));
        }
        Ok(obstacles)
    }

    /// Lets the pairs replicate with each other, and each serve the other's clients of the namespace.
    pub async fn connect(&mut self, route: &Route, report: &mut MoveReport) -> anyhow::Result<()> {
        let name = &route.namespace.name;
        let (old, new) = (&self.old.directory, &self.new.directory);
        let (to_old, to_new) = (neighbours::path(new, old)?, neighbours::path(old, new)?);
        let text = edit::with_namespace_of(&new.state.description, &old.state.description, name)
            .with_context(|| {
                format!(
                    "cannot copy the description of {name} from {}",
                    old.shown(description::FILE)
                )
            })?;
        let (new_text, old_text) = (
            edit::with_shared_namespace(&text, &to_old, name)?,
            edit::with_shared_namespace(&old.state.description, &to_new, name)?,
        );
        self.update(old_text, new_text, report).await
    }

    /// Compares the protection with the description of the pair that now has the namespace. An
    /// operator lowers it to remove a lost standby, and `pair apply` does not raise it during a move.
    pub async fn check_protection(&mut self, report: &mut MoveReport) -> anyhow::Result<()> {
        let (name, active) = (
            &*self.args.namespace,
            report.active.clone().unwrap_or_default(),
        );
        for pair in [&mut self.old, &mut self.new] {
            // From now on, the status of the other pair makes this comparison.
            pair.publish().await?;
            let description = &pair.description;
            let described = description.namespaces.iter().find(|it| it.name == name);
            let Some(described) = described.filter(|_| description.site(&active).is_some()) else {
                continue;
            };
            let status = pair.sites().status(&active).await?;
            let found = status.namespaces.iter().find(|it| it.namespace == name);
            if found.is_some_and(|it| it.configured() != expected(description, described)) {
                let detail = format!(
                    "the protection of {name} differs from {}. Restore it with `meridian namespace \
                     update --durability` and `meridian auto`",
                    pair.directory.shown(description::FILE)
                );
                report.add_obstacles(vec![Obstacle::new("protection", detail)], self.args);
            }
        }
        Ok(())
    }

    async fn update(
        &mut self,
        old_text: String,
        new_text: String,
        report: &mut MoveReport,
    ) -> anyhow::Result<()> {
        // An outdated directory must not reach the other pair's files.
        self.old.check_generation().await?;
        // Each pair's files follow from the other's description too, so the first is updated twice.
        self.new.update(new_text.clone(), report).await?;
        self.old.update(old_text, report).await?;
        self.new.update(new_text, report).await?;
        self.await_hosts(report).await
    }

    /// Ends the trust between the sites, unless another namespace still keeps them connected.
    pub async fn disconnect(&mut self, report: &mut MoveReport) -> anyhow::Result<()> {
        let (old, new) = (&self.old, &self.new);
        let name = &*self.args.namespace;
        if old.description.shares(name) {
            report.warnings.push(format!(
                "the clients and gateways of both pairs keep their access to {name}; see \
                 docs/guides/move-a-namespace.md#end-the-remaining-trust"
            ));
        }
        if old.may_replicate_with(new).await || new.may_replicate_with(old).await {
            let text = "the pairs stay connected, because they share another namespace or a site does not respond";
            report.warnings.push(text.to_owned());
            return Ok(());
        }
        let (old, new) = (&old.directory, &new.directory);
        let new_text = edit::disconnected(&new.state.description, &neighbours::path(new, old)?)?;
        let old_text = edit::disconnected(&old.state.description, &neighbours::path(old, new)?)?;
        self.update(old_text, new_text, report).await
    }

    /// Adds the steps of the hosts that do not use their files yet.
    async fn await_hosts(&self, report: &mut MoveReport) -> anyhow::Result<()> {
        // Files that have just changed cannot be in use yet.
        let limit = if self.args.dry_run || !report.files.is_empty() {
            Duration::ZERO
        } else {
            self.args.timeout.min(HOSTS_WAIT)
        };
        let mut waiting = Waiting::start();
        loop {
            let mut steps = self.new.outstanding().await?;
            steps.extend(self.old.outstanding().await?);
            if steps.is_empty() || waiting.has_lasted(limit) {
                // A gateway can reach the other pair only after that pair's sites have their files.
                steps.append(&mut report.steps);
                report.steps = steps;
                return Ok(());
            }
            waiting.pause(steps.iter().map(Step::to_string)).await;
        }
    }
}

impl Pair {
    fn open(path: &Path, args: &MoveArgs) -> anyhow::Result<Self> {
        // A dry run would otherwise copy whatever directory it is given.
        ensure!(
            path.join(description::FILE).is_file(),
            "{} has no {}; name the directory that `meridian pair init` wrote",
            path.display(),
            description::FILE
        );
        let directory = if args.dry_run {
            Directory::open_copy(path)?
        } else {
            Directory::open(path)?
        };
        let connect = &args.global.connect;
        let operator = Operator {
            reason: connect.reason.clone(),
            identity: Some(connect.caller()),
        };
        let authorities = Authorities::open(&directory.root, operator.clone())?;
        let (description, text) = directory.description()?;
        let apply = directory.command("apply");
        ensure!(
            text == directory.state.description && directory.state.leaving.is_empty(),
            "pair.toml has a change that is not applied yet; first run: {apply}"
        );
        ensure!(
            authorities.phase() == Phase::Settled,
            "the pair's CAs are being replaced; finish that first"
        );
        Ok(Self {
            directory,
            description,
            operator,
            authorities,
        })
    }

    fn sites(&self) -> Sites<'_> {
        Sites::new(&self.description, &self.directory.root, &self.operator)
    }

    /// Returns the live settings that apply to the namespace and should not depend on the pair.
    fn settings(&self, namespace: &str) -> anyhow::Result<BTreeSet<(String, String)>> {
        let file = format!("{}/settings.yaml", self.description.master().name);
        let Some(text) = self.directory.read(&file)? else {
            return Ok(BTreeSet::new());
        };
        let all: Value = serde_saphyr::from_str(&text).unwrap_or_default();
        let entries = all.as_object().into_iter().flatten();
        let entries = entries.filter(|(key, _)| !key.eq_ignore_ascii_case("system.witnessAddress"));
        let values = entries.flat_map(|(key, values)| {
            let values = values.as_array().into_iter().flatten();
            let applying = values.filter(|it| {
                it["constraints"]["namespace"]
                    .as_str()
                    .is_none_or(|it| it == namespace)
            });
            applying.map(|value| (key.clone(), value.to_string()))
        });
        Ok(values.collect())
    }

    /// Replaces the description and the generated files.
    async fn update(&mut self, text: String, report: &mut MoveReport) -> anyhow::Result<()> {
        self.check_generation().await?;
        self.description = Description::parse(&text).with_context(|| {
            format!(
                "{} would become invalid",
                self.directory.shown(description::FILE)
            )
        })?;
        let others = neighbours::read(&self.description, &mut self.directory)?;
        let generated = files::generate(&self.description, &self.authorities, &others)?;
        let mut changes = Vec::from_iter(self.directory.replace_description(text)?);
        changes.extend(self.directory.update(generated)?);
        self.publish().await?;
        let steps = Steps::new(&self.description, &self.directory)?.unobservable(&changes);
        report.steps.extend(steps);
        for mut change in changes {
            change.path = self
                .directory
                .named
                .join(&change.path)
                .display()
                .to_string();
            report.files.push(change);
        }
        Ok(())
    }

    async fn check_generation(&self) -> anyhow::Result<()> {
        let observed = self.sites().observe().await;
        self.directory.state.generations.check(&observed)
    }

    async fn publish(&mut self) -> anyhow::Result<()> {
        let sites = Sites::new(&self.description, &self.directory.root, &self.operator);
        let observed = sites.observe().await;
        generation::publish(&mut self.directory, &sites, &observed).await
    }

    async fn outstanding(&self) -> anyhow::Result<Vec<Step>> {
        let observed = self.sites().observe().await;
        Ok(Steps::new(&self.description, &self.directory)?.outstanding(&observed))
    }

    async fn may_replicate_with(&self, other: &Self) -> bool {
        let observed = self.sites().observe().await;
        let mut peers = observed.clusters.values().flat_map(|it| it.peers.keys());
        observed.clusters.len() < self.description.sites.len()
            || peers.any(|name| other.description.site(name).is_some())
    }
}
