//! Makes messages from their descriptors: most of them plausible, with what the server has said before where it fits, and some
//! of their values as strange as their types allow.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use parking_lot::Mutex;
use prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor,
    ReflectMessage, Value,
};

use crate::{dice::Dice, wire::InOrder};

/// Values of one field that are remembered.
const REMEMBERED_MAX: usize = 64;
/// Fields whose values are worth sending back.
const TOLD: [&str; 12] = [
    "run_id",
    "task_token",
    "next_page_token",
    "conflict_token",
    "request_id",
    "update_id",
    "activity_id",
    "schedule_id",
    "job_id",
    "namespace_id",
    "page_token",
    "data",
];
const STRANGE: [&str; 17] = [
    "",
    " ",
    "\0",
    "a\0b",
    "\u{202e}abc",
    "\u{feff}",
    "e\u{301}",
    "\u{1f9d1}\u{200d}\u{1f680}",
    "\u{10ffff}",
    "'; --",
    "%s%n%",
    "../../etc",
    "temporal-system",
    "temporal-sys-scheduler:x",
    "/_sys/orders/1",
    "{\"a\":",
    "ffffffff-ffff-ffff-ffff-ffffffffffff",
];
const NUMBERS: [i64; 12] = [
    0,
    -1,
    1,
    i64::MAX,
    i64::MIN,
    i32::MAX as i64,
    i32::MIN as i64,
    i32::MAX as i64 + 1,
    1 << 53,
    -100,
    10_001,
    315_576_000_001,
];

/// Fields without which most messages mean nothing.
const NEEDED: [&str; 22] = [
    "namespace",
    "workflow_id",
    "execution",
    "workflow_execution",
    "task_token",
    "workflow_type",
    "activity_type",
    "task_queue",
    "name",
    "signal_name",
    "activity_id",
    "timer_id",
    "schedule_id",
    "schedule",
    "action",
    "spec",
    "attributes",
    "start_to_close_timeout",
    "start_to_fire_timeout",
    "operations",
    "operation",
    "identity",
];

/// What answers said, by the names of the fields; and requests that were taken, by the names of their types.
#[derive(Default)]
pub struct Heard(
    Mutex<BTreeMap<String, Vec<Value>>>,
    Mutex<BTreeMap<String, Vec<DynamicMessage>>>,
);

impl Heard {
    /// Remembers what an answer says.
    pub fn hear(&self, answer: &DynamicMessage, dice: &mut Dice) {
        for (field, value) in answer.fields() {
            self.value(field.name(), value, dice);
        }
    }

    fn value(&self, name: &str, value: &Value, dice: &mut Dice) {
        match value {
            Value::Message(message) => self.hear(message, dice),
            Value::List(values) => values.iter().for_each(|v| self.value(name, v, dice)),
            Value::Map(values) => BTreeMap::from_iter(values)
                .values()
                .for_each(|v| self.value(name, v, dice)),
            Value::String(_) | Value::Bytes(_) if TOLD.contains(&name) => {
                let mut heard = self.0.lock();
                let known = heard.entry(name.to_owned()).or_default();
                if known.len() >= REMEMBERED_MAX {
                    known.swap_remove(dice.below(REMEMBERED_MAX));
                }
                known.push(value.clone());
            }
            _ => {}
        }
    }

    /// Remembers a request that was taken: others are made from it.
    pub fn taken(&self, request: DynamicMessage, dice: &mut Dice) {
        let mut taken = self.1.lock();
        let name = request.descriptor().full_name().to_owned();
        let known = taken.entry(name).or_default();
        match known.len() < REMEMBERED_MAX {
            true => known.push(request),
            false => known[dice.below(REMEMBERED_MAX)] = request,
        }
    }

    /// Has later messages say this in fields of this name.
    pub fn tell(&self, name: &str, value: Value) {
        self.0
            .lock()
            .entry(name.to_owned())
            .or_default()
            .push(value);
    }

    fn said(&self, name: &str, dice: &mut Dice) -> Option<Value> {
        let heard = self.0.lock();
        let known = heard.get(name).filter(|known| !known.is_empty())?;
        // The latest is the likeliest to count still.
        match dice.once_in(2) {
            true => known.last().cloned(),
            false => Some(dice.pick(known).clone()),
        }
    }
}

