//! Rate limits of a service: a bucket for the host and one for each namespace, with Temporal's refusals. A rate of zero means no
//! limit.

use cluster_runtime::{
    Key, Settings, SharedClock,
    rate::{Bucket, Rate},
};
use parking_lot::Mutex;
use proto_ids::{NamespaceName, maps::HashMap};
use proto_messages::temporal::api::enums::v1::{ResourceExhaustedCause, ResourceExhaustedScope};
pub use proto_rpcs::Priority;
use tonic::Status;

use crate::status;

/// The buckets of one class of calls.
pub struct Buckets {
    clock: SharedClock,
    host: Bucket,
    namespaces: Mutex<HashMap<NamespaceName, Bucket>>,
}

/// The limits of the history or the matching service.
pub struct ServiceQuota {
    settings: Settings,
    host: &'static Key<f64>,
    namespace: &'static Key<f64>,
    buckets: Buckets,
}

/// A rate as calls of one priority have it. All calls of a bucket share its rate, and each priority may drain it to a depth of
/// its own only: while calls of little weight come faster than the rate, the bucket stays at their depth, and what lies below
/// serves the others. However small the bucket is, one call fits in above each lower priority.
pub fn prioritized(per_second: f64, burst_ratio: f64, priority: Priority) -> Rate {
    let (part, above) = match priority {
        Priority::Progress => (1.0, 0.0),
        Priority::Poll => (0.95, 1.0),
        Priority::Event => (0.9, 2.0),
        Priority::Start => (0.75, 3.0),
        Priority::Status => (0.6, 4.0),
        Priority::Low => (0.5, 5.0),
    };
    let whole = per_second * burst_ratio;
    Rate {
        per_second,
        burst: (whole * part).min(whole - above),
    }
}

impl Buckets {
    /// Full ones.
    pub fn new(clock: SharedClock) -> Self {
        Self {
            host: Bucket::new(clock.clone()),
            namespaces: Mutex::default(),
            clock,
        }
    }

    /// Counts a call against the host's rate, or refuses it.
    pub fn take_of_host(&self, rate: Rate) -> Result<(), Status> {
        if rate.per_second <= 0.0 {
            return Ok(());
        }
        let taken = self.host.try_take(rate, 1);
        taken.map_err(|_| {
            exceeded(
                ResourceExhaustedScope::System,
                "service rate limit exceeded",
            )
        })
    }

    /// The same for a namespace, which has to exist: its bucket is kept.
    pub fn take_of_namespace(&self, namespace: &NamespaceName, rate: Rate) -> Result<(), Status> {
        if rate.per_second <= 0.0 {
            return Ok(());
        }
        let taken = (self.namespaces.lock().entry(namespace.clone()))
            .or_insert_with(|| Bucket::new(self.clock.clone()))
            .try_take(rate, 1);
        taken.map_err(|_| {
            exceeded(
                ResourceExhaustedScope::Namespace,
                "namespace rate limit exceeded",
            )
        })
    }
}

impl ServiceQuota {
    /// With the keys of the calls per second of a host, and of a namespace on it.
    pub fn new(
        settings: Settings,
        clock: SharedClock,
        host: &'static Key<f64>,
        namespace: &'static Key<f64>,
    ) -> Self {
        Self {
            settings,
            host,
            namespace,
            buckets: Buckets::new(clock),
        }
    }

    /// Lets a call in, or says why not. Its namespace is asked for only if some namespace has a limit.
    pub fn admit(
        &self,
        priority: Priority,
        namespace: impl FnOnce() -> Option<NamespaceName>,
    ) -> Result<(), Status> {
        // Two seconds' worth at once, as in Temporal.
        let rate = |per_second| prioritized(per_second, 2.0, priority);
        if self.settings.is_set(self.namespace)
            && let Some(name) = namespace()
        {
            let limit = self
                .settings
                .get_for_namespace(self.namespace, name.as_str());
            self.buckets.take_of_namespace(&name, rate(limit))?;
        }
        self.buckets
            .take_of_host(rate(self.settings.get(self.host)))
    }
}

fn exceeded(scope: ResourceExhaustedScope, text: &'static str) -> Status {
    status::resource_exhausted(ResourceExhaustedCause::RpsLimit, scope, text)
}
