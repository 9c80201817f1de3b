//! Exports spans over OTLP. A slow or absent collector loses spans and never delays a call.

mod exporter;
mod options;
mod span;

use cluster_membership::Role;
use cluster_rpc::trace::{Span, Tracer};
use cluster_runtime::{Env, Metrics, TaskKind, Tasks};
use futures::future::join_all;
use tokio::sync::mpsc;

use self::{
    exporter::{Exporter, Loss},
    options::Options,
};

const BATCH_SPANS_MAX: usize = 512;
const TRACED_ROLES: [Role; 3] = [Role::Frontend, Role::History, Role::Matching];

/// Enables tracing if the `OTEL_*` variables select it. Exports the rest when `tasks` stops.
pub(crate) fn start(env: &Env, cluster: &str, metrics: &Metrics, tasks: &Tasks) {
    // A platform may set these variables for all programs, so they must not prevent a start.
    if let Err(error) = try_start(env, cluster, metrics, tasks) {
        tracing::error!(%error, "tracing is disabled");
    }
}

fn try_start(env: &Env, cluster: &str, metrics: &Metrics, tasks: &Tasks) -> anyhow::Result<()> {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let Some(options) = Options::read(&variable, cluster)? else {
        return Ok(());
    };
    let exporters = TRACED_ROLES.map(|role| Ok((role, Exporter::new(env, &options, role)?)));
    let exporters = exporters.into_iter().collect::<anyhow::Result<Vec<_>>>()?;
    let dropped = metrics.counter(
        "meridian_trace_spans_dropped_total",
        "Spans lost because the export queue was full or an export failed.",
    );
    let (queue, mut spans) = mpsc::channel(options.queue_spans_max);
    let tracer = Tracer {
        env: env.clone(),
        ratio: options.ratio,
        follows_parent: options.follows_parent,
        queue,
        dropped: dropped.clone(),
    };
    tracer.install();
    let stop = tasks.token(TaskKind::Queue);
    tasks.spawn(TaskKind::Queue, "otlp", async move {
        let mut was_failing = false;
        while !(stop.is_cancelled() && spans.is_empty()) {
            if spans.len() < BATCH_SPANS_MAX {
                stop.run_until_cancelled(tokio::time::sleep(options.delay))
                    .await;
            }
            let batch: Vec<_> = std::iter::from_fn(|| spans.try_recv().ok())
                .take(BATCH_SPANS_MAX)
                .collect();
            if batch.is_empty() {
                continue;
            }
            let losses = export(&exporters, batch).await;
            dropped.inc_by(losses.iter().map(|loss| loss.spans).sum());
            if let Some(Loss { error, .. }) = losses.first().filter(|_| !was_failing) {
                tracing::warn!(error = format!("{error:#}"), "cannot export spans");
            }
            was_failing = !losses.is_empty();
        }
    });
    Ok(())
}

async fn export(exporters: &[(Role, Exporter)], mut batch: Vec<Span>) -> Vec<Loss> {
    let mut exports = Vec::new();
    for (role, exporter) in exporters {
        let spans: Vec<_> = batch.extract_if(.., |span| span.role == *role).collect();
        if !spans.is_empty() {
            exports.push(exporter.export(spans));
        }
    }
    let results = join_all(exports).await;
    results.into_iter().filter_map(Result::err).collect()
}
