//! Finds the segments that are missing from the storage, one listing at a time.

use proto_ids::mutant::{self, Mutant};

use crate::{
    Result,
    chain::{Chain, needed_segments, push_lost, record_check, segment_name},
    names::{self, SegmentName},
    objects::Objects,
};

/// One pass over the segments of a backup, beginning with the newest chain.
pub struct Sweep {
    /// The chains that remain, each with its next segment.
    remaining: Vec<(String, u64)>,
    /// The listings so far.
    pub pages: u32,
}

impl Sweep {
    /// Begins a pass.
    pub fn new(chains: &[Chain]) -> Self {
        Self {
            remaining: chains.iter().map(|it| (it.chain_id.clone(), 0)).collect(),
            pages: 0,
        }
    }

    /// Whether it has checked every chain.
    pub fn is_done(&self) -> bool {
        self.remaining.is_empty()
    }

    /// Checks the next segments, and records in their chain which of them are lost. The chains must
    /// name only segments that have been stored.
    pub async fn step(&mut self, objects: &Objects, chains: &mut [Chain]) -> Result<()> {
        let Some((id, next)) = self.remaining.last().cloned() else {
            return Ok(());
        };
        let Some(chain) = chains.iter_mut().find(|chain| chain.chain_id == id) else {
            self.remaining.pop();
            return Ok(());
        };
        let needed = needed_segments(chain);
        let first = next.max(needed.start);
        let (folder, after) = (format!("{id}/"), names::segments_from(&id, first));
        let page = objects.store.page(&folder, Some(&after)).await?;
        let listed =
            Vec::from_iter(page.names.iter().filter_map(|name| {
                SegmentName::parse(name).filter(|segment| segment.runs() == *name)
            }));
        // The next page may have more objects with the last number.
        let end = match listed.last().filter(|_| page.is_truncated) {
            Some(last) => last.number.max(first + 1).min(needed.end),
            None => needed.end,
        };
        let (mut missing, mut expected) = (Vec::new(), first);
        for found in listed.iter().filter(|it| (first..end).contains(&it.number)) {
            if segment_name(&id, &chain.parts, found.number).as_ref() == Some(found) {
                push_lost(&mut missing, expected..found.number);
                expected = found.number + 1;
            }
        }
        push_lost(&mut missing, expected..end);
        if !mutant::is(Mutant::BackupIgnoresLoss) {
            record_check(chain, first..end, &missing);
        }
        self.pages += 1;
        self.remaining.pop();
        self.remaining
            .extend((end < needed.end).then_some((id, end)));
        Ok(())
    }
}
