//! Finds out whether the gateway, and so its workers, are in another region than a cluster. Pure.

use std::time::Duration;

use cluster_rpc::channel::Address;

use super::{Routes, Target};

/// A cluster is distant if another one is nearer by this much. Zones of one region differ by less.
const DISTANT_BY: Duration = Duration::from_millis(5);

impl Routes {
    pub(crate) fn record_round_trip(&mut self, address: &Address, round_trip: Duration) {
        for frontend in self
            .frontends
            .iter_mut()
            .filter(|it| it.address == *address)
        {
            let shortest = frontend.round_trip.get_or_insert(round_trip);
            *shortest = round_trip.min(*shortest);
        }
    }

    /// A frontend that is down still counts, because the gateway has not moved.
    pub(crate) fn is_distant(&self, target: &Target) -> bool {
        let measured = self.frontends.iter().filter_map(|frontend| {
            Some((&frontend.report.as_ref()?.cluster, frontend.round_trip?))
        });
        let nearest = measured.clone().map(|(_, round_trip)| round_trip).min();
        let own = measured.filter(|(cluster, _)| **cluster == target.cluster);
        let own = own.map(|(_, round_trip)| round_trip).min();
        (own.zip(nearest)).is_some_and(|(own, nearest)| nearest + DISTANT_BY <= own)
    }
}
