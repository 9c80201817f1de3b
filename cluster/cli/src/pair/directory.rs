//! A pair's directory. It replaces generated files, and keeps the operator's edits of them.
//!
//! `state.json` has the files as they were last generated, which is the base of a three-way merge.
//! It also lists each batch of writes before the batch begins. Otherwise the files of a killed
//! command would later count as the operator's edits.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    path::{Path, PathBuf},
};

use anyhow::{Context, bail, ensure};
use cluster_runtime::terminal::{shell_option, shell_word};
use serde::{Deserialize, Serialize};

use super::{
    chart_values,
    description::{self, Description},
    disk,
    files::Files,
    generation::Generations,
    neighbours::NeighbourVersion,
    observed::Observed,
};

const STATE: &str = "state.json";
const DRY_RUN: &str = ".dry-run";

/// Holds the directory's lock, unless it is only read.
pub(super) struct Directory {
    /// Where files are read and written. For a dry run, that is a copy.
    pub root: PathBuf,
    /// The directory that the operator has named.
    pub named: PathBuf,
    pub state: State,
    lock: Option<File>,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct State {
    /// The text of the description from which `generated` was generated.
    pub description: String,
    pub generated: Files,
    /// Whether a cluster has ever responded. Until then there is no data to protect.
    pub has_run: bool,
    /// The sites whose files name a new database, with the id of the database that each leaves.
    pub leaving: BTreeMap<String, String>,
    /// Empty until a cluster has responded to release 0.7.0 or later.
    #[serde(default)]
    pub generations: Generations,
    /// What `generated` has from each neighbour, by its `directory`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub neighbours: BTreeMap<PathBuf, NeighbourVersion>,
    /// The writes in progress. `None` deletes the file.
    unfinished: BTreeMap<String, Option<String>>,
}

#[derive(Debug, Serialize)]
pub(super) struct FileChange {
    pub path: String,
    pub change: &'static str,
    /// A unified diff. Files with certificates or keys have none.
    pub diff: Option<String>,
}

impl Directory {
    pub(super) fn open(path: &Path) -> anyhow::Result<Self> {
        Self::lock(path)?.load()
    }

    /// Opens a temporary copy, so that a dry run can take the same path as a real one.
    pub(super) fn open_copy(path: &Path) -> anyhow::Result<Self> {
        let mut directory = Self::lock(path)?;
        directory.root = path.join(DRY_RUN);
        disk::copy_configuration(path, &directory.root)?;
        directory.load()
    }

    /// Opens another pair's directory for reading, while its own commands may run.
    pub(super) fn of_neighbour(path: &Path) -> anyhow::Result<Self> {
        Ok(Self {
            root: path.to_owned(),
            named: path.to_owned(),
            state: serde_json::from_str(&disk::read(&path.join(STATE))?)?,
            lock: None,
        })
    }

    fn lock(path: &Path) -> anyhow::Result<Self> {
        let shown = path.display();
        let lock = File::open(path).with_context(|| {
            format!("cannot open {shown}; name the pair's directory with --dir")
        })?;
        ensure!(
            path.is_dir(),
            "{shown} is a file; name the pair's directory with --dir"
        );
        lock.try_lock().with_context(|| {
            format!("cannot lock {shown}; another `meridian pair` command may be using it")
        })?;
        disk::remove(&path.join(DRY_RUN))?;
        Ok(Self {
            root: path.to_owned(),
            named: path.to_owned(),
            state: State::default(),
            lock: Some(lock),
        })
    }

    fn load(mut self) -> anyhow::Result<Self> {
        match self.read(STATE)? {
            Some(text) => {
                let state = serde_json::from_str(&text);
                self.state = state.with_context(|| {
                    format!("{} is damaged; restore it from a backup", self.shown(STATE))
                })?;
            }
            None => ensure!(
                !self.root.join(description::FILE).exists(),
                "{} is missing; restore it from a backup",
                self.shown(STATE)
            ),
        }
        self.finish_writes()?;
        Ok(self)
    }

    /// False for a pair that release 0.5.0 generated.
    pub(super) fn has_description(&self) -> bool {
        self.root.join(STATE).exists()
    }

