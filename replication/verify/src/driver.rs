//! Makes the calls of a [`Verifier`], and gives it their responses. Every comparison of replicas runs
//! through [`Driver::execute`], for the standing verification and for commands alike.

use cluster_rpc::ReplicationClient;
use futures::{StreamExt, stream};
use namespaces::Namespace;
use replication_peer::remotes::Remotes;
use tokio::time::Instant;

use crate::{
    error::{ComparisonError, here},
    replicas::Replicas,
    scan,
    verifier::{Call, Comparison, Due, Priority, Rechecked, Response, Runs, Verifier},
};

/// Calls that are in flight concurrently. Each is for one namespace, and reaches all history hosts.
const CONCURRENCY: usize = 8;

pub(crate) struct Driver {
    pub shards: ReplicationClient,
    pub remotes: Remotes,
    pub verifier: Verifier,
}

impl Driver {
    /// Makes the calls, and those that follow from their responses. Returns the first error.
    ///
    /// The verifier gets the failures too, and keeps their runs pending. If the future is dropped, it
    /// does not learn of some runs, and must be dropped as well.
    pub async fn execute(&mut self, mut calls: Vec<Call>) -> Result<(), ComparisonError> {
        let mut first_error = None;
        while !calls.is_empty() {
            let in_flight = Vec::from_iter(calls.drain(..).map(|call| self.call(call)));
            let responses: Vec<_> = stream::iter(in_flight)
                .buffered(CONCURRENCY)
                .collect()
                .await;
            for response in responses {
                first_error = first_error.or_else(|| error_of(&response));
                calls.extend(self.verifier.record(response, Instant::now()));
            }
        }
        first_error.map_or(Ok(()), Err)
    }

    pub fn replicas(&self, namespace: &Namespace) -> Replicas {
        let (shards, remotes) = (self.shards.clone(), self.remotes.clone());
        Replicas::new(shards, remotes, namespace, self.verifier.cluster.clone())
    }

    async fn call(&self, call: Call) -> Response {
        match call {
            Call::List(page) => {
                let listed = scan::list(&self.shards, &page.scan, page.per_host).await;
                Response::Listed(page, listed)
            }
            Call::Compare(comparison) => {
                let Comparison {
                    namespace,
                    priority,
                    ..
                } = &comparison;
                let replicas = self.comparing(namespace, *priority);
                let compared = match &comparison.runs {
                    Runs::Keys(keys) => replicas.compare_keys(keys, comparison.is_scrub()).await,
                    Runs::States(states) => replicas.compare_states(states.clone()).await,
                };
                Response::Compared(comparison, compared)
            }
            Call::Recheck(namespace, due) => {
                let rechecked = self.recheck(&namespace, due).await;
                Response::Rechecked(namespace.id.clone(), rechecked)
            }
        }
    }

    async fn recheck(&self, namespace: &Namespace, due: Due) -> Result<Rechecked, ComparisonError> {
        let mode = self.verifier.mode;
        let replicas = self.comparing(namespace, mode.priority());
        // The earlier states come first: a run that is deleted in between is then gone, not missing.
        let earlier = replicas.compare_states(due.sighted).await?;
        let mut present = replicas.compare_keys(&due.plain, false).await?;
        let replicas = self.comparing(namespace, mode.bulk_priority());
        present.extend(replicas.compare_keys(&due.scrubbed, true).await?);
        Ok(Rechecked { earlier, present })
    }

    fn comparing(&self, namespace: &Namespace, priority: Priority) -> Replicas {
        let replicas = self.replicas(namespace).resting_on(&self.verifier.basis);
        match priority {
            Priority::Foreground => replicas,
            Priority::Background => replicas.in_background(),
        }
    }
}

fn error_of(response: &Response) -> Option<ComparisonError> {
    match response {
        Response::Listed(_, listed) => {
            (listed.failure.as_ref()).map(|failure| here(failure.shard_id, &failure.status))
        }
        Response::Compared(_, result) => result.as_ref().err().cloned(),
        Response::Rechecked(_, result) => result.as_ref().err().cloned(),
    }
}
