//! The handle on the rings of the moment, and how a process joins and leaves.

use std::{
    fmt, io,
    net::SocketAddr,
    sync::{Arc, OnceLock},
    time::Duration,
};

use cluster_runtime::{Env, Metrics, TaskKind, Tasks};
use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::Instant,
};
use xxhash_rust::xxh3::xxh3_64;

use crate::{
    Contact, Contacts, Member, Rank, Ring, Role,
    changes::{Changes, HostChange},
    discovery::Discovery,
    gossip::{Ask, CountDropped, Gossip, Timing},
    seal::{KeySource, Seal},
    wire::ID_BYTES_MAX,
    withdrawal::{Cause, Withdrawal, Withdrawals},
};

/// How long leaving may take before it is left to the others to notice.
const LEAVE_WITHIN: Duration = Duration::from_secs(2);

/// A handle on who is in the cluster. Cheap to clone.
#[derive(Clone)]
pub struct Membership(Arc<MembershipInner>);

struct MembershipInner {
    me: Arc<Member>,
    rings: [watch::Sender<Arc<Ring>>; Role::ALL.len()],
    /// The known members of any role or none, this one included.
    all: watch::Sender<Arc<Ring>>,
    withdrawals: watch::Sender<Withdrawals>,
    changes: Mutex<Changes>,
    /// Set once the process gossips.
    link: OnceLock<Link>,
}

struct Link {
    asks: mpsc::Sender<Ask>,
    contacts: Arc<dyn Contacts>,
}

/// The parameters of joining.
pub struct Join {
    /// This process. Port 0 in its gossip address stands for the port that is bound, incarnation 0 for
    /// the time of start.
    pub member: Member,
    /// Where to listen for gossip.
    pub bind: SocketAddr,
    /// The cluster's name; gossip of another is ignored.
    pub cluster: String,
    /// The secrets of the cluster's processes; gossip without one of them is dropped.
    pub keys: KeySource,
    /// Where dropped gossip is counted.
    pub metrics: Metrics,
    /// How to find the others.
    pub contacts: Arc<dyn Contacts>,
    /// How quickly to notice.
    pub timing: Timing,
}

/// The members waited for did not come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("timed out after {waited:?} waiting for {wanted} {role} members; found {seen}")]
pub struct TooFew {
    /// The role.
    pub role: Role,
    /// How many were wanted.
    pub wanted: usize,
    /// How many there are.
    pub seen: usize,
    /// How long was waited.
    pub waited: Duration,
}

impl Membership {
    /// A cluster of one process: every ring holds this member in the roles it plays. No socket.
    pub fn alone(member: Member) -> Self {
        let made = Self::of(member);
        made.show([made.0.me.clone()]);
        made
    }

    pub(crate) fn of(member: Member) -> Self {
        let rings = std::array::from_fn(|_| watch::Sender::new(Arc::default()));
        Self(Arc::new(MembershipInner {
            me: Arc::new(member),
            rings,
            all: watch::Sender::default(),
            withdrawals: watch::Sender::default(),
            changes: Mutex::default(),
            link: OnceLock::new(),
        }))
    }

