//! Listeners of the roles and what is mounted on each.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
};

use anyhow::Context;
use cluster_authorization::Authorization;
use cluster_console::{Console, ConsoleOptions};
use cluster_frontend::Readiness;
use cluster_http::HttpApi;
use cluster_membership::Role;
use cluster_rpc::{
    Reflection,
    guard::{Callers, OtherClusters, Reach, guarded},
    serve::{Gzip, Listener, ServeOptions},
};
use cluster_runtime::{
    Settings,
    task::{TaskKind, Tasks},
};
use tokio::sync::watch;
use tonic::service::{Routes, RoutesBuilder};
use tonic_health::{ServingStatus, server::HealthReporter};

use crate::{
    config::{NodeConfig, TlsGroup},
    node::{
        context::NodeContext,
        health::{Health, State},
        roles::Running,
    },
};

/// Open ports that are not served yet.
pub(super) struct Listeners {
    roles: BTreeMap<Role, (Listener, Callers)>,
    peer: Option<(Listener, Callers)>,
    http: Option<Http>,
    authorization: Option<Authorization>,
    others: OtherClusters,
    /// Who may call the ports between the services of this cluster.
    internode: Reach,
}

/// The open port of the HTTP API.
struct Http {
    listener: Listener,
    callers: Callers,
    headers: Vec<String>,
    settings: Settings,
    console: ConsoleOptions,
}

impl Listeners {
    pub(super) async fn bind(
        config: &NodeConfig,
        roles: &BTreeSet<Role>,
        context: &NodeContext,
    ) -> anyhow::Result<Self> {
        let (network, certificates) = (&context.env.network, &context.certificates);
        let public = context.memory.public_port();
        let watched = |listener: Listener| {
            listener
                .counted(&context.metrics)
                .follows(&context.settings)
        };
        let authorized = config.authorization.is_some();
        let mut open = BTreeMap::new();
        let mut peer = None;
        // Alone, the other roles are called in this process only.
        let bound = roles
            .iter()
            .filter(|r| !config.membership.alone || **r == Role::Frontend);
        for role in bound {
            let at = config.roles[role];
            let (tls, options) = match role {
                Role::Frontend => (certificates.frontend.clone(), public),
                _ => (
                    certificates.internode.clone(),
                    context.memory.internal_port(),
                ),
            };
            let callers = match role {
                Role::Frontend => {
                    let callers = callers_of(at.grpc, config.tls.frontend.as_ref(), authorized);
                    if callers == Callers::Anybody {
                        tracing::warn!(address = %at.grpc,
                            "the frontend port is unauthenticated: any client that reaches it has full \
                             application access, and can fail over or delete namespaces and change \
                             Nexus endpoints; set global.authorization, or requireClientAuth in \
                             global.tls.frontend.server (docs/guides/security.md)");
                    }
                    callers
                }
                _ => internal_callers(*role, at.grpc, config.tls.internode.as_ref()),
            };
            let listener = Listener::bind(network, at.grpc, tls, options).await;
            let listener = listener.with_context(|| taken(&config.cluster.name, *role, at.grpc))?;
            let listener = match role {
                Role::Frontend => watched(listener),
                _ => listener.counted(&context.metrics),
            };
            open.insert(*role, (listener, callers));
            if let Some(at) = at.peer.filter(|_| *role == Role::Frontend) {
                let listener = Listener::bind(network, at, certificates.peer.clone(), public).await;
                let listener = listener.with_context(|| taken(&config.cluster.name, *role, at))?;
                let callers = callers_of(at, config.tls.peer.as_ref(), authorized);
                peer = Some((watched(listener), callers));
            }
        }
        let http = match &config.http {
            Some(http) if roles.contains(&Role::Frontend) => {
                let options = ServeOptions {
                    speaks_http1: true,
                    ..public
                };
                let tls = certificates.http.clone();
                let token = context.authorization.iter().map(|a| a.header().to_owned());
                let headers = http.headers.iter().cloned().chain(token);
                let frontend = open.get(&Role::Frontend);
                let console = ConsoleOptions {
                    cluster: config.cluster.name.clone(),
                    shard_count: context.clusters.current().shard_count,
                    grpc_port: frontend.map_or(0, |(listener, _)| listener.address().port()),
                    token_header: context
                        .authorization
                        .as_ref()
                        .map(|a| a.header().to_owned()),
                    env: context.env.clone(),
                };
                let listener = Listener::bind(network, http.at, tls, options).await;
                let listener = listener
                    .with_context(|| taken(&config.cluster.name, Role::Frontend, http.at))?;
                Some(Http {
                    listener: watched(listener),
                    callers: callers_of(http.at, config.tls.frontend.as_ref(), authorized),
                    headers: headers.collect(),
                    settings: context.settings.clone(),
                    console,
                })
            }
            _ => None,
        };
        Ok(Self {
            roles: open,
            peer,
            http,
            authorization: context.authorization.clone(),
            others: context.other_clusters(),
            internode: Reach::Nothing {
                own_name: certificates.own_name(&config.cluster.name),
            },
        })
    }