    pub(super) fn is_dry_run(&self) -> bool {
        self.root != self.named
    }

    /// Returns `pair.toml` and its text.
    pub(super) fn description(&self) -> anyhow::Result<(Description, String)> {
        let file = self.shown(description::FILE);
        let text = self
            .read(description::FILE)?
            .with_context(|| format!("{file} is missing; {STATE} has its last text"))?;
        Ok((
            Description::parse(&text).with_context(|| format!("invalid {file}"))?,
            text,
        ))
    }

    /// Returns the description that the files were generated from.
    pub(super) fn applied(&self) -> anyhow::Result<Description> {
        Description::parse(&self.state.description)
            .with_context(|| format!("invalid {}", self.shown(STATE)))
    }

    /// Returns the generated files with the operator's edits.
    pub(super) fn files(&self) -> anyhow::Result<Files> {
        let read = |name: &String| Ok((name.clone(), disk::read(&self.root.join(name))?));
        self.state.generated.keys().map(read).collect()
    }

    pub(super) fn read(&self, name: &str) -> anyhow::Result<Option<String>> {
        disk::read_if_present(&self.root.join(name))
    }

    /// Returns a path for messages and shell commands.
    pub(super) fn shown(&self, name: &str) -> String {
        shell_word(&self.named.join(name).display().to_string())
    }

    /// Returns the command line of `meridian pair WORDS` for this directory.
    pub(super) fn command(&self, words: &str) -> String {
        format!(
            "meridian pair {words} {}",
            shell_option("--dir", &self.named.display().to_string())
        )
    }

    /// Writes the first `pair.toml`, and stores the state.
    pub(super) fn describe(&mut self, description: &Description) -> anyhow::Result<FileChange> {
        let text = description.to_string();
        self.state.description.clone_from(&text);
        let change = FileChange::new(description::FILE, None, Some(&text));
        self.commit([(description::FILE.to_owned(), Some(text))].into())?;
        Ok(change)
    }

    /// Replaces an applied `pair.toml`. Both texts change together, so the edit counts as applied.
    pub(super) fn replace_description(
        &mut self,
        text: String,
    ) -> anyhow::Result<Option<FileChange>> {
        if text == self.state.description {
            return Ok(None);
        }
        let change = FileChange::new(
            description::FILE,
            Some(&self.state.description),
            Some(&text),
        );
        self.state.description.clone_from(&text);
        self.commit([(description::FILE.to_owned(), Some(text))].into())?;
        Ok(Some(change))
    }

    /// Replaces the generated files, and stores the state. After a conflict it replaces none.
    pub(super) fn update(&mut self, generated: Files) -> anyhow::Result<Vec<FileChange>> {
        let mut writes = BTreeMap::new();
        let mut changes = Vec::new();
        let mut conflicts = Vec::new();
        for name in BTreeSet::from_iter(generated.keys().chain(self.state.generated.keys())) {
            let current = self.read(name)?;
            let base = self.state.generated.get(name).map_or("", String::as_str);
            let wanted = match (generated.get(name), &current) {
                (Some(new), Some(current)) => match merge(base, current, new) {
                    Ok(merged) => Some(merged),
                    Err(marked) => {
                        let file = conflict_file(name, &marked);
                        let Some(resolved) = self.resolution(&file, &marked)? else {
                            conflicts.push(self.shown(if self.is_dry_run() {
                                name
                            } else {
                                &file
                            }));
                            continue;
                        };
                        writes.insert(file, None);
                        Some(resolved)
                    }
                },
                // The operator's edits are not deleted with the file.
                (None, Some(current)) if current != base => continue,
                (new, _) => new.cloned(),
            };
            if let Some(text) = wanted.as_ref().filter(|_| name.ends_with("/values.yaml")) {
                // The operator looks for the line in the present file.
                (current.iter().chain([text]))
                    .try_for_each(|text| chart_values::check_unique_keys(text))
                    .with_context(|| format!("invalid {}", self.shown(name)))?;
            }
            if wanted != current {
                changes.push(FileChange::new(name, current.as_deref(), wanted.as_deref()));
                writes.insert(name.clone(), wanted);
            }
        }
        if !conflicts.is_empty() {
            let files = conflicts.join(", ");
            if self.is_dry_run() {
                bail!(
                    "your edits of {files} conflict with generated lines; without --dry-run, the command marks them in a copy"
                );
            }
            bail!(
                "your edits conflict with generated lines, so no file was replaced. Resolve the \
                 marked lines in {files}, then run `meridian pair apply`"
            );
        }
        self.state.generated = generated;
        self.commit(writes)?;
        Ok(changes)
    }

