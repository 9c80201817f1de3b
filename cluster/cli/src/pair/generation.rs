//! Keeps an older copy of a pair's directory from undoing what a newer one has done.
//!
//! Each change of the directory is a generation, and each cluster stores the latest that it was shown.
//! A directory may act only if that generation is among its own. A higher number is not enough,
//! because two copies can each have changes that the other is missing.

use anyhow::{Context, bail};
use proto_failover::meridian::failover::v1::{
    DescribedNamespace, PairGeneration, PairRecord, Protection, RecordPairRequest,
};
use proto_messages::time::duration_to_proto;
use serde::{Deserialize, Serialize};
use tonic::Code;

use super::{
    converge::expected, description::Description, directory::Directory, observed::Observed, plan,
    sites::Sites, waiting::limited,
};
use crate::output;

/// The generations of one directory, oldest first.
#[derive(Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Generations(Vec<Generation>);

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Generation {
    number: i64,
    digest: String,
}

impl From<&PairGeneration> for Generation {
    fn from(wire: &PairGeneration) -> Self {
        Self {
            number: wire.number,
            digest: wire.digest.clone(),
        }
    }
}

impl Generations {
    /// Fails if a cluster knows a generation that this directory does not.
    pub(super) fn check(&self, observed: &Observed) -> anyhow::Result<()> {
        let Some((site, record, generation)) = self.unknown(observed).next() else {
            return Ok(());
        };
        bail!(
            "the hosts have newer files than this directory: {site} has generation {}, which {} applied \
             from another copy at {}. Use that copy. If it is lost, see \
             docs/guides/maintain-a-pair.md#share-the-directory",
            generation.number,
            record.actor,
            output::moment(record.time.as_ref()).unwrap_or_default()
        )
    }

    pub(super) fn latest(&self) -> Option<&Generation> {
        self.0.last()
    }

    pub(super) fn contains(&self, generation: &Generation) -> bool {
        self.0.contains(generation)
    }

    /// Accepts the clusters' generations as earlier ones of this directory.
    pub(super) fn supersede(&mut self, observed: &Observed) {
        let unknown = Vec::from_iter(self.unknown(observed).map(|(.., generation)| generation));
        self.0.extend(unknown);
    }

    /// Returns the generation of this content, which is a new one unless it is the latest.
    pub(super) fn advance(&mut self, digest: String) -> PairGeneration {
        let highest = self.0.iter().map(|it| it.number).max().unwrap_or(0);
        let is_latest = |it: &Generation| it.digest == digest && it.number == highest;
        if self.0.last().is_some_and(is_latest) {
            return PairGeneration {
                number: highest,
                digest,
            };
        }
        let next = PairGeneration {
            number: highest + 1,
            digest,
        };
        self.0.push((&next).into());
        next
    }

    fn unknown<'a>(
        &'a self,
        observed: &'a Observed,
    ) -> impl Iterator<Item = (&'a str, &'a PairRecord, Generation)> {
        observed.clusters.iter().filter_map(|(site, cluster)| {
            let record = cluster.pair.as_ref()?;
            let generation = Generation::from(record.generation.as_ref()?);
            (!self.0.contains(&generation)).then_some((site.as_str(), record, generation))
        })
    }
}

/// Checks the directory against the clusters that have responded, and shows them its generation.
pub(super) async fn publish(
    directory: &mut Directory,
    sites: &Sites<'_>,
    observed: &Observed,
) -> anyhow::Result<()> {
    directory.state.generations.check(observed)?;
    if directory.is_dry_run() || observed.clusters.is_empty() {
        return Ok(());
    }
    let content = serde_json::to_vec(&(&directory.state.description, directory.files()?))?;
    let generation = directory.state.generations.advance(certs::digest(&content));
    let record = PairRecord {
        generation: Some(generation),
        namespaces: namespaces(sites.description, observed),
        has_gateways: sites.description.gateway.is_some(),
        ..PairRecord::default()
    };
    for (site, cluster) in &observed.clusters {
        let known = cluster.pair.clone().unwrap_or_default();
        if known.generation == record.generation && known.namespaces == record.namespaces {
            continue;
        }
        // First, because a cluster must never know a generation that the directory has lost.
        directory.save()?;
        let request = RecordPairRequest {
            record: Some(record.clone()),
            replaces: known.generation,
        };
        let recorded = async {
            let server = sites.connect(site).await?;
            match server.failover().record_pair(request).await {
                // It runs a release before 0.7.0.
                Err(status) if status.code() == Code::Unimplemented => Ok(()),
                result => result
                    .map(drop)
                    .with_context(|| server.cannot("record the pair's generation")),
            }
        };
        limited(recorded).await?;
    }
    Ok(())
}

fn namespaces(description: &Description, observed: &Observed) -> Vec<DescribedNamespace> {
    let described = description.namespaces.iter().map(|namespace| {
        let protection = if plan::is_judged(description, observed, &namespace.name) {
            expected(description, namespace)
        } else {
            Protection::Unspecified
        };
        DescribedNamespace {
            name: namespace.name.clone(),
            protection: protection.into(),
            retention: namespace.retention.map(duration_to_proto),
            backup_retention: namespace.backup_retention.map(duration_to_proto),
        }
    });
    described.collect()
}
