//! Renews this member's row, greets the members that have one, and withdraws from the rings while
//! gossip does not reach the [better side](crate::split) of the cluster.

use std::{sync::Arc, time::Duration};

use cluster_runtime::Env;
use proto_ids::Timestamp;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout},
};

use crate::{
    Contacts, Member, Membership, Role,
    gossip::{Ask, Timing},
    split::{Contact, Rank, SETTLED_AFTER, Unreached},
    withdrawal::{Cause, Withdrawal},
};

/// How late the renewal of a row may be, for a starting host. A restart after a crash waits this long.
const RENEWAL_GRACE: Duration = Duration::from_millis(500);

pub(crate) struct Discovery {
    membership: Membership,
    contacts: Arc<dyn Contacts>,
    asks: mpsc::Sender<Ask>,
    timing: Timing,
    /// The other members' rows, as last read.
    rows: Vec<Contact>,
    unreached: Unreached,
}

impl Discovery {
    pub fn new(
        membership: Membership,
        contacts: Arc<dyn Contacts>,
        asks: mpsc::Sender<Ask>,
        timing: Timing,
    ) -> Self {
        Self {
            membership,
            contacts,
            asks,
            timing,
            rows: Vec::new(),
            unreached: Unreached::default(),
        }
    }

    /// Returns when another member has responded, or the rows are those of dead members, or this
    /// member has withdrawn. It must take no shard before that.
    pub async fn join(&mut self, env: &Env) {
        let mut reached = self.membership.watch_all();
        self.exchange_rows().await;
        let me = self.membership.me();
        let has_greeted = self.rows.iter().any(|row| row.member.gossip != me.gossip);
        let wanted = if has_greeted { 2 } else { 1 };
        // A timeout leaves the member alone, which the loop handles.
        let _ = timeout(
            self.timing.answer_within * 4,
            reached.wait_for(|all| wanted <= all.len()),
        )
        .await;
        if has_greeted && self.is_alone() {
            self.exchange_rows().await;
        }
        while self.is_alone() {
            // This member has no shards to lose, so one renewal is enough.
            self.yield_to_superior(Duration::ZERO);
            if self.membership.has_withdrawn(Cause::Split) || !self.expects_renewal(env) {
                return;
            }
            sleep(self.timing.answer_within).await;
            self.exchange_rows().await;
        }
    }

    /// Runs until gossip has ended.
    pub async fn run(&mut self) {
        loop {
            // Another member may be starting, or waiting for evidence that this one lives.
            let is_urgent = self.is_alone()
                || self
                    .unreached
                    .has_live_member(self.live_for(), Instant::now());
            sleep(self.renewal_interval(is_urgent)).await;
            if self.asks.is_closed() {
                return;
            }
            self.exchange_rows().await;
            if self.membership.has_withdrawn(Cause::Split) {
                self.yield_to_superior(Duration::ZERO);
            } else {
                self.yield_to_superior(SETTLED_AFTER);
            }
        }
    }

    async fn exchange_rows(&mut self) {
        let me = self.membership.me();
        if let Err(error) = self.contacts.announce(me, self.rank()).await {
            tracing::warn!(%error, "cannot register this member; other members may not find it");
        }
        match self.contacts.recent().await {
            Ok(rows) => self.rows = rows,
            Err(error) => tracing::warn!(%error, "cannot read the member list"),
        }
        self.rows.retain(|row| row.member.id != me.id);
        let reached = self.membership.all();
        let mut unreached = self.rows.clone();
        unreached.retain(|row| reached.get(&row.member.id).is_none());
        let strangers = Vec::from_iter(unreached.iter().map(|row| row.member.clone()));
        self.unreached.observe(unreached, Instant::now());
        if !strangers.is_empty() {
            // This fails only after leaving.
            let _ = self.asks.send(Ask::Greet(strangers)).await;
        }
    }

    fn rank(&self) -> Rank {
        self.membership.rank(&self.rows)
    }

    fn yield_to_superior(&self, proof: Duration) {
        match self
            .unreached
            .superior(self.rank(), proof, self.live_for(), Instant::now())
        {
            Some(superior) => self
                .membership
                .withdraw(Cause::Split, self.withdrawal_for(superior)),
            None => self.membership.rejoin(Cause::Split),
        }
    }

    fn withdrawal_for(&self, superior: &Member) -> Withdrawal {
        Withdrawal {
            roles: Role::ALL.to_vec(),
            reason: format!(
                "host {} uses the same database, but gossip between its address {} and this host's \
                 address {} fails. On both hosts, check global.membership.broadcastAddress and \
                 bindOnIP, and that the membership port is open for UDP",
                superior.id,
                superior.gossip,
                self.membership.me().gossip
            ),
        }
    }

    /// Whether a row is too young to tell that its member is dead. The wall clock can only shorten
    /// the wait; if it is wrong, [`Self::run`] notices the live member later.
    fn expects_renewal(&self, env: &Env) -> bool {
        let now = Timestamp::from_nanos(env.clock.now_nanos());
        self.unreached
            .outranking(self.rank())
            .any(|(row, first_read)| {
                let age = now.since(row.renewed_at).max(first_read.elapsed());
                age < self.renewal_interval(row.is_alone()) + RENEWAL_GRACE
            })
    }

    fn renewal_interval(&self, is_urgent: bool) -> Duration {
        if is_urgent {
            self.timing.probe_every
        } else {
            self.timing.contact_every
        }
    }

    /// A member whose row is unchanged for this long counts as dead.
    fn live_for(&self) -> Duration {
        self.timing.contact_every * 3 / 2
    }

    fn is_alone(&self) -> bool {
        self.membership.all().len() < 2
    }
}
