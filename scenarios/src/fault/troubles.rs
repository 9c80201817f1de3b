//! What a seed lets go wrong while a simulated drill runs: processes die and return, stop and go on, clocks jump, links
//! and stores have troubles. All of it is over before the drill's next step, so that its own expectations stand, and none
//! of it happens to what the drill itself has struck.
//!
//! The list comes from the seed alone, so that one trouble can be left out without changing the others: that is how a
//! failing seed is made small.

use std::{collections::BTreeSet, time::Duration};

use cluster_runtime::Random;
use scenarios_sim::{StoreCall, StoreFaults, Way};
use tokio::time::Instant;

use super::Hands;
use crate::{
    definition::{Action, Drill},
    timeline::Kind,
    world::{Cluster, Link},
};

/// Seeds of which this part has no troubles, so that the drill's limits of time count, too.
const CALM: f64 = 0.2;
/// Between two troubles, on average.
const EVERY: Duration = Duration::from_millis(1_500);
/// The shortest and the longest trouble.
const LASTS: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(3));

/// How long a disk hangs before its process dies, at most.
const HANGS_MAX: Duration = Duration::from_millis(600);

/// How often a process that ends while it starts is started again.
const STARTS_MAX: usize = 5;

/// Something that goes wrong for a while.
#[derive(Clone, Debug)]
pub(crate) struct Trouble {
    /// Its place in the list, by which it can be left out.
    pub(crate) number: usize,
    /// During which step of the drill.
    step: usize,
    /// From when to when, counted from the step's beginning.
    from: Duration,
    until: Duration,
    /// Which of the clusters, links and processes, counted around.
    which: usize,
    what: What,
}

#[derive(Clone, Debug)]
enum What {
    /// kill -9, and a start when it is over. The disk may have hung for so long before that what was last written is not
    /// stored.
    Die { hung: Duration },
    /// The same for all processes of a cluster at once.
    PowerLoss { hung: Duration },
    /// A process hands its shards over and leaves its cluster; it joins again when it is over.
    Leave,
    /// Connections of a link break, and handshakes fail.
    CertificateRefused,
    /// As with SIGSTOP.
    Stop,
    /// The wall clock is wrong.
    Clock(Duration, bool),
    /// The wall clock gains so much in a second, or loses it.
    Drift(Duration, bool),
    /// Nothing passes in one or both directions; afterwards connections go on or are broken.
    Cut {
        there: bool,
        back: bool,
        breaks: bool,
    },
    /// Everything passes later.
    Slow(Duration),
    /// A kind of calls of a store.
    Store(StoreCall, StoreFaults),
}

impl Trouble {
    /// The same trouble in a drill whose time is scaled by this factor.
    pub(crate) fn scaled(self, factor: f64) -> Self {
        Self {
            from: self.from.mul_f64(factor),
            until: self.until.mul_f64(factor),
            ..self
        }
    }

    /// How far it puts a clock wrong at most.
    pub(crate) fn clock_error_ms(&self) -> u64 {
        let error = match self.what {
            What::Clock(by, _) => by,
            What::Drift(by, _) => by.mul_f64(self.until.saturating_sub(self.from).as_secs_f64()),
            _ => Duration::ZERO,
        };
        u64::try_from(error.as_millis()).unwrap_or(u64::MAX)
    }
}