    /// Returns the conflict's file once the operator has removed its markers.
    fn resolution(&self, file: &str, marked: &str) -> anyhow::Result<Option<String>> {
        let Some(text) = self.read(file)? else {
            disk::write(&self.root.join(file), marked)?;
            return Ok(None);
        };
        let is_marker = |line: &str| {
            ["<<<<<<<", "|||||||", "=======", ">>>>>>>"]
                .iter()
                .any(|m| line.starts_with(m))
        };
        Ok(Some(text).filter(|text| !text.lines().any(is_marker)))
    }

    fn commit(&mut self, writes: BTreeMap<String, Option<String>>) -> anyhow::Result<()> {
        self.state.unfinished = writes;
        self.save()?;
        self.finish_writes()
    }

    fn finish_writes(&mut self) -> anyhow::Result<()> {
        if self.state.unfinished.is_empty() {
            return Ok(());
        }
        for (name, text) in &self.state.unfinished {
            let path = self.root.join(name);
            if let Some(text) = text {
                disk::write(&path, text)?;
            } else {
                disk::remove(&path)?;
                // This fails unless the folder is empty, so a database in it stays.
                let _ = path.parent().map(fs::remove_dir);
            }
        }
        self.state.unfinished.clear();
        self.save()
    }

    pub(super) fn save(&self) -> anyhow::Result<()> {
        disk::write(
            &self.root.join(STATE),
            &serde_json::to_string_pretty(&self.state)?,
        )
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        if self.lock.is_some() {
            // If this fails, the next command removes the copy.
            let _ = disk::remove(&self.named.join(DRY_RUN));
        }
    }
}

impl State {
    /// Records what later commands must know even if the clusters are down. Returns whether that is new.
    pub(super) fn learn(&mut self, observed: &Observed) -> bool {
        let before = (self.has_run, self.leaving.len());
        self.has_run |= !observed.clusters.is_empty();
        self.leaving.retain(|site, id| {
            observed
                .clusters
                .get(site)
                .is_none_or(|cluster| cluster.own.cluster_id == *id)
        });
        before != (self.has_run, self.leaving.len())
    }
}

impl FileChange {
    fn new(path: &str, old: Option<&str>, new: Option<&str>) -> Self {
        let change = match (old, new) {
            (None, _) => "create",
            (_, None) => "delete",
            _ => "update",
        };
        let is_pem = old
            .iter()
            .chain(&new)
            .any(|text| text.contains("-----BEGIN"));
        let diff = match new {
            Some(new) if !is_pem => {
                let mut options = diffy::DiffOptions::new();
                options
                    .set_context_len(1)
                    .set_original_filename(path.to_owned())
                    .set_modified_filename(path.to_owned());
                Some(
                    options
                        .create_patch(old.unwrap_or_default(), new)
                        .to_string(),
                )
            }
            _ => None,
        };
        Self {
            path: path.to_owned(),
            change,
            diff,
        }
    }
}

/// Returns the text with conflict markers as its error.
fn merge(base: &str, current: &str, new: &str) -> Result<String, String> {
    if new == base || new == current {
        return Ok(current.to_owned());
    }
    // An editor that changes every line ending has not edited every line.
    diffy::merge(base, &current.replace("\r\n", "\n"), new)
}

/// The name depends on the conflict, so that a resolution never applies to a later description.
fn conflict_file(name: &str, marked: &str) -> String {
    format!("{name}.conflict-{}", &certs::digest(marked.as_bytes())[..8])
}
