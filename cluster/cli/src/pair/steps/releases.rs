//! Finds the Helm releases whose values have not been applied. Pure.
//!
//! A site's values have a digest, which the chart writes into the servers' configuration. A server
//! reports it once it runs that configuration.

use proto_failover::meridian::failover::v1::LoadedFile;

use super::{Need, Steps};
use crate::pair::{
    chart_values::{DIGEST_KEY, digest_in},
    helm_commands::{HelmCommands, run_lines},
};

impl Steps<'_> {
    pub(super) fn commands<'s>(&'s self, release: &'s str) -> Option<HelmCommands<'s>> {
        HelmCommands::of(release, self.description, self.directory)
    }

    /// A pod that reports no digest has values from before `[kubernetes]`, or an older image.
    pub(super) fn need_for_values(&self, site: &str, files: &[LoadedFile]) -> Option<Need> {
        let expected = self.values_digest(site)?;
        let is_current = |file: &LoadedFile| file.path == DIGEST_KEY && file.digest == expected;
        (!files.iter().any(is_current)).then_some(Need::Values)
    }

    pub(super) fn for_older_values(&self, site: &str, pods: &str) -> String {
        let upgrade = self.commands(site).map(|it| it.upgrade());
        format!(
            "the pods {pods} have older values, or a release before 0.7.0; {}",
            run_lines(&upgrade.unwrap_or_default())
        )
    }

    /// Returns the step for a changed file of a release, unless its pods report that file.
    pub(super) fn for_release_file(&self, release: &str, file: &str) -> Option<String> {
        let commands = self.commands(release)?;
        match file {
            "values.yaml" if self.values_digest(release).is_none() => Some(format!(
                "its values have changed; {}",
                run_lines(&commands.upgrade())
            )),
            // Only the witness has this file.
            "ca.crl" => Some(format!(
                "its revocation list has changed; {}",
                run_lines(&[commands.apply_secrets()])
            )),
            _ => None,
        }
    }

    fn values_digest(&self, release: &str) -> Option<&str> {
        self.description.release(release)?;
        digest_in(self.files.get(&format!("{release}/values.yaml"))?)
    }
}
