//! Free loopback ports for child processes, whose configuration names a port before they bind it.

use std::{
    net::{TcpListener, UdpSocket},
    sync::{
        LazyLock,
        atomic::{AtomicUsize, Ordering},
    },
};

/// The range ends below 32768, where the ports of outgoing connections begin. Otherwise a
/// connection could take the port of a process that is restarting.
const FIRST: usize = 15_000;

/// `meridian up` also binds the ports 3, 10, 100, 103 and 110 above its base. None of these
/// distances is a multiple of the step, so no other caller gets one of those ports.
const STEP: usize = 13;

/// The number of ports that a process tries before it returns to its first one.
const COUNT: usize = 1_231;

/// Returns a five-digit port that is free for TCP and UDP, and that no recent call has returned.
pub fn free_port() -> anyhow::Result<u16> {
    // The random start keeps concurrent test programs apart.
    static NEXT: LazyLock<AtomicUsize> =
        LazyLock::new(|| rand::random_range(0..STEP * COUNT).into());
    for _ in 0..COUNT {
        let offset = NEXT.fetch_add(STEP, Ordering::Relaxed) % (STEP * COUNT);
        let port = u16::try_from(FIRST + offset)?;
        let address = ("127.0.0.1", port);
        if TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok() {
            return Ok(port);
        }
    }
    anyhow::bail!("cannot find a free port")
}
