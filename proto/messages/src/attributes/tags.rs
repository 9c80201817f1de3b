//! Tags that tie a stored search attribute value to the attribute's name.
//!
//! Two clusters that cannot reach each other can give one field to different attributes. One of
//! them then moves to another field, but its values stay in events, which never change. So the
//! values of an attribute that was added to a replicated namespace carry its name in their payload
//! metadata, and readers follow the name. A value without a tag belongs to its field's attribute.

use std::collections::HashMap;

use super::{Aliases, SearchAttributeValue, field_type, is_known, type_of};
use crate::temporal::api::common::v1::{Payload, SearchAttributes};

/// The metadata key of a tag. Clients never receive it.
pub(super) const TAG: &str = "meridian/attribute";

/// Returns the name with which the value stored under `key` is tagged.
fn tag<'a>(key: &str, payload: &'a Payload) -> Option<&'a str> {
    let name = std::str::from_utf8(payload.metadata.get(TAG)?).ok()?;
    (!is_known(key) && type_of(name).is_none()).then_some(name)
}

/// Returns true if any of the stored values has a tag.
pub fn has_tags(stored: &SearchAttributes) -> bool {
    let mut values = stored.indexed_fields.iter();
    values.any(|(key, payload)| tag(key, payload).is_some())
}

/// Prepares a run's stored values for an upsert.
///
/// Removes the values that the upserted attributes have in other fields. Another attribute's value
/// in an upserted field moves to that attribute's name, so that the upsert does not overwrite it.
pub fn prepare_upsert(stored: &mut HashMap<String, Payload>, upserted: &HashMap<String, Payload>) {
    let tagged = upserted
        .iter()
        .filter_map(|(field, payload)| Some((field, tag(field, payload)?)));
    for (_, name) in tagged.clone() {
        stored.retain(|key, payload| tag(key, payload) != Some(name));
    }
    for (field, _) in tagged {
        if let Some(payload) = stored.get(field)
            && let Some(owner) = tag(field, payload)
        {
            let (owner, payload) = (owner.to_owned(), payload.clone());
            stored.insert(owner, payload);
        }
    }
}

impl Aliases {
    /// Returns the keys of the tagged values that are not in their attribute's field.
    ///
    /// The value of an unknown attribute may stay in a field without a name, because runs can be
    /// replicated before the attribute is.
    pub fn misplaced<'a>(&'a self, stored: &'a SearchAttributes) -> impl Iterator<Item = &'a str> {
        stored.indexed_fields.iter().filter_map(|(key, payload)| {
            let is_placed = match self.field(tag(key, payload)?) {
                Some(field) => field == key,
                None => field_type(key).is_some() && self.name(key).is_none(),
            };
            (!is_placed).then_some(key.as_str())
        })
    }

    /// Moves tagged values to their attribute's field and removes the tags.
    ///
    /// Drops a misplaced value if its attribute is unknown, has another type or has a value already.
    pub fn resolve_tags(&self, stored: &mut SearchAttributes) {
        let mut keys: Vec<String> = self.misplaced(stored).map(str::to_owned).collect();
        keys.sort_unstable();
        let values = &mut stored.indexed_fields;
        let misplaced: Vec<_> = keys.iter().filter_map(|k| values.remove_entry(k)).collect();
        for (key, mut payload) in misplaced {
            let Some(field) = tag(&key, &payload).and_then(|name| self.field(name)) else {
                continue;
            };
            payload.metadata.remove("type");
            let fits = |kind| SearchAttributeValue::from_payload(kind, &payload).is_ok();
            if field_type(field).is_some_and(fits) {
                values.entry(field.to_owned()).or_insert(payload);
            }
        }
        for payload in values.values_mut() {
            payload.metadata.remove(TAG);
        }
    }
}
