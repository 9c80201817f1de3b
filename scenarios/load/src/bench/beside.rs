//! What some workloads need beside starts: namespaces, schedules and lists.

use std::{sync::Arc, time::Duration};

use anyhow::Context;
use futures::{StreamExt, TryStreamExt, stream};
use proto_messages::temporal::api::common::v1::Payloads;

use super::BenchArgs;
use crate::{
    client::Client,
    measure::{Recorder, Timed},
};

/// Calls at once while a workload is set up.
const AT_ONCE: usize = 16;

/// A client for each task queue of W11, in namespaces that exist.
pub(super) async fn breadth(args: &BenchArgs, like: &Client) -> anyhow::Result<Vec<Client>> {
    let client = |n| {
        let namespace = format!("{}-{}", args.namespace, n % args.namespaces);
        Client::new(
            like.connections().clone(),
            &namespace,
            &format!("{}-{n}", like.queue()),
        )
    };
    let clients: Vec<_> = (0..args.queues).map(client).collect();
    for client in clients.iter().take(args.namespaces) {
        let registered = client.register_namespace().await;
        registered.with_context(|| format!("cannot register namespace {}", client.namespace()))?;
    }
    Ok(clients)
}

/// Creates the schedules of W8, with their moments spread evenly.
pub(super) async fn create_schedules(
    args: &BenchArgs,
    client: &Client,
    input: &Payloads,
) -> anyhow::Result<()> {
    let create = async |n| {
        let phase = Duration::from_secs((args.every / args.schedules * n).as_secs());
        client
            .create_schedule(&schedule_id(client, n), input, args.every, phase)
            .await
    };
    let all = stream::iter(0..args.schedules).map(create);
    all.buffer_unordered(AT_ONCE)
        .try_collect()
        .await
        .context("cannot create a schedule")
}

/// Deletes those of them that there are, as they would go on for ever.
pub(super) async fn delete_schedules(args: &BenchArgs, client: &Client) -> anyhow::Result<()> {
    let delete = async |n| match client.delete_schedule(&schedule_id(client, n)).await {
        Err(status) if status.code() != tonic::Code::NotFound => Err(status),
        _ => Ok(()),
    };
    let all = stream::iter(0..args.schedules).map(delete);
    let deleted = all.buffer_unordered(AT_ONCE).try_collect().await;
    deleted.with_context(|| {
        format!(
            "cannot delete the schedules whose IDs begin with {}",
            client.queue()
        )
    })
}

fn schedule_id(client: &Client, n: u32) -> String {
    format!("{}-{n}", client.queue())
}

/// Lists by one filter after the other until it is dropped; ends at once without filters.
pub(super) async fn list(
    filters: Vec<String>,
    per_second: u32,
    client: Client,
    recorder: Arc<Recorder>,
) {
    let mut turns = tokio::time::interval(Duration::from_secs(1) / per_second);
    for filter in filters.iter().cycle() {
        let intended = turns.tick().await;
        match client.first_page(filter).await {
            Ok(_) => recorder.time(Timed::ListRpc, intended.elapsed()),
            Err(status) => recorder.failed("ListWorkflowExecutions", status.code()),
        }
    }
}