/// The troubles of a seed, without those that are left out.
pub(crate) fn of_seed(seed: u64, drill: &Drill, without: &BTreeSet<usize>) -> Vec<Trouble> {
    let random = Random::seeded(!seed);
    if random.part() < CALM {
        return Vec::new();
    }
    let mut troubles = Vec::new();
    for (step, definition) in drill.steps.iter().enumerate() {
        let Action::Run {
            length,
            calm: false,
            ..
        } = definition.action
        else {
            continue;
        };
        let mut from = EVERY.mul_f64(random.part());
        while from < length.get() {
            let lasts = LASTS.0 + (LASTS.1 - LASTS.0).mul_f64(random.part().powi(2));
            let which = random.number() as usize % 1_000;
            let what = What::draw(&random);
            // Long enough for its shards to get another owner.
            let lasts = match what {
                What::Stop => lasts * 5,
                _ => lasts,
            };
            troubles.push(Trouble {
                number: troubles.len(),
                step,
                from,
                until: (from + lasts).min(length.get()),
                which,
                what,
            });
            from += EVERY.mul_f64(2.0 * random.part());
        }
    }
    troubles.retain(|trouble| !without.contains(&trouble.number));
    troubles
}

impl What {
    fn draw(random: &Random) -> Self {
        let more = random.part();
        let is_so = random.number().is_multiple_of(2);
        match random.number() % 9 {
            8 => match random.number() % 3 {
                0 => Self::PowerLoss {
                    hung: HANGS_MAX.mul_f64(more),
                },
                1 => Self::Leave,
                _ => Self::CertificateRefused,
            },
            0 | 1 => Self::Die {
                hung: if is_so {
                    HANGS_MAX.mul_f64(more)
                } else {
                    Duration::ZERO
                },
            },
            2 => Self::Stop,
            3 if random.number().is_multiple_of(4) => {
                Self::Drift(Duration::from_secs_f64(0.2 * more), is_so)
            }
            3 => Self::Clock(Duration::from_secs_f64(5.0 * more.powi(2)), is_so),
            4 => Self::Cut {
                there: is_so || more < 0.5,
                back: !is_so || more < 0.5,
                breaks: random.number().is_multiple_of(2),
            },
            5 => Self::Slow(Duration::from_secs_f64(0.5 * more)),
            _ => Self::Store(
                match random.number() % 8 {
                    0 => StoreCall::Read,
                    1 => StoreCall::Acquire,
                    2 => StoreCall::TaskQueue,
                    3 => StoreCall::Visibility,
                    4 => StoreCall::Other,
                    _ => StoreCall::Commit,
                },
                StoreFaults {
                    refused: 0.5 * random.part().powi(2),
                    lost_after: 0.3 * random.part().powi(2),
                    lost_before: 0.3 * random.part().powi(2),
                    stalled: 0.2 * random.part().powi(2),
                    stall: Duration::from_secs_f64(random.part()),
                },
            ),
        }
    }
}

/// Starts processes that have ended by themselves, as whatever runs servers does, until all serve.
async fn supervise(cluster: &mut Cluster) -> anyhow::Result<()> {
    let mut starts = 0;
    loop {
        cluster.start()?;
        // One frontend's response does not show that the other processes will start. A call that
        // met a fault can fail a start seconds after that fault has ended.
        if !cluster.is_hurt && 1 < cluster.processes.len() {
            cluster.wait_started().await?;
        }
        match cluster.wait_ready().await {
            Ok(()) => return Ok(()),
            // It is started again after the next step of load, or when its store is repaired.
            Err(_) if starts == STARTS_MAX && cluster.is_hurt => return Ok(()),
            Err(error) if starts == STARTS_MAX => return Err(error),
            Err(_) => tokio::time::sleep(Duration::from_secs(1)).await,
        }
        starts += 1;
    }
}

