//! Compares the files that a host or a gateway has loaded with the pair's. Pure.

use std::collections::{BTreeMap, BTreeSet};

use cluster_runtime::config_text::without_reloaded_sections;
use proto_failover::meridian::failover::v1::LoadedFile;

use super::{Need, Steps};

const CONFIGURATION: &str = "meridian.yaml";

impl Steps<'_> {
    pub(super) fn need_for_files(&self, folder: &str, files: &[LoadedFile]) -> Option<Need> {
        let expected = self.digests(folder);
        let configuration = self.files.get(&format!("{folder}/{CONFIGURATION}"));
        let restart_digest =
            configuration.map(|it| certs::digest(without_reloaded_sections(it).as_bytes()));
        let mut is_recognized = false;
        let mut need = None;
        for file in files {
            // Any other file outside the site's folder is the operator's, whatever its name.
            let last = file.path.rsplit('/').next().unwrap_or_default();
            let name = if self.description.helm || last == CONFIGURATION {
                last
            } else {
                &file.path
            };
            let Some(digests) = expected.get(name) else {
                continue;
            };
            is_recognized = true;
            if !digests.contains(&file.digest) {
                let is_reloaded = restart_digest.as_ref() == Some(&file.restart_digest);
                need = need.max(Some(if name == CONFIGURATION && !is_reloaded {
                    Need::Restart
                } else {
                    Need::Copy
                }));
            }
        }
        if is_recognized {
            need
        } else {
            Some(Need::Report)
        }
    }

    /// Returns the digests of a folder's files by name. The secrets of a Helm release share names.
    fn digests(&self, folder: &str) -> BTreeMap<String, BTreeSet<String>> {
        let mut digests = BTreeMap::<_, BTreeSet<_>>::new();
        let mut add = |name: &str, text: &str| {
            digests
                .entry(name.to_owned())
                .or_default()
                .insert(certs::digest(text.as_bytes()));
        };
        for (path, text) in &self.files {
            match path.strip_prefix(&format!("{folder}/")) {
                Some("secrets.json") => {
                    let list: serde_json::Value = serde_json::from_str(text).unwrap_or_default();
                    let secrets = list["items"].as_array().into_iter().flatten();
                    for (name, text) in secrets
                        .filter_map(|secret| secret["stringData"].as_object())
                        .flatten()
                    {
                        add(name, text.as_str().unwrap_or_default());
                    }
                }
                Some(name) => add(name, text),
                None => {}
            }
        }
        digests
    }
}
