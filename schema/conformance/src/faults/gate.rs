//! Blocks one kind of store call, so that a test can act while such a call is in flight.

use tokio::sync::watch;

/// A gate that calls pass before they reach the store. It starts open.
///
/// A cancelled call stays in the counts, so a test that kills its host needs a new gate.
#[derive(Default)]
pub struct Gate {
    is_closed: watch::Sender<bool>,
    calls: watch::Sender<Calls>,
}

#[derive(Default)]
struct Calls {
    arrived: usize,
    passed: usize,
    finished: usize,
}

impl Gate {
    /// Blocks calls until [`Self::open`].
    pub fn close(&self) {
        self.is_closed.send_replace(true);
    }

    /// Lets blocked and later calls pass.
    pub fn open(&self) {
        self.is_closed.send_replace(false);
    }

    /// Opens the gate, and waits until no call is in flight.
    pub async fn open_and_drain(&self) {
        self.open();
        wait_for(&self.calls, |calls| calls.finished == calls.arrived).await;
    }

    /// Returns the number of blocked calls.
    pub fn waiting(&self) -> usize {
        let calls = self.calls.borrow();
        calls.arrived - calls.passed
    }

    /// Returns the number of calls that have passed, including those that then failed.
    pub fn passed(&self) -> usize {
        self.calls.borrow().passed
    }

    /// Waits until a call is blocked.
    pub async fn one_waits(&self) {
        wait_for(&self.calls, |calls| calls.passed < calls.arrived).await;
    }

    pub(super) async fn pass<T>(&self, call: impl Future<Output = T>) -> T {
        self.calls.send_modify(|calls| calls.arrived += 1);
        wait_for(&self.is_closed, |is_closed| !is_closed).await;
        self.calls.send_modify(|calls| calls.passed += 1);
        let result = call.await;
        self.calls.send_modify(|calls| calls.finished += 1);
        result
    }
}

async fn wait_for<T>(value: &watch::Sender<T>, is_met: impl FnMut(&T) -> bool) {
    let mut receiver = value.subscribe();
    receiver.wait_for(is_met).await.expect("the sender exists");
}
