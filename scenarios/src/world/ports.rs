//! Free ports on the loopback address. They are taken below the range from which outgoing connections
//! get theirs, so that a process can have its port back after a restart.

use std::net::TcpListener;

use anyhow::Context;
use rand::Rng;
use scenarios_sim::Simulation;

use super::machine::Machine;

/// Where ports are taken from; kernels give outgoing connections ports from 32768 on.
const RANGE: std::ops::Range<u16> = 15_000..31_000;

/// Hands out ports, none twice.
pub(super) enum Ports {
    /// Of this machine.
    Real {
        /// The next one to look at.
        next: u16,
    },
    /// Of simulated processes.
    Simulated(Simulation),
}

impl Ports {
    pub(super) fn new(machine: &Machine) -> Self {
        match machine {
            Machine::Real { .. } => Self::real(),
            Machine::Simulated { simulation, .. } => Self::Simulated(simulation.clone()),
        }
    }

    pub(super) fn real() -> Self {
        Self::Real {
            next: rand::rng().random_range(RANGE),
        }
    }

    /// A port without a listener.
    pub(super) fn take(&mut self) -> anyhow::Result<u16> {
        let next = match self {
            Self::Real { next } => next,
            Self::Simulated(simulation) => return Ok(simulation.free_port()),
        };
        for _ in RANGE {
            let port = *next;
            *next = if port + 1 < RANGE.end {
                port + 1
            } else {
                RANGE.start
            };
            if TcpListener::bind(("127.0.0.1", port)).is_ok() {
                return Ok(port);
            }
        }
        None.context("cannot find a free port")
    }
}
