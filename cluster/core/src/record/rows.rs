//! How the items of a component are stored, and what the stored forms of all parts share.

use std::{collections::BTreeMap, time::Duration};

use prost::Message;
use proto_ids::EventId;
pub(crate) use proto_messages::temporal::server::api::persistence::v1::state_machine_tombstone::StateMachineKey;

use crate::{
    MutableState,
    item::{ItemId, ItemKey},
};

/// A stored record that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// Not the encoding it should be.
    #[error("decode {0}: {1}")]
    Encoding(&'static str, prost::DecodeError),
    /// A value this version does not know.
    #[error("{0} has the unknown value {1}")]
    Unknown(&'static str, String),
}

/// How the items of a component are stored: a row each.
pub(crate) struct Rows {
    /// The number under which the rows are stored; never reused.
    pub(crate) kind: i16,
    /// The memory of the items without their strings and payloads; 0 only if there is none.
    pub(crate) bytes: fn(&MutableState) -> usize,
    /// The keys of all rows.
    pub(crate) keys: fn(&MutableState, &mut Vec<ItemKey>),
    /// The row of a key; `None` when it is to be deleted.
    pub(crate) encode: fn(&MutableState, &ItemId) -> Option<Vec<u8>>,
    /// Takes a row, with its id, into the state.
    pub(crate) decode: fn(&mut MutableState, String, &[u8]) -> Result<(), RecordError>,
    /// How the transitions of its items are kept, if they are.
    pub(crate) marks: Option<Marks>,
}

/// How the transitions of a component's items are kept.
pub(crate) struct Marks {
    /// Marks an item with the number of the transition that changed it. False when there is no such item.
    pub(crate) mark: fn(&mut MutableState, &ItemId, i64) -> bool,
    /// The name by which other clusters learn that an item was removed; `None` when they are not told.
    pub(crate) tombstone: fn(&ItemId) -> Option<StateMachineKey>,
}

pub(crate) fn decode_message<M: Message + Default>(
    what: &'static str,
    data: &[u8],
) -> Result<M, RecordError> {
    M::decode(data).map_err(|e| RecordError::Encoding(what, e))
}

pub(crate) fn nanos(d: Duration) -> u64 {
    u64::try_from(d.as_nanos()).unwrap_or(u64::MAX)
}

pub(crate) fn read_nanos(n: u64) -> Duration {
    Duration::from_nanos(n)
}

/// The id by which items are found: an event or a text.
pub(crate) trait RowId: Ord + Sized {
    /// The id in Temporal's messages.
    type Wire;
    fn to_item_id(&self) -> ItemId;
    fn find<'a, T>(items: &'a BTreeMap<Self, T>, id: &ItemId) -> Option<&'a T>;
    fn find_mut<'a, T>(items: &'a mut BTreeMap<Self, T>, id: &ItemId) -> Option<&'a mut T>;
    fn to_wire(id: &ItemId) -> Option<Self::Wire>;
}

impl RowId for EventId {
    type Wire = i64;

    fn to_item_id(&self) -> ItemId {
        ItemId::Event(*self)
    }

    fn find<'a, T>(items: &'a BTreeMap<Self, T>, id: &ItemId) -> Option<&'a T> {
        match id {
            ItemId::Event(id) => items.get(id),
            ItemId::Text(_) => None,
        }
    }

    fn find_mut<'a, T>(items: &'a mut BTreeMap<Self, T>, id: &ItemId) -> Option<&'a mut T> {
        match id {
            ItemId::Event(id) => items.get_mut(id),
            ItemId::Text(_) => None,
        }
    }

    fn to_wire(id: &ItemId) -> Option<i64> {
        match id {
            ItemId::Event(id) => Some(id.get()),
            ItemId::Text(_) => None,
        }
    }
}

impl RowId for String {
    type Wire = String;

    fn to_item_id(&self) -> ItemId {
        ItemId::Text(self.clone())
    }

    fn find<'a, T>(items: &'a BTreeMap<Self, T>, id: &ItemId) -> Option<&'a T> {
        match id {
            ItemId::Event(_) => None,
            ItemId::Text(id) => items.get(id),
        }
    }

    fn find_mut<'a, T>(items: &'a mut BTreeMap<Self, T>, id: &ItemId) -> Option<&'a mut T> {
        match id {
            ItemId::Event(_) => None,
            ItemId::Text(id) => items.get_mut(id),
        }
    }

    fn to_wire(id: &ItemId) -> Option<String> {
        match id {
            ItemId::Event(_) => None,
            ItemId::Text(id) => Some(id.clone()),
        }
    }
}

/// Estimates the nodes of a map. Each has room for 11 entries, and ascending keys fill it by half.
pub(crate) fn map_bytes<K, V>(map: &std::collections::BTreeMap<K, V>) -> usize {
    match map.len() {
        0 => 0,
        len => (2 * len).max(11) * size_of::<(K, V)>(),
    }
}

/// Defines the rows of a component's pending items: under which kind they are stored, and in which field of the run they
/// are. `encode` and `decode` stand beside it. Last, the name under which Temporal's messages list removed ones, when the
/// transitions of items are kept.
macro_rules! rows {
    (@marks $field:ident, $key:ty,) => { None };
    (@marks $field:ident, $key:ty, $removed:ident) => {
        Some($crate::record::Marks {
            mark: |run, id, transition| {
                let item = <$key as $crate::record::RowId>::find_mut(&mut run.$field.0, id);
                item.map(|item| item.last_transition = transition).is_some()
            },
            tombstone: |id| {
                let id = <$key as $crate::record::RowId>::to_wire(id);
                id.map($crate::record::StateMachineKey::$removed)
            },
        })
    };
    ($kind:literal in $field:ident by $key:ty $(, removed as $removed:ident)?) => {
        /// The key of an item in a change of state.
        pub(super) fn item_key(id: &$key) -> $crate::ItemKey {
            $crate::ItemKey {
                kind: $kind,
                id: $crate::record::RowId::to_item_id(id),
            }
        }

        pub(super) const ROWS: $crate::record::Rows = $crate::record::Rows {
            kind: $kind,
            bytes: |run| $crate::record::map_bytes(&run.$field),
            keys: |run, keys| keys.extend(run.$field.keys().map(item_key)),
            encode: |run, id| {
                let item = <$key as $crate::record::RowId>::find(&run.$field, id);
                item.map(encode)
            },
            decode: |run, _, data| {
                run.$field.insert(decode(data)?);
                Ok(())
            },
            marks: $crate::record::rows!(@marks $field, $key, $($removed)?),
        };
    };
}
pub(crate) use rows;
