//! The records of plans, and the index of those that may need a coordinator.

use std::{sync::Arc, time::Duration};

use proto_failover::meridian::failover::v1::Plan;
use proto_ids::Timestamp;
use schema_store::{StoreError, record::RecordStore};
use tokio::sync::Notify;

use super::schedule;
use crate::{error::FailoverError, records::Records};

/// An index entry is written before the plan changes, so it is kept for longer than that can take.
const INDEX_AGE_MIN: Duration = Duration::from_secs(120);
const ACTIVE_PLANS_MAX: usize = 1_000;

/// The plans of this cluster. Cheap to clone.
#[derive(Clone)]
pub struct PlanStore {
    plans: Records<Plan>,
    /// When each plan was last activated, in nanoseconds.
    active: Records<i64>,
    /// Wakes this process's coordinator before its next poll.
    pub(super) activated: Arc<Notify>,
}

impl PlanStore {
    /// Keeps the plans in `store`.
    pub fn new(store: Arc<dyn RecordStore>) -> Self {
        Self {
            plans: Records::new(store.clone(), "failover-plans"),
            active: Records::new(store, "failover-active-plans"),
            activated: Arc::default(),
        }
    }

    pub(crate) async fn get(&self, name: &str) -> Result<Plan, FailoverError> {
        let stored = self.plans.get(key(name)?).await?;
        stored.ok_or_else(|| FailoverError::PlanNotFound(name.to_owned()))
    }

    pub(crate) async fn list(&self, after: &str, limit: usize) -> Result<Vec<Plan>, FailoverError> {
        let after = Some(key(after)?).filter(|name| !name.is_empty());
        let page = self.plans.list("", after, limit).await?;
        Ok(page.into_iter().map(|(_, plan)| plan).collect())
    }

    /// Stores `plan` unless its name is taken. Returns the plan that has the name.
    pub(super) async fn insert(&self, plan: Plan) -> Result<Plan, StoreError> {
        self.plans.get_or_insert(&plan.name.clone(), plan).await
    }

    /// Applies `change`, which may be called again after it has taken effect.
    pub(super) async fn update(
        &self,
        name: &str,
        change: impl Fn(&mut Plan) -> Result<(), FailoverError>,
    ) -> Result<Plan, FailoverError> {
        let updated = self.plans.update(key(name)?, |plan| {
            change(plan).map(|()| schedule::count(plan))
        });
        let updated = updated.await?;
        updated.ok_or_else(|| FailoverError::PlanNotFound(name.to_owned()))?
    }

    /// Deletes a plan, unless it has changed since it was read.
    pub(crate) async fn delete(&self, plan: &Plan) -> Result<(), StoreError> {
        self.plans.delete_if(&plan.name, plan).await
    }

    /// Must precede every change that gives the coordinator work.
    pub(super) async fn activate(&self, name: &str, now: Timestamp) -> Result<(), StoreError> {
        self.active.put(name, &now.nanos()).await
    }

    /// Returns the names of the active plans.
    pub(super) async fn active(&self) -> Result<Vec<String>, StoreError> {
        let index = self.active.list("", None, ACTIVE_PLANS_MAX).await?;
        Ok(index.into_iter().map(|(name, _)| name).collect())
    }

    /// Returns when an active plan was last activated.
    pub(super) async fn activation(&self, name: &str) -> Result<Option<i64>, StoreError> {
        self.active.get(name).await
    }

    /// Removes an idle plan from the index, unless it was activated recently or again.
    pub(super) async fn deactivate(
        &self,
        name: &str,
        activated: i64,
        now: Timestamp,
    ) -> Result<(), StoreError> {
        match INDEX_AGE_MIN < now.since(Timestamp::from_nanos(activated)) {
            true => self.active.delete_if(name, &activated).await,
            false => Ok(()),
        }
    }
}

/// Rejects text that not every database can look up.
fn key(name: &str) -> Result<&str, FailoverError> {
    match name.len() <= 255 && !name.contains('\0') {
        true => Ok(name),
        false => Err(FailoverError::Invalid(
            "the plan name is invalid; see `meridian plan list`".into(),
        )),
    }
}
