//! Checks that lines are a whole log.

use crate::{Entry, Mark};

/// Why lines are not the log that was written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Broken {
    /// It is no entry.
    #[error("the line after entry {0} is not a valid entry")]
    Unreadable(i64),
    /// Entries lack.
    #[error("entry {0} is followed by entry {1}: the entries between them are missing")]
    Gap(i64, i64),
    /// An entry is not what it was.
    #[error("entry {0} was changed: its hash differs from the hash recorded in entry {1}")]
    Changed(i64, i64),
    /// Entries before the first one lack, and the log does not tell of their removal.
    #[error(
        "the log begins with entry {0}, but records no trim up to that entry: earlier entries are missing"
    )]
    Beginning(i64),
}

/// Follows a log from its first line.
#[derive(Clone, Debug, Default)]
pub struct Chain {
    /// What a trim has to have removed last.
    removed: Option<Mark>,
    is_trim_told: bool,
    newest: Mark,
}

impl Chain {
    /// Takes the next line.
    pub fn add(&mut self, line: &str) -> Result<Entry, Broken> {
        let before = &self.newest;
        let entry = Entry::parse(line).map_err(|_| Broken::Unreadable(before.id))?;
        if before.id == 0 {
            let removed = Mark {
                id: entry.id - 1,
                hash: entry.previous.clone(),
            };
            self.removed = (removed != Mark::default()).then_some(removed);
        } else if entry.id != before.id + 1 {
            return Err(Broken::Gap(before.id, entry.id));
        } else if entry.previous != before.hash {
            return Err(Broken::Changed(before.id, entry.id));
        }
        self.is_trim_told |= entry.trimmed.is_some() && entry.trimmed == self.removed;
        self.newest = Mark::of(entry.id, line.as_bytes());
        Ok(entry)
    }

    /// Ends the check. The mark of the newest entry, which proves later that nothing up to it was changed; its number is 0 in an
    /// empty log.
    pub fn end(self) -> Result<Mark, Broken> {
        match &self.removed {
            Some(removed) if !self.is_trim_told => Err(Broken::Beginning(removed.id + 1)),
            _ => Ok(self.newest),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A log of entries, each linked with the one before.
    fn log(entries: impl IntoIterator<Item = Entry>) -> Vec<String> {
        let mut before = Mark::default();
        let link = |entry: Entry| {
            let entry = Entry {
                id: before.id + 1,
                previous: before.hash.clone(),
                ..entry
            };
            let line = entry.line();
            before = Mark::of(entry.id, line.as_bytes());
            line
        };
        entries.into_iter().map(link).collect()
    }

    fn action(what: &str) -> Entry {
        Entry {
            what: what.into(),
            ..Default::default()
        }
    }

    fn check(lines: &[String]) -> Result<i64, Broken> {
        let mut chain = Chain::default();
        for line in lines {
            chain.add(line)?;
        }
        chain.end().map(|newest| newest.id)
    }

    #[test]
    fn whatever_is_done_to_a_log_shows() {
        let whole = log(["a", "b", "c", "d"].map(action));
        assert_eq!(check(&[]), Ok(0));
        assert_eq!(check(&whole), Ok(4));
        let mut changed = whole.clone();
        changed[1] = changed[1].replace("\"b\"", "\"x\"");
        assert_eq!(check(&changed), Err(Broken::Changed(2, 3)));
        let mut shorter = whole.clone();
        shorter.remove(2);
        assert_eq!(check(&shorter), Err(Broken::Gap(2, 4)));
        assert_eq!(check(&whole[1..]), Err(Broken::Beginning(2)));
        let torn = [whole[0].clone(), "{".into()];
        assert_eq!(check(&torn), Err(Broken::Unreadable(1)));
    }

    #[test]
    fn a_trimmed_log_holds_the_proof_of_its_beginning() {
        let old = log(["a", "b"].map(action));
        let trim = Entry {
            trimmed: Some(Mark::of(2, old[1].as_bytes())),
            ..Default::default()
        };
        let all = log([action("a"), action("b"), action("c"), trim]);
        assert_eq!(check(&all), Ok(4), "a trim that did not come to its end");
        assert_eq!(check(&all[2..]), Ok(4));
        assert_eq!(check(&all[1..]), Err(Broken::Beginning(2)));
        assert_eq!(check(&all[3..]), Err(Broken::Beginning(4)));
    }
}
