//! Refuses a change of the description that would endanger the only good copy of a namespace.
//!
//! No command deletes a database. But a site that is removed, or gets a new database, stops serving
//! its data, and its operator will delete that data soon.

use anyhow::{Context, bail, ensure};
use cluster_runtime::terminal::shell_option;
use namespaces_keys::{Backup, Setting};
use proto_replication::meridian::replication::v1::CheckCompletenessRequest;

use super::{
    description::{Description, Site},
    observed::{Observed, Replica},
    sites::Sites,
    waiting::limited,
};
use crate::completeness;

/// A site that gives up its data.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Departure<'a> {
    Removed(&'a str),
    NewDatabase(&'a str),
}

/// A change of `pair.toml`.
pub(super) struct Edit<'a> {
    pub before: &'a Description,
    pub after: &'a Description,
    /// The sites that an earlier edit gave a new database, which they do not use yet.
    pub leaving: Vec<String>,
    /// The sites whose described database has their data, according to the operator.
    pub keeping_data: &'a [String],
}

impl<'a> Edit<'a> {
    /// Checks what needs no running cluster, and returns the site that gives up its data, if any.
    pub(super) fn departure(&self) -> anyhow::Result<Option<Departure<'a>>> {
        ensure!(
            self.before.failover_version_increment == self.after.failover_version_increment,
            "failover_version_increment cannot change after the first start"
        );
        let mut departures = Vec::new();
        for old in &self.before.sites {
            departures.extend(self.departure_of(old)?);
        }
        ensure!(
            departures.len() < self.before.sites.len(),
            "no site would keep its database. Change one site at a time, and finish each change. If a \
             database has only moved, pass --keeps-data SITE"
        );
        Ok(departures.pop())
    }

    fn departure_of(&self, old: &'a Site) -> anyhow::Result<Option<Departure<'a>>> {
        let name = &old.name;
        let version = old.initial_failover_version;
        // Histories identify the cluster that wrote each event by its version.
        ensure!(
            self.after
                .sites
                .iter()
                .all(|new| (new.name == *name) == (new.initial_failover_version == version)),
            "initial_failover_version {version} must stay with {name}, because stored events refer to it"
        );
        let Some(new) = self.after.site(name) else {
            return Ok(Some(Departure::Removed(name)));
        };
        if self.keeping_data.contains(name) {
            return Ok(None);
        }
        // A database on the site's own host does not follow it to another one.
        let has_left_host = new.database.is_local() && new.address != old.address;
        if new.database.location() != old.database.location()
            || has_left_host
            || self.leaving.contains(name)
        {
            return Ok(Some(Departure::NewDatabase(name)));
        }
        ensure!(
            new.shards == old.shards,
            "a database keeps its shard count. To change that of {name}, also give it a new, empty database"
        );
        Ok(None)
    }

    /// Checks that the clusters no longer use a witness or Temporal cluster that the edit drops.
    pub(super) fn check_dropped_links(&self, observed: &Observed) -> anyhow::Result<()> {
        let master = &self.before.master().name;
        if !self.before.witness_members().is_empty() && self.after.witness_members().is_empty() {
            ensure!(
                !observed.clusters.is_empty(),
                "cannot check that the witness is unused: {}",
                observed.error(master)
            );
            if let Some(user) = observed
                .namespaces()
                .iter()
                .find(|one| matches!(one.automatic, Setting::On(_)))
            {
                bail!(
                    "{} still uses the witness. First turn off its automatic failover, then remove the witness",
                    user.name
                );
            }
        }
        if let Some(temporal) = &self.before.temporal
            && (self.after.temporal.is_none() || self.after.master().name != *master)
        {
            let is_connected = observed
                .clusters
                .get(master)
                .is_none_or(|site| site.peers.contains_key(&temporal.name));
            ensure!(
                !is_connected || self.after.site(master).is_none(),
                "{master} may still replicate with Temporal. First set keep_replica = false, and apply that"
            );
        }
        Ok(())
    }

    /// Checks that each running backup stays in the storage that the sites may use.
    pub(super) fn check_backup_storage(&self, observed: &Observed) -> anyhow::Result<()> {
        let has = |description: &Description, uri: &str| {
            (description.backups.as_ref()).is_some_and(|backups| backups.contains(uri))
        };
        for namespace in observed.namespaces() {
            if let Some(Backup { uri, .. }) = &namespace.backup
                && has(self.before, uri)
                && !has(self.after, uri)
            {
                bail!(
                    "the backup of {} in {uri} would stop, and could not be restored. If that is intended, \
                     first run `meridian namespace backup disable {}`",
                    namespace.name,
                    shell_option("--namespace", &namespace.name)
                );
            }
        }
        Ok(())
    }

    /// Returns the namespaces of the departing `site`, all of which the other site has and serves.
    pub(super) fn handed_over<'o>(
        &self,
        site: &str,
        observed: &'o Observed,
    ) -> anyhow::Result<Vec<&'o Replica>> {
        let other = &self
            .before
            .peer_of(site)
            .context("it is the only site")?
            .name;
        let survivor = observed.clusters.get(other);
        let survivor = survivor
            .with_context(|| format!("{other} does not respond: {}", observed.error(other)))?;
        let only_copy = match observed.clusters.get(site) {
            Some(departing) => departing
                .replicas
                .values()
                .find(|one| !survivor.has(one))
                .map(|one| &one.name),
            None => self
                .before
                .namespaces
                .iter()
                .map(|one| &one.name)
                .find(|name| !survivor.replicas.contains_key(*name)),
        };
        if let Some(name) = only_copy {
            bail!("{other} does not have the namespace {name}. Replicate it, or delete it");
        }
        let mut shared = observed.namespaces();
        shared.retain(|one| one.lists(site));
        for namespace in &shared {
            ensure!(
                namespace.active == *other,
                "{} is active in {}. First move it to {other}: with a switchover, or with a forced failover if {site} is lost",
                namespace.name,
                namespace.active
            );
        }
        Ok(shared)
    }

    /// Checks that the other site has every run of the departing `site`, as far as that is known.
    pub(super) async fn check_copies(
        &self,
        site: &str,
        sites: &Sites<'_>,
        observed: &Observed,
    ) -> anyhow::Result<()> {
        for namespace in self.handed_over(site, observed)? {
            let Replica { name, active, .. } = namespace;
            ensure!(
                !limited(sites.is_partial(active, namespace)).await?,
                "{active} is a partial replica of {name}. If the missing runs are lost, run `meridian namespace mark-complete`"
            );
            // After a forced failover, the standby can have writes that the active cluster is missing.
            if !observed
                .clusters
                .get(site)
                .is_some_and(|cluster| cluster.has(namespace))
            {
                // The run that accepted the edit has compared the database, or printed the warning.
                if self.leaving.iter().any(|leaving| leaving == site) {
                    tell!(
                        "the old database of {site} cannot be checked again. Keep it if {name} has had a forced failover since the previous `pair apply`"
                    );
                } else {
                    tell!(
                        "warning: the old database of {site} was not compared. It may have writes to {name} from before a forced failover"
                    );
                }
                continue;
            }
            tell!("checking that {active} has every run of {name} that {site} has");
            let request = CheckCompletenessRequest {
                namespace: name.clone(),
                from_cluster: site.to_owned(),
                to_cluster: active.clone(),
                send_again: false,
            };
            let found = completeness::ask(&sites.connect(site).await?, request, None).await;
            ensure!(
                found.is_complete(),
                "the copy of {name} in {active} is {}. See `meridian verify`",
                found.brief()
            );
        }
        Ok(())
    }
}
