//! Finds the Helm releases whose values have not been applied. Pure.
//!
//! A release's values have a digest, which the chart gives to its pods. A pod reports the digest once
//! it runs those values.

use std::collections::BTreeSet;

use cluster_runtime::helm_values::DIGEST_KEY;
use proto_failover::meridian::failover::v1::LoadedFile;

use super::{Need, Step, Steps};
use crate::pair::{
    authorities::{GATEWAY, WITNESS},
    chart_values::digest_in,
    directory::FileChange,
    helm_commands::{HelmCommands, run_lines},
    observed::Observed,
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

    pub(super) fn for_witness_values(&self, observed: &Observed) -> Option<String> {
        let expected = self.values_digest(WITNESS)?;
        let upgrade = run_lines(&self.commands(WITNESS)?.upgrade());
        (observed.witness_values.as_deref() != Some(expected))
            .then(|| format!("it does not report the current values; {upgrade}"))
    }

    /// Only the gateways of their own release report a digest. Those of a site follow its servers.
    pub(super) fn for_gateway_values(&self, observed: &Observed) -> Option<Step> {
        let expected = self.values_digest(GATEWAY)?;
        let is_older = |file: &LoadedFile| file.path == DIGEST_KEY && file.digest != expected;
        let older = observed.gateways().filter(|gateway| {
            let mut files = gateway.report.iter().flat_map(|report| &report.files);
            gateway.is_connected && files.any(is_older)
        });
        let names = Vec::from_iter(BTreeSet::from_iter(older.map(|it| it.name.as_str())));
        let text = self.for_older_values(GATEWAY, &names.join(", "));
        (!names.is_empty()).then(|| Step::new(GATEWAY, text))
    }

    /// No site can report the gateways of a release that is not installed yet.
    pub(super) fn for_new_gateway_release(&self, changes: &[&FileChange]) -> Option<Step> {
        self.values_digest(GATEWAY)?;
        let install = run_lines(&self.commands(GATEWAY)?.install());
        let path = format!("{GATEWAY}/values.yaml");
        let is_new = (changes.iter()).any(|it| it.path == path && it.change == "create");
        is_new.then(|| Step::new(GATEWAY, format!("its release is new; {install}")))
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
