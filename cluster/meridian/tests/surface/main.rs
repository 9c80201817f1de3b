//! Checks that today's code still offers the public surface of every release, and that the
//! generated reference pages are current. `MERIDIAN_BLESS=1` rewrites `unreleased.txt` and the
//! pages. See docs/internals/compatibility-tests.md.

mod api;
mod cli;
mod config;
mod dead_letters;
mod drills;
mod headers;
mod json;
mod library;
mod metrics;
mod page;
mod pair;
mod process;
mod serde_types;
mod settings;
mod snapshot;

use std::{path::Path, sync::LazyLock};

use process::{Program, repository};
use snapshot::Surface;

static COMMANDS: LazyLock<Vec<cli::Command>> = LazyLock::new(|| cli::commands(&Program::current()));
static METRICS: LazyLock<Vec<metrics::Metric>> = LazyLock::new(metrics::all);
static OBSERVED: LazyLock<pair::Observed> = LazyLock::new(|| pair::observe(&Program::current()));

static TODAY: LazyLock<Surface> = LazyLock::new(|| {
    let (source, mut surface) = (repository(), Surface::default());
    cli::add_commands(&COMMANDS, &mut surface);
    cli::add_exit_codes(&source, &OBSERVED, &mut surface);
    json::add_fields(&source, &OBSERVED, &mut surface);
    config::add_keys(&source.join("cluster/config/src"), &mut surface);
    config::add_cli_file_keys(&source.join("cluster/cli/src"), &mut surface);
    config::add_defaults(&mut surface);
    settings::add_settings(&mut surface);
    drills::add_keys(&source, &mut surface);
    metrics::add_metrics(&METRICS, &OBSERVED, &mut surface);
    api::add_routes(&OBSERVED, &mut surface);
    headers::add_headers(&OBSERVED, &mut surface);
    api::add_served_rpcs(&mut surface);
    api::add_own_services(proto_failover::DESCRIPTORS, &mut surface);
    library::add_items(&source, &mut surface);
    surface
});

fn folder() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/surface"))
}

#[test]
fn every_released_entry_is_still_offered() {
    let mut releases = snapshot::releases(&folder().join("released"));
    assert!(releases.len() >= 6, "released snapshots are missing");
    let mut today = TODAY.clone();
    for (_, released) in &mut releases {
        released.correct(include_str!("corrections.txt"));
        cli::add_hidden_choices(&Program::current(), released, &mut today);
    }
    let conflicts = std::fs::read_to_string(folder().join("conflicts.txt")).expect("conflicts");
    let failures = snapshot::check(&releases, &conflicts, &today);
    assert!(
        failures.is_empty(),
        "the public surface is not backward compatible:\n{}",
        failures.join("\n")
    );
}

#[test]
fn the_unreleased_snapshot_is_current() {
    page::assert_current(&folder().join("unreleased.txt"), &TODAY.to_string());
}

#[test]
fn metrics_of_release_0_1_0_report_the_workload() {
    metrics::assert_legacy_values(&OBSERVED);
}

#[test]
fn new_configuration_types_can_gain_a_member() {
    let released = include_str!("released/0.5.0.txt");
    let mut types = library::exhaustive_config_types(&repository());
    assert!(types.iter().any(|key| key == "rust config::NodeConfig"));
    types.retain(|key| !released.lines().any(|line| line == key));
    assert!(types.is_empty(), "mark as #[non_exhaustive]: {types:?}");
}

#[test]
fn the_cli_reference_is_current() {
    page::assert_reference("cli.md", &cli::page(&COMMANDS));
}

#[test]
fn the_configuration_reference_is_current() {
    page::assert_reference("configuration.md", &config::page());
}

#[test]
fn the_settings_reference_is_current() {
    page::assert_reference("settings.md", &settings::page());
}

#[test]
fn the_metrics_reference_is_current() {
    page::assert_reference("metrics.md", &metrics::page(&METRICS));
}

#[test]
fn the_drill_references_are_current() {
    page::assert_reference("drill-format.md", &drills::format_page());
    page::assert_reference("drills.md", &drills::list_page());
}
