//! Flips, drops and duplicates the stored rows of one run, to test that the damage is found.

use bytes::Bytes;
use proto_ids::{RunKey, ShardId};

use super::{MemoryStore, State};

/// A kind of row that belongs to a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunRow {
    /// A batch of events in the tree that has the run's id.
    History,
    /// The run's own row.
    Run,
    /// A pending item, such as an activity or a timer.
    Item,
    /// The current pointer of the run's workflow id.
    Pointer,
    /// The run's timer row with the latest fire time.
    Timer,
    /// The run's visibility row.
    Visibility,
}

/// What happens to a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowDamage {
    /// One bit of its content changes.
    Flip,
    /// It is deleted.
    Drop,
    /// It is stored twice. Keys are unique, so an item gets a second key, and any other row is
    /// overwritten with a copy of another row of its table.
    Duplicate,
}

/// The key of a checksum at the beginning of a run's record. A flip there loses no data.
const RECORD_PREFIX: usize = 2;

impl MemoryStore {
    /// Damages one row of the run with this id. `choice` selects among the possible rows and bits.
    /// Returns false if the store has no suitable rows.
    pub fn damage(&self, run_id: &str, row: RunRow, damage: RowDamage, choice: usize) -> bool {
        let mut state = self.state();
        let mut runs = state.runs.keys();
        let Some(run) = runs.find(|(_, key)| key.run_id.as_str() == run_id).cloned() else {
            return false;
        };
        let damaged = match row {
            RunRow::History => state.damage_history(&run, damage, choice),
            RunRow::Run => state.damage_run(&run, damage, choice),
            RunRow::Item => state.damage_item(&run, damage, choice),
            RunRow::Pointer => state.damage_pointer(&run, damage, choice),
            RunRow::Timer => state.damage_timer(&run, damage),
            RunRow::Visibility => state.damage_visibility(&run.1, damage),
        };
        damaged.is_some()
    }
}

impl State {
    fn damage_history(
        &mut self,
        (shard, key): &(ShardId, RunKey),
        damage: RowDamage,
        choice: usize,
    ) -> Option<()> {
        let nodes = self.nodes.get_mut(&(*shard, key.run_id.to_string()))?;
        let at = nodes.keys().nth(choice.checked_rem(nodes.len())?)?.clone();
        let data = match damage {
            RowDamage::Drop => return nodes.remove(&at).map(drop),
            RowDamage::Flip => {
                // The last byte is never part of a task id, which clusters do not compare.
                let data = &nodes.get(&at)?.1.data;
                flip(data, data.len().checked_sub(1)?, 0)?
            }
            RowDamage::Duplicate => {
                let (_, (_, other)) = nodes.iter().find(|(other, _)| **other != at)?;
                other.data.clone()
            }
        };
        nodes.get_mut(&at)?.1.data = data;
        Some(())
    }

    fn damage_run(
        &mut self,
        run: &(ShardId, RunKey),
        damage: RowDamage,
        choice: usize,
    ) -> Option<()> {
        match damage {
            RowDamage::Drop => self.runs.remove(run).map(drop),
            RowDamage::Flip => {
                let row = self.runs.get_mut(run)?;
                let record = match choice.is_multiple_of(2) {
                    true => &mut row.hot,
                    false => &mut row.start,
                };
                let bytes = record.len().checked_sub(RECORD_PREFIX)?;
                let at = RECORD_PREFIX + (choice / 16).checked_rem(bytes)?;
                *record = flip(record, at, choice / 2)?;
                Some(())
            }
            RowDamage::Duplicate => {
                let (_, other) = self.runs.iter().find(|(other, _)| *other != run)?;
                let (hot, start) = (other.hot.clone(), other.start.clone());
                let row = self.runs.get_mut(run)?;
                (row.hot, row.start) = (hot, start);
                Some(())
            }
        }
    }

    fn damage_item(
        &mut self,
        run: &(ShardId, RunKey),
        damage: RowDamage,
        choice: usize,
    ) -> Option<()> {
        let items = &mut self.runs.get_mut(run)?.items;
        let candidates: Vec<_> = items.iter().filter(|(_, v)| !v.is_empty()).collect();
        let (key, value) = *candidates.get(choice.checked_rem(candidates.len())?)?;
        let (mut key, value) = (key.clone(), value.clone());
        match damage {
            RowDamage::Drop => items.remove(&key),
            RowDamage::Flip => items.insert(key, flip(&value, choice / 8 % value.len(), choice)?),
            RowDamage::Duplicate => {
                key.id.push('0');
                items.insert(key, value)
            }
        };
        Some(())
    }

    fn damage_pointer(
        &mut self,
        (shard, key): &(ShardId, RunKey),
        damage: RowDamage,
        choice: usize,
    ) -> Option<()> {
        let at = (*shard, key.namespace_id.clone(), key.workflow_id.clone());
        match damage {
            RowDamage::Drop => self.currents.remove(&at).map(drop),
            RowDamage::Flip => {
                let pointer = self.currents.get_mut(&at)?;
                match choice.is_multiple_of(2) {
                    true => pointer.run_id = flip_text(pointer.run_id.as_str())?.into(),
                    false => pointer.status ^= 2,
                }
                Some(())
            }
            RowDamage::Duplicate => {
                let (_, other) = self.currents.iter().find(|(other, _)| **other != at)?;
                self.currents.insert(at, other.clone()).map(drop)
            }
        }
    }

    fn damage_timer(&mut self, (shard, key): &(ShardId, RunKey), damage: RowDamage) -> Option<()> {
        let id = key.run_id.as_str().as_bytes();
        let position = |row: &Bytes| row.windows(id.len()).position(|part| part == id);
        let mut rows = self.timers.iter().rev().filter(|(at, _)| at.0 == *shard);
        let (at, row, id_at) = rows.find_map(|(at, row)| Some((*at, row, position(row)?)))?;
        let row = match damage {
            RowDamage::Drop => return self.timers.remove(&at).map(drop),
            RowDamage::Flip => flip(row, id_at, 0)?,
            RowDamage::Duplicate => {
                let mut rows = self.timers.values();
                rows.find(|other| position(other).is_none())?.clone()
            }
        };
        self.timers.insert(at, row).map(drop)
    }

    fn damage_visibility(&mut self, key: &RunKey, damage: RowDamage) -> Option<()> {
        let at = (key.namespace_id.clone(), key.run_id.clone());
        let mut row = self.visibility.get(&at)?.clone();
        // A weak store would deliver the last writes again, and so undo the damage.
        self.delivered.clear();
        match damage {
            RowDamage::Drop => return self.visibility.remove(&at).map(drop),
            RowDamage::Flip => row.workflow_type = flip_text(&row.workflow_type)?,
            RowDamage::Duplicate => {
                let (_, other) = self.visibility.iter().find(|(other, _)| **other != at)?;
                let version = row.version;
                row = other.clone();
                (row.namespace_id, row.run_id, row.version) = (at.0.clone(), at.1.clone(), version);
            }
        }
        self.visibility.insert(at, row).map(drop)
    }
}

fn flip(bytes: &[u8], at: usize, bit: usize) -> Option<Bytes> {
    let mut flipped = bytes.to_vec();
    *flipped.get_mut(at)? ^= 1 << (bit % 8);
    Some(flipped.into())
}

fn flip_text(text: &str) -> Option<String> {
    String::from_utf8(flip(text.as_bytes(), 0, 0)?.into()).ok()
}
