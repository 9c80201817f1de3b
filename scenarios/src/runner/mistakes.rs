//! Makes mistakes at the end of a drill with a backup, and undoes them with both kinds of restore.

mod copy;
mod hand;
mod in_place;

use super::Course;
use crate::{
    check::{Case, Checker, Judgement},
    world::backup,
};

impl Course<'_> {
    pub(super) async fn check_mistakes(&mut self, case: &Case) {
        let (copy, in_place) = match backup::until_current(&self.sides).await {
            Ok(active) => {
                let is_replica =
                    |cluster: &str| case.clusters.iter().any(|it| it.cluster == cluster);
                let replicas =
                    Vec::from_iter(self.sides.iter().filter(|it| is_replica(&it.cluster)));
                (
                    Box::pin(copy::check(active, &self.chance)).await,
                    Box::pin(in_place::check(active, &replicas, &self.chance)).await,
                )
            }
            Err(error) => (Ok(()), Err(error)),
        };
        for (rule, result) in [
            (
                "a restored copy affects no run outside it, and repeats no close",
                copy,
            ),
            (
                "a restore into the namespace continues a parent with its child",
                in_place,
            ),
        ] {
            let faults = Vec::from_iter(result.err().map(|error| format!("{error:#}")));
            let good = "as expected".to_owned();
            let judgement = Judgement::of(Checker::Backups, rule, faults, good, "it went wrong");
            self.judgements.push(judgement);
        }
    }
}
