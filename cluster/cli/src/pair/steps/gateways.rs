//! Finds the gateways that use older files. Those before release 0.7.0 report no files. Pure.

use std::collections::BTreeSet;

use super::{Need, Step, Steps};
use crate::pair::{authorities::GATEWAY, helm_commands::run_lines, observed::Observed};

impl Steps<'_> {
    pub(super) fn for_connected_gateways(&self, observed: &Observed) -> Option<Step> {
        let names = self.outdated_gateways(observed, true)?;
        let text = format!("{names} still use older files: {}", self.gateway_copy());
        Some(Step::new(GATEWAY, text))
    }

    /// A vanished gateway may only be cut off, and would return with files that no longer work.
    pub(in crate::pair) fn for_vanished_gateways(&self, observed: &Observed) -> Option<Step> {
        let names = self.outdated_gateways(observed, false)?;
        let text = format!(
            "{names} had older files, and stopped calling the sites, which forget a gateway an hour \
             after its last call: {}",
            self.gateway_copy()
        );
        Some(Step::new(GATEWAY, text))
    }

    /// Returns their names. A gateway is connected if any site says so.
    fn outdated_gateways(&self, observed: &Observed, is_connected: bool) -> Option<String> {
        self.description.gateway.as_ref()?;
        // With Helm, each release has the same secrets for them.
        let folder = if self.description.helm {
            &self.description.master().name
        } else {
            GATEWAY
        };
        let connected = observed.gateways().filter(|it| it.is_connected);
        let connected = BTreeSet::from_iter(connected.map(|it| &it.name));
        let outdated = observed.gateways().filter(|gateway| {
            let files = gateway.report.as_ref().map_or(&[][..], |it| &it.files);
            gateway.is_connected == is_connected
                && connected.contains(&gateway.name) == is_connected
                && self.need_for_files(folder, files) == Some(Need::Copy)
        });
        let names = Vec::from_iter(BTreeSet::from_iter(outdated.map(|it| &*it.name)));
        (!names.is_empty()).then(|| names.join(", "))
    }

    fn gateway_copy(&self) -> String {
        if self.description.kubernetes.is_some() {
            let sites = self.description.sites.iter().map(|site| site.name.as_str());
            let releases = sites
                .chain([GATEWAY])
                .filter_map(|name| self.commands(name));
            return run_lines(&Vec::from_iter(releases.map(|it| it.apply_secrets())));
        }
        if self.description.helm {
            return "apply the secrets of their site".to_owned();
        }
        let folder = self.directory.shown(GATEWAY);
        format!("copy {folder} to them; no restart is needed")
    }
}
