//! `meridian verify --full`: runs a full pass over each namespace and shows its progress on
//! standard error.

use std::{cell::RefCell, collections::BTreeMap, io::IsTerminal, time::Duration};

use futures::{StreamExt, stream};
use indicatif::{ProgressBar, ProgressStyle};
use proto_replication::meridian::replication::v1::{
    VerifyProgress, VerifyRequest, verification::State,
};
use tokio::time::{Instant, timeout};

use crate::{
    connect::Server,
    grpc_error, inside, output,
    verification::{self, Verification},
};

/// Each pass reads all runs of a namespace, so only a few run concurrently.
const CONCURRENT_NAMESPACES: usize = 4;
/// A pass that reports nothing for this long has no result.
const SILENCE_MAX: Duration = Duration::from_secs(120);
/// The interval between progress lines if standard error is not a terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(5);
/// The length of the bar, in steps.
const BAR_STEPS: u64 = 1_000;

/// The source and the target cluster.
type Clusters = (String, String);

struct Progress {
    /// The finished fraction and the runs read, by namespace and direction.
    passes: BTreeMap<(String, Clusters), (f64, i64)>,
    /// What each of these passes is waiting for.
    details: BTreeMap<(String, Clusters), String>,
    bar: Option<ProgressBar>,
    last_line: Option<Instant>,
}

/// Returns a new result for each direction in `stored`. A direction whose pass does not finish is
/// unknown, whatever its stored result was.
pub(super) async fn run(
    server: &Server,
    stored: Vec<Verification>,
    local_only: bool,
) -> Vec<Verification> {
    let progress = RefCell::new(Progress::new(&stored));
    let mut namespaces: BTreeMap<String, Vec<Clusters>> = BTreeMap::new();
    for result in stored {
        let directions = namespaces.entry(result.namespace).or_default();
        directions.push((result.from, result.to));
    }
    let passes = stream::iter(namespaces).map(|(namespace, directions)| {
        let request = VerifyRequest {
            namespace,
            local_only,
        };
        verify_namespace(server, request, directions, &progress)
    });
    let mut results = passes
        .buffer_unordered(CONCURRENT_NAMESPACES)
        .concat()
        .await;
    if let Some(bar) = &progress.borrow().bar {
        bar.finish_and_clear();
    }
    verification::sort(&mut results);
    results
}

async fn verify_namespace(
    server: &Server,
    request: VerifyRequest,
    directions: Vec<Clusters>,
    progress: &RefCell<Progress>,
) -> Vec<Verification> {
    let namespace = request.namespace.clone();
    let mut results: BTreeMap<Clusters, Verification> = BTreeMap::new();
    let followed = follow(server, request, |message| {
        progress.borrow_mut().update(&namespace, &message);
        if let Some(result) = message.result.map(Verification::from) {
            results.insert((result.from.clone(), result.to.clone()), result);
        }
    });
    let cause = match followed.await {
        Ok(()) => "the server ended it without a result".to_owned(),
        Err(cause) => cause,
    };
    for direction in directions {
        results.entry(direction).or_insert_with_key(|(from, to)| {
            let detail = format!("the full pass did not finish: {cause}");
            Verification::unknown(&namespace, from, to, detail)
        });
    }
    results.into_values().collect()
}

/// Passes each message to `receive` until the stream ends. The error is the cause, as text.
async fn follow(
    server: &Server,
    request: VerifyRequest,
    mut receive: impl FnMut(VerifyProgress),
) -> Result<(), String> {
    let silent = |_| format!("no progress for {}", output::span(SILENCE_MAX));
    let failed = |status| grpc_error::cause(&status);
    let mut client = server.replication();
    let response = timeout(SILENCE_MAX, client.verify(request)).await;
    let mut messages = response.map_err(silent)?.map_err(failed)?.into_inner();
    loop {
        let next = timeout(SILENCE_MAX, messages.message()).await;
        match next.map_err(silent)?.map_err(failed)? {
            Some(message) => receive(message),
            None => return Ok(()),
        }
    }
}

impl Progress {
    fn new(stored: &[Verification]) -> Self {
        let key = |r: &Verification| (r.namespace.clone(), (r.from.clone(), r.to.clone()));
        let is_terminal = !inside::is_inside() && std::io::stderr().is_terminal();
        let bar = is_terminal.then(|| {
            let bar = ProgressBar::new(BAR_STEPS);
            let template = "verifying [{bar:30}] {percent} % {elapsed} {wide_msg}";
            if let Ok(style) = ProgressStyle::with_template(template) {
                bar.set_style(style.progress_chars("=> "));
            }
            bar.tick();
            bar
        });
        Self {
            passes: stored.iter().map(|r| (key(r), (0.0, 0))).collect(),
            details: BTreeMap::new(),
            bar,
            last_line: None,
        }
    }

    fn update(&mut self, namespace: &str, message: &VerifyProgress) {
        let clusters = (message.from_cluster.clone(), message.to_cluster.clone());
        let key = (namespace.to_owned(), clusters);
        self.details.insert(key.clone(), message.detail.clone());
        let pass = self.passes.entry(key).or_default();
        *pass = match &message.result {
            // A pass that failed has made no further progress.
            Some(result) if result.state() == State::Unknown => return,
            Some(_) => (1.0, message.checked_runs),
            None => (message.fraction.clamp(0.0, 1.0), message.checked_runs),
        };
        let finished: f64 = self.passes.values().map(|(fraction, _)| fraction).sum();
        let finished = finished / self.passes.len() as f64;
        // Each direction of a namespace reads the same runs.
        let mut by_namespace: BTreeMap<&str, i64> = BTreeMap::new();
        for ((namespace, _), (_, runs)) in &self.passes {
            let most = by_namespace.entry(namespace).or_default();
            *most = (*most).max(*runs);
        }
        let runs: i64 = by_namespace.values().sum();
        let mut text = format!("{runs} runs read");
        if let Some(((namespace, _), detail)) = self.details.iter().find(|(_, d)| !d.is_empty()) {
            text += &format!("; {namespace}: {}", grpc_error::reword(detail));
        }
        if let Some(bar) = &self.bar {
            bar.set_position((finished * BAR_STEPS as f64) as u64);
            bar.set_message(cluster_runtime::terminal::escape(&text));
        } else if finished >= 1.0
            || self
                .last_line
                .is_none_or(|at| at.elapsed() >= LINE_INTERVAL)
        {
            self.last_line = Some(Instant::now());
            tell!("verifying: {} %, {text}", (finished * 100.0).floor());
        }
    }
}
