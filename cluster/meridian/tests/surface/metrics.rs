//! The metrics. A scrape shows only metrics that have a value, so the list comes from the calls
//! that register them. Scrapes of a real pair of clusters must match that list.

use std::{collections::BTreeMap, path::Path};

use cluster_server::LEGACY_METRICS;
use syn::{Expr, visit::Visit};

use crate::{
    page::{self, code, codes},
    pair::{Observed, WORKFLOWS},
    process::repository,
    serde_types::{parse_files, string},
    snapshot::Surface,
};

const INTRODUCTION: &str = "# Metrics

Each process serves Prometheus metrics at `/metrics` on `global.metrics.prometheus.listenAddress`, or on the port of
`meridian up --metrics-port`. Every metric of a server also has the label `cluster`. A metric with other labels appears after its
first value is recorded. Durations are in seconds, and `process_*` metrics exist on Linux only.

Metrics that measure the same as in Temporal have Temporal's name; the others start with `meridian_`.
For alerts, see [monitoring](../guides/monitoring.md).

";

/// Methods of the registry, with the type of the metric that each registers.
const METHODS: [(&str, &str); 9] = [
    ("counter", "counter"),
    ("counters", "counter"),
    ("gauge", "gauge"),
    ("gauges", "gauge"),
    ("float_gauge", "gauge"),
    ("float_gauges", "gauge"),
    ("latency", "histogram"),
    ("latencies", "histogram"),
    ("histograms", "histogram"),
];

pub struct Metric {
    pub name: String,
    pub kind: String,
    pub labels: Vec<String>,
    pub help: String,
    /// Empty unless this is an old name.
    pub replacements: Vec<&'static str>,
}

/// The registrations and constants of one file.
#[derive(Default)]
struct Registrations<'a> {
    calls: Vec<(&'static str, Vec<&'a Expr>)>,
    constants: BTreeMap<String, &'a Expr>,
    /// The name prefixes that `PartMetrics::new` is called with.
    prefixes: Vec<String>,
}

impl<'a> Visit<'a> for Registrations<'a> {
    fn visit_expr_method_call(&mut self, call: &'a syn::ExprMethodCall) {
        let method = METHODS.iter().find(|(name, _)| call.method == name);
        if let Some((_, kind)) = method.filter(|_| call.args.len() >= 2) {
            self.calls.push((*kind, call.args.iter().collect()));
        }
        syn::visit::visit_expr_method_call(self, call);
    }

    fn visit_expr_call(&mut self, call: &'a syn::ExprCall) {
        if matches!(&*call.func, Expr::Path(f) if f.path.segments[0].ident == "PartMetrics") {
            self.prefixes.extend(call.args.iter().filter_map(string));
        }
        syn::visit::visit_expr_call(self, call);
    }

    fn visit_local(&mut self, local: &'a syn::Local) {
        if let (syn::Pat::Ident(name), Some(value)) = (&local.pat, &local.init)
            && let Expr::Array(array) = &*value.expr
            && array.elems.iter().all(|item| string(item).is_some())
        {
            self.constants.insert(name.ident.to_string(), &value.expr);
        }
        syn::visit::visit_local(self, local);
    }

    fn visit_item_const(&mut self, item: &'a syn::ItemConst) {
        self.constants.insert(item.ident.to_string(), &item.expr);
    }
}

impl Registrations<'_> {
    /// The string literals of an expression, with constants resolved.
    fn strings(&self, expression: &Expr) -> Vec<String> {
        match expression {
            Expr::Reference(reference) => self.strings(&reference.expr),
            Expr::MethodCall(call) => self.strings(&call.receiver),
            Expr::Array(array) => array.elems.iter().flat_map(|e| self.strings(e)).collect(),
            Expr::Tuple(tuple) => tuple.elems.iter().flat_map(|e| self.strings(e)).collect(),
            Expr::Call(call) => {
                let suffix = call.args.iter().find_map(string).unwrap_or_default();
                let prefixes = self.prefixes.iter();
                prefixes.map(|p| format!("{p}_{suffix}")).collect()
            }
            Expr::Path(path) => {
                let name = path.path.segments[0].ident.to_string();
                let constant = self.constants.get(&name);
                constant.map(|e| self.strings(e)).unwrap_or_default()
            }
            other => string(other).into_iter().collect(),
        }
    }
}

/// The metrics that the server's crates register.
fn registered(source: &Path) -> Vec<Metric> {
    let filter = |text: &str| {
        text.contains("prometheus") || METHODS.iter().any(|m| text.contains(&format!(".{}(", m.0)))
    };
    let folders = ["cluster", "namespaces", "replication", "schema"];
    let files = folders
        .iter()
        .flat_map(|f| parse_files(&source.join(f), &filter));
    let mut metrics = BTreeMap::new();
    let mut add = |name: String, kind: &str, labels: &[String], help: &str| {
        let metric = Metric {
            name: name.clone(),
            kind: kind.to_owned(),
            labels: labels.to_vec(),
            help: help.to_owned(),
            replacements: Vec::new(),
        };
        metrics.insert(name, metric);
    };
    for (path, file) in files {
        let mut found = Registrations::default();
        found.visit_file(&file);
        for (kind, arguments) in &found.calls {
            let labels = arguments[2..].last().map(|labels| found.strings(labels));
            let help = found.strings(arguments[1]).concat();
            for name in found.strings(arguments[0]) {
                add(name, kind, labels.as_deref().unwrap_or_default(), &help);
            }
        }
        if path.ends_with("telemetry/process.rs") {
            for pair in found.strings(found.constants["METRICS"]).chunks(2) {
                let is_counter = pair[0].ends_with("_total");
                let kind = if is_counter { "counter" } else { "gauge" };
                add(pair[0].clone(), kind, &[], &pair[1]);
            }
        }
    }
    metrics.into_values().collect()
}

