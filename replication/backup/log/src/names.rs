//! The names of a backup's objects, relative to its URI.

use proto_ids::Timestamp;

/// The folder of the manifests.
pub const LOG: &str = "log/";
/// The folder in which release 0.6.0 has an object for each chain.
pub const CHAINS: &str = "manifests/";
/// An object that release 0.6.0 cannot read, so that it leaves the backup alone.
pub(crate) const BARRIER: &str = "manifests/0.0";
pub(crate) const LEASES: &str = "erasures/";

/// Names count down from here, so that a listing begins with the newest manifest.
const NUMBER_MAX: u64 = 999_999_999_999;

/// Returns the name of a manifest.
pub fn manifest(number: u64) -> String {
    format!("{LOG}{:012}.manifest", NUMBER_MAX.saturating_sub(number))
}

/// Returns the number of a manifest, or `None` for an object that Meridian has not written.
pub fn parse_manifest(name: &str) -> Option<u64> {
    let digits = name.strip_prefix(LOG)?.strip_suffix(".manifest")?;
    let number = NUMBER_MAX.checked_sub(digits.parse().ok()?)?;
    (manifest(number) == name).then_some(number)
}

/// Returns the chain of an object in [`CHAINS`], or `None` for one that Meridian has not written.
pub(crate) fn parse_chain(name: &str) -> Option<&str> {
    let (chain_id, writer_id) = name.strip_prefix(CHAINS)?.split_once('.')?;
    (is_id(chain_id) && is_id(writer_id)).then_some(chain_id)
}

pub(crate) fn lease(until: Timestamp, holder_id: &str) -> String {
    format!("{LEASES}{}.{holder_id}", until.millis())
}

/// Returns the end and the holder of a lease, or `None` for an object that Meridian has not written.
pub(crate) fn parse_lease(name: &str) -> Option<(Timestamp, &str)> {
    let (until, holder_id) = name.strip_prefix(LEASES)?.split_once('.')?;
    is_id(holder_id).then_some((Timestamp::from_millis(until.parse().ok()?), holder_id))
}

/// Whether the text is safe as a part of a path. A manifest is input, and may have any text.
pub fn is_id(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|c| c.is_ascii_hexdigit() || c == b'-')
}

/// Names the two objects of a segment.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SegmentName {
    /// Its folder.
    pub chain_id: String,
    /// Its position in the chain, from 0.
    pub number: u64,
    /// Random for each writer, so that a segment that no manifest names takes no later one's name.
    pub writer_id: String,
}

impl SegmentName {
    /// The object with the records.
    pub fn runs(&self) -> String {
        self.with_extension("runs")
    }

    /// The object with the ids of the runs.
    pub fn keys(&self) -> String {
        self.with_extension("keys")
    }

    /// Parses the name of either object.
    pub fn parse(name: &str) -> Option<Self> {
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

/// Returns a text that sorts after the names of a chain's earlier segments, and before the others.
pub fn segments_from(chain_id: &str, number: u64) -> String {
    format!("{chain_id}/{number:010}")
}
