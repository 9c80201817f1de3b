//! The names that a namespace gives its custom search attributes.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::{field_type, is_known, tags::TAG, type_of};
use crate::temporal::api::common::v1::{Payload, SearchAttributes};

/// The name of each custom search attribute of a namespace, by the field that holds its values: `Keyword01` is `Region`.
/// Clients use the names. Events, stored runs and other clusters have the fields, so an attribute can be taken away, and its
/// field given another name, without touching them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Aliases {
    names: BTreeMap<String, String>,
    /// The attributes whose values are stored with a tag.
    tagged: BTreeSet<String>,
}

impl Aliases {
    /// The name of a field.
    pub fn name(&self, field: &str) -> Option<&str> {
        self.names.get(field).map(String::as_str)
    }

    /// The field behind a name. Names that every server has are never custom ones.
    pub fn field(&self, name: &str) -> Option<&str> {
        let found = self.names.iter().find(|(_, alias)| *alias == name);
        let field = found.map(|(field, _)| field.as_str());
        field.filter(|_| !is_known(name))
    }

    /// All fields with their names, by field.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.names
            .iter()
            .map(|(field, name)| (field.as_str(), name.as_str()))
    }

    /// Names a field, whatever its name was.
    pub fn insert(&mut self, field: String, name: String) {
        self.names.insert(field, name);
    }

    /// Takes a field's name away.
    pub fn remove(&mut self, field: &str) {
        self.names.remove(field);
    }

    /// Sets the attributes whose values [`Self::to_fields`] tags with the attribute's name.
    pub fn set_tagged(&mut self, names: impl IntoIterator<Item = String>) {
        self.tagged = names.into_iter().collect();
    }

    /// What a client sent, as it is stored. [`super::check`] refuses names without a field.
    pub fn to_fields(&self, attributes: &mut SearchAttributes) {
        let given = std::mem::take(&mut attributes.indexed_fields);
        let stored = given.into_iter().map(|(name, mut payload)| {
            let Some(field) = self.field(&name) else {
                return (name, payload);
            };
            match self.tagged.contains(&name) {
                true => payload.metadata.insert(TAG.to_owned(), name.into()),
                false => payload.metadata.remove(TAG),
            };
            (field.to_owned(), payload)
        });
        attributes.indexed_fields = stored.collect();
    }

    /// What is stored, as clients get it: by name, and each with its type. A field without a name is left out, as Temporal
    /// leaves it out. A field hides a value that was stored under its name before the name was registered.
    pub fn to_names(&self, attributes: &mut SearchAttributes) {
        self.resolve_tags(attributes);
        let mut stored = std::mem::take(&mut attributes.indexed_fields);
        for (field, name) in self.iter() {
            if stored.contains_key(field) && type_of(name).is_none() {
                stored.remove(name);
            }
        }
        let given = stored.into_iter().filter_map(|(field, payload)| {
            let payload = typed(&field, payload);
            match field_type(&field) {
                Some(_) => Some((self.name(&field)?.to_owned(), payload)),
                None => Some((field, payload)),
            }
        });
        attributes.indexed_fields = given.collect();
    }
}

/// The payload with its type, which decoders look for and older clients leave out.
fn typed(field: &str, mut payload: Payload) -> Payload {
    if let Some(kind) = type_of(field) {
        let name = || format!("{kind:?}").into();
        payload
            .metadata
            .entry("type".to_owned())
            .or_insert_with(name);
    }
    payload
}

impl Extend<(String, String)> for Aliases {
    fn extend<T: IntoIterator<Item = (String, String)>>(&mut self, aliases: T) {
        self.names.extend(aliases);
    }
}

impl FromIterator<(String, String)> for Aliases {
    fn from_iter<T: IntoIterator<Item = (String, String)>>(aliases: T) -> Self {
        Self {
            names: aliases.into_iter().collect(),
            tagged: BTreeSet::new(),
        }
    }
}

impl From<HashMap<String, String>> for Aliases {
    fn from(aliases: HashMap<String, String>) -> Self {
        aliases.into_iter().collect()
    }
}

impl From<Aliases> for HashMap<String, String> {
    fn from(aliases: Aliases) -> Self {
        aliases.names.into_iter().collect()
    }
}
