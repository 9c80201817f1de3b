//! Lists that differ between clusters: a search attribute that only one knows yet, and an index that is lost.

use std::{collections::BTreeSet, time::Duration};

use anyhow::Context;
use proto_messages::temporal::api::{
    common::v1::SearchAttributes, workflowservice::v1::StartWorkflowExecutionRequest,
};
use scenarios_load::script::{Script, payloads};
use tokio::time::Instant;
use tonic::Status;

use super::{Done, Hands};
use crate::{
    check::RunKey,
    oracle::Op,
    reading,
    workload::{Side, start_as, start_request},
    world::{self, only_simulated},
};

/// How many workflows get a new attribute.
const WORKFLOWS: usize = 4;
/// What they give it, as JSON and in a list filter.
const VALUE: &str = "\"set\"";
/// How long it may take until a new attribute can be used.
const PATIENCE: Duration = Duration::from_secs(30);
/// Pause between two attempts or looks.
const AGAIN_AFTER: Duration = Duration::from_millis(250);

impl Hands<'_> {
    /// Adds a keyword, and starts workflows that have it.
    pub(super) async fn add_attribute(&self, cluster: &str, name: &str) -> anyhow::Result<()> {
        let client = &self.side(cluster)?.client;
        world::add_keyword(client.connections(), name).await?;
        let values = payloads(VALUE.into()).payloads.into_iter();
        let attributes = SearchAttributes {
            indexed_fields: values.map(|value| (name.to_owned(), value)).collect(),
        };
        let begun = Instant::now();
        for nth in 0..WORKFLOWS {
            let id = format!("{}{nth}", prefix(name));
            let request = StartWorkflowExecutionRequest {
                search_attributes: Some(attributes.clone()),
                ..start_request(client, &id, &Script::default().input(0))
            };
            let run = loop {
                match start_as(client, request.clone()).await {
                    Err(_) if begun.elapsed() < PATIENCE => tokio::time::sleep(AGAIN_AFTER).await,
                    ended => break ended.with_context(|| format!("cannot start workflow {id}"))?,
                }
            };
            self.oracle
                .record(cluster, Op::Start, &id, &run, begun.elapsed(), Ok(()));
        }
        Ok(())
    }

    /// Every cluster lists and counts by the attribute the runs that were started with it, and no others.
    pub(super) async fn expect_attribute(&self, name: &str, within: Duration) -> Done {
        let mut wanted = reading::runs_of(&self.oracle.calls());
        wanted.retain(|(id, _)| id.starts_with(&prefix(name)));
        if wanted.is_empty() {
            return Done::Expected(
                false,
                format!("no earlier step has added search attribute {name}"),
            );
        }
        let filter = format!("{name} = {VALUE}");
        let begun = Instant::now();
        for side in self.sides {
            while let Err(status) = finds(side, &filter, &wanted).await {
                if begun.elapsed() > within {
                    return Done::Expected(
                        false,
                        format!("{}: {}", side.cluster, status.message()),
                    );
                }
                tokio::time::sleep(AGAIN_AFTER).await;
            }
        }
        let text = format!("every cluster finds the {} runs by {name}", wanted.len());
        Done::Expected(true, text)
    }

    /// Ends a cluster and starts it with an empty store for its lists.
    pub(super) async fn lose_lists(&mut self, cluster: &str) -> anyhow::Result<()> {
        let world = self.world.cluster_mut(cluster)?;
        let disk = world.disk().cloned();
        let disk = disk.ok_or_else(|| only_simulated("losing the visibility index"))?;
        world.kill(None, None).await;
        disk.lose_lists();
        world.start()?;
        world.wait_ready().await
    }
}

fn prefix(attribute: &str) -> String {
    format!("with-{attribute}-")
}

async fn finds(side: &Side, filter: &str, wanted: &BTreeSet<RunKey>) -> Result<(), Status> {
    let listed = reading::listed(side, filter).await?;
    let counted = reading::counted(side, filter).await?;
    match listed == *wanted && usize::try_from(counted) == Ok(wanted.len()) {
        true => Ok(()),
        false => Err(Status::not_found(format!(
            "{filter} counts {counted} and lists {listed:?}, expected {wanted:?}"
        ))),
    }
}
