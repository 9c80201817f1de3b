//! Randomness as a dependency: ids and numbers come from a [`Random`], so that a simulated process draws the same
//! ones again from the same seed.

use std::{cell::RefCell, fmt, sync::Arc};

use parking_lot::Mutex;
use rand::{Rng, SeedableRng, rngs::SmallRng};
use uuid::Uuid;

thread_local! {
    static OF_THREAD: RefCell<Random> = const { RefCell::new(Random(Source::System)) };
}

/// The randomness of this thread, for the jitter of pauses: nothing depends on its values, so not every loop that tries
/// again has to be given a source.
pub(crate) fn of_thread() -> Random {
    OF_THREAD.with_borrow(Clone::clone)
}

/// A source of random numbers and ids. Cheap to clone; clones draw from the same source.
#[derive(Clone)]
pub struct Random(Source);

#[derive(Clone)]
enum Source {
    System,
    Seeded(Arc<Mutex<SmallRng>>),
}

impl Random {
    /// The machine's randomness: nobody can guess what comes next.
    pub fn system() -> Self {
        Self(Source::System)
    }

    /// The same numbers for the same seed. Not for secrets.
    pub fn seeded(seed: u64) -> Self {
        let generator = SmallRng::seed_from_u64(seed);
        Self(Source::Seeded(Arc::new(Mutex::new(generator))))
    }

    /// Makes this the randomness that pauses on this thread draw their jitter from, as a simulation needs it, which
    /// runs whole clusters in one thread.
    pub fn set_for_thread(self) {
        OF_THREAD.set(self);
    }

    /// A number from 0 up to, and without, 1.
    pub fn part(&self) -> f64 {
        (self.number() >> 11) as f64 / (1_u64 << 53) as f64
    }

    /// A number of 64 random bits.
    pub fn number(&self) -> u64 {
        match &self.0 {
            Source::System => rand::rng().next_u64(),
            Source::Seeded(generator) => generator.lock().next_u64(),
        }
    }

    /// So many random bytes.
    pub fn bytes<const N: usize>(&self) -> [u8; N] {
        let mut bytes = [0; N];
        match &self.0 {
            Source::System => rand::rng().fill_bytes(&mut bytes),
            Source::Seeded(generator) => generator.lock().fill_bytes(&mut bytes),
        }
        bytes
    }

    /// A random UUID (version 4).
    pub fn uuid(&self) -> Uuid {
        uuid::Builder::from_random_bytes(self.bytes()).into_uuid()
    }
}

impl fmt::Debug for Random {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.0 {
            Source::System => "Random::System",
            Source::Seeded(_) => "Random::Seeded",
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::retry::Policy;

    #[test]
    fn a_seed_repeats_its_numbers_and_ids_and_no_other_seed_does() {
        let draws = |random: Random| (random.number(), random.uuid(), random.clone().uuid());
        assert_eq!(draws(Random::seeded(7)), draws(Random::seeded(7)));
        assert_ne!(draws(Random::seeded(7)), draws(Random::seeded(8)));
        assert_ne!(draws(Random::system()), draws(Random::system()));
        let (_, first, second) = draws(Random::seeded(7));
        assert_ne!(first, second, "clones go on where the others are");
        assert_eq!(first.get_version_num(), 4);
    }

    #[test]
    fn pauses_of_a_seeded_thread_repeat_and_stay_within_their_jitter() {
        let policy = Policy::exponential(Duration::from_secs(1), Duration::from_secs(1));
        let pauses = |seed| {
            Random::seeded(seed).set_for_thread();
            let mut pauses = policy.pauses();
            [(); 100].map(|()| pauses.next_pause())
        };
        let seen = pauses(7);
        assert_eq!(seen, pauses(7));
        let (low, high) = (Duration::from_millis(800), Duration::from_millis(1_200));
        assert!(seen.iter().all(|pause| (low..high).contains(pause)));
        assert!(seen.iter().any(|pause| *pause < Duration::from_millis(900)));
        assert!(
            seen.iter()
                .any(|pause| *pause > Duration::from_millis(1_100))
        );
    }
}
