//! Temporal's object names, which differ for each provider.
//!
//! S3 names contain ids as text. An id that a server could resolve to another path, or refuse, is
//! replaced by its hash. Temporal never hashes, so such a name has a second, [exact](exact_name) form.

use proto_ids::{FailoverVersion, NamespaceId, RunKey, Timestamp};
use proto_messages::time;
use ring::digest::{SHA256, digest};
use schema_store::visibility::VisibilityRecord;

/// The object with which a host checks its access.
pub(crate) const PROBE: &str = ".meridian-probe";
/// Replaces it in a bucket of visibility records. Both archives are probed together and often share
/// a URI, but GCS allows only one write to a name each second.
pub(crate) const VISIBILITY_PROBE: &str = ".meridian-probe-visibility";

const ID_BYTES_MAX: usize = 700;
const SEGMENT_BYTES_MAX: usize = 255;
/// MinIO does not list the objects below a folder with this suffix.
const MINIO_FOLDER_SUFFIX: &str = "__XLDIR__";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    File,
    S3,
    Gcs,
}

/// The time by which the names of visibility records sort. Files have only close times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimeIndex {
    Start,
    Close,
}

/// A text whose names are also used in Temporal's form if it is hashed.
#[derive(Clone)]
pub(crate) enum Exact {
    WorkflowId(String),
    /// Only for reads. A second copy would appear twice in a list of all types.
    WorkflowType(String),
}

/// The parts of a visibility record's name.
pub(crate) struct VisibilityName<'a> {
    /// The text before the time.
    pub(crate) head: &'a str,
    pub(crate) index: TimeIndex,
    /// In a bucket, rounded down to a second.
    pub(crate) at: Timestamp,
}

impl Layout {
    /// The prefix of all versions and parts of a run's history.
    pub(crate) fn history_prefix(self, run: &RunKey) -> String {
        let ids = [
            run.namespace_id.as_str(),
            run.workflow_id.as_str(),
            run.run_id.as_str(),
        ];
        if self == Self::S3 {
            let [namespace, workflow, run] = ids.map(safe);
            return format!("{namespace}/history/{workflow}/{run}/");
        }
        ids.map(fingerprint).concat() + "_"
    }

    /// A file holds all parts.
    pub(crate) fn history(self, run: &RunKey, version: FailoverVersion, part: u64) -> String {
        let prefix = self.history_prefix(run);
        match self {
            Self::File => format!("{prefix}{version}.history"),
            Self::S3 => format!("{prefix}{version}/{part}"),
            Self::Gcs => format!("{prefix}{version}_{part}.history"),
        }
    }

    /// Returns the version if `name` is the first part of a history of this run.
    pub(crate) fn version_in(self, run: &RunKey, name: &str) -> Option<FailoverVersion> {
        let rest = name.strip_prefix(&self.history_prefix(run))?;
        let version = rest
            .split(['.', '/', '_'])
            .next()?
            .parse::<i64>()
            .ok()?
            .into();
        (name == self.history(run, version, 0)).then_some(version)
    }

    /// A record is stored once for each index.
    pub(crate) fn visibility(self, record: &VisibilityRecord) -> Vec<String> {
        let namespace = safe(record.namespace_id.as_str());
        let ids = [
            record.workflow_type.as_str(),
            record.workflow_id.as_str(),
            record.run_id.as_str(),
        ];
        let times = [
            (TimeIndex::Start.name(), time_in_name(record.start_time)),
            (TimeIndex::Close.name(), time_in_name(record.close_time)),
        ];
        match self {
            Self::File => {
                let (at, run) = (
                    record.close_time.nanos(),
                    fingerprint(record.run_id.as_str()),
                );
                vec![format!("{namespace}/{at}_{run}.visibility")]
            }
            Self::S3 => {
                let [kind, workflow, run] = ids.map(safe);
                let names = |(index, at)| {
                    [
                        format!("{namespace}/visibility/workflowID/{workflow}/{index}/{at}/{run}"),
                        format!(
                            "{namespace}/visibility/workflowTypeName/{kind}/{index}/{at}/{run}"
                        ),
                    ]
                };
                times.map(names).concat()
            }
            Self::Gcs => {
                let ids = ids.map(fingerprint).join("_");
                times
                    .map(|(index, at)| format!("{namespace}/{index}_{at}_{ids}.visibility"))
                    .into()
            }
        }
    }

    /// The narrowest prefix under which each matching run has one name in the index.
    pub(crate) fn visibility_prefix(
        self,
        namespace: &NamespaceId,
        index: TimeIndex,
        workflow_id: Option<&str>,
        workflow_type: Option<&str>,
    ) -> String {
        let index = index.name();
        let rest = match (self, workflow_id.map(safe), workflow_type.map(safe)) {
            (Self::File, ..) => String::new(),
            (Self::Gcs, ..) => format!("{index}_"),
            (Self::S3, Some(id), _) => format!("visibility/workflowID/{id}/{index}/"),
            (Self::S3, _, Some(kind)) => {
                format!("visibility/workflowTypeName/{kind}/{index}/")
            }
            (Self::S3, None, None) => "visibility/workflowTypeName/".to_owned(),
        };
        format!("{}/{rest}", safe(namespace.as_str()))
    }

