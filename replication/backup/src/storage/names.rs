//! The names of a backup's objects, relative to its URI.

use proto_ids::Timestamp;

pub(super) const MANIFESTS: &str = "manifests/";
pub(super) const LEASES: &str = "erasures/";

pub(super) fn manifest(chain_id: &str, writer_id: &str) -> String {
    format!("{MANIFESTS}{chain_id}.{writer_id}")
}

/// Returns the chain of a manifest, or `None` for an object that Meridian has not written.
pub(super) fn chain_of_manifest(name: &str) -> Option<&str> {
    let (chain_id, writer_id) = name.strip_prefix(MANIFESTS)?.split_once('.')?;
    (is_id(chain_id) && is_id(writer_id)).then_some(chain_id)
}

pub(super) fn lease(until: Timestamp, holder_id: &str) -> String {
    format!("{LEASES}{}.{holder_id}", until.millis())
}

/// Returns the end and the holder of a lease, or `None` for an object that Meridian has not written.
pub(super) fn parse_lease(name: &str) -> Option<(Timestamp, &str)> {
    let (until, holder_id) = name.strip_prefix(LEASES)?.split_once('.')?;
    is_id(holder_id).then_some((Timestamp::from_millis(until.parse().ok()?), holder_id))
}

/// Whether the text is safe as a part of a path. A manifest is input, and may have any text.
pub(super) fn is_id(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|c| c.is_ascii_hexdigit() || c == b'-')
}

/// Names the two objects of a segment.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SegmentName {
    pub chain_id: String,
    pub number: u64,
    pub writer_id: String,
}

impl SegmentName {
    pub fn runs(&self) -> String {
        self.with_extension("runs")
    }

    pub fn keys(&self) -> String {
        self.with_extension("keys")
    }

    /// Parses the name of either object.
    pub(super) fn parse(name: &str) -> Option<Self> {
        let stem = name.strip_suffix(".runs").or(name.strip_suffix(".keys"))?;
        let (chain_id, file) = stem.split_once('/')?;
        let (number, writer_id) = file.split_once('.')?;
        Some(Self {
            chain_id: chain_id.to_owned(),
            number: number.parse().ok()?,
            writer_id: is_id(writer_id).then(|| writer_id.to_owned())?,
        })
    }

    fn with_extension(&self, extension: &str) -> String {
        format!(
            "{}/{:010}.{}.{extension}",
            self.chain_id, self.number, self.writer_id
        )
    }
}
