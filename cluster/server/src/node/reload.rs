//! Applies changes of the rules for certificates, the issuers of tokens and `archival` without a restart.
//!
//! A file counts only if the rest of it is unchanged. A host therefore runs one whole file, and a
//! half-written one removes no rule.

use std::{path::PathBuf, time::Duration};

use anyhow::ensure;
use cluster_archive::LiveArchives;
use cluster_audit::{Action, Actor, AuditLog};
use cluster_authorization::{Authorization, Options};
use cluster_runtime::{
    TaskKind, Tasks, config_text::without_reloaded_sections, helm_values::DIGEST_KEY,
};
use proto_failover::meridian::failover::v1::LoadedFile;
use schema_http::WebClient;
use tokio::sync::watch;

use super::{
    archival,
    context::{NodeContext, audit_authorization},
};
use crate::config::{self, NodeConfig};

const READ_EVERY: Duration = Duration::from_secs(2);
const REASON: &str = "its file has changed";

/// The configuration that this host runs.
#[derive(Clone)]
pub(super) struct ConfigInUse {
    pub file: LoadedFile,
    /// The Helm values from which the file was rendered, if it names their digest.
    pub values: Option<LoadedFile>,
}

struct Reloader {
    path: PathBuf,
    in_use: watch::Sender<ConfigInUse>,
    running: Sections,
    /// `None` without authorization, and on a host without a frontend.
    authorization: Option<Authorization>,
    archives: LiveArchives,
    web: WebClient,
    audit: AuditLog,
}

/// The sections that are reloaded, in a form that can be compared.
#[derive(PartialEq, Eq)]
struct Sections {
    authorization: Option<String>,
    archival: String,
}

/// Returns the configuration file as it is in use, if there is one.
pub(super) fn start(
    config: &NodeConfig,
    context: &NodeContext,
    tasks: &Tasks,
) -> Option<watch::Receiver<ConfigInUse>> {
    let origin = config.origin.as_ref()?;
    let file = LoadedFile {
        path: origin.path.display().to_string(),
        digest: origin.digest.clone(),
        restart_digest: String::new(),
    };
    let (in_use, receiver) = watch::channel(ConfigInUse { file, values: None });
    let reloader = Reloader {
        path: origin.path.clone(),
        in_use,
        running: Sections::of(config),
        authorization: context.authorization.clone(),
        archives: context.archives.clone(),
        web: context.web.clone(),
        audit: context.audit.clone(),
    };
    tasks.spawn(TaskKind::Background, "configuration-reload", reloader.run());
    Some(receiver)
}

impl Reloader {
    async fn run(mut self) {
        let Ok(mut seen) = config::read_text(&self.path) else {
            return;
        };
        // The file may have changed during the start, or a program may have changed these sections.
        let is_running = certs::digest(seen.as_bytes()) == self.in_use.borrow().file.digest
            && (self.parse(&seen)).is_ok_and(|it| Sections::of(&it) == self.running);
        if !is_running {
            return;
        }
        self.in_use.send_modify(|in_use| {
            in_use.file.restart_digest = restart_digest(&seen);
            in_use.values = helm_values(&seen);
        });
        loop {
            tokio::time::sleep(READ_EVERY).await;
            // A file that is being replaced can be missing for a moment.
            let Some(text) = config::read_text(&self.path)
                .ok()
                .filter(|text| *text != seen)
            else {
                continue;
            };
            if let Err(error) = self.apply(&text).await {
                tracing::warn!(file = %self.path.display(), error = format!("{error:#}"),
                    "the configuration has changed, and the earlier one stays in use");
            }
            seen = text;
        }
    }

    /// Changes nothing unless the whole file can be used.
    async fn apply(&mut self, text: &str) -> anyhow::Result<()> {
        let config = self.parse(text)?;
        let wanted = Sections::of(&config);
        ensure!(
            restart_digest(text) == self.in_use.borrow().file.restart_digest
                && wanted.authorization.is_some() == self.running.authorization.is_some(),
            "only `certificates`, `clusterIssuer` and `issuers` of global.authorization, and \
             `archival`, are reloaded; restart the server"
        );
        if wanted.archival != self.running.archival {
            let problems = archival::provider_problems(&config);
            ensure!(problems.is_empty(), "{}", problems.join("; "));
            self.archives.replace(archival::open(&config, &self.web));
            self.audit_archival(&config);
            tracing::info!("reloaded the storage of archives and backups");
        }
        if let (Some(authorization), Some(options)) = (&self.authorization, config.authorization) {
            audit_authorization(Some(&options), REASON, &self.audit);
            authorization.set_rules(options).await;
            tracing::info!("reloaded the rules for certificates and tokens");
        }
        self.running = wanted;
        self.in_use.send_modify(|in_use| {
            in_use.file.digest = certs::digest(text.as_bytes());
            in_use.values = helm_values(text);
        });
        Ok(())
    }

    fn audit_archival(&self, config: &NodeConfig) {
        let action = Action {
            what: "ConfigureArchival".to_owned(),
            ..Default::default()
        };
        let history = &config.archival.history;
        let after = match (history.is_enabled, history.allowed_roots.as_slice()) {
            (false, _) => "history disabled".to_owned(),
            (true, []) => "history at any URI".to_owned(),
            (true, roots) => format!("history below {}", roots.join(", ")),
        };
        self.audit.happened(&Actor::server(REASON), action, after);
    }

    fn parse(&self, text: &str) -> Result<NodeConfig, config::ConfigError> {
        config::parse(text, &self.path, &|name| std::env::var(name).ok())
    }
}

impl Sections {
    fn of(config: &NodeConfig) -> Self {
        Self {
            authorization: config.authorization.as_ref().map(Options::brief),
            archival: format!("{:?}", config.archival),
        }
    }
}

/// The chart writes the digest into the configuration as a comment, which earlier releases ignore.
fn helm_values(text: &str) -> Option<LoadedFile> {
    let prefix = format!("# {DIGEST_KEY}: ");
    let digest = text.lines().find_map(|line| line.strip_prefix(&prefix))?;
    Some(LoadedFile {
        path: DIGEST_KEY.to_owned(),
        digest: digest.to_owned(),
        ..LoadedFile::default()
    })
}

fn restart_digest(text: &str) -> String {
    certs::digest(without_reloaded_sections(text).as_bytes())
}