    /// Returns `None` if `name` is not that of a visibility record.
    pub(crate) fn parse_visibility(self, name: &str) -> Option<VisibilityName<'_>> {
        let (folder, file) = name.rsplit_once('/')?;
        let (index, at, offset) = match self {
            Self::File => {
                return Some(VisibilityName {
                    head: &name[..=folder.len()],
                    index: TimeIndex::Close,
                    at: Timestamp::from_nanos(file.split_once('_')?.0.parse().ok()?),
                });
            }
            Self::S3 => {
                let (parent, at) = folder.rsplit_once('/')?;
                (parent.rsplit_once('/')?.1, at, parent.len() + 1)
            }
            Self::Gcs => {
                let (index, rest) = file.split_once('_')?;
                (index, rest.split_once('_')?.0, name.len() - rest.len())
            }
        };
        let mut indexes = [TimeIndex::Start, TimeIndex::Close].into_iter();
        Some(VisibilityName {
            head: &name[..offset],
            index: indexes.find(|known| known.name() == index)?,
            at: time::from_rfc3339(at)?,
        })
    }
}

impl TimeIndex {
    fn name(self) -> &'static str {
        match self {
            Self::Start => "startTimeout",
            Self::Close => "closeTimeout",
        }
    }
}

/// Formats a time for a name in a bucket. The texts sort like the times.
pub(crate) fn time_in_name(at: Timestamp) -> String {
    let second = prost_types::Timestamp {
        nanos: 0,
        ..time::to_proto(at)
    };
    second.to_string()
}

/// Whether an archive's own files can have this name.
pub(crate) fn is_reserved(segment: &str) -> bool {
    segment.starts_with(".meridian-")
        || segment.ends_with(".history")
        || segment.ends_with(".visibility")
}

/// Whether every server takes `path` literally.
pub(crate) fn is_safe_path(path: &str) -> bool {
    let is_safe = |segment: &str| {
        segment.len() <= SEGMENT_BYTES_MAX && !matches!(segment.trim(), "" | "." | "..")
    };
    !path.contains(char::is_control)
        && path
            .split('/')
            .all(|segment| is_safe(segment) && segment.split('\\').all(is_safe))
}

/// Returns Temporal's form of an S3 name or prefix that contains the hash of this id or type.
///
/// An id with a `.` or `..` segment has none, because a server could resolve it to another namespace.
pub(crate) fn exact_name(name: &str, exact: &Exact) -> Option<String> {
    let (text, folders): (_, &[&str]) = match exact {
        Exact::WorkflowId(id) => (id, &["history/", "visibility/workflowID/"]),
        Exact::WorkflowType(kind) => (kind, &["visibility/workflowTypeName/"]),
    };
    let hash = safe(text);
    let mut segments = text.split(['/', '\\']);
    if hash == *text || segments.any(|segment| matches!(segment.trim(), "." | "..")) {
        return None;
    }
    let (namespace, path) = name.split_once('/')?;
    folders.iter().find_map(|folder| {
        let rest = path.strip_prefix(folder)?.strip_prefix(&hash)?;
        Some(format!("{namespace}/{folder}{text}{rest}"))
    })
}

fn safe(id: &str) -> String {
    let is_hidden = |segment: &str| segment.ends_with(MINIO_FOLDER_SUFFIX);
    if id.len() <= ID_BYTES_MAX && is_safe_path(id) && !id.split('/').any(is_hidden) {
        return id.to_owned();
    }
    let hash = digest(&SHA256, id.as_bytes());
    let mut name = "sha256-".to_owned();
    name.extend(hash.as_ref().iter().map(|byte| format!("{byte:02x}")));
    name
}

fn fingerprint(id: &str) -> String {
    farmhash::fingerprint64(id.as_bytes()).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_workflow_id_cannot_leave_its_namespace() {
        let name = |id: &str| Layout::S3.history(&RunKey::new("ns", id, "run"), 7.into(), 2);
        assert_eq!(name("eu/order 1"), "ns/history/eu/order 1/run/7/2");
        let long = [
            "x".repeat(SEGMENT_BYTES_MAX + 1),
            "x/".repeat(ID_BYTES_MAX / 2) + "x",
        ];
        for id in [
            "../../other",
            "a/./b",
            "a//b",
            "/a",
            "a/",
            "..\\b",
            " .. ",
            "a\nb",
            "a__XLDIR__/b",
            &long[0],
            &long[1],
        ] {
            assert!(name(id).starts_with("ns/history/sha256-"), "{id}");
            assert_eq!(name(id).split('/').count(), 6, "{id}");
        }
    }

    #[test]
    fn a_list_of_a_hashed_type_also_reads_the_names_of_earlier_releases() {
        let (index, kind) = (TimeIndex::Close, "__XLDIR__");
        let prefix = Layout::S3.visibility_prefix(&"ns".into(), index, None, Some(kind));
        assert_eq!(
            exact_name(&prefix, &Exact::WorkflowType(kind.to_owned())).unwrap(),
            "ns/visibility/workflowTypeName/__XLDIR__/closeTimeout/"
        );
        assert_eq!(
            exact_name(&prefix, &Exact::WorkflowId(kind.to_owned())),
            None
        );
    }

    #[test]
    fn a_nested_workflow_id_is_not_a_version_of_another_run() {
        let nested = Layout::S3.history(&RunKey::new("ns", "a/run/99", "other"), 1.into(), 0);
        assert_eq!(
            Layout::S3.version_in(&RunKey::new("ns", "a", "run"), &nested),
            None
        );
    }
}
