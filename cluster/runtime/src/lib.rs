//! The ground every running part stands on: its environment (clock, network, randomness), tasks with a kind, retries,
//! live settings, rate limits, logs and metrics. Nothing in this crate knows a word of the domain.

mod beat;
pub mod causes;
pub mod clock;
pub mod config_text;
pub mod env;
pub mod helm_values;
mod log_fields;
pub mod network;
pub mod overload;
pub mod random;
pub mod rate;
pub mod retry;
pub mod sampled;
pub mod settings;
pub mod task;
pub mod telemetry;
pub mod terminal;

pub use beat::Beat;
pub use clock::{Clock, ManualClock, SharedClock, SystemClock};
pub use env::Env;
pub use network::{Network, SharedNetwork};
pub use overload::Overload;
pub use random::Random;
pub use sampled::Sampled;
pub use settings::{AnyKey, Key, Settings};
pub use task::{TaskKind, Tasks};
pub use telemetry::Metrics;
pub use tokio_util::sync::CancellationToken;
