//! The tables `[[neighbour]]`: other pairs, to or from which namespaces have moved.

use std::{collections::BTreeSet, path::PathBuf};

use anyhow::ensure;
use serde::Deserialize;

use super::Description;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::pair) struct Neighbour {
    /// Relative to this pair's directory.
    pub directory: PathBuf,
    /// Those that may be in either pair. The clients and gateways of both keep their access to them.
    pub namespaces: Vec<String>,
    /// Whether the sites of both pairs may replicate with each other.
    #[serde(default)]
    pub connected: bool,
}

impl Description {
    /// Whether the namespace may be in another pair.
    pub(in crate::pair) fn shares(&self, namespace: &str) -> bool {
        let mut shared = self.neighbours.iter().flat_map(|it| &it.namespaces);
        shared.any(|name| name == namespace)
    }

    pub(super) fn check_neighbours(&self) -> anyhow::Result<()> {
        let mut directories = BTreeSet::new();
        for Neighbour {
            directory,
            namespaces,
            ..
        } in &self.neighbours
        {
            let shown = directory.display();
            ensure!(
                directories.insert(directory),
                "neighbour {shown} is listed twice"
            );
            for name in namespaces {
                ensure!(
                    self.namespaces.iter().any(|it| it.name == *name),
                    "neighbour {shown}: no [[namespace]] is named {name:?}"
                );
            }
        }
        Ok(())
    }
}
