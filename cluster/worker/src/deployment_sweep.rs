//! Deletes the records of Worker Deployments that later writes have replaced.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cluster_jobs::{Job, Next, Run};
use namespaces::{Manager, Namespace, Registry};
use proto_ids::NamespaceId;

use crate::WorkerDeps;

const SWEEP_EVERY: Duration = Duration::from_secs(60);

pub(crate) struct DeploymentSweep {
    registry: Registry,
    manager: Manager,
    /// The namespaces that need no sweep until their deployments change.
    swept: BTreeMap<NamespaceId, Arc<Namespace>>,
}

impl DeploymentSweep {
    pub fn new(deps: &WorkerDeps) -> Self {
        Self {
            registry: deps.registry.clone(),
            manager: deps.manager.clone(),
            swept: BTreeMap::new(),
        }
    }
}

impl Job for DeploymentSweep {
    const NAME: &'static str = "deployment-sweep";

    fn first_run(&self) -> Next {
        Next::After(SWEEP_EVERY)
    }

    async fn run(&mut self, run: &Run) -> Next {
        let before = std::mem::take(&mut self.swept);
        for namespace in self.registry.all() {
            let id = &namespace.id;
            let records = &namespace.deployment_records;
            if records.is_empty() || !run.owns(&format!("deployment-sweep/{id}")) {
                continue;
            }
            let is_swept = before
                .get(id)
                .is_some_and(|known| known.deployment_records == *records);
            if !is_swept && let Err(error) = self.manager.sweep_deployment_records(id).await {
                tracing::warn!(namespace = %namespace.name, %error,
                    "cannot delete the replaced records of Worker Deployments; retrying");
                run.failed(error);
                continue;
            }
            self.swept.insert(id.clone(), namespace);
        }
        Next::After(SWEEP_EVERY)
    }
}
