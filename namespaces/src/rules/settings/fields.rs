//! Assigns fields to search attributes so that no two attributes share one.
//!
//! The result depends only on the registers, so all clusters compute the same one.

use std::cmp::Reverse;

use proto_messages::attributes::{self, Aliases};

use super::{
    registers::Registers,
    values::{Values, key, text},
};

/// Field names have two digits.
const FIELD_NUMBER_MAX: u32 = 99;

/// Gives each attribute the field that it was added with, or else the first free one of its type.
///
/// An attribute without tagged values has priority, because only the field identifies its values.
/// After that the later change has. If all indexed fields of a type are taken, an attribute gets one
/// beyond them: it can be set and read, and can be filtered once another attribute is removed.
pub(super) fn assign(registers: &Registers) -> Aliases {
    let mut wanted: Vec<_> = (registers.by_key.iter())
        .filter_map(|(key, register)| {
            let priority = (register.stamp.is_tagged, Reverse(register.rank()));
            let name = key.strip_prefix(key::ATTRIBUTE)?;
            Some((priority, name, text(register.value.as_ref()?)))
        })
        .collect();
    wanted.sort_unstable();
    let mut aliases = Aliases::default();
    let mut displaced = Vec::new();
    for (_, name, field) in wanted {
        match aliases.name(&field) {
            None => aliases.insert(field, name.to_owned()),
            Some(_) => displaced.push((name, field)),
        }
    }
    for (name, field) in displaced {
        let Some(kind) = attributes::type_of(&field) else {
            continue;
        };
        let mut fields = (1..=FIELD_NUMBER_MAX).map(|number| format!("{kind:?}{number:02}"));
        if let Some(free) = fields.find(|field| aliases.name(field).is_none()) {
            aliases.insert(free, name.to_owned());
        }
    }
    aliases
}

/// Returns the keys of the attributes that are in another indexed field than their register names.
pub(super) fn relocated(registers: &Registers, values: &Values) -> Vec<String> {
    let is_indexed = |field: &[u8]| {
        attributes::CUSTOM
            .iter()
            .any(|(f, _)| f.as_bytes() == field)
    };
    let relocated = registers.by_key.iter().filter(|(key, register)| {
        let moved = values
            .get(*key)
            .filter(|field| register.value.as_ref() != Some(*field));
        key.starts_with(key::ATTRIBUTE) && moved.is_some_and(|field| is_indexed(field))
    });
    relocated.map(|(key, _)| key.clone()).collect()
}
