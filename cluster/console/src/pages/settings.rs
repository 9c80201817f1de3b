//! The controls for a namespace's durability and automatic failover.
//!
//! Each form makes the `UpdateNamespace` call of its command, which the server authorizes, checks
//! and audits.

use maud::{Markup, html};
use namespaces_keys::{Data, DurabilityRequest, Policy, Setting};
use proto_failover::meridian::failover::v1::GetAutomaticFailoverRequest;
use proto_messages::{
    temporal::api::{
        namespace::v1::UpdateNamespaceInfo, workflowservice::v1::UpdateNamespaceRequest,
    },
    time,
};
use tonic::{Code, Status};

use super::namespace;
use crate::{
    command::Command,
    format,
    layout::{Page, Reply, Section},
    readiness::Namespace,
    url,
    visit::Visit,
    widgets::{self, Field, REASON, Tone},
};

const STANDBY: Field = Field {
    name: "standby",
    flag: "--standby",
    label: "Standby",
    hint: "The cluster that confirms writes.",
};
const OBSERVE: Field = Field {
    name: "observe",
    flag: "--observe",
    label: "Only observe",
    hint: "The clusters record what they would have done.",
};
const WAIT: Field = Field {
    name: "wait",
    flag: "--without-standby=wait",
    label: "Refuse writes while the standby is down",
    hint: "Otherwise the active cluster continues alone.",
};
const INTERVAL: Field = Field {
    name: "interval",
    flag: "--min-interval",
    label: "Minimum interval",
    hint: "From one failover to the next automatic one.",
};
const UNTIL: Field = Field {
    name: "until",
    flag: "--until",
    label: "Turn it on again after",
    hint: "A duration such as `2h`. If empty, it stays off.",
};

/// `refusal` is the error of the form that was just submitted.
pub(crate) async fn page(visit: &Visit, refusal: Option<&Status>) -> Result<Page, Status> {
    let namespace = namespace::describe(visit).await?;
    let name = &namespace.name;
    let body = html! {
        (namespace::heading(name, html! {}))
        (namespace::tabs(name, "/protection"))
        @if let Some(status) = refusal {
            (widgets::notice(Tone::Bad, "The change was rejected", html! { (widgets::sentence(status.message())) }))
        }
        @if visit.is_read_only() {
            div.card { (widgets::needs_admin("change the protection")) }
        } @else {
            div.columns { (durability(visit, &namespace)) (automatic(visit, &namespace)) }
        }
    };
    let code = refusal.map_or(Code::Ok, Status::code);
    Ok(
        Page::new(format!("Protection of {name}"), Section::Overview, body)
            .with_status(cluster_http::http_status(code)),
    )
}

pub(crate) async fn apply(visit: &Visit) -> Result<Reply, Status> {
    let namespace = namespace::describe(visit).await?;
    let update = async {
        let data = requested_data(visit, &namespace).await?;
        let request = UpdateNamespaceRequest {
            namespace: namespace.name.clone(),
            update_info: Some(UpdateNamespaceInfo {
                data,
                ..Default::default()
            }),
            ..Default::default()
        };
        visit.act(request).await
    };
    match update.await {
        Ok(_) => Ok(Reply::redirect(url::namespace(&namespace.name))),
        Err(status)
            if matches!(
                status.code(),
                Code::InvalidArgument | Code::FailedPrecondition
            ) =>
        {
            Ok(page(visit, Some(&status)).await?.into())
        }
        Err(status) => Err(status),
    }
}

async fn requested_data(visit: &Visit, namespace: &Namespace) -> Result<Data, Status> {
    match visit.param("change") {
        "sync" => Ok(match visit.param(STANDBY.name) {
            "" => DurabilityRequest::Sync.to_data(),
            standby => DurabilityRequest::SyncWith(standby).to_data(),
        }),
        "async" if visit.param("confirm") == namespace.name => {
            Ok(DurabilityRequest::Async.to_data())
        }
        "async" => Err(Status::invalid_argument(
            "The confirmation must be the name of the namespace.",
        )),
        "enable" => {
            let mut policy = Policy {
                observes: visit.flag(OBSERVE.name),
                waits: visit.flag(WAIT.name),
                ..Policy::default()
            };
            if let Some(interval) = visit.duration(INTERVAL.name)? {
                policy.interval = time::duration_from_proto(Some(&interval));
            }
            check_witness(visit, namespace).await?;
            Ok(Setting::On(policy).to_data())
        }
        "disable" => match visit.duration(UNTIL.name)? {
            None => Ok(Setting::Off.to_data()),
            Some(pause) => starting_at(namespace, pause.seconds.saturating_add(now_seconds(visit))),
        },
        "resume" => starting_at(namespace, 0),
        _ => Err(Status::invalid_argument(
            "The change must be sync, async, enable, disable or resume.",
        )),
    }
}

