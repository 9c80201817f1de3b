//! The text that `up` prints once it serves.

use cluster_gateway::Gateway;
use cluster_membership::Role;
use cluster_runtime::terminal::shell_word;

use super::{DEFAULT_NAMESPACE, UpArgs, join::Joined, world::reached};
use crate::config::NodeConfig;

/// Image of Temporal's Web UI, and where its container serves.
const WEB_UI: (&str, &str) = ("temporalio/ui", "http://127.0.0.1:8080");

/// The table, how to connect, and what to try.
pub(super) fn welcome(
    args: &UpArgs,
    configs: &[NodeConfig],
    clusters: &[Joined],
    gateway: Option<Gateway>,
) -> String {
    let mut lines = vec![format!(
        "{:<9} {:<17} {:<12} HEALTH",
        "CLUSTER",
        "ADDRESS",
        DEFAULT_NAMESPACE.to_uppercase(),
    )];
    for cluster in clusters {
        let role = match cluster.is_active {
            true => "active",
            false => "standby",
        };
        lines.push(format!(
            "{:<9} {:<17} {role:<12} serving",
            cluster.name,
            cluster.address.to_string(),
        ));
    }
    let first = clusters
        .first()
        .map(|c| c.address.to_string())
        .unwrap_or_default();
    // A client of one cluster fails when that cluster does, so SDKs get the gateway if it runs.
    let gateway = gateway.map(|gateway| reached(gateway.address).to_string());
    let entry = gateway.as_ref().unwrap_or(&first);
    let (image, page) = WEB_UI;
    lines.push(format!(
        "
Python       await Client.connect(\"{entry}\")
Go           client.Dial(client.Options{{HostPort: \"{entry}\"}})
TypeScript   await Connection.connect({{ address: '{entry}' }})
Web UI       docker run --rm --network host -e TEMPORAL_ADDRESS={entry} {image}   then {page}"
    ));
    lines.extend(gateway.map(|address| {
        format!("Gateway      {address} follows the active cluster; the lines above connect to it")
    }));
    lines.extend(consoles(args, configs));
    if args.demo {
        lines.push(format!(
            "Demo         a few workflows a second run in the namespace {DEFAULT_NAMESPACE}"
        ));
    }
    let standby = clusters.iter().find(|c| !c.is_active);
    if let (Some(standby), [_, _, ..]) = (standby, clusters) {
        lines.push(format!(
            "\nmove it      meridian namespace switchover --namespace {DEFAULT_NAMESPACE} --to {}{}",
            standby.name,
            operators_way(args, configs, &first)
        ));
    }
    let kept = match args.ephemeral {
        true => "data is kept in memory only".into(),
        false => format!("data is kept in {}", args.data.display()),
    };
    lines.push(format!("\n{kept}; Ctrl-C drains and stops"));
    lines.join("\n")
}

/// The console of each cluster. It is disabled on a port that other machines can reach.
fn consoles(args: &UpArgs, configs: &[NodeConfig]) -> Option<String> {
    let pages = configs.iter().filter_map(|config| {
        let (at, name) = (config.http.as_ref()?.at, &config.cluster.name);
        Some(format!("http://{at}{} ({name})", cluster_console::ROOT))
    });
    let pages = Vec::from_iter(pages).join("   ");
    args.bind
        .is_loopback()
        .then(|| format!("Console      {pages}"))
}

/// How an operator's commands reach the first cluster: by its frontend's port while only this machine can call that,
/// otherwise by the port for other clusters, which asks who calls.
fn operators_way(args: &UpArgs, configs: &[NodeConfig], frontend: &str) -> String {
    let guarded = configs.first().filter(|_| !args.bind.is_loopback());
    let peer = guarded.and_then(|config| Some((config, config.roles.get(&Role::Frontend)?.peer?)));
    let Some((config, peer)) = peer else {
        return match frontend {
            "127.0.0.1:7233" => String::new(),
            _ => format!(" --address {frontend}"),
        };
    };
    let mut way = format!(" --address {peer}");
    if let Some(tls) = &config.tls.peer {
        let ca = tls.server.client_ca_files.first();
        let files = [
            ("--tls-ca-path", ca),
            ("--tls-cert-path", Some(&tls.server.cert_file)),
            ("--tls-key-path", Some(&tls.server.key_file)),
        ];
        for (option, file) in files {
            let file = file.map(|f| shell_word(&f.to_string_lossy()));
            way.push_str(&format!(" {option} {}", file.unwrap_or_default()));
        }
    }
    way
}
