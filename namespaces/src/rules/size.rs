//! Bounds what clients' requests accumulate in a namespace's row. Every change rewrites the row and
//! replicates it, in the one queue that all namespaces share.

use super::settings;
use crate::{error::Refusal, namespace::Namespace};

/// Leaves room for the other parts of the row, and for a merge of two clusters' changes. One
/// namespace then still fits the 4 MiB that gRPC clients accept by default.
const SETTINGS_BYTES_MAX: usize = 2 << 20;

/// Whether the namespace is within the limit, so that the earlier row does not matter.
pub(crate) fn is_within_limit(namespace: &Namespace) -> bool {
    settings::tenant_bytes(namespace) <= SETTINGS_BYTES_MAX
}

/// Refuses a change that grows the settings past the limit. A larger row can still change and shrink.
pub(crate) fn check(before: Option<&Namespace>, after: &Namespace) -> Result<(), Refusal> {
    let bytes = settings::tenant_bytes(after);
    if bytes <= SETTINGS_BYTES_MAX.max(before.map_or(0, settings::tenant_bytes)) {
        return Ok(());
    }
    Err(Refusal::Invalid(format!(
        "the settings of namespace {} would have {bytes} bytes; the limit is {SETTINGS_BYTES_MAX}. \
         Shorten its description or data, or remove task queue settings or workflow rules",
        after.name
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DURABILITY_KEY, rules::samples};

    fn of_size(bytes: usize) -> Namespace {
        let mut namespace = samples::global("west");
        namespace.description = "x".repeat(bytes - settings::tenant_bytes(&namespace));
        namespace
    }

    #[test]
    fn a_row_may_grow_to_the_limit_and_no_further() {
        let small = samples::global("west");
        for before in [None, Some(&small)] {
            assert!(check(before, &of_size(SETTINGS_BYTES_MAX)).is_ok());
            assert!(check(before, &of_size(SETTINGS_BYTES_MAX + 1)).is_err());
        }
    }

    #[test]
    fn a_larger_row_can_shrink_and_be_operated() {
        let large = of_size(2 * SETTINGS_BYTES_MAX);
        assert!(check(Some(&large), &of_size(2 * SETTINGS_BYTES_MAX - 1)).is_ok());
        assert!(check(Some(&large), &of_size(2 * SETTINGS_BYTES_MAX + 1)).is_err());
        let mut operated = large.clone();
        operated.clusters.push("north".into());
        operated.data.insert(DURABILITY_KEY.into(), "async".into());
        assert!(check(Some(&large), &operated).is_ok());
    }
}
