//! The unfinished move of a namespace to other clusters.
//!
//! The command that runs the move stores nothing itself. With this record, any later run continues
//! it, and the status knows which clusters only hold a spare copy.

use std::{fmt, time::Duration};

use crate::Data;

/// The key of a [`Move`], or of `off`. Only cluster admins may set it.
pub const MOVE_KEY: &str = "meridian.move";

/// A move between two groups of clusters, which have no cluster in common.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// The clusters that had the namespace before the move. The first was active.
    pub from: Vec<String>,
    /// The clusters to which the operator has moved it. The first becomes active.
    pub to: Vec<String>,
    /// Whether the operator is undoing the move.
    pub is_back: bool,
    /// How long the clusters that the namespace leaves keep their copies.
    pub keep: Duration,
    /// How far it has come in its present direction.
    pub stage: MoveStage,
}

/// The progress of a [`Move`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MoveStage {
    /// The namespace is not yet both active and protected in the targets.
    Copying,
    /// The sources stay replicas until this time, in Unix seconds.
    Keeping(i64),
    /// These sources had no write that the targets were missing when they left the namespace.
    /// Only their copies may be deleted.
    Freeing(Vec<String>),
}

/// The value is malformed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{MOVE_KEY} is malformed; only `meridian namespace move` should set it")]
pub struct InvalidMove;

impl Move {
    /// Returns `None` if no move is unfinished.
    pub fn read(data: &Data) -> Result<Option<Self>, InvalidMove> {
        match data.get(MOVE_KEY).map(String::as_str) {
            None | Some("off") => Ok(None),
            Some(text) => Self::parse(text).map(Some).ok_or(InvalidMove),
        }
    }

    /// Returns the data of an update that stores it.
    pub fn to_data(&self) -> Data {
        [(MOVE_KEY.to_owned(), self.to_string())].into()
    }

    /// Returns the data of an update that ends a move.
    pub fn ended() -> Data {
        [(MOVE_KEY.to_owned(), "off".to_owned())].into()
    }

    /// The clusters that the namespace is leaving now.
    pub fn sources(&self) -> &[String] {
        if self.is_back { &self.to } else { &self.from }
    }

    /// The clusters in which it ends.
    pub fn targets(&self) -> &[String] {
        if self.is_back { &self.from } else { &self.to }
    }

    /// Whether `cluster` is in the other group than `active`.
    pub fn separates(&self, cluster: &str, active: &str) -> bool {
        let has = |group: &[String], name: &str| group.iter().any(|member| member == name);
        has(&self.from, cluster) && has(&self.to, active)
            || has(&self.to, cluster) && has(&self.from, active)
    }

    fn parse(text: &str) -> Option<Self> {
        let names = |list: &str| Vec::from_iter(list.split_terminator(',').map(str::to_owned));
        let [from, to, direction, keep, stage] = Vec::from_iter(text.split(';'))[..] else {
            return None;
        };
        let parsed = Self {
            from: names(from.strip_prefix("from=")?),
            to: names(to.strip_prefix("to=")?),
            is_back: match direction {
                "forward" => false,
                "back" => true,
                _ => return None,
            },
            keep: Duration::from_secs(keep.strip_prefix("keep=")?.parse().ok()?),
            stage: match stage.split_once('=') {
                None if stage == "copying" => MoveStage::Copying,
                Some(("until", time)) => MoveStage::Keeping(time.parse().ok()?),
                Some(("freeing", list)) => MoveStage::Freeing(names(list)),
                _ => return None,
            },
        };
        let is_valid = !parsed.from.is_empty()
            && !parsed.to.is_empty()
            && !parsed.from.iter().any(|name| parsed.to.contains(name));
        is_valid.then_some(parsed)
    }
}

/// The stored form: `from=A,B;to=C,D;forward|back;keep=SECONDS;copying|until=TIME|freeing=A,B`.
impl fmt::Display for Move {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (from, to) = (self.from.join(","), self.to.join(","));
        let direction = if self.is_back { "back" } else { "forward" };
        let keep = self.keep.as_secs();
        write!(f, "from={from};to={to};{direction};keep={keep};")?;
        match &self.stage {
            MoveStage::Copying => f.write_str("copying"),
            MoveStage::Keeping(until) => write!(f, "until={until}"),
            MoveStage::Freeing(clusters) => write!(f, "freeing={}", clusters.join(",")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Option<Move>, InvalidMove> {
        Move::read(&[(MOVE_KEY.to_owned(), text.to_owned())].into())
    }

    #[test]
    fn each_stage_keeps_its_stored_form() {
        for text in [
            "from=a,b;to=c,d;forward;keep=60;copying",
            "from=a;to=c;back;keep=0;until=1800000000",
            "from=a,b;to=c,d;forward;keep=60;freeing=b",
            "from=a,b;to=c,d;forward;keep=60;freeing=",
        ] {
            assert_eq!(read(text).unwrap().unwrap().to_string(), text);
        }
        assert_eq!(Move::read(&Move::ended()), Ok(None));
    }

    #[test]
    fn a_group_must_be_neither_empty_nor_part_of_the_other() {
        for text in [
            "from=;to=c;forward;keep=0;copying",
            "from=a,b;to=b,c;forward;keep=0;copying",
            "from=a;to=c;forward;keep=-1;copying",
            "yes",
        ] {
            assert_eq!(read(text), Err(InvalidMove), "{text}");
        }
    }
}
