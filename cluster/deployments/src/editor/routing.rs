//! Changes the current version, the ramp and the manager of a deployment.
//!
//! A caller that repeats its own last change succeeds even with a stale conflict token, so retries
//! are safe. An empty build ID means unversioned workers.

use super::Editor;
use crate::{error::Error, version, view::DeploymentView};

/// The author of a change.
#[derive(Clone, Copy, Debug, Default)]
pub struct Caller<'a> {
    /// Must equal the deployment's manager identity, if it has one.
    pub identity: &'a str,
    /// The token that the caller read. Empty skips the check.
    pub conflict_token: &'a [u8],
}

impl Editor {
    /// Sets the current version. If that version was ramping, the ramp ends.
    pub fn set_current(
        &mut self,
        name: &str,
        build_id: &str,
        caller: Caller<'_>,
    ) -> Result<(), Error> {
        let found = self.get(name)?;
        let previous = found.state.current_build_id.clone();
        if previous == build_id && found.state.last_modifier == caller.identity {
            self.confirm(name);
            return Ok(());
        }
        check_change(found, build_id, caller)?;
        let now = self.now.time;
        let state = self.state_mut(name);
        state.last_modifier = caller.identity.to_owned();
        if previous == build_id {
            return Ok(());
        }
        state.current_build_id = build_id.to_owned();
        state.current_changed_time = now;
        state.revision = state.revision.saturating_add(1);
        if state.ramping_build_id == build_id && is_ramp(build_id, state.ramp_percentage) {
            state.ramping_build_id.clear();
            state.ramp_percentage = 0.0;
            state.ramping_changed_time = now;
            state.percentage_changed_time = now;
        }
        self.move_traffic(name, &previous, build_id);
        if !build_id.is_empty() {
            self.version_state_mut(&version::new(name, build_id))
                .last_current_time = now;
        }
        Ok(())
    }

    /// Sets the ramp. An empty build ID with 0 percent removes it.
    pub fn set_ramp(
        &mut self,
        name: &str,
        build_id: &str,
        percentage: f32,
        caller: Caller<'_>,
    ) -> Result<(), Error> {
        let found = self.get(name)?;
        let previous = found.state.ramping_build_id.clone();
        let is_same = previous == build_id && found.state.ramp_percentage == percentage;
        if is_same && found.state.last_modifier == caller.identity {
            self.confirm(name);
            return Ok(());
        }
        check_change(found, build_id, caller)?;
        if found.state.current_build_id == build_id && is_ramp(build_id, percentage) {
            return Err(Error::Precondition(format!(
                "requested ramping version {} is already current",
                version::legacy_id(found.current().as_ref())
            )));
        }
        let now = self.now.time;
        let state = self.state_mut(name);
        state.last_modifier = caller.identity.to_owned();
        if is_same {
            return Ok(());
        }
        if previous != build_id
            || is_ramp(&previous, state.ramp_percentage) != is_ramp(build_id, percentage)
        {
            state.ramping_changed_time = now;
        }
        state.ramping_build_id = build_id.to_owned();
        state.ramp_percentage = percentage;
        state.percentage_changed_time = now;
        state.revision = state.revision.saturating_add(1);
        self.move_traffic(name, &previous, build_id);
        Ok(())
    }

    /// Sets the only identity that may change the deployment. Empty allows every identity.
    pub fn set_manager(
        &mut self,
        name: &str,
        manager: &str,
        caller: Caller<'_>,
    ) -> Result<(), Error> {
        let found = self.get(name)?;
        if found.state.manager == manager && found.state.last_modifier == caller.identity {
            self.confirm(name);
            return Ok(());
        }
        check_token(found, caller)?;
        let state = self.state_mut(name);
        state.manager = manager.to_owned();
        state.last_modifier = caller.identity.to_owned();
        Ok(())
    }

    /// Makes a repeated request win against changes that the previous active cluster has not
    /// replicated yet. Within one failover version it changes nothing, not even the conflict token.
    fn confirm(&mut self, name: &str) {
        let stamp = self.get(name).ok().and_then(|found| found.state.stamp);
        if stamp.is_some_and(|stamp| stamp.failover_version < self.now.failover_version) {
            self.state_mut(name);
        }
    }

    /// Updates the times of the version that loses traffic and of the version that gains it.
    fn move_traffic(&mut self, name: &str, from: &str, to: &str) {
        let now = self.now.time;
        for build_id in [from, to].into_iter().filter(|id| !id.is_empty()) {
            let state = self.version_state_mut(&version::new(name, build_id));
            state.routing_changed_time = now;
            // The activated version drains too, if a merge takes its traffic away.
            state.drained = false;
            state.drainage_changed_time = now;
            if build_id != to {
                state.last_deactivation_time = now;
            } else if state.first_activation_time == 0 {
                state.first_activation_time = now;
            }
        }
    }
}

fn is_ramp(build_id: &str, percentage: f32) -> bool {
    !build_id.is_empty() || 0.0 < percentage
}

fn check_change(
    deployment: DeploymentView<'_>,
    build_id: &str,
    caller: Caller<'_>,
) -> Result<(), Error> {
    check_token(deployment, caller)?;
    if !build_id.is_empty() {
        deployment.version(build_id)?;
    }
    check_manager(deployment, caller.identity)
}

fn check_token(deployment: DeploymentView<'_>, caller: Caller<'_>) -> Result<(), Error> {
    if caller.conflict_token.is_empty() || caller.conflict_token == deployment.conflict_token() {
        return Ok(());
    }
    Err(Error::Precondition("conflict token mismatch".into()))
}

pub(super) fn check_manager(deployment: DeploymentView<'_>, identity: &str) -> Result<(), Error> {
    let manager = &deployment.state.manager;
    if manager.is_empty() || manager == identity {
        return Ok(());
    }
    Err(Error::Precondition(format!(
        "ManagerIdentity '{manager}' is set and does not match user identity '{identity}'; to proceed, set your own \
         identity as the ManagerIdentity, remove the ManagerIdentity, or wait for the other client to do so"
    )))
}