impl Hands<'_> {
    /// Lets a step's time pass with what goes wrong in it.
    pub(super) async fn pass(&mut self, length: Duration) -> anyhow::Result<()> {
        let begun = Instant::now();
        let mine = self.troubles.iter().filter(|t| t.step == self.step);
        let mut changes: Vec<_> = mine
            .flat_map(|trouble| {
                [
                    (trouble.from, true, trouble),
                    (trouble.until, false, trouble),
                ]
            })
            .collect();
        changes.sort_by_key(|(at, begins, trouble)| (*at, *begins, trouble.number));
        for (at, begins, trouble) in &changes {
            tokio::time::sleep_until(begun + *at).await;
            self.change(trouble, *begins).await?;
        }
        tokio::time::sleep_until(begun + length).await;
        // Whatever runs servers also starts those that ended because of what a step of the drill did.
        if self.world.machine.simulation().is_some() {
            for cluster in &mut self.world.clusters {
                if !cluster.is_struck {
                    supervise(cluster).await?;
                }
            }
        }
        Ok(())
    }

    async fn change(&mut self, trouble: &Trouble, begins: bool) -> anyhow::Result<()> {
        let clusters = self.world.clusters.len();
        let cluster = &mut self.world.clusters[trouble.which % clusters];
        let on_links = matches!(
            trouble.what,
            What::Cut { .. } | What::Slow(_) | What::CertificateRefused
        );
        if !on_links && cluster.is_struck {
            return Ok(());
        }
        if begins {
            let what = format!("injected fault {}: {:?}", trouble.number, trouble.what);
            self.timeline.mark(Kind::Fault, Some(&cluster.name), what);
        }
        let processes = cluster.processes.len();
        let nth = trouble.which / clusters % processes;
        match &trouble.what {
            What::Die { hung } | What::PowerLoss { hung } if begins => {
                let disk = cluster.disk().filter(|_| !hung.is_zero()).cloned();
                let hang = |faults| {
                    disk.iter()
                        .for_each(|disk| disk.set_faults(StoreCall::Commit, faults))
                };
                hang(StoreFaults::hanging());
                tokio::time::sleep(*hung).await;
                match trouble.what {
                    What::PowerLoss { .. } => drop(cluster.kill(None, None).await),
                    _ => cluster.processes[nth].kill().await,
                }
                hang(StoreFaults::default());
            }
            What::Leave if begins => {
                cluster.processes[nth].pause(false).await;
                cluster.processes[nth].stop_within(LASTS.1).await;
            }
            What::Die { .. } | What::PowerLoss { .. } | What::Leave => cluster.start()?,
            What::Stop => cluster.processes[nth].pause(begins).await,
            What::Clock(by, is_ahead) | What::Drift(by, is_ahead) => {
                let nanos = i64::try_from(by.as_nanos()).unwrap_or_default();
                let nanos = if *is_ahead { nanos } else { -nanos };
                let nanos = if begins { nanos } else { 0 };
                let clock = cluster.processes[nth].simulated().map(|s| s.clock());
                match (clock, &trouble.what) {
                    (Some(clock), What::Drift(..)) => clock.set_drift(nanos),
                    (Some(clock), _) => clock.set_astray(nanos),
                    (None, _) => {}
                }
            }
            What::Store(call, faults) => {
                if let Some(disk) = cluster.disk() {
                    let faults = if begins { *faults } else { Default::default() };
                    disk.set_faults(*call, faults);
                }
            }
            What::Cut { .. } | What::Slow(_) | What::CertificateRefused => {
                self.change_link(trouble, begins)
            }
        }
        Ok(())
    }

    fn change_link(&self, trouble: &Trouble, begins: bool) {
        let links = Vec::from_iter(self.world.all_links());
        let link = links.get(trouble.which % links.len().max(1)).copied();
        let Some(link) = link.and_then(Link::simulated_if_whole) else {
            return;
        };
        let passes = Way::default();
        match &trouble.what {
            What::CertificateRefused => {
                link.refuse(begins);
                link.break_connections();
            }
            _ if !begins => link.set(passes, passes),
            What::Slow(delay) => {
                let slow = Way {
                    delay: *delay,
                    ..passes
                };
                link.set(slow, slow);
            }
            What::Cut { there, back, .. } => {
                let way = |is_cut| Way { is_cut, ..passes };
                link.set(way(*there), way(*back));
            }
            _ => {}
        }
        if let What::Cut { breaks: true, .. } = trouble.what
            && !begins
        {
            link.break_connections();
        }
    }
}
