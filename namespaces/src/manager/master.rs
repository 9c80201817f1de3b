//! The master cluster, which alone registers global namespaces and so keeps their names unique.

use super::Manager;
use crate::{error::Refusal, rules::NOT_MASTER};

impl Manager {
    pub(super) fn is_master(&self) -> bool {
        self.0.options.master_cluster == self.0.clusters.current_name()
    }

    /// Adds the remedy to Temporal's error for a request that only the master cluster serves.
    pub(super) fn with_master_remedy(&self, refusal: Refusal) -> Refusal {
        let (master, here) = (
            &self.0.options.master_cluster,
            self.0.clusters.current_name(),
        );
        match refusal {
            Refusal::Invalid(text) if text == NOT_MASTER => Refusal::Invalid(format!(
                "{text} Send the request to cluster {master}. If {master} is down, set \
                 clusterMetadata.masterClusterName to {here} and restart the frontends of {here}. \
                 Make the same change in {master} before you start it again."
            )),
            refusal => refusal,
        }
    }
}
