//! Rates and numbers of calls, per host and per namespace, and their priorities. A rate of zero means no
//! limit, which is the default: limits are for clusters that are shared.

use std::sync::Arc;

use cluster_rpc::{
    quota::{Buckets, prioritized},
    status,
};
use cluster_runtime::{
    AnyKey, Key, Settings, SharedClock,
    overload::{Class, Refused},
    rate::Rate,
};
use namespaces::Namespace;
use parking_lot::Mutex;
use proto_ids::{NamespaceId, maps::HashMap};
use proto_messages::temporal::api::enums::v1::{ResourceExhaustedCause, ResourceExhaustedScope};
use proto_rpcs::{Priority, QuotaClass};
use tonic::Status;

static HOST: Key<f64> = Key::new(
    "frontend.rps",
    0.0,
    "Requests per second per frontend host. 0 means no limit.",
);
static HOST_GLOBAL: Key<f64> = Key::new(
    "frontend.globalRPS",
    0.0,
    "Requests per second for the cluster, divided equally among the frontend hosts. Overrides `frontend.rps` when set.",
);
static NAMESPACE: Key<f64> = Key::new(
    "frontend.namespaceRPS",
    0.0,
    "Requests per second per namespace and frontend host. 0 means no limit.",
)
.per_namespace();
static NAMESPACE_GLOBAL: Key<f64> = Key::new(
    "frontend.globalNamespaceRPS",
    0.0,
    "Requests per second per namespace, divided equally among the frontend hosts. Overrides `frontend.namespaceRPS` when set.",
)
.per_namespace();
static NAMESPACE_BURST: Key<f64> = Key::new(
    "frontend.namespaceBurstRatio",
    2.0,
    "Burst size of a namespace's requests, as a multiple of its rate per second.",
)
.per_namespace();
static VISIBILITY: Key<f64> = Key::new(
    "frontend.namespaceRPS.visibility",
    0.0,
    "List and count requests per second per namespace and frontend host. 0 means no limit.",
)
.per_namespace();
static VISIBILITY_GLOBAL: Key<f64> = Key::new(
    "frontend.globalNamespaceRPS.visibility",
    0.0,
    "List and count requests per second per namespace, divided equally among the frontend hosts. Overrides `frontend.namespaceRPS.visibility` when set.",
)
.per_namespace();
static VISIBILITY_BURST: Key<f64> = Key::new(
    "frontend.namespaceBurstRatio.visibility",
    1.0,
    "Burst size of a namespace's list and count requests, as a multiple of their rate per second.",
)
.per_namespace();
static CONCURRENT: Key<i64> = Key::new(
    "frontend.namespaceCount",
    1_200,
    "Maximum concurrent long-running calls of one kind per namespace and frontend host.",
)
.per_namespace();
static CONCURRENT_GLOBAL: Key<i64> = Key::new(
    "frontend.globalNamespaceCount",
    0,
    "Maximum concurrent long-running calls of one kind per namespace, divided equally among the frontend hosts. Overrides `frontend.namespaceCount` when set.",
)
.per_namespace();
static VISIBILITY_HOST: Key<f64> = Key::new(
    "system.visibilityPersistenceMaxReadQPS",
    0.0,
    "List and count calls per second per host to the visibility store. 0 means no limit.",
);
static CHANGES_HOST: Key<f64> = Key::new(
    "frontend.rps.namespaceReplicationInducingAPIs",
    0.0,
    "Updates per second to all namespaces, per frontend host. 0 means no limit.",
);
static CHANGES: Key<f64> = Key::new(
    "frontend.namespaceRPS.namespaceReplicationInducingAPIs",
    0.0,
    "Updates per second to one namespace, per frontend host. 0 means no limit.",
)
.per_namespace();
static CHANGES_GLOBAL: Key<f64> = Key::new(
    "frontend.globalNamespaceRPS.namespaceReplicationInducingAPIs",
    0.0,
    "Updates per second to one namespace, divided equally among the frontend hosts. Overrides the per-host limit when set.",
)
.per_namespace();
static CHANGES_BURST: Key<f64> = Key::new(
    "frontend.namespaceBurstRatio.namespaceReplicationInducingAPIs",
    10.0,
    "Burst size of updates to a namespace, as a multiple of their rate per second.",
)
.per_namespace();
static OPERATOR_RATIO: Key<f64> = Key::new(
    "system.operatorRPSRatio",
    0.2,
    "Extra rate for requests about the cluster and its namespace records, as a fraction of the host's rate limit.",
);

/// All settings of this file.
pub(crate) static KEYS: &[&dyn AnyKey] = &[
    &HOST,
    &HOST_GLOBAL,
    &NAMESPACE,
    &NAMESPACE_GLOBAL,
    &NAMESPACE_BURST,
    &VISIBILITY,
    &VISIBILITY_GLOBAL,
    &VISIBILITY_BURST,
    &CONCURRENT,
    &CONCURRENT_GLOBAL,
    &VISIBILITY_HOST,
    &CHANGES_HOST,
    &CHANGES,
    &CHANGES_GLOBAL,
    &CHANGES_BURST,
    &OPERATOR_RATIO,
];

