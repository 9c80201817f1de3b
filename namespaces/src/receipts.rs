//! The calls of gateways that have changed a namespace's record.
//!
//! A receipt is stored and replicated in the same record as its change. A merge keeps the newest of
//! both lists, so it converges in any order.

use bytes::Bytes;
use proto_messages::meridian::record::v1::NamespaceReceipt;

/// Every row and message has all of them. A gateway repeats a call within a minute.
const RECEIPTS_MAX: usize = 64;

/// The latest receipts of a namespace, oldest first.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Receipts(Vec<NamespaceReceipt>);

impl Receipts {
    /// Returns the receipts as they are stored and sent.
    pub fn to_wire(&self) -> Vec<NamespaceReceipt> {
        self.0.clone()
    }

    /// Returns the stored response of a call that has taken effect.
    pub(crate) fn response(&self, call_id: u64) -> Option<&Bytes> {
        let found = self.0.iter().find(|receipt| receipt.call_id == call_id)?;
        Some(&found.response)
    }

    /// Adds a receipt as the newest, even if another cluster's clock is ahead.
    pub(crate) fn add(&mut self, mut receipt: NamespaceReceipt) {
        let newest = self.0.last().map_or(0, |newest| newest.time);
        receipt.time = receipt.time.max(newest.saturating_add(1));
        self.merge([receipt]);
    }

    pub(crate) fn merge(&mut self, others: impl IntoIterator<Item = NamespaceReceipt>) {
        self.0.extend(others);
        self.0
            .sort_by_key(|receipt| (receipt.time, receipt.call_id));
        self.0
            .dedup_by_key(|receipt| (receipt.time, receipt.call_id));
        self.0.drain(..self.0.len().saturating_sub(RECEIPTS_MAX));
    }
}

impl From<Vec<NamespaceReceipt>> for Receipts {
    fn from(stored: Vec<NamespaceReceipt>) -> Self {
        Self(stored)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_lists_merge_to_the_same_newest_receipts() {
        let list = |ids: std::ops::Range<u64>| {
            let mut receipts = Receipts::default();
            for call_id in ids {
                receipts.add(NamespaceReceipt {
                    call_id,
                    time: call_id as i64 + 1,
                    ..Default::default()
                });
            }
            receipts
        };
        let (mut one, mut other) = (list(0..50), list(40..65));
        one.merge(other.to_wire());
        other.merge(list(0..50).to_wire());
        assert_eq!(one, other);
        assert!(one.response(0).is_none() && one.response(1).is_some());
    }
}
