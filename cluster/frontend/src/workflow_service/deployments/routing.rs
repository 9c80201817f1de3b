//! Sets the current version, the ramping version and the manager of a deployment.

#![expect(deprecated, reason = "older clients use the string fields")]

use bytes::Bytes;
use cluster_deployments::{Caller, Error, version};
use cluster_rpc::status;
use proto_messages::temporal::api::{
    deployment::v1::RoutingConfig,
    workflowservice::v1::{set_worker_deployment_manager_request::NewManagerIdentity, *},
};
use tonic::Status;

use super::{lifecycle::Surplus, store, task_queues};
use crate::{
    edge::{Call, Serve},
    frontend::Host,
    limits::Limits,
    validate,
};

/// A request to send traffic to a version.
struct RoutingChange<'a> {
    name: &'a str,
    /// Empty for unversioned workers.
    build_id: String,
    /// The percentage to ramp; `None` sets the current version.
    ramp: Option<f32>,
    caller: Caller<'a>,
    allow_no_pollers: bool,
    ignore_missing_task_queues: bool,
}

/// What a change of the routing returns. The call's receipt keeps it.
#[derive(prost::Message)]
struct Rerouted {
    #[prost(message, optional, tag = "1")]
    previous: Option<RoutingConfig>,
    #[prost(bytes = "bytes", tag = "2")]
    conflict_token: Bytes,
}

impl RoutingChange<'_> {
    /// Returns the previous routing and the new conflict token.
    async fn apply(&self, host: &Host, call: &Call) -> Result<(RoutingConfig, Bytes), Status> {
        let Self { name, caller, .. } = *self;
        validate::length(
            "Identity",
            caller.identity,
            host.limits(call.namespace.name.as_str()),
        )?;
        let (target, is_versioned) = (
            version::new(name, &self.build_id),
            !self.build_id.is_empty(),
        );
        let is_missing_queues = is_versioned
            && !self.ignore_missing_task_queues
            && task_queues::is_missing_active(host, call, &store::read(host, call).await?, &target)
                .await?;
        let surplus = match is_versioned && self.allow_no_pollers {
            true => Surplus::find(host, call, &target).await?,
            false => Surplus::default(),
        };
        let rerouted = store::edit(host, call, |editor| {
            surplus.delete(editor)?;
            match (self.allow_no_pollers, is_versioned) {
                (true, true) => editor.ensure_version(&target)?,
                (true, false) => editor.ensure(name, caller.identity)?,
                (false, _) => {}
            }
            let previous = editor.get(name)?.routing_config();
            let (role, holder) = match self.ramp {
                None => {
                    editor.set_current(name, &self.build_id, caller)?;
                    ("current", &previous.current_deployment_version)
                }
                Some(percentage) => {
                    editor.set_ramp(name, &self.build_id, percentage, caller)?;
                    ("ramping", &previous.ramping_deployment_version)
                }
            };
            if is_missing_queues && holder.as_ref() != Some(&target) {
                return Err(missing_task_queues(role, &version::id(&target)));
            }
            Ok(Rerouted {
                previous: Some(previous),
                conflict_token: editor.get(name)?.conflict_token().into(),
            })
        });
        let rerouted = rerouted.await?;
        Ok((
            rerouted.previous.unwrap_or_default(),
            rerouted.conflict_token,
        ))
    }
}

impl Serve for SetWorkerDeploymentCurrentVersionRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<Self::Answer, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        let change = RoutingChange {
            name: &self.deployment_name,
            build_id: build_id(&self.deployment_name, &self.build_id, &self.version, limits)?,
            ramp: None,
            caller: Caller {
                identity: &self.identity,
                conflict_token: &self.conflict_token,
            },
            allow_no_pollers: self.allow_no_pollers,
            ignore_missing_task_queues: self.ignore_missing_task_queues,
        };
        let (previous, conflict_token) = change.apply(host, call).await?;
        Ok(SetWorkerDeploymentCurrentVersionResponse {
            conflict_token,
            previous_version: previous.current_version,
            previous_deployment_version: previous.current_deployment_version,
        })
    }
}

impl Serve for SetWorkerDeploymentRampingVersionRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<Self::Answer, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        if !(0.0..=100.0).contains(&self.percentage) {
            return Err(status::invalid_argument(
                "Percentage must be between 0 and 100 (inclusive)",
            ));
        }
        let change = RoutingChange {
            name: &self.deployment_name,
            build_id: build_id(&self.deployment_name, &self.build_id, &self.version, limits)?,
            ramp: Some(self.percentage),
            caller: Caller {
                identity: &self.identity,
                conflict_token: &self.conflict_token,
            },
            allow_no_pollers: self.allow_no_pollers,
            ignore_missing_task_queues: self.ignore_missing_task_queues,
        };
        let (previous, conflict_token) = change.apply(host, call).await?;
        Ok(SetWorkerDeploymentRampingVersionResponse {
            conflict_token,
            previous_version: previous.ramping_version,
            previous_deployment_version: previous.ramping_deployment_version,
            previous_percentage: previous.ramping_version_percentage,
        })
    }
}

impl Serve for SetWorkerDeploymentManagerRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<Self::Answer, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        let (name, identity) = (&self.deployment_name, self.identity.as_str());
        if identity.is_empty() {
            return Err(status::invalid_argument("Identity is required"));
        }
        let manager = match &self.new_manager_identity {
            Some(NewManagerIdentity::ManagerIdentity(manager)) => manager,
            Some(NewManagerIdentity::Self_(true)) => identity,
            _ => "",
        };
        validate::deployment_name(name, limits)?;
        validate::length("Identity", identity, limits)?;
        validate::length("ManagerIdentity", manager, limits)?;
        let caller = Caller {
            identity,
            conflict_token: &self.conflict_token,
        };
        store::edit(host, call, |editor| {
            let previous_manager_identity = editor.get(name)?.state.manager.clone();
            editor.set_manager(name, manager, caller)?;
            Ok(SetWorkerDeploymentManagerResponse {
                conflict_token: editor.get(name)?.conflict_token().into(),
                previous_manager_identity,
            })
        })
        .await
    }
}

/// Returns the requested build ID. As in Temporal, the deprecated field takes precedence.
fn build_id(name: &str, given: &str, legacy: &str, limits: Limits<'_>) -> Result<String, Status> {
    validate::deployment_name(name, limits)?;
    let target = match (legacy, given) {
        (version::UNVERSIONED, _) | ("", "") => return Ok(String::new()),
        ("", _) => version::new(name, given),
        _ => validate::requested_version(None, legacy, limits)?,
    };
    validate::deployment_version(&target, limits)?;
    if target.deployment_name != name {
        return Err(status::invalid_argument(format!(
            "invalid version string '{legacy}' does not match deployment name '{name}'"
        )));
    }
    Ok(target.build_id)
}

fn missing_task_queues(role: &str, id: &str) -> Error {
    Error::Precondition(format!(
        "proposed {role} version '{id}' is missing active task queues from the current version; \
         these would become unversioned if it is set as the {role} version"
    ))
}