fn now_seconds(visit: &Visit) -> i64 {
    visit.now().millis() / 1_000
}

/// Keeps the policy, and changes the end of its suspension.
fn starting_at(namespace: &Namespace, from: i64) -> Result<Data, Status> {
    match namespace.automatic {
        Setting::On(policy) => Ok(Setting::On(Policy { from, ..policy }).to_data()),
        _ => Err(Status::failed_precondition("Automatic failover is off.")),
    }
}

/// Once automatic failover is on, even turning it off needs the witness.
async fn check_witness(visit: &Visit, namespace: &Namespace) -> Result<(), Status> {
    let request = GetAutomaticFailoverRequest {
        namespace: namespace.name.clone(),
    };
    match visit.call(request).await?.witness_error.as_str() {
        "" => Ok(()),
        error => Err(Status::failed_precondition(error)),
    }
}

fn durability(visit: &Visit, namespace: &Namespace) -> Markup {
    let command =
        |value| command(visit, namespace, "namespace update").option("--durability", value);
    let Some(phase) = namespace.sync_phase else {
        let fields = html! {
            p { "A forced failover can lose the latest writes. With synchronous replication, each write waits for the standby." }
            p.muted { "Without automatic failover, writes then fail while the standby is down." }
            @if 1 < namespace.standbys.len() { (STANDBY.text(visit, "")) }
        };
        let form = form(
            visit,
            "sync",
            "Make it synchronous",
            fields,
            command("sync"),
        );
        return widgets::card("Durability", html! { "Asynchronous" }, form);
    };
    let fields = html! {
        p { "With asynchronous replication, writes no longer wait for the standby, so a forced failover can lose them." }
        (widgets::confirmation(&namespace.name))
    };
    let form = form(
        visit,
        "async",
        "Make it asynchronous",
        fields,
        command("async"),
    );
    widgets::card("Durability", html! { "Synchronous, " (phase.name()) }, form)
}

fn automatic(visit: &Visit, namespace: &Namespace) -> Markup {
    let enable = command(visit, namespace, "auto enable");
    let Setting::On(policy) = namespace.automatic else {
        let body = if namespace.sync_phase.is_some() {
            let fields = html! {
                p { "If the active cluster fails, the standby takes over with every acknowledged write." }
                (OBSERVE.checkbox(visit)) (WAIT.checkbox(visit)) (INTERVAL.text(visit, "5m"))
            };
            form(visit, "enable", "Turn it on", fields, enable)
        } else {
            html! { p.form { "It needs synchronous replication and a witness." } }
        };
        return widgets::card("Automatic failover", html! { "Off" }, body);
    };
    let without_standby = if policy.waits { "wait" } else { "continue" };
    let resume = enable
        .flag(OBSERVE.flag, policy.observes)
        .flag(WAIT.flag, policy.waits)
        .duration(
            INTERVAL.flag,
            Some(&time::duration_to_proto(policy.interval)),
        );
    let end = prost_types::Timestamp {
        seconds: policy.from,
        nanos: 0,
    };
    let body = html! {
        (widgets::facts(&[("Without the standby", format!("Writes {without_standby}")), (INTERVAL.label, format::span(policy.interval))]))
        @if now_seconds(visit) < policy.from {
            (form(visit, "resume", "Resume now", html! { p { "Suspended until " (format::moment(Some(&end))) " UTC." } }, resume))
        }
        (form(visit, "disable", "Turn it off", UNTIL.text(visit, ""), command(visit, namespace, "auto disable")))
    };
    let state = if policy.observes { "Observing" } else { "On" };
    widgets::card("Automatic failover", html! { (state) }, body)
}

fn command(visit: &Visit, namespace: &Namespace, subcommand: &str) -> Command {
    Command::new(visit, subcommand).option("--namespace", &namespace.name)
}

fn form(visit: &Visit, change: &str, button: &str, fields: Markup, command: Command) -> Markup {
    html! {
        form.form id=(change) method="post" action=(url::page("/protection", &[])) {
            input type="hidden" name="namespace" value=(visit.param("namespace"));
            input type="hidden" name="change" value=(change);
            (fields)
            (REASON.text(visit, ""))
            div.actions { button.button { (button) } }
            (command)
        }
    }
}
