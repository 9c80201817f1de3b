//! The shape of messages, as far as digests need it: which fields hold messages, and which are maps.

use prost_types::{DescriptorProto, FileDescriptorSet};
use proto_ids::maps::HashMap;

/// The shapes of all messages by name, which begins with a dot.
#[derive(Default)]
pub(super) struct Shapes(HashMap<String, Shape>);

/// The fields of a message that hold messages, by number.
#[derive(Default)]
pub(super) struct Shape {
    fields: HashMap<u32, Field>,
    is_map_entry: bool,
}

/// A field that holds a message.
pub(super) struct Field {
    pub(super) message: String,
    pub(super) is_map: bool,
}

impl Shapes {
    pub(super) fn new(files: &FileDescriptorSet) -> Self {
        let mut shapes = Self::default();
        for file in &files.file {
            let package = match file.package() {
                "" => String::new(),
                package => format!(".{package}"),
            };
            for message in &file.message_type {
                shapes.add(&package, message);
            }
        }
        shapes.mark_maps();
        shapes
    }

    pub(super) fn get(&self, name: &str) -> Option<&Shape> {
        self.0.get(name)
    }

    fn add(&mut self, outer: &str, message: &DescriptorProto) {
        let name = format!("{outer}.{}", message.name());
        for nested in &message.nested_type {
            self.add(&name, nested);
        }
        let fields = message.field.iter().filter_map(|field| {
            let held = Field {
                message: field.type_name.clone()?,
                is_map: false,
            };
            Some((u32::try_from(field.number()).ok()?, held))
        });
        let shape = Shape {
            fields: fields.collect(),
            is_map_entry: message.options.as_ref().is_some_and(|o| o.map_entry()),
        };
        self.0.insert(name, shape);
    }

    /// A map is a repeated field of entries, which may be declared after it.
    fn mark_maps(&mut self) {
        let entries: Vec<String> = self
            .0
            .iter()
            .filter(|(_, shape)| shape.is_map_entry)
            .map(|(name, _)| name.clone())
            .collect();
        let fields = self.0.values_mut().flat_map(|s| s.fields.values_mut());
        for field in fields {
            field.is_map = entries.contains(&field.message);
        }
    }
}

impl Shape {
    pub(super) fn field(&self, number: u32) -> Option<&Field> {
        self.fields.get(&number)
    }
}