/// The registered metrics and their old names.
pub fn all() -> Vec<Metric> {
    let mut metrics = registered(&repository());
    for legacy in LEGACY_METRICS {
        for source in legacy.replacements() {
            let exists = metrics.iter().any(|metric| metric.name == source);
            assert!(
                exists,
                "`metric {}` of release 0.1.0 needs {source}",
                legacy.name
            );
        }
        metrics.push(Metric {
            name: legacy.name.to_owned(),
            kind: format!("{:?}", legacy.kind).to_lowercase(),
            labels: legacy.labels.iter().map(|l| (*l).to_owned()).collect(),
            help: legacy.help.to_owned(),
            replacements: legacy.replacements(),
        });
    }
    metrics
}

fn sorted(labels: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let mut labels: Vec<_> = labels.into_iter().map(|l| l.as_ref().to_owned()).collect();
    labels.sort();
    labels.join(",")
}

pub fn add_metrics(metrics: &[Metric], seen: &Observed, surface: &mut Surface) {
    for metric in metrics {
        let key = format!("metric {}", metric.name);
        surface.set(&key, "type", &metric.kind);
        surface.set(&key, "labels", sorted(&metric.labels));
    }
    let mut lines = seen.scrapes.iter().flat_map(|scrape| scrape.lines());
    while let Some(line) = lines.next() {
        let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|l| l.split_once(' '))
        else {
            continue;
        };
        let sample = lines.next().expect("a sample");
        let labels = sample.split("=\"").filter_map(|before| {
            let (_, label) = before.rsplit_once(['{', ','])?;
            (!label.contains(['"', ' ']) && !matches!(label, "cluster" | "le")).then_some(label)
        });
        let metric = metrics.iter().find(|metric| metric.name == name);
        let metric = metric.unwrap_or_else(|| panic!("metrics.rs does not find {name}"));
        let listed = (metric.kind.as_str(), sorted(&metric.labels));
        assert_eq!((kind, sorted(labels)), listed, "{sample}");
    }
}

/// Checks the old metrics against the workload that the pair ran.
pub fn assert_legacy_values(seen: &Observed) {
    let ([west, east], n) = (&seen.scrapes, f64::from(WORKFLOWS));
    for (scrape, series, least) in [
        (
            west,
            r#"frontend_requests_total{operation="StartWorkflowExecution",code="OK""#,
            n,
        ),
        (
            west,
            r#"frontend_request_seconds_count{operation="StartWorkflowExecution""#,
            n,
        ),
        (
            west,
            r#"frontend_running_calls{operation="StartWorkflowExecution""#,
            0.0,
        ),
        (
            west,
            r#"meridian_queue_task_seconds_count{queue="transfer""#,
            1.0,
        ),
        (
            west,
            r#"meridian_queue_tasks_total{queue="transfer",verdict="done""#,
            1.0,
        ),
        (west, "meridian_shards_owned{", 2.0),
        (west, r#"persistence_requests{operation="CountTasks""#, 0.0),
        (
            west,
            r#"persistence_latency_count{operation="CountTasks""#,
            0.0,
        ),
        (
            east,
            r#"meridian_replication_tasks_total{remote_cluster="west",outcome="applied""#,
            n,
        ),
        (
            east,
            r#"meridian_replication_latency_seconds_count{remote_cluster="west""#,
            n,
        ),
    ] {
        let line = scrape.lines().find(|line| line.starts_with(series));
        let value = line.and_then(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
        assert!(value >= Some(least), "{series} is {value:?}:\n{scrape}");
    }
}

pub fn page(metrics: &[Metric]) -> String {
    let rows = |filter: &dyn Fn(&Metric) -> bool| {
        let rows = metrics.iter().filter(|metric| filter(metric)).map(|m| {
            let (kind, help) = (m.kind.clone(), m.help.clone());
            [
                code(&m.name),
                kind,
                codes(&m.labels),
                help,
                codes(&m.replacements),
            ]
        });
        let header = ["Name", "Type", "Labels", "Description", "Replaced by"];
        page::table(header, &rows.collect::<Vec<_>>())
    };
    let is_own = |metric: &Metric| metric.name.starts_with("meridian_");
    format!(
        "{INTRODUCTION}## Meridian's metrics\n\n{}## Metrics with standard names\n\n\
         The `visibility_persistence_*` metrics cover the visibility store.\n\n{}## Old names\n\n\
         Release 0.2.0 renamed these metrics. They are still exported, computed from their \
         replacements at each scrape.\nUse the replacements in new dashboards.\n\n{}",
        rows(&|m| m.replacements.is_empty() && is_own(m)),
        rows(&|m| m.replacements.is_empty() && !is_own(m)),
        rows(&|m| !m.replacements.is_empty()),
    )
}
