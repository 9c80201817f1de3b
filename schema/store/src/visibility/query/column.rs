//! The columns' names and kinds.

use proto_messages::{
    attributes::{self, Aliases},
    temporal::api::enums::v1::IndexedValueType as Type,
};

use super::Column;
use crate::visibility::VisibilityRecord;

/// How the values of a column are written and compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Text.
    Keyword,
    /// A whole number.
    Int,
    /// A time: Unix nanoseconds, or [`attributes::DatetimeValue::key`] for a search attribute.
    Datetime,
    /// Nanoseconds.
    Duration,
    /// An execution status, by number.
    Status,
    /// Texts; a row without any is not null in comparisons.
    KeywordList,
    /// 0 or 1.
    Bool,
    /// A fraction, by a whole number that has the same order.
    Double,
    /// The words of a text, compared as a list is.
    Text,
}

impl Kind {
    /// That of an attribute's type.
    fn of(kind: Type) -> Option<Self> {
        match kind {
            Type::Keyword => Some(Self::Keyword),
            Type::Int => Some(Self::Int),
            Type::Datetime => Some(Self::Datetime),
            Type::KeywordList => Some(Self::KeywordList),
            Type::Bool => Some(Self::Bool),
            Type::Double => Some(Self::Double),
            Type::Text => Some(Self::Text),
            Type::Unspecified => None,
        }
    }
}

const NAMES: [(&str, Column); 16] = [
    ("WorkflowId", Column::WorkflowId),
    ("RunId", Column::RunId),
    ("WorkflowType", Column::WorkflowType),
    ("ExecutionStatus", Column::ExecutionStatus),
    ("StartTime", Column::StartTime),
    ("ExecutionTime", Column::ExecutionTime),
    ("CloseTime", Column::CloseTime),
    ("ExecutionDuration", Column::ExecutionDuration),
    ("TaskQueue", Column::TaskQueue),
    ("HistoryLength", Column::HistoryLength),
    ("HistorySizeBytes", Column::HistorySizeBytes),
    ("StateTransitionCount", Column::StateTransitionCount),
    ("ParentWorkflowId", Column::ParentWorkflowId),
    ("ParentRunId", Column::ParentRunId),
    ("RootWorkflowId", Column::RootWorkflowId),
    ("RootRunId", Column::RootRunId),
];

/// A whole number for a fraction, so that numbers compare as their fractions do.
pub fn key_of_double(number: f64) -> i64 {
    // Both zeros are one.
    let bits = (number + 0.0).to_bits().cast_signed();
    if bits < 0 { bits ^ i64::MAX } else { bits }
}

/// The fraction behind a key.
pub fn double_of_key(key: i64) -> f64 {
    let bits = if key < 0 { key ^ i64::MAX } else { key };
    f64::from_bits(bits.cast_unsigned())
}

/// Whether a name is that of the schedule's id.
pub(super) fn is_schedule_id(name: &str) -> bool {
    name.strip_prefix("Temporal").unwrap_or(name) == "ScheduleId"
}

impl Column {
    /// What keeps a run out of the lists of workflows.
    pub const DIVISION: Self = Self::Attribute("TemporalNamespaceDivision", Kind::Keyword);

    /// By its name: a custom attribute's, or one that every server has, with or without the prefix `Temporal`;
    /// `ScheduleId` is the workflow id.
    pub fn named(name: &str, aliases: &Aliases) -> Option<Self> {
        if let Some(field) = aliases.field(name) {
            return Self::among(attributes::fields(), field);
        }
        let find = |wanted: &str| {
            let column = NAMES.iter().find(|(name, _)| *name == wanted);
            let attribute =
                || Self::among(attributes::known().chain(attributes::OF_SCHEDULES), wanted);
            column.map(|(_, column)| *column).or_else(attribute)
        };
        let bare = name.strip_prefix("Temporal");
        if is_schedule_id(name) {
            return Some(Self::WorkflowId);
        }
        find(name)
            .or_else(|| bare.and_then(find))
            .or_else(|| find(&format!("Temporal{name}")))
    }

    /// Returns the columns in which the row can have a value: the system's, and its attributes'.
    pub fn all_of(record: &VisibilityRecord) -> impl Iterator<Item = Self> {
        let attributes = record.search_attributes.keys().filter_map(|name| {
            let known = attributes::known().skip(attributes::SYSTEM.len());
            Self::among(
                known
                    .chain(attributes::OF_SCHEDULES)
                    .chain(attributes::fields()),
                name,
            )
        });
        NAMES
            .into_iter()
            .map(|(_, column)| column)
            .chain(attributes)
    }

    fn among(all: impl IntoIterator<Item = (&'static str, Type)>, wanted: &str) -> Option<Self> {
        let (name, kind) = all.into_iter().find(|(name, _)| *name == wanted)?;
        Some(Self::Attribute(name, Kind::of(kind)?))
    }

    /// Its public name.
    pub fn name(self) -> &'static str {
        if let Self::Attribute(name, _) = self {
            return name;
        }
        NAMES
            .iter()
            .find(|(_, column)| *column == self)
            .map_or("", |(name, _)| name)
    }

    /// Whether a row has any number of its values.
    pub fn is_list(self) -> bool {
        matches!(self.kind(), Kind::KeywordList | Kind::Text)
    }

    /// Returns true if the column describes a schedule, rather than the run that implements it.
    pub(super) fn describes_schedule(self) -> bool {
        let mut own = attributes::fields().chain(attributes::OF_SCHEDULES);
        self.name() == "TemporalSchedulePaused" || own.any(|(name, _)| name == self.name())
    }

    /// Whether its values are bare words.
    pub(super) fn takes_words(self) -> bool {
        self.kind() == Kind::Bool
    }

    /// How its values are written and compared.
    pub fn kind(self) -> Kind {
        match self {
            Self::ExecutionStatus => Kind::Status,
            Self::StartTime | Self::ExecutionTime | Self::CloseTime => Kind::Datetime,
            Self::ExecutionDuration => Kind::Duration,
            Self::HistoryLength | Self::HistorySizeBytes | Self::StateTransitionCount => Kind::Int,
            Self::WorkflowId
            | Self::RunId
            | Self::WorkflowType
            | Self::TaskQueue
            | Self::ParentWorkflowId
            | Self::ParentRunId
            | Self::RootWorkflowId
            | Self::RootRunId => Kind::Keyword,
            Self::Attribute(_, kind) => kind,
        }
    }

    /// The public type's name.
    pub fn type_name(self) -> &'static str {
        match self.kind() {
            Kind::Keyword | Kind::Status => "Keyword",
            Kind::Int | Kind::Duration => "Int",
            Kind::Datetime => "Datetime",
            Kind::KeywordList => "KeywordList",
            Kind::Bool => "Bool",
            Kind::Double => "Double",
            Kind::Text => "Text",
        }
    }
}