/// Makes messages.
pub struct Maker<'a> {
    pub dice: Dice,
    pub heard: &'a Heard,
    pub descriptors: &'a DescriptorPool,
    /// The namespace that requests name.
    pub namespace: &'static str,
    /// One value in so many is strange.
    pub strange_in: usize,
    /// So many of sixteen fields are set that are not needed.
    pub filled: usize,
}

impl Maker<'_> {
    pub fn named(&mut self, name: &str) -> DynamicMessage {
        let of = self.descriptors.get_message_by_name(name);
        self.message(&of.unwrap_or_else(|| panic!("no message {name}")), 6)
    }

    /// A message with at most so many levels below it.
    pub fn message(&mut self, of: &MessageDescriptor, depth: usize) -> DynamicMessage {
        let mut made = DynamicMessage::new(of.clone());
        match of.full_name() {
            "google.protobuf.Duration" | "google.protobuf.Timestamp" => {
                let is_time = of.name() == "Timestamp";
                let (seconds, nanos) = match self.is_strange() {
                    true => (*self.dice.pick(&NUMBERS), *self.dice.pick(&NUMBERS) as i32),
                    false if is_time => (1_790_000_000 + self.dice.below(1 << 24) as i64, 0),
                    false => (self.dice.below(90_000) as i64, 0),
                };
                made.set_field_by_name("seconds", Value::I64(seconds));
                made.set_field_by_name("nanos", Value::I32(nanos));
                return made;
            }
            "temporal.api.common.v1.DataBlob" => return self.blob(made),
            _ => {}
        }
        for field in of.fields().filter(|f| f.containing_oneof().is_none()) {
            if NEEDED.contains(&field.name()) || self.dice.below(16) < self.filled {
                self.set(&mut made, &field, depth);
            }
        }
        for oneof in of.oneofs() {
            let fields: Vec<_> = oneof.fields().collect();
            let is_needed =
                ["attributes", "operation", "action", "filters"].contains(&oneof.name());
            if is_needed || self.dice.below(16) < self.filled {
                let field = self.dice.pick(&fields).clone();
                self.set(&mut made, &field, depth);
                self.name_kind(&mut made, &field);
            }
        }
        made
    }

    /// A request of this type: one that was taken before with some of it changed, or a new one.
    pub fn request(&mut self, of: &MessageDescriptor) -> DynamicMessage {
        let taken = self.heard.1.lock().get(of.full_name()).cloned();
        match taken {
            Some(taken) if !self.dice.once_in(3) => {
                let mut request = self.dice.pick(&taken).clone();
                for _ in 0..=self.dice.below(3) {
                    self.change(&mut request);
                }
                request
            }
            _ => self.message(of, 6),
        }
    }

    /// Makes one field anew, here or further in.
    fn change(&mut self, message: &mut DynamicMessage) {
        let fields: Vec<_> = message.descriptor().fields().collect();
        if fields.is_empty() {
            return;
        }
        let field = self.dice.pick(&fields).clone();
        if message.has_field(&field) && !self.dice.once_in(4) {
            match message.get_field_mut(&field) {
                Value::Message(inner) => return self.change(inner),
                Value::List(values) if !values.is_empty() => {
                    let at = self.dice.below(values.len());
                    if let Value::Message(inner) = &mut values[at] {
                        return self.change(inner);
                    }
                }
                _ => {}
            }
        }
        message.clear_field(&field);
        if !self.dice.once_in(6) {
            self.set(message, &field, 4);
        }
    }

    fn set(&mut self, message: &mut DynamicMessage, field: &FieldDescriptor, depth: usize) {
        if let Some(value) = self.field(field, depth) {
            message.set_field(field, value);
        }
    }

    /// Sets the enumeration beside a choice, such as a command's type, to what was chosen.
    fn name_kind(&mut self, message: &mut DynamicMessage, chosen: &FieldDescriptor) {
        let Some(chosen) = chosen.name().strip_suffix("_attributes") else {
            return;
        };
        let chosen = chosen
            .trim_end_matches("_command")
            .trim_end_matches("_event");
        let ending = format!("_TYPE_{}", chosen.to_uppercase());
        for field in message.descriptor().fields() {
            if let Kind::Enum(kinds) = field.kind()
                && let Some(kind) = kinds.values().find(|kind| kind.name().ends_with(&ending))
                && !self.is_strange()
            {
                message.set_field(&field, Value::EnumNumber(kind.number()));
            }
        }
    }

    fn field(&mut self, field: &FieldDescriptor, depth: usize) -> Option<Value> {
        let many = match self.dice.once_in(self.strange_in * 20) {
            true => 300,
            false => 4,
        };
        if field.is_map() {
            let Kind::Message(entry) = field.kind() else {
                return None;
            };
            let mut map = HashMap::new();
            for _ in 0..self.dice.below(many) {
                let key = match self.single(&entry.map_entry_key_field(), depth)? {
                    Value::String(text) => MapKey::String(text),
                    Value::I32(number) => MapKey::I32(number),
                    Value::I64(number) => MapKey::I64(number),
                    _ => return None,
                };
                map.insert(key, self.single(&entry.map_entry_value_field(), depth)?);
            }
            return Some(Value::Map(map));
        }
        if field.is_list() {
            let count = self.dice.below(many);
            let values = (0..count).map(|_| self.single(field, depth));
            return Some(Value::List(values.collect::<Option<_>>()?));
        }
        self.single(field, depth)
    }

    fn single(&mut self, field: &FieldDescriptor, depth: usize) -> Option<Value> {
        Some(match field.kind() {
            Kind::Message(_) if depth == 0 => return None,
            Kind::Message(of) => Value::Message(self.message(&of, depth - 1)),
            Kind::Enum(of) => Value::EnumNumber(match self.is_strange() {
                true => *self.dice.pick(&NUMBERS) as i32,
                false => {
                    let values: Vec<_> = of.values().map(|value| value.number()).collect();
                    *self.dice.pick(&values)
                }
            }),
            Kind::String => match self.is_strange() {
                true => Value::String(self.strange_text()),
                false => self.text(field),
            },
            Kind::Bytes => self.data(field.name()),
            Kind::Bool => Value::Bool(self.dice.once_in(4)),
            Kind::Double => Value::F64(self.real()),
            Kind::Float => Value::F32(self.real() as f32),
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(self.number()),
            Kind::Uint64 | Kind::Fixed64 => Value::U64(self.number() as u64),
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(self.number() as i32),
            Kind::Uint32 | Kind::Fixed32 => Value::U32(self.number() as u32),
        })
    }

    pub fn is_strange(&mut self) -> bool {
        self.dice.once_in(self.strange_in)
    }

    fn number(&mut self) -> i64 {
        match self.is_strange() {
            true => *self.dice.pick(&NUMBERS),
            false => self.dice.below(12) as i64,
        }
    }

    fn real(&mut self) -> f64 {
        let strange = [f64::NAN, f64::INFINITY, -1.0, 1e308, f64::MIN_POSITIVE, 0.0];
        match self.is_strange() {
            true => *self.dice.pick(&strange),
            false => 1.0 + self.dice.below(3) as f64,
        }
    }

    fn data(&mut self, name: &str) -> Value {
        let said = self.heard.said(name, &mut self.dice);
        let Some(Value::Bytes(said)) = said.filter(|_| !self.dice.once_in(8)) else {
            let (text, count) = (Bytes::from_static(b"\"tea\""), self.dice.below(80));
            return Value::Bytes(match self.is_strange() {
                true => self.dice.bytes(count).into(),
                false => text,
            });
        };
        let mut data = said.to_vec();
        if self.is_strange() {
            self.dice.spoil(&mut data);
        }
        Value::Bytes(data.into())
    }

    /// Events of a run, mostly gapless and of one version.
    fn blob(&mut self, mut made: DynamicMessage) -> DynamicMessage {
        let first = 1 + self.dice.below(6) as i64;
        let version = 1 + self.dice.below(2) as i64;
        let event = "temporal.api.history.v1.HistoryEvent";
        let events = (0..=self.dice.below(3) as i64).map(|nth| {
            let mut event = self.named(event);
            if !self.is_strange() {
                event.set_field_by_name("event_id", Value::I64(first + nth));
                event.set_field_by_name("version", Value::I64(version));
            }
            Value::Message(event)
        });
        let events = Value::List(events.collect());
        let history = self
            .descriptors
            .get_message_by_name("temporal.api.history.v1.History");
        let mut history = DynamicMessage::new(history.expect("histories"));
        history.set_field_by_name("events", events);
        let mut data = history.encode_in_order();
        if self.is_strange() {
            self.dice.spoil(&mut data);
        }
        let encoding = if self.is_strange() { 2 } else { 1 };
        made.set_field_by_name("encoding_type", Value::EnumNumber(encoding));
        made.set_field_by_name("data", Value::Bytes(data.into()));
        made
    }

    fn strange_text(&mut self) -> String {
        let text = self.dice.pick(&STRANGE);
        match self.dice.below(12) {
            0 => text.repeat(self.dice.below(3_000)),
            1 => "x".repeat(990 + self.dice.below(20)),
            2 => "(".repeat(self.dice.below(20_000)),
            _ => (*text).to_owned(),
        }
    }

    fn text(&mut self, field: &FieldDescriptor) -> Value {
        let few = self.dice.below(6);
        let owner = field.parent_message().name().to_owned();
        Value::String(match (owner.as_str(), field.name()) {
            (_, "namespace") => self.namespace.to_owned(),
            (_, "workflow_id") => format!("order-{few}"),
            // Nobody but this machine is called.
            (_, name) if name.ends_with("address") => "127.0.0.1:1".to_owned(),
            (_, "cluster" | "cluster_name" | "active_cluster_name" | "to_cluster") => {
                (*self.dice.pick(&["west", "east"])).to_owned()
            }
            (_, "query" | "filter" | "visibility_query") => self.filter(),
            (_, "cron_schedule" | "cron_string") => {
                let known = [
                    "",
                    "* * * * *",
                    "@every 1s",
                    "0 0 31 2 *",
                    "CRON_TZ=Mars/X 1 1 * * *",
                ];
                (*self.dice.pick(&known)).to_owned()
            }
            (_, "timezone_name") => (*self.dice.pick(&["", "Europe/Berlin", "Mars/X"])).to_owned(),
            ("TaskQueue", "name") => "orders".to_owned(),
            (_, "activity_id" | "timer_id" | "update_id" | "schedule_id") => format!("{few}"),
            (_, name) => match self.heard.said(name, &mut self.dice) {
                Some(Value::String(said)) => said,
                _ => format!("{name}-{few}"),
            },
        })
    }

    /// A list filter, or nearly one.
    pub fn filter(&mut self) -> String {
        let mut filter = String::new();
        self.condition(&mut filter, 4);
        if self.dice.once_in(6) {
            let endings = [
                " ORDER BY StartTime",
                " GROUP BY ExecutionStatus",
                " LIMIT 1",
            ];
            filter.push_str(self.dice.pick::<&str>(&endings));
        }
        if self.is_strange() {
            let at = self.dice.below(filter.len() + 1);
            let new = self.strange_text();
            if filter.is_char_boundary(at) {
                filter.insert_str(at, &new);
            }
        }
        filter
    }

    fn condition(&mut self, filter: &mut String, depth: usize) {
        if depth > 0 && self.dice.once_in(3) {
            let (before, between) =
                *self
                    .dice
                    .pick(&[("(", " AND "), ("(", " OR "), ("NOT (", " AND ")]);
            filter.push_str(before);
            self.condition(filter, depth - 1);
            filter.push_str(between);
            self.condition(filter, depth - 1);
            filter.push(')');
            return;
        }
        let fields = [
            "WorkflowId",
            "RunId",
            "WorkflowType",
            "ExecutionStatus",
            "StartTime",
            "CloseTime",
            "ExecutionDuration",
            "HistoryLength",
            "TaskQueue",
            "BuildIds",
            "`CustomKeywordField`",
            "Nothing",
        ];
        let operators = [
            "=",
            "!=",
            ">",
            "<=",
            "STARTS_WITH",
            "IN",
            "BETWEEN",
            "IS",
            "IS NOT",
            "LIKE",
        ];
        let values = [
            "'order-1'",
            "\"Running\"",
            "1",
            "-1.5e400",
            "'2026-12-01T00:00:00Z'",
            "('a', 'b')",
            "1 AND 2",
            "NULL",
            "'1h'",
            "true",
            "''",
            "99999999999999999999",
        ];
        for part in [
            self.dice.pick(&fields),
            self.dice.pick(&operators),
            self.dice.pick(&values),
        ] {
            filter.push_str(part);
            filter.push(' ');
        }
    }
}