    pub(super) fn addresses(&self) -> BTreeMap<Role, SocketAddr> {
        self.roles
            .iter()
            .map(|(role, (listener, _))| (*role, listener.address()))
            .collect()
    }

    pub(super) fn peer_address(&self) -> Option<SocketAddr> {
        self.peer.as_ref().map(|(listener, _)| listener.address())
    }

    pub(super) fn http_address(&self) -> Option<SocketAddr> {
        self.http.as_ref().map(|http| http.listener.address())
    }

    pub(super) fn serve(self, running: &Running, health: &Health, tasks: &Tasks) {
        let public_guarded = |routes, callers| match &self.authorization {
            Some(authorization) => {
                let routes = authorization.guard(routes);
                guarded(routes, callers, &self.others, Reach::Authorized)
            }
            None => guarded(routes, callers, &self.others, Reach::Replication),
        };
        let reflection = Reflection::new(proto_failover::DESCRIPTORS);
        for (role, (listener, callers)) in self.roles {
            let gate = running.gate.clone().filter(|_| role == Role::Frontend);
            let mounted = running.routes.get(&role);
            let routes = routes(role, mounted, &reflection, health, tasks);
            let routes = match role {
                Role::Frontend => public_guarded(routes, callers),
                _ => guarded(routes, callers, &self.others, self.internode.clone()),
            };
            listener.gated(gate).serve(tasks, role.as_str(), routes);
        }
        if let Some((listener, callers)) = self.peer {
            let public = running.routes.get(&Role::Frontend);
            let routes = routes(Role::Frontend, public, &reflection, health, tasks);
            listener.serve(tasks, "frontend-peers", public_guarded(routes, callers));
        }
        if let Some(http) = self.http {
            let public = running.routes.get(&Role::Frontend);
            let routes = routes(Role::Frontend, public, &reflection, health, tasks);
            let api = HttpApi::new(
                public_guarded(routes, http.callers),
                http.settings,
                http.listener.address().ip().is_loopback(),
                &http.headers,
                cluster_frontend::SERVER_VERSION,
            );
            let router = Routes::default().into_axum_router();
            let routes = router
                .fallback_service(Console::new(api, http.console))
                .into();
            http.listener.serve(tasks, "frontend-http", routes);
        }
    }
}

/// The callers of a port: programs of this machine, those that prove who they are, or any.
fn callers_of(at: SocketAddr, tls: Option<&TlsGroup>, are_authorized: bool) -> Callers {
    let have_certificates = tls.is_some_and(|group| {
        // A caller chooses among them by the name that it asks for.
        let mut servers = group.host_overrides.values().chain([&group.server]);
        servers.all(|server| server.require_client_auth)
    });
    match at.ip().is_loopback() || have_certificates || are_authorized {
        true => Callers::Known,
        false => Callers::Anybody,
    }
}

/// The services of a cluster call one another on these ports, with or without TLS; that others may, too, is said.
fn internal_callers(role: Role, at: SocketAddr, tls: Option<&TlsGroup>) -> Callers {
    if callers_of(at, tls, false) == Callers::Anybody {
        tracing::warn!(address = %at, service = %role,
            "an internal service port is unauthenticated: any client that reaches it can call it; set \
             global.tls.internode with requireClientAuth, or block access from other machines");
    }
    Callers::Known
}

fn taken(cluster: &str, role: Role, at: SocketAddr) -> String {
    format!(
        "cluster {cluster} cannot listen on {at} for {role}; check whether another server uses the port"
    )
}

/// The role's services, with health and reflection.
fn routes(
    role: Role,
    mounted: Option<&RoutesBuilder>,
    reflection: &Reflection,
    health: &Health,
    tasks: &Tasks,
) -> Routes {
    let mut builder = mounted.cloned().unwrap_or_default();
    let (reporter, service) = tonic_health::server::health_reporter();
    // Clients compress whatever they send, probes included.
    builder.add_service(service.accept_compressed(Gzip).send_compressed(Gzip));
    builder.add_service(reflection.clone());
    let state = health.watch();
    tasks.spawn_restarting(TaskKind::Background, "health-service", move || {
        tell_health(reporter.clone(), state.clone(), role)
    });
    builder.routes()
}

/// Keeps the health service as the node is.
async fn tell_health(reporter: HealthReporter, mut changed: watch::Receiver<State>, role: Role) {
    let described = |well| match well {
        true => ServingStatus::Serving,
        false => ServingStatus::NotServing,
    };
    loop {
        let state = changed.borrow_and_update().clone();
        // The service without a name is the process: to end it because the database is away helps nobody.
        reporter
            .set_service_status("", described(state.is_live))
            .await;
        for service in services(role) {
            reporter
                .set_service_status(service, described(state.is_ready()))
                .await;
        }
        if changed.changed().await.is_err() {
            return;
        }
    }
}

/// The names under which the health service tells whether calls can be served.
fn services(role: Role) -> &'static [&'static str] {
    match role {
        Role::Frontend => &Readiness::SERVICES,
        Role::History => &["temporal.server.api.historyservice.v1.HistoryService"],
        Role::Matching => &["temporal.server.api.matchingservice.v1.MatchingService"],
        Role::Worker => &["temporal.server.api.workerservice.v1.WorkerService"],
    }
}
