//! Deletes the records of Worker Deployments that later writes have replaced.

use std::{collections::BTreeMap, time::Duration};

use crate::WorkerDeps;

const SWEEP_EVERY: Duration = Duration::from_secs(60);

/// Runs until dropped. Skips the namespaces whose deployments are unchanged since their last sweep.
pub(crate) async fn run(deps: WorkerDeps) {
    let mut swept = BTreeMap::new();
    loop {
        tokio::time::sleep(SWEEP_EVERY).await;
        let mut before = std::mem::take(&mut swept);
        for namespace in deps.registry.all() {
            let (id, records) = (&namespace.id, &namespace.deployment_records);
            if records.is_empty() || !deps.owns(&format!("deployment-sweep/{id}")) {
                continue;
            }
            if before.remove(id).as_ref() != Some(records)
                && let Err(error) = deps.manager.sweep_deployment_records(id).await
            {
                tracing::warn!(namespace = %namespace.name, %error,
                    "cannot delete the replaced records of Worker Deployments; retrying");
                continue;
            }
            swept.insert(id.clone(), records.clone());
        }
    }
}
