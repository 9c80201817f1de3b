//! Shares the gateway's memory among connections and namespaces.
//!
//! Each party may use a multiple of the memory that is still free. Its share therefore shrinks as
//! others grow, and a newcomer always finds room without evicting anyone. Switches share their packet
//! buffers this way (Choudhury and Hahne, "Dynamic queue length thresholds").

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

#[cfg(test)]
mod tests;

/// About what a call's two streams and their tasks take.
const CALL_BYTES: usize = 12 * 1024;
/// About what a connection's buffers take.
const CONNECTION_BYTES: usize = 32 * 1024;
/// Never refused, because its call had as much.
const SMALL_RESPONSE_BYTES: usize = CALL_BYTES / 2;

/// The multiples of the free memory. With a weight of 4, a party that is alone gets four fifths.
const NAMESPACE_WEIGHT: usize = 4;
const REQUEST_WEIGHT: usize = 2;
const RESPONSE_WEIGHT: usize = 1;

/// The bytes that one party uses.
#[derive(Clone, Default)]
struct Meter(Arc<AtomicUsize>);

/// Counts bytes on a meter until it is dropped.
struct Charge {
    meter: Meter,
    bytes: usize,
}

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct Budget {
    limit: usize,
    total: Meter,
    /// The calls that wait for a cluster. They get at most half of the limit.
    held: Meter,
    /// The buffers of the connections. They count for at most half of the limit, because a refused
    /// call would free none of them.
    buffers: Meter,
}

/// The memory of one connection.
pub(crate) struct ClientAccount {
    budget: Budget,
    meter: Meter,
    /// The part of `meter` that is responses.
    unread: Meter,
    _buffers: Charge,
}

/// The memory of one namespace's calls. A response counts only for its connection, which alone
/// decides how long it stays.
#[derive(Default)]
pub(crate) struct NamespaceAccount {
    open: Meter,
    held: Meter,
}

/// The memory of a call, from its headers to its response.
pub(crate) struct CallMemory {
    client: Arc<ClientAccount>,
    total: Charge,
    stage: Stage,
    namespace: Option<Charge>,
}

enum Stage {
    Moving {
        connection: Charge,
    },
    /// It has left its connection's share, which the connection's other namespaces need.
    Held {
        _all: Charge,
        _namespace: Charge,
    },
}

/// The memory of a response, until its client has read it.
pub(crate) struct ResponseMemory {
    total: Charge,
    _connection: Charge,
    _unread: Charge,
}

/// A share is used up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exhausted {
    Connection,
    Namespace,
    Held,
}

impl Meter {
    fn get(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    fn charge(&self, bytes: usize) -> Charge {
        self.0.fetch_add(bytes, Ordering::Relaxed);
        Charge {
            meter: self.clone(),
            bytes,
        }
    }
}

impl Charge {
    fn grow(&mut self, bytes: usize) {
        self.meter.0.fetch_add(bytes, Ordering::Relaxed);
        self.bytes += bytes;
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.meter.0.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// Whether a party may take more. Threads can pass this together, and exceed the limit by one message
/// each.
fn fits(bytes: usize, party: &Meter, weight: usize, free: usize) -> bool {
    bytes <= free && party.get() + bytes <= weight.saturating_mul(free)
}

impl Budget {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            limit,
            total: Meter::default(),
            buffers: Meter::default(),
            held: Meter::default(),
        }
    }

    pub(crate) fn limit(&self) -> usize {
        self.limit
    }

    pub(crate) fn used(&self) -> usize {
        self.total.get() + self.buffers.get().min(self.limit / 2)
    }

    pub(crate) fn client(&self) -> ClientAccount {
        ClientAccount {
            budget: self.clone(),
            meter: Meter::default(),
            unread: Meter::default(),
            _buffers: self.buffers.charge(CONNECTION_BYTES),
        }
    }

    fn free(&self) -> usize {
        self.limit.saturating_sub(self.used())
    }

    fn may_hold(&self, bytes: usize, namespace: &NamespaceAccount) -> bool {
        let free = (self.limit / 2).saturating_sub(self.held.get());
        fits(bytes, &namespace.held, NAMESPACE_WEIGHT, free)
    }
}

impl CallMemory {
    pub(crate) fn open(client: Arc<ClientAccount>, header_bytes: usize) -> Result<Self, Exhausted> {
        let mut memory = Self {
            total: client.budget.total.charge(0),
            stage: Stage::Moving {
                connection: client.meter.charge(0),
            },
            namespace: None,
            client,
        };
        memory.grow(CALL_BYTES + header_bytes)?;
        Ok(memory)
    }

    /// Adds a part of the request, before the call is admitted.
    pub(crate) fn grow(&mut self, bytes: usize) -> Result<(), Exhausted> {
        let free = self.client.budget.free();
        match &mut self.stage {
            Stage::Moving { connection }
                if fits(bytes, &connection.meter, REQUEST_WEIGHT, free) =>
            {
                connection.grow(bytes);
                self.total.grow(bytes);
                Ok(())
            }
            _ => Err(Exhausted::Connection),
        }
    }

    /// Counts the whole request for its namespace.
    pub(crate) fn admit(&mut self, namespace: &NamespaceAccount) -> Result<(), Exhausted> {
        let (budget, bytes) = (&self.client.budget, self.total.bytes);
        // A call that may have had its effect is held even without room, so it must stop here.
        let is_blocked = namespace.open.get() < 2 * namespace.held.get();
        if is_blocked && !budget.may_hold(bytes, namespace) {
            return Err(Exhausted::Held);
        }
        if !fits(
            bytes,
            &namespace.open,
            NAMESPACE_WEIGHT,
            budget.free() + bytes,
        ) {
            return Err(Exhausted::Namespace);
        }
        self.namespace = Some(namespace.open.charge(bytes));
        Ok(())
    }

    /// Like [`Self::hold`], for a call that can still be refused.
    pub(crate) fn try_hold(&mut self, namespace: &NamespaceAccount) -> Result<(), Exhausted> {
        if !self.client.budget.may_hold(self.total.bytes, namespace) {
            return Err(Exhausted::Held);
        }
        self.hold(namespace);
        Ok(())
    }

    /// Counts it as a call that waits for a cluster, until it ends.
    pub(crate) fn hold(&mut self, namespace: &NamespaceAccount) {
        self.stage = Stage::Held {
            _all: self.client.budget.held.charge(self.total.bytes),
            _namespace: namespace.held.charge(self.total.bytes),
        };
    }

    /// Returns `None` while the connection has no room for a response of this size.
    pub(crate) fn for_response(&self, bytes: usize) -> Option<ResponseMemory> {
        let ClientAccount { budget, meter, .. } = &*self.client;
        // The connection's open calls do not count against it: only their responses can end them.
        let unread = &self.client.unread;
        let has_room =
            bytes <= SMALL_RESPONSE_BYTES || fits(bytes, unread, RESPONSE_WEIGHT, budget.free());
        let bytes = bytes + SMALL_RESPONSE_BYTES;
        has_room.then(|| ResponseMemory {
            total: budget.total.charge(bytes),
            _connection: meter.charge(bytes),
            _unread: unread.charge(bytes),
        })
    }
}

impl ResponseMemory {
    pub(crate) fn has_room_for(&self, bytes: usize) -> bool {
        bytes + SMALL_RESPONSE_BYTES <= self.total.bytes
    }
}
