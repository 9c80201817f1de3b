//! Applies a change of `global.authorization.certificates` without a restart.
//!
//! A file counts only if the rest of it is unchanged. A host therefore runs one whole file, and a
//! half-written one removes no rule.

use std::{path::PathBuf, time::Duration};

use anyhow::{Context, ensure};
use cluster_audit::AuditLog;
use cluster_authorization::{Authorization, Options};
use cluster_runtime::{TaskKind, Tasks, config_text::without_certificate_rules};
use proto_failover::meridian::failover::v1::LoadedFile;
use tokio::sync::watch;

use super::context::{NodeContext, audit_authorization};
use crate::config::{self, NodeConfig};

const READ_EVERY: Duration = Duration::from_secs(2);

struct Reloader {
    path: PathBuf,
    in_use: watch::Sender<LoadedFile>,
    /// `None` on a host without a frontend, which only follows the file's digest.
    authorization: Option<Authorization>,
    audit: AuditLog,
}

/// Returns the configuration file as it is in use, if there is one.
pub(super) fn start(
    config: &NodeConfig,
    context: &NodeContext,
    tasks: &Tasks,
) -> Option<watch::Receiver<LoadedFile>> {
    let origin = config.origin.as_ref()?;
    let (in_use, receiver) = watch::channel(LoadedFile {
        path: origin.path.display().to_string(),
        digest: origin.digest.clone(),
        restart_digest: String::new(),
    });
    if let Some(options) = &config.authorization {
        let reloader = Reloader {
            path: origin.path.clone(),
            in_use,
            authorization: context.authorization.clone(),
            audit: context.audit.clone(),
        };
        tasks.spawn(
            TaskKind::Background,
            "certificate-rules",
            reloader.run(options.brief()),
        );
    }
    Some(receiver)
}

impl Reloader {
    async fn run(self, running: String) {
        let Ok(mut seen) = config::read_text(&self.path) else {
            return;
        };
        // The file may have changed during the start, or a program may have changed its rules.
        let is_running = certs::digest(seen.as_bytes()) == self.in_use.borrow().digest
            && self.parse(&seen).is_ok_and(|it| it.brief() == running);
        if !is_running {
            return;
        }
        self.in_use
            .send_modify(|file| file.restart_digest = restart_digest(&seen));
        loop {
            tokio::time::sleep(READ_EVERY).await;
            // A file that is being replaced can be missing for a moment.
            let Some(text) = config::read_text(&self.path)
                .ok()
                .filter(|text| *text != seen)
            else {
                continue;
            };
            if let Err(error) = self.apply(&text) {
                tracing::warn!(file = %self.path.display(), error = format!("{error:#}"),
                    "the configuration has changed, and the earlier one stays in use");
            }
            seen = text;
        }
    }

    fn apply(&self, text: &str) -> anyhow::Result<()> {
        let options = self.parse(text)?;
        ensure!(
            restart_digest(text) == self.in_use.borrow().restart_digest,
            "only global.authorization.certificates is reloaded; restart the server"
        );
        if let Some(authorization) = &self.authorization {
            audit_authorization(Some(&options), "its file has changed", &self.audit);
            authorization.set_certificate_rules(options.certificates);
            tracing::info!("reloaded the rules for certificates");
        }
        self.in_use
            .send_modify(|file| file.digest = certs::digest(text.as_bytes()));
        Ok(())
    }

    fn parse(&self, text: &str) -> anyhow::Result<Options> {
        let config = config::parse(text, &self.path, &|name| std::env::var(name).ok())?;
        config
            .authorization
            .context("turning authorization off needs a restart")
    }
}

fn restart_digest(text: &str) -> String {
    certs::digest(without_certificate_rules(text).as_bytes())
}
