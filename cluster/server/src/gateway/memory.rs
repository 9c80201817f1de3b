//! The default of `--max-call-memory-mib` in a container.

use std::path::Path;

use clap::{ArgMatches, Args, Command, FromArgMatches, parser::ValueSource};

use crate::node::memory::cgroup_limit;

const BYTES_MIN: usize = 8 << 20;

/// Where the flag's value comes from. It adds no flag of its own.
#[derive(Clone, Copy, Debug)]
pub(super) enum MemoryFlag {
    Given,
    Default,
}

impl MemoryFlag {
    /// The other half of a container is for the program, its allocator and the kernel's sockets.
    pub(super) fn bytes(self, mib: u32) -> usize {
        let container = match self {
            Self::Given => None,
            Self::Default => cgroup_limit(Path::new("/")),
        };
        let half = container.and_then(|limit| usize::try_from(limit / 2).ok());
        let bytes = half.map_or((mib as usize) << 20, |half| half.max(BYTES_MIN));
        tracing::info!(
            budget_mib = bytes >> 20,
            from_cgroup = half.is_some(),
            "sized the memory for calls"
        );
        bytes
    }
}

impl FromArgMatches for MemoryFlag {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(match matches.value_source("max_call_memory_mib") {
            Some(ValueSource::DefaultValue) => Self::Default,
            _ => Self::Given,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for MemoryFlag {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
