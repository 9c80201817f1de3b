//! Encodes messages the same way every time. The library's maps have an order of the machine's choice, and with it would come
//! which bytes are damaged.

use std::collections::BTreeMap;

use prost::{Message, encoding};
use prost_reflect::{DynamicMessage, ReflectMessage, Value};

/// Encoding with the entries of maps in the order of their keys.
pub trait InOrder {
    /// The message on the wire.
    fn encode_in_order(&self) -> Vec<u8>;
}

impl InOrder for DynamicMessage {
    fn encode_in_order(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (field, value) in self.fields() {
            let mut nested = |inner: &Self| {
                encoding::bytes::encode(field.number(), &inner.encode_in_order(), &mut bytes);
            };
            match (value, field.kind().as_message()) {
                (Value::Message(inner), _) => nested(inner),
                (Value::List(all), Some(_)) => {
                    all.iter().filter_map(Value::as_message).for_each(nested);
                }
                (Value::Map(all), Some(of)) => {
                    for (key, value) in BTreeMap::from_iter(all) {
                        let mut entry = Self::new(of.clone());
                        entry.set_field(&of.map_entry_key_field(), key.clone().into());
                        entry.set_field(&of.map_entry_value_field(), value.clone());
                        nested(&entry);
                    }
                }
                _ => {
                    let mut alone = Self::new(self.descriptor());
                    alone.set_field(&field, value.clone());
                    alone.encode_raw(&mut bytes);
                }
            }
        }
        bytes
    }
}