    /// Opens the gossip port, finds the others and takes part until the group is stopped or
    /// [`Membership::leave`] is called. Returns when others have answered, or when there seem to be none;
    /// from then on the rings hold at least this process, unless it has withdrawn.
    pub async fn join(join: Join, env: &Env, tasks: &Tasks) -> io::Result<Self> {
        let Join {
            mut member,
            bind,
            cluster,
            keys,
            metrics,
            contacts,
            timing,
        } = join;
        if member.id.is_empty() || member.id.len() > ID_BYTES_MAX {
            let problem = format!("a member ID must be 1 to {ID_BYTES_MAX} bytes long");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, problem));
        }
        let port = env.network.datagrams(bind).await?;
        if member.gossip.port() == 0 {
            member.gossip.set_port(port.address()?.port());
        }
        if member.incarnation == 0 {
            member.incarnation = env.clock.now_nanos().max(1).unsigned_abs();
        }
        let membership = Self::of(member);
        let (asks, inbox) = mpsc::channel(16);
        let link = Link {
            asks: asks.clone(),
            contacts: contacts.clone(),
        };
        // The cell is new; nobody else can have filled it.
        let _ = membership.0.link.set(link);
        let me = membership.me();
        // No two starts have the same id and time.
        let seal = Seal::new(keys, &cluster, xxh3_64(me.id.as_bytes()) ^ me.incarnation);
        let dropped = metrics.counters(
            "meridian_gossip_dropped_total",
            "Datagrams dropped on the membership port, by reason.",
            &["reason"],
        );
        let count: CountDropped =
            Box::new(move |reason| dropped.with_label_values(&[reason]).inc());
        let gossip = Gossip::new(membership.clone(), seal, count, &timing, port);
        // Told to stop last: until then others may still have to find their way around this member.
        let token = tasks.token(TaskKind::Lane);
        tasks.spawn(TaskKind::Lane, "gossip", gossip.run(inbox, token));

        let mut discovery = Discovery::new(membership.clone(), contacts, asks, timing);
        discovery.join(env).await;
        membership.until_withdrawn().await;
        let discovery = Arc::new(tokio::sync::Mutex::new(discovery));
        tasks.spawn_restarting(TaskKind::Background, "contacts", move || {
            let discovery = discovery.clone();
            async move { discovery.lock().await.run().await }
        });
        tracing::info!(member = membership.me().id, gossip = %membership.me().gossip,
            members = membership.all().len(), "joined");
        Ok(membership)
    }

    /// Leaves some rings until [`Self::rejoin`], and keeps gossiping. The rings change shortly after
    /// this returns. A process that is [alone](Self::alone) must not call it.
    pub fn withdraw(&self, cause: Cause, withdrawal: Withdrawal) {
        self.0.withdrawals.send_if_modified(|all| {
            let is_new = all.get(&cause) != Some(&withdrawal);
            if is_new {
                tracing::warn!(
                    reason = withdrawal.reason,
                    "this host leaves its work to other hosts"
                );
                all.insert(cause, withdrawal);
            }
            is_new
        });
    }

    /// Ends the withdrawal for this cause, if there is one.
    pub fn rejoin(&self, cause: Cause) {
        if self
            .0
            .withdrawals
            .send_if_modified(|all| all.remove(&cause).is_some())
        {
            tracing::info!(?cause, "this host takes work again");
        }
    }

    /// Returns when this process's own rings show its withdrawals.
    pub async fn until_withdrawn(&self) {
        for role in Role::ALL {
            if self.withdrawal_from(role).is_some() {
                // The sender is a part of `self`, so the wait cannot fail.
                let _ = self
                    .watch(role)
                    .wait_for(|ring| ring.get(&self.0.me.id).is_none())
                    .await;
            }
        }
    }

    /// Returns the reason if this process has withdrawn from the role's ring.
    pub fn withdrawal_from(&self, role: Role) -> Option<String> {
        let all = self.0.withdrawals.borrow();
        let found = all
            .values()
            .find(|withdrawal| withdrawal.roles.contains(&role))?;
        Some(found.reason.clone())
    }

    /// Returns the rank of the members that gossip reaches. Their `rows` have the roles and the time
    /// with which they started, so that a withdrawal does not lower the rank.
    pub fn rank(&self, rows: &[Contact]) -> Rank {
        let reached = self.all();
        let others = reached.members().filter(|member| !self.is_me(member));
        let as_started = others.map(|member| {
            let row = rows.iter().find(|row| row.member.id == member.id);
            row.map_or(&**member, |row| &row.member)
        });
        Rank::of(as_started.chain([&*self.0.me]))
    }

    /// Returns the hosts that this process has seen fail, withdraw or restart.
    pub fn host_changes(&self) -> Vec<HostChange> {
        self.0.changes.lock().list(Instant::now())
    }

    pub(crate) fn has_withdrawn(&self, cause: Cause) -> bool {
        self.0.withdrawals.borrow().contains_key(&cause)
    }

    pub(crate) fn watch_withdrawals(&self) -> watch::Receiver<Withdrawals> {
        self.0.withdrawals.subscribe()
    }

    pub(crate) fn all(&self) -> Arc<Ring> {
        self.0.all.borrow().clone()
    }

    pub(crate) fn watch_all(&self) -> watch::Receiver<Arc<Ring>> {
        self.0.all.subscribe()
    }

    /// Leaves in good order: the others know at once, and keys find new owners. The rings here hold the
    /// others from then on. A process that is alone stays as it is.
    pub async fn leave(&self) {
        let Some(link) = self.0.link.get() else {
            return;
        };
        let leaving = async {
            let (done, left) = oneshot::channel();
            if link.asks.send(Ask::Leave(done)).await.is_ok() {
                let _ = left.await;
            }
            if let Err(error) = link.contacts.withdraw(&self.0.me).await {
                tracing::debug!(%error, "this member's contact row stays until it is old");
            }
        };
        if tokio::time::timeout(LEAVE_WITHIN, leaving).await.is_err() {
            tracing::warn!(
                "timed out leaving the cluster; the other members will detect the departure"
            );
        }
    }

    /// This process.
    pub fn me(&self) -> &Arc<Member> {
        &self.0.me
    }

    /// Whether the member is this process.
    pub fn is_me(&self, member: &Member) -> bool {
        member.id == self.0.me.id
    }

    /// The ring of the moment.
    pub fn ring(&self, role: Role) -> Arc<Ring> {
        self.0.rings[role.index()].borrow().clone()
    }

    /// Rings as they change.
    pub fn watch(&self, role: Role) -> watch::Receiver<Arc<Ring>> {
        self.0.rings[role.index()].subscribe()
    }

    /// Waits until at least `n` members play the role.
    pub async fn wait_for(
        &self,
        role: Role,
        n: usize,
        at_most: Duration,
    ) -> Result<Arc<Ring>, TooFew> {
        let mut ring = self.watch(role);
        let seen = tokio::time::timeout(at_most, ring.wait_for(|r| r.len() >= n)).await;
        if let Ok(Ok(ring)) = seen {
            return Ok(ring.clone());
        }
        let seen = self.ring(role).len();
        Err(TooFew {
            role,
            wanted: n,
            seen,
            waited: at_most,
        })
    }

    /// Publishes the rings these members make; only those that differ wake watchers.
    pub(crate) fn show(&self, members: impl IntoIterator<Item = Arc<Member>>) {
        let members: Vec<_> = members.into_iter().collect();
        self.0.changes.lock().observe(&members, Instant::now());
        self.0
            .all
            .send_replace(Arc::new(Ring::new(members.iter().cloned())));
        for role in Role::ALL {
            let ring = Ring::new(members.iter().filter(|m| m.rpc(role).is_some()).cloned());
            self.0.rings[role.index()].send_if_modified(|current| {
                let differs = **current != ring;
                if differs {
                    *current = Arc::new(ring);
                }
                differs
            });
        }
    }
}

impl fmt::Debug for Membership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Membership of {}", self.0.me.id)
    }
}