/// The class of calls of a priority under overload.
pub(crate) fn class_of(priority: Priority) -> Class {
    match priority {
        Priority::Progress | Priority::Poll => Class::Progress,
        Priority::Event => Class::Event,
        Priority::Start => Class::Start,
        Priority::Status | Priority::Low => Class::Read,
    }
}

pub(crate) struct Quota {
    settings: Settings,
    calls: Buckets,
    visibility: Buckets,
    changes: Buckets,
    operators: Buckets,
    open: Arc<Mutex<Open>>,
}

type Open = HashMap<(NamespaceId, &'static str), i64>;

/// The permit of a long call; dropping it returns it.
pub(crate) struct Permit {
    open: Arc<Mutex<Open>>,
    key: (NamespaceId, &'static str),
}

impl Quota {
    pub(crate) fn new(settings: Settings, clock: SharedClock) -> Self {
        Self {
            settings,
            calls: Buckets::new(clock.clone()),
            visibility: Buckets::new(clock.clone()),
            changes: Buckets::new(clock.clone()),
            operators: Buckets::new(clock),
            open: Arc::default(),
        }
    }

    /// Lets a call in, or says why not. The caller holds the result while the call runs. `hosts` is how many
    /// share the rates of all hosts.
    pub(crate) fn admit(
        &self,
        namespace: &Namespace,
        operation: &'static str,
        class: QuotaClass,
        priority: Priority,
        hosts: &dyn Fn() -> usize,
    ) -> Result<Option<Permit>, Status> {
        let name = &namespace.name;
        let take = |buckets: &Buckets, [own, global, burst]: [&'static Key<f64>; 3], priority| {
            let rate = self.rate(own, global, name.as_str(), hosts);
            let burst = self.settings.get_for_namespace(burst, name.as_str());
            buckets.take_of_namespace(name, prioritized(rate, burst, priority))
        };
        let call = || {
            take(
                &self.calls,
                [&NAMESPACE, &NAMESPACE_GLOBAL, &NAMESPACE_BURST],
                priority,
            )
        };
        let mut permit = None;
        // Within a bucket of their own all calls are alike.
        let alike = Priority::Progress;
        match class {
            QuotaClass::Free | QuotaClass::Operator => {}
            QuotaClass::Call => call()?,
            QuotaClass::Long => {
                permit = Some(self.permit(namespace, operation, hosts)?);
                call()?;
            }
            QuotaClass::Visibility => {
                take(
                    &self.visibility,
                    [&VISIBILITY, &VISIBILITY_GLOBAL, &VISIBILITY_BURST],
                    alike,
                )?;
                call()?;
            }
            QuotaClass::NamespaceChange => take(
                &self.changes,
                [&CHANGES, &CHANGES_GLOBAL, &CHANGES_BURST],
                alike,
            )?,
        }
        self.admit_to_host(class, priority, hosts)?;
        Ok(permit)
    }

    /// The same for a call without a namespace, or with one that does not exist.
    pub(crate) fn admit_to_host(
        &self,
        class: QuotaClass,
        priority: Priority,
        hosts: &dyn Fn() -> usize,
    ) -> Result<(), Status> {
        let rate = self.rate(&HOST, &HOST_GLOBAL, "", hosts);
        let call = || self.calls.take_of_host(prioritized(rate, 1.0, priority));
        let of = |key| Rate::per_second(self.settings.get(key));
        match class {
            QuotaClass::Free => Ok(()),
            QuotaClass::Call | QuotaClass::Long => call(),
            QuotaClass::Visibility => {
                call()?;
                let taken = self.visibility.take_of_host(of(&VISIBILITY_HOST));
                taken.map_err(|_| status::overloaded(Refused::Persistence))
            }
            QuotaClass::NamespaceChange => self.changes.take_of_host(of(&CHANGES_HOST)),
            QuotaClass::Operator => {
                let part = rate * self.settings.get(&OPERATOR_RATIO);
                self.operators.take_of_host(Rate::per_second(part))
            }
        }
    }

    /// The rate of this host: its part of the rate of all, when there is one, else its own.
    fn rate(
        &self,
        own: &'static Key<f64>,
        global: &'static Key<f64>,
        namespace: &str,
        hosts: &dyn Fn() -> usize,
    ) -> f64 {
        let of_all = self.settings.get_for_namespace(global, namespace);
        match of_all > 0.0 {
            true => of_all / hosts().max(1) as f64,
            false => self.settings.get_for_namespace(own, namespace),
        }
    }

    fn permit(
        &self,
        namespace: &Namespace,
        operation: &'static str,
        hosts: &dyn Fn() -> usize,
    ) -> Result<Permit, Status> {
        let of = |key| {
            self.settings
                .get_for_namespace(key, namespace.name.as_str())
        };
        let limit = match of(&CONCURRENT_GLOBAL) {
            ..=0 => of(&CONCURRENT),
            of_all => (of_all / i64::try_from(hosts().max(1)).unwrap_or(i64::MAX)).max(1),
        };
        let key = (namespace.id.clone(), operation);
        let mut open = self.open.lock();
        let count = open.entry(key.clone()).or_default();
        if *count >= limit {
            return Err(status::resource_exhausted(
                ResourceExhaustedCause::ConcurrentLimit,
                ResourceExhaustedScope::Namespace,
                "namespace concurrent poller limit exceeded",
            ));
        }
        *count += 1;
        drop(open);
        Ok(Permit {
            open: self.open.clone(),
            key,
        })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut open = self.open.lock();
        if let Some(count) = open.get_mut(&self.key) {
            *count -= 1;
            if *count == 0 {
                open.remove(&self.key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use cluster_runtime::ManualClock;

    use super::*;

    fn namespace() -> Namespace {
        Namespace {
            id: "id".into(),
            name: "orders".into(),
            ..Default::default()
        }
    }

    #[test]
    fn places_come_back() {
        let settings = Settings::of([("frontend.namespaceCount", 2)]);
        let quota = Quota::new(settings, ManualClock::new(0));
        let admit = || {
            quota.admit(
                &namespace(),
                "Poll",
                QuotaClass::Long,
                Priority::Progress,
                &|| 1,
            )
        };
        let (first, _second) = (admit().unwrap(), admit().unwrap());
        let refused = admit().err().unwrap();
        assert_eq!(
            refused.message(),
            "namespace concurrent poller limit exceeded"
        );
        let other = quota.admit(
            &namespace(),
            "Other",
            QuotaClass::Long,
            Priority::Progress,
            &|| 1,
        );
        assert!(other.is_ok());
        drop(first);
        assert!(admit().is_ok());
    }

    #[test]
    fn rates_hold_when_set() {
        let clock = ManualClock::new(1_000_000_000);
        let quota = Quota::new(
            Settings::of([("frontend.namespaceRPS", 1.0)]),
            clock.clone(),
        );
        let call = |quota: &Quota, hosts: usize| {
            let namespace = namespace();
            let admitted = quota.admit(
                &namespace,
                "Call",
                QuotaClass::Call,
                Priority::Progress,
                &|| hosts,
            );
            admitted.map(drop)
        };
        assert!(call(&quota, 1).is_ok() && call(&quota, 1).is_ok());
        assert_eq!(
            call(&quota, 1).unwrap_err().message(),
            "namespace rate limit exceeded"
        );
        clock.advance(std::time::Duration::from_secs(1));
        assert!(call(&quota, 1).is_ok());
        let free = Quota::new(Settings::new(), clock.clone());
        for _ in 0..10_000 {
            call(&free, 1).unwrap();
        }
        let shared = Settings::of([("frontend.globalNamespaceRPS", 10.0)]);
        let shared = Quota::new(shared, clock);
        let passed = (0..100).filter(|_| call(&shared, 5).is_ok()).count();
        assert_eq!(passed, 4, "a fifth of ten, two seconds' worth");
    }

    #[test]
    fn starts_beyond_the_rate_leave_polls_and_completions_theirs() {
        let clock = ManualClock::new(1_000_000_000);
        let quota = Quota::new(
            Settings::of([("frontend.namespaceRPS", 200.0)]),
            clock.clone(),
        );
        let call = |priority| {
            let namespace = namespace();
            let admitted = quota.admit(&namespace, "Call", QuotaClass::Call, priority, &|| 1);
            admitted.is_ok()
        };
        let (mut starts, mut done) = (0, 0);
        // Ten seconds; in each hundredth of one thirty starts come, and then one completion.
        for _ in 0..1_000 {
            starts += (0..30).filter(|_| call(Priority::Start)).count();
            done += usize::from(call(Priority::Progress));
            clock.advance(std::time::Duration::from_millis(10));
        }
        assert_eq!(done, 1_000);
        // What the bucket held, and what completions leave of two hundred a second.
        assert!((1_000..=1_400).contains(&starts), "{starts}");
    }

    #[test]
    fn however_small_a_rate_is_answers_of_workers_have_room_above_all_others() {
        for (rate, below) in [
            (1.0, Priority::Poll),
            (1.0, Priority::Start),
            (50.0, Priority::Poll),
        ] {
            let clock = ManualClock::new(1_000_000_000);
            let quota = Quota::new(
                Settings::of([("frontend.namespaceRPS", rate)]),
                clock.clone(),
            );
            let call = |priority| {
                let namespace = namespace();
                let admitted = quota.admit(&namespace, "Call", QuotaClass::Call, priority, &|| 1);
                admitted.is_ok()
            };
            // Others take whatever they get; answers come at the rate, less a little.
            for _ in 0..100 {
                while call(below) {}
                assert!(call(Priority::Progress), "{rate} {below:?}");
                clock.advance(std::time::Duration::from_secs_f64(1.01 / rate));
            }
        }
    }
}
