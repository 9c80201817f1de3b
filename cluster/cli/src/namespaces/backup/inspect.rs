//! `meridian namespace backup list`, `info` and `verify`, which read the storage without a server.

use std::{path::PathBuf, process::ExitCode, sync::Arc, time::Duration};

use anyhow::{anyhow, ensure};
use clap::{Args, builder::NonEmptyStringValueParser};
use cluster_archive::{ArchiveError, FileModes, Gcs, ObjectStore, Providers, S3, canonical_uri};
use cluster_runtime::{Env, terminal::counted};
use proto_failover::meridian::backup::v1 as wire;
use replication_backup_log::{
    Catalog, KeyFile, Objects,
    chain::{has_loss, segments_of_base},
    inspect::{self, Verification},
    times,
};
use schema_http::{AwsVariables, Proxies, WebClient};
use serde::Serialize;

use crate::{Format, REFUSED, backup_gap::Gap, copies::ProgressLines, output};

const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The storage of backups, and how to read it.
#[derive(Clone, Debug, Args)]
pub struct StorageArgs {
    /// file:///PATH, s3://BUCKET/PATH or gs://BUCKET/PATH. The credentials come from the AWS_*
    /// variables, GOOGLE_APPLICATION_CREDENTIALS, or this host's role.
    #[arg(long, value_name = "URI", value_parser = NonEmptyStringValueParser::new())]
    pub from: String,
    /// Region of an S3 bucket.
    #[arg(long, env = "AWS_REGION", default_value = "us-east-1")]
    pub region: String,
    /// URL of a storage service other than Amazon's or Google's.
    #[arg(long, value_name = "URL", env = "AWS_ENDPOINT_URL")]
    pub endpoint: Option<String>,
    /// File with the keys of an encrypted backup.
    #[arg(long, value_name = "FILE")]
    pub key_file: Option<PathBuf>,
    /// Output format.
    #[arg(long, short, value_enum, default_value_t = Format::Text)]
    pub output: Format,
}

#[derive(Debug, Default, Serialize)]
struct ListedBackup {
    uri: String,
    /// Unset if the backup cannot be read.
    namespace: Option<String>,
    /// What its writer has last found; `info` checks the objects.
    earliest_time: Option<String>,
    latest_time: Option<String>,
    error: Option<String>,
}

#[derive(Debug, Serialize)]
struct BackupInfo {
    uri: String,
    namespace: Option<String>,
    /// The cluster that wrote it last.
    cluster: Option<String>,
    /// Whether it can restore a time, and no object that a restore needs is missing or damaged.
    is_intact: bool,
    earliest_time: Option<String>,
    latest_time: Option<String>,
    retention_seconds: Option<u64>,
    gaps: Vec<Gap>,
    bases: Vec<BaseInfo>,
    /// The keys that restores need.
    key_ids: Vec<String>,
    /// Both are unset unless the objects were read.
    segments_read: Option<u64>,
    records_read: Option<u64>,
    problems: Vec<String>,
    /// What may be a loss, but does not affect the times above.
    warnings: Vec<String>,
}

/// A base, with the segments up to the next one.
#[derive(Debug, Serialize)]
struct BaseInfo {
    chain_id: String,
    /// Unset while it is being stored.
    end_time: Option<String>,
    segments: u64,
    /// Without the objects that release 0.6.0 has written.
    stored_bytes: u64,
    is_intact: bool,
    /// Its cluster may not have had all runs.
    is_partial: bool,
}

