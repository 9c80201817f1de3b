//! What a drill runs on: processes of this machine, or simulated ones in simulated time.

use std::{
    path::PathBuf,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use anyhow::Context;
use cluster_runtime::{Clock, SharedNetwork};
use scenarios_sim::Simulation;

use super::Skipped;

/// Where processes of the server run.
#[derive(Clone)]
pub(crate) enum Machine {
    /// Here, as processes of this program.
    Real {
        /// The program.
        binary: PathBuf,
    },
    /// In this thread.
    Simulated {
        /// The machine room.
        simulation: Simulation,
        /// What all its processes log.
        log: PathBuf,
    },
}

impl Machine {
    /// This machine. The program is the running one, or the one the environment names.
    pub(crate) fn real() -> anyhow::Result<Self> {
        let binary = match std::env::var_os("MERIDIAN_BIN") {
            Some(path) => PathBuf::from(path),
            None => std::env::current_exe().context("cannot locate the meridian executable")?,
        };
        Ok(Self::Real { binary })
    }

    /// The simulation, if it is one.
    pub(crate) fn simulation(&self) -> Option<&Simulation> {
        match self {
            Self::Real { .. } => None,
            Self::Simulated { simulation, .. } => Some(simulation),
        }
    }

    /// Returns a port that no process of this machine listens on.
    pub(super) fn free_port(&self) -> anyhow::Result<u16> {
        match self {
            Self::Real { .. } => scenarios_launcher::free_port(),
            Self::Simulated { simulation, .. } => Ok(simulation.free_port()),
        }
    }

    /// The time that its wall clocks have.
    pub(crate) fn wall(&self) -> SystemTime {
        match self {
            Self::Real { .. } => SystemTime::now(),
            Self::Simulated { simulation, .. } => {
                let since = u64::try_from(simulation.clock().now_nanos()).unwrap_or_default();
                UNIX_EPOCH + Duration::from_nanos(since)
            }
        }
    }

    /// The network over which clients reach its processes; `None` for the machine's own.
    pub(crate) fn network(&self) -> Option<SharedNetwork> {
        self.simulation().map(Simulation::outside)
    }

    /// The program that its processes are; an error where there is none.
    pub(crate) fn binary(&self) -> anyhow::Result<&PathBuf> {
        match self {
            Self::Real { binary } => Ok(binary),
            Self::Simulated { .. } => Err(not_simulated("running a command in a separate process")),
        }
    }
}

/// The error of a step that only simulated processes can do.
pub(crate) fn only_simulated(what: &str) -> anyhow::Error {
    Skipped(format!(
        "{what} is available only in simulation; run the drill with --simulate"
    ))
    .into()
}

/// The error of a step that simulated processes cannot do.
pub(crate) fn not_simulated(what: &str) -> anyhow::Error {
    Skipped(format!(
        "{what} is not available in simulation; run the drill without --simulate"
    ))
    .into()
}
