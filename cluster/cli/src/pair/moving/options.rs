//! The options of `meridian namespace move`.

use std::{path::PathBuf, time::Duration};

use clap::{ArgGroup, Args};
use cluster_cli_connection::{DEFAULT_NAMESPACE, Flag};
use cluster_runtime::terminal::shell_option;

use crate::GlobalArgs;

const PAUSE_DEFAULT: &str = "5s";
const TIMEOUT_DEFAULT: &str = "10m";

/// A move of one namespace to other clusters.
#[derive(Clone, Debug, Args)]
#[command(group(ArgGroup::new("destination").args(["to_pair", "to", "back"]).required(true).multiple(true)))]
pub struct MoveArgs {
    /// Namespace name.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    pub namespace: Flag,
    /// Directory of the generated pair to move to. The command then takes the addresses and
    /// certificates from the two directories.
    #[arg(long, value_name = "DIR")]
    pub to_pair: Option<PathBuf>,
    /// Directory of the pair that has the namespace before the move.
    #[arg(long, value_name = "DIR", default_value = "pair", requires = "to_pair")]
    pub from_pair: PathBuf,
    /// Comma-separated clusters to move to. The first becomes active, and the second its standby.
    /// With --to-pair, name only the site that becomes active; the default is the first.
    #[arg(long, value_name = "CLUSTERS", value_delimiter = ',')]
    pub to: Vec<String>,
    /// Undo the move, while the original clusters still have their copies. Leave the other options
    /// as they were.
    #[arg(long)]
    pub back: bool,
    /// How long the clusters that the namespace leaves stay replicas. The default is 24h, or what an
    /// earlier run of this move has stated.
    #[arg(long, value_name = "DURATION", value_parser = proto_ids::duration_argument)]
    pub keep_for: Option<Duration>,
    /// Maximum write pause of the switchover.
    #[arg(long, default_value = PAUSE_DEFAULT, value_parser = proto_ids::duration_argument)]
    pub max_pause: Duration,
    /// Continue although this check fails. Can be repeated.
    #[arg(long, value_name = "CHECK", value_delimiter = ',')]
    pub accept: Vec<String>,
    /// Print the remaining steps and what would break, and change nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// How long to wait without progress.
    #[arg(long, value_name = "DURATION", default_value = TIMEOUT_DEFAULT, value_parser = proto_ids::duration_argument)]
    pub timeout: Duration,
    /// Any cluster of the move, unless --to-pair is given; and the output format.
    #[command(flatten)]
    pub global: GlobalArgs,
}

impl MoveArgs {
    /// Returns the command line that continues this move.
    pub(super) fn command(&self) -> String {
        let mut words = vec![
            "meridian namespace move".to_owned(),
            shell_option("--namespace", &self.namespace),
        ];
        match &self.to_pair {
            Some(to_pair) => words.extend([
                shell_option("--from-pair", &self.from_pair.display().to_string()),
                shell_option("--to-pair", &to_pair.display().to_string()),
            ]),
            None => words.push(self.global.connect.typed()),
        }
        for (flag, values) in [("--to", &self.to), ("--accept", &self.accept)] {
            if !values.is_empty() {
                words.push(shell_option(flag, &values.join(",")));
            }
        }
        let unless_default = |value: Duration, default: &str| {
            Some(value).filter(|value| proto_ids::duration_argument(default).ok() != Some(*value))
        };
        for (flag, value) in [
            ("--keep-for", self.keep_for),
            ("--max-pause", unless_default(self.max_pause, PAUSE_DEFAULT)),
            ("--timeout", unless_default(self.timeout, TIMEOUT_DEFAULT)),
        ] {
            words.extend(value.map(|value| shell_option(flag, &argument(value))));
        }
        let reason = &self.global.connect.reason;
        words.extend((!reason.is_empty()).then(|| shell_option("--reason", reason)));
        words.extend(self.back.then(|| "--back".to_owned()));
        words.retain(|word| !word.is_empty());
        words.join(" ")
    }
}

/// Writes a duration in the largest unit that loses nothing.
fn argument(duration: Duration) -> String {
    let millis = duration.as_millis();
    let units = [
        (86_400_000, "d"),
        (3_600_000, "h"),
        (60_000, "m"),
        (1_000, "s"),
    ];
    let fitting = units
        .into_iter()
        .find(|(size, _)| millis.is_multiple_of(*size));
    let (size, unit) = fitting.unwrap_or((1, "ms"));
    format!("{}{unit}", millis / size)
}
