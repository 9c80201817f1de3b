//! The trace of a run: every message and every call of a store, in order. Two runs of a seed have the same one; where
//! two traces part is where something came from outside the seed.

use std::{
    fmt::{Arguments, Write as _},
    fs::File,
    hash::{DefaultHasher, Hasher},
    io::{BufWriter, Write},
    path::Path,
};

use parking_lot::Mutex;
use tokio::time::Instant;

/// Collects what happens.
pub(crate) struct Trace {
    begun: Instant,
    kept: Mutex<Kept>,
    pub(crate) activity: Mutex<Activity>,
}

/// What all simulated processes have done so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct Activity {
    /// Writes to connections, including the clients', and datagrams.
    pub messages: u64,
    /// Calls of a store.
    pub store_calls: u64,
}

struct Kept {
    digest: DefaultHasher,
    lines: u64,
    line: String,
    file: Option<BufWriter<File>>,
}

/// What is left of a trace at the end: equal for equal runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceDigest {
    /// How many lines there were.
    pub lines: u64,
    /// A digest of all of them.
    pub digest: u64,
}

impl Trace {
    /// A trace that is also written to a file, if one is named.
    pub(crate) fn new(file: Option<&Path>) -> std::io::Result<Self> {
        let file = file.map(File::create).transpose()?;
        Ok(Self {
            begun: Instant::now(),
            activity: Mutex::default(),
            kept: Mutex::new(Kept {
                digest: DefaultHasher::new(),
                lines: 0,
                line: String::new(),
                file: file.map(BufWriter::new),
            }),
        })
    }

    /// Something happened.
    pub(crate) fn note(&self, what: Arguments<'_>) {
        let millis = self.begun.elapsed().as_millis();
        let mut kept = self.kept.lock();
        let kept = &mut *kept;
        kept.line.clear();
        // Writing to a string cannot fail.
        let _ = writeln!(kept.line, "{millis} {what}");
        kept.digest.write(kept.line.as_bytes());
        kept.lines += 1;
        if let Some(file) = &mut kept.file {
            // A trace that cannot be written is shorter; the run is the same.
            let _ = file.write_all(kept.line.as_bytes());
        }
    }

    pub(crate) fn digest(&self) -> TraceDigest {
        let mut kept = self.kept.lock();
        if let Some(file) = &mut kept.file {
            let _ = file.flush();
        }
        TraceDigest {
            lines: kept.lines,
            digest: kept.digest.finish(),
        }
    }
}
