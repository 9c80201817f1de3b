//! Generates the table from which `proto-services` estimates a decoded request's size.

use std::collections::BTreeMap;

use heck::{ToShoutySnakeCase, ToSnakeCase, ToUpperCamelCase};
use prost_types::{
    DescriptorProto, FieldDescriptorProto, FileDescriptorSet,
    field_descriptor_proto::{Label, Type},
};

use crate::{Layer, messages::BOXED_EVENTS};

/// Messages that are read from a backup's storage. They are input, like requests.
const STORED: [&str; 5] = [
    ".meridian.backup.v1.LogManifest",
    ".meridian.backup.v1.Manifest",
    ".meridian.backup.v1.Segment",
    ".meridian.backup.v1.SegmentKeys",
    ".temporal.api.history.v1.History",
];

/// The requests, the stored messages and the messages in them, by full name with a leading dot. The
/// table has the same order.
pub(crate) struct Allocations(BTreeMap<String, DescriptorProto>);

impl Allocations {
    pub(crate) fn of(files: &FileDescriptorSet) -> Self {
        let mut all = Self(BTreeMap::new());
        for file in &files.file {
            all.add(&format!(".{}", file.package()), &file.message_type);
        }
        let services = files.file.iter().flat_map(|file| &file.service);
        let methods = services.flat_map(|service| &service.method);
        let mut todo: Vec<_> = methods.map(|m| m.input_type().to_owned()).collect();
        todo.extend(STORED.map(str::to_owned));
        let mut reachable = BTreeMap::new();
        while let Some(name) = todo.pop() {
            if let Some(message) = all.0.remove(&name) {
                todo.extend(message.field.iter().filter_map(|f| f.type_name.clone()));
                reachable.insert(name, message);
            }
        }
        Self(reachable)
    }

    /// Returns the message's index in the table.
    pub(crate) fn index(&self, message: &str) -> Option<usize> {
        self.0.keys().position(|name| name == message)
    }

    /// Returns the table as a Rust expression.
    pub(crate) fn table(&self) -> String {
        let rows = self.0.iter().map(|(name, message)| {
            let fields: Vec<_> = message
                .field
                .iter()
                .filter_map(|field| self.field(name, field))
                .collect();
            format!("&[{}]", fields.join(", "))
        });
        format!("&[{}]", rows.collect::<Vec<_>>().join(",\n"))
    }

    /// Returns a Rust constant for each stored message that is in the table.
    pub(crate) fn stored_types(&self) -> String {
        let constants = STORED.iter().filter_map(|message| {
            let name = message.rsplit('.').next()?.to_shouty_snake_case();
            let index = self.index(message)?;
            Some(format!(
                "pub static {name}: MessageType = MessageType(super::ALLOCATIONS, {index});\n"
            ))
        });
        constants.collect()
    }

    fn add(&mut self, scope: &str, messages: &[DescriptorProto]) {
        for message in messages {
            let name = format!("{scope}.{}", message.name());
            self.add(&name, &message.nested_type);
            self.0.insert(name, message.clone());
        }
    }

    /// Returns `None` for a field whose decoded size is a small multiple of its encoded size.
    fn field(&self, owner: &str, field: &FieldDescriptorProto) -> Option<String> {
        let name = field.type_name();
        // prost boxes a message that contains itself. Other single messages are part of their owner.
        let is_allocated = field.label() == Label::Repeated
            || name == owner
            || BOXED_EVENTS.contains(&field.name());
        let options = self
            .0
            .get(name)
            .and_then(|message| message.options.as_ref());
        let is_map = options.is_some_and(|options| options.map_entry());
        let bytes = match (field.r#type(), is_allocated) {
            (Type::Message, false) => "0".to_owned(),
            (Type::Message, true) if is_map => "MAP_ENTRY_BYTES".to_owned(),
            (Type::Message, true) if !name.starts_with(".google.protobuf.") => {
                format!("size_of::<{}>()", rust_path(name)?)
            }
            (Type::Message | Type::String | Type::Bytes, true) => "ELEMENT_BYTES".to_owned(),
            _ => return None,
        };
        let (number, message) = (field.number(), self.index(name));
        Some(format!(
            "Field {{ number: {number}, bytes: {bytes}, message: {message:?} }}"
        ))
    }
}

fn rust_path(message: &str) -> Option<String> {
    let (scope, name) = message.rsplit_once('.')?;
    let modules: Vec<_> = scope.split('.').map(str::to_snake_case).collect();
    Some(format!(
        "{}{}::{}",
        Layer::of(message.trim_start_matches('.')).crate_path(),
        modules.join("::"),
        name.to_upper_camel_case()
    ))
}
