//! Compresses the rows of histories, and decompresses them on reading.
//!
//! A compressed row is one Zstandard frame. No other row begins with a frame's magic number, whose
//! first byte would be field 5 of a message that has only field 1.

use schema_store::{
    StoreError,
    execution::HistoryNode,
    history::{HistoryRange, HistoryStore},
};
use zstd::{
    bulk::{Compressor, Decompressor},
    zstd_safe::{MAGICNUMBER, get_frame_content_size},
};

/// The commit lane compresses, so speed matters more than size.
const LEVEL: i32 = 1;
/// A smaller row saves too little to pay for the attempt.
const ROW_BYTES_MIN: usize = 256;
/// Far above any row. A damaged frame must not make a reader allocate more.
const ROW_BYTES_MAX: usize = 256 << 20;

/// Keeps its tables between rows, once it has compressed one.
#[derive(Default)]
pub(crate) struct RowCompressor(Option<Compressor<'static>>);

impl RowCompressor {
    /// Leaves the row unchanged unless that saves an eighth, as with encrypted payloads.
    pub(crate) fn compress(&mut self, row: &mut HistoryNode) {
        let bytes = row.data.len();
        if !(ROW_BYTES_MIN..=ROW_BYTES_MAX).contains(&bytes) {
            return;
        }
        if self.0.is_none() {
            self.0 = Compressor::new(LEVEL).ok();
        }
        if let Some(Ok(frame)) = self.0.as_mut().map(|it| it.compress(&row.data))
            && frame.len() <= bytes - bytes / 8
        {
            row.data = frame.into();
        }
    }
}

/// [`HistoryStore::history_read`] as if no row were compressed.
pub async fn read_history_rows(
    store: &dyn HistoryStore,
    range: HistoryRange,
) -> Result<Vec<HistoryNode>, StoreError> {
    let mut rows = store.history_read(range).await?;
    let is_frame = |row: &&mut HistoryNode| row.data.starts_with(&MAGICNUMBER.to_le_bytes());
    let mut decompressor = None;
    for row in rows.iter_mut().filter(is_frame) {
        let decompressor = decompressor.get_or_insert_with(Decompressor::default);
        let data = decompress(decompressor, &row.data).ok_or_else(|| {
            StoreError::Corrupt(format!(
                "the row at event {} of branch {} is damaged",
                row.node_id, row.branch_id
            ))
        })?;
        row.data = data.into();
    }
    Ok(rows)
}

fn decompress(decompressor: &mut Decompressor<'_>, frame: &[u8]) -> Option<Vec<u8>> {
    let bytes = usize::try_from(get_frame_content_size(frame).ok()??).ok()?;
    decompressor
        .decompress(frame, bytes.min(ROW_BYTES_MAX))
        .ok()
}
