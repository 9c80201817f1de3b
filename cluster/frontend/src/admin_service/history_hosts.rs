//! History hosts one by one: what each holds, and whether enough of them are healthy.

use std::time::Duration;

use cluster_membership::{Member, Role};
use cluster_rpc::status;
use futures::future::join_all;
use proto_messages::temporal::server::api::{
    enums::v1::HealthState,
    health::v1::{HealthCheck, HostHealthDetail, ServiceHealthDetail},
};
use proto_replication::temporal::server::api::adminservice::v1::{
    DeepHealthCheckRequest, DeepHealthCheckResponse, DescribeHistoryHostRequest,
    DescribeHistoryHostResponse,
};
use tonic::Status;

use crate::{edge::ServeHere, frontend::Host, limits, validate};

/// How long a host is waited for: longer than it waits for its store, so that it can tell of that.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// So many hosts may decline whatever their share is: a restart of one moves shards on another.
const DECLINING_ALWAYS_ALLOWED: f64 = 2.0;

impl ServeHere for DescribeHistoryHostRequest {
    async fn serve(self, host: &Host) -> Result<DescribeHistoryHostResponse, Status> {
        let hosts = &host.history_hosts;
        let execution = self.workflow_execution.as_ref();
        let execution = execution.filter(|_| !self.namespace.is_empty());
        let shard_id = match (self.shard_id, execution, self.host_address.as_str()) {
            (shard_id, None, "") if shard_id != 0 => shard_id,
            (0, Some(execution), "") => {
                let namespace = host.namespace_named(&self.namespace).await?;
                validate::execution(Some(execution), host.limits(&self.namespace))?;
                let shard = hosts.shard_of(namespace.id.as_str(), &execution.workflow_id);
                shard.get()
            }
            // Members alone: a caller must not make the frontend connect to whatever it names.
            (0, None, wanted) if !wanted.is_empty() => {
                let ring = host.membership.ring(Role::History);
                let member = ring.members().find(|member| address(member) == wanted);
                let member = member.ok_or_else(|| {
                    status::not_found(format!("no history host has the address {wanted}"))
                })?;
                return hosts.describe_member(member).await;
            }
            _ => {
                return Err(status::invalid_argument(
                    "must provide one and only one: shard id or namespace & workflow id or host address",
                ));
            }
        };
        let by_shard = Self {
            shard_id,
            ..Self::default()
        };
        hosts.describe_history_host(by_shard).await
    }
}

impl ServeHere for DeepHealthCheckRequest {
    async fn serve(self, host: &Host) -> Result<DeepHealthCheckResponse, Status> {
        let ring = host.membership.ring(Role::History);
        let asked: Vec<_> = ring.members().map(|member| health(host, member)).collect();
        let hosts = join_all(asked).await;
        let states: Vec<_> = hosts.iter().map(HostHealthDetail::state).collect();
        let allowed = Shares {
            failed: host.settings.get(&limits::HOSTS_FAILED),
            declined: host.settings.get(&limits::HOSTS_DECLINED),
        };
        let state = allowed.judge(&states).into();
        let message = match hosts.is_empty() {
            true => "no available hosts in membership",
            false => "",
        };
        Ok(DeepHealthCheckResponse {
            state,
            services: vec![ServiceHealthDetail {
                service: "history".to_owned(),
                state,
                hosts,
                message: message.to_owned(),
            }],
        })
    }
}

/// The shares of hosts that may be unwell in a cluster that serves.
struct Shares {
    /// Those that do not serve, for whatever reason.
    failed: f64,
    /// Those that say so themselves.
    declined: f64,
}

impl Shares {
    fn judge(&self, hosts: &[HealthState]) -> HealthState {
        let count = |state| hosts.iter().filter(|host| **host == state).count() as f64;
        let all = hosts.len() as f64;
        if count(HealthState::DeclinedServing) > DECLINING_ALWAYS_ALLOWED.max(self.declined * all) {
            HealthState::DeclinedServing
        } else if hosts.is_empty() || all - count(HealthState::Serving) > self.failed * all {
            HealthState::NotServing
        } else {
            HealthState::Serving
        }
    }
}

fn address(member: &Member) -> String {
    let at = member.rpc(Role::History);
    at.map(|at| at.to_string()).unwrap_or_default()
}

/// What a member says of itself, or why it says nothing.
async fn health(host: &Host, member: &Member) -> HostHealthDetail {
    let asked = tokio::time::timeout(ANSWER_WITHIN, host.history_hosts.check_member(member));
    let told = match asked.await {
        Ok(Ok(answer)) => {
            let mut hosts = answer.services.into_iter().flat_map(|s| s.hosts);
            hosts
                .next()
                .ok_or_else(|| "the host returned an empty response".to_owned())
        }
        Ok(Err(error)) => Err(error.message().to_owned()),
        Err(_) => Err("the host is not responding".to_owned()),
    };
    told.unwrap_or_else(|message| HostHealthDetail {
        address: address(member),
        state: HealthState::NotServing.into(),
        checks: vec![HealthCheck {
            check_type: "host_availability".to_owned(),
            state: HealthState::NotServing.into(),
            message,
            ..HealthCheck::default()
        }],
    })
}

#[cfg(test)]
mod tests {
    use super::{HealthState::*, Shares};

    #[test]
    fn a_cluster_serves_while_enough_of_its_hosts_do() {
        let allowed = Shares {
            failed: 0.5,
            declined: 0.05,
        };
        for (serving, failed, declined, expected) in [
            (0, 0, 0, NotServing),
            (1, 1, 0, Serving),
            (1, 2, 0, NotServing),
            (1, 1, 1, NotServing),
            (8, 0, 2, Serving),
            (7, 0, 3, DeclinedServing),
            (95, 0, 5, Serving),
            (94, 0, 6, DeclinedServing),
        ] {
            let hosts = [
                vec![Serving; serving],
                vec![NotServing; failed],
                vec![DeclinedServing; declined],
            ];
            assert_eq!(allowed.judge(&hosts.concat()), expected, "{hosts:?}");
        }
    }
}