pub(super) async fn list(args: StorageArgs) -> anyhow::Result<ExitCode> {
    let providers = args.providers();
    let found = inspect::find(&providers, &args.from).await.map_err(plain)?;
    if found.is_truncated {
        tell!("there are too many folders to search them all; name a deeper URI");
    }
    let mut backups = Vec::new();
    for uri in found.uris {
        let catalog = Catalog::read(&args.objects(&providers, &uri)?).await;
        let error = catalog.as_ref().err().map(|error| plain(error.clone()));
        let catalog = catalog.unwrap_or_default();
        let range = catalog.confirmed();
        backups.push(ListedBackup {
            uri,
            namespace: catalog.chains().last().map(|it| it.namespace.clone()),
            earliest_time: range.map(|range| times::text(range.earliest)),
            latest_time: range.map(|range| times::text(range.latest)),
            error: (error.map(|it| it.to_string())).or(catalog.damage.first().cloned()),
        });
    }
    args.output.print(&backups, |backups| {
        if backups.is_empty() {
            return vec![format!("There is no backup at or below {}.", args.from)];
        }
        let cell = |text: &Option<String>| text.clone().unwrap_or_else(|| "-".to_owned());
        let rows = backups.iter().map(|it| {
            let cells = [&it.namespace, &it.earliest_time, &it.latest_time].map(cell);
            [it.uri.clone()].into_iter().chain(cells).collect()
        });
        let mut lines = output::table(&["uri", "namespace", "earliest", "latest"], rows);
        let failed = (backups.iter()).filter_map(|it| Some((&it.uri, it.error.as_ref()?)));
        lines.extend(failed.map(|(uri, error)| format!("{uri}: {error}")));
        lines
    })?;
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn info(args: StorageArgs) -> anyhow::Result<ExitCode> {
    let objects = args.objects(&args.providers(), &args.from)?;
    let catalog = inspect::survey(&objects).await.map_err(plain)?;
    report(&args, &objects, &catalog, None).await
}

pub(super) async fn verify(args: StorageArgs) -> anyhow::Result<ExitCode> {
    let objects = args.objects(&args.providers(), &args.from)?;
    let mut lines = ProgressLines::default();
    let progress = |it: &Verification| {
        lines.show(format!(
            "{} of {} segments read",
            it.segments_read, it.segments
        ));
    };
    let (catalog, verification) = inspect::verify(&objects, progress).await.map_err(plain)?;
    report(&args, &objects, &catalog, Some(verification)).await
}

impl StorageArgs {
    fn providers(&self) -> Providers {
        let proxies = Proxies::from_variables(|name| std::env::var(name).ok());
        let client = WebClient::new(Env::system().network).with_proxies(proxies);
        let (client, endpoint) = (client.for_store(CALL_TIMEOUT), self.endpoint.as_deref());
        let mut providers = Providers {
            // Nothing is written.
            file: Some(Ok(FileModes {
                file: 0o600,
                directory: 0o700,
            })),
            ..Providers::default()
        };
        if self.from.starts_with("gs:") {
            let store = Gcs::new(client, None, endpoint);
            providers.gcs = Some(store.map(|it| Arc::new(it) as Arc<dyn ObjectStore>));
        } else if self.from.starts_with("s3:") {
            let variables = AwsVariables::of_process();
            let store = S3::new(
                client,
                &variables,
                &self.region,
                endpoint,
                endpoint.is_some(),
            );
            providers.s3 = Some(store.map(|it| Arc::new(it) as Arc<dyn ObjectStore>));
        }
        providers
    }

    fn objects(&self, providers: &Providers, uri: &str) -> anyhow::Result<Objects> {
        let path = self.key_file.clone();
        Ok(Objects {
            store: providers.open_backup(uri).map_err(plain)?,
            keys: KeyFile::new("--key-file", move || path.clone()),
        })
    }
}

/// Drops the words about archives.
fn plain(error: ArchiveError) -> anyhow::Error {
    match error {
        ArchiveError::Damaged(cause) => anyhow!(cause),
        error => error.into(),
    }
}

async fn report(
    args: &StorageArgs,
    objects: &Objects,
    catalog: &Catalog,
    verification: Option<Verification>,
) -> anyhow::Result<ExitCode> {
    let (uri, last) = (canonical_uri(&args.from), catalog.chains().last());
    ensure!(
        last.is_some() || !catalog.damage.is_empty(),
        "there is no backup at {uri}; `meridian namespace backup list` finds those below it"
    );
    let range = catalog.confirmed();
    let mut problems = problems(catalog);
    problems.extend(verification.iter().flat_map(|it| it.causes.clone()));
    let gaps = catalog.gaps();
    let info = BackupInfo {
        uri,
        namespace: last.map(|chain| chain.namespace.clone()),
        cluster: last.map(|chain| chain.cluster.clone()),
        is_intact: problems.is_empty(),
        earliest_time: range.map(|range| times::text(range.earliest)),
        latest_time: range.map(|range| times::text(range.latest)),
        retention_seconds: output::wire_millis(catalog.manifest.retention.as_ref())
            .map(|millis| millis / 1_000),
        gaps: (gaps.iter().map(|gap| Gap::from(&wire::Gap::from(gap)))).collect(),
        bases: bases(catalog),
        key_ids: catalog.key_ids().into_iter().map(str::to_owned).collect(),
        segments_read: verification.as_ref().map(|it| it.segments_read),
        records_read: verification.as_ref().map(|it| it.records),
        problems,
        warnings: warnings(objects, catalog).await.map_err(plain)?,
    };
    args.output.print(&info, describe)?;
    Ok(ExitCode::from(if info.is_intact { 0 } else { REFUSED }))
}

fn problems(catalog: &Catalog) -> Vec<String> {
    let mut problems = catalog.damage.clone();
    for chain in catalog.chains() {
        let lost = chain.lost.iter();
        let count: u64 = (lost.map(|it| it.end_segment.saturating_sub(it.first_segment))).sum();
        if let Some(first) = chain.lost.first() {
            problems.push(format!(
                "chain {} is missing {}, from number {} on",
                chain.chain_id,
                counted(count, "segment"),
                first.first_segment
            ));
        }
    }
    if let Some(time) = output::moment(catalog.manifest.log_lost_time.as_ref()) {
        problems.push(format!("the backup before {time} was lost"));
    }
    if catalog.confirmed().is_none() {
        problems.push("no time can be restored".to_owned());
    }
    problems
}

async fn warnings(objects: &Objects, catalog: &Catalog) -> Result<Vec<String>, ArchiveError> {
    let unnamed = inspect::count_unnamed_segments(objects, catalog).await?;
    let warning = format!(
        "no restore reads the last {} in the storage, which no manifest names. If the backup has \
         stopped, either its writer died in a round, or the newest objects in log/ are missing",
        counted(unnamed, "segment")
    );
    Ok(Vec::from_iter((0 < unnamed).then_some(warning)))
}

fn bases(catalog: &Catalog) -> Vec<BaseInfo> {
    let mut bases = Vec::new();
    for chain in catalog.chains() {
        for (index, base) in chain.bases.iter().enumerate() {
            let segments = segments_of_base(chain, index);
            bases.push(BaseInfo {
                chain_id: chain.chain_id.clone(),
                end_time: output::moment(base.end_time.as_ref()),
                segments: segments.end.saturating_sub(segments.start),
                stored_bytes: base.stored_bytes,
                is_intact: !has_loss(chain, index),
                is_partial: chain.is_partial,
            });
        }
    }
    bases
}

fn describe(info: &BackupInfo) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some((namespace, cluster)) = info.namespace.as_ref().zip(info.cluster.as_ref()) {
        let uri = &info.uri;
        lines.push(format!(
            "{uri} is the backup of {namespace}, last written by cluster {cluster}."
        ));
    }
    if let Some((earliest, latest)) = info.earliest_time.as_ref().zip(info.latest_time.as_ref()) {
        lines.push(format!(
            "It can restore the times from {earliest} to {latest}."
        ));
    }
    lines.extend(info.gaps.iter().map(|gap| format!("  gap {}", gap.text())));
    if !info.key_ids.is_empty() {
        lines.push(format!("It needs the keys {}.", info.key_ids.join(", ")));
    }
    let rows = info.bases.iter().map(|base| {
        let state = match (base.is_intact, base.is_partial) {
            (false, _) => "broken",
            (true, true) => "partial",
            (true, false) => "intact",
        };
        vec![
            (base.end_time.clone()).unwrap_or_else(|| "unfinished".to_owned()),
            base.chain_id.clone(),
            base.segments.to_string(),
            base.stored_bytes.to_string(),
            state.to_owned(),
        ]
    });
    if !info.bases.is_empty() {
        lines.extend(output::table(
            &["base", "chain", "segments", "bytes", "state"],
            rows,
        ));
    }
    lines.push(match (info.is_intact, info.segments_read) {
        (true, Some(count)) => format!("Read {}, and all are intact.", counted(count, "segment")),
        (true, None) => "Every segment exists. `verify` also reads them.".to_owned(),
        (false, _) => "The backup is BROKEN:".to_owned(),
    });
    lines.extend(info.problems.iter().map(|problem| format!("  {problem}")));
    lines.extend(info.warnings.iter().map(|text| format!("WARNING: {text}.")));
    if info.bases.last().is_some_and(|base| !base.is_intact) {
        lines.push(
            "If it is running, `meridian namespace backup base` makes later times restorable."
                .to_owned(),
        );
    }
    lines
}
