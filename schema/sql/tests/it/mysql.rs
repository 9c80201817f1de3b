//! MySQL and MariaDB, on the server program that `MYSQLD` names:
//!
//! `MYSQLD=/usr/sbin/mariadbd cargo test -p schema-sql --test it -- --ignored mysql::`

mod data;
mod failures;
mod login;
mod mysqld;
mod schema;

use mysqld::Mysqld;

/// One test, since creating a server takes seconds.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a MySQL or MariaDB server program in MYSQLD"]
async fn conforms_and_survives_failures() {
    let mut server = Mysqld::start().await;
    schema::mistakes_are_reported_before_any_write(&server).await;
    schema::an_interrupted_setup_can_be_repeated(&server).await;
    schema_conformance::run(|| server.empty_store()).await;
    data::ids_are_compared_as_bytes(&server).await;
    data::large_values_are_stored_whole_or_refused(&server).await;
    data::commits_take_two_round_trips_and_use_keys(&server).await;
    data::trims_pass_no_rows_that_a_snapshot_keeps(&server).await;
    data::history_deletions_take_two_round_trips(&server).await;
    data::racing_visibility_writers_leave_the_newest_attributes(&server).await;
    data::old_tombstones_expire(&server).await;
    login::the_lowest_connection_limit_is_reported(&server).await;
    login::tls_verifies_both_sides(&server).await;
    login::a_changed_password_is_read_again(&server).await;
    failures::a_lost_response_is_an_unknown_outcome(&server).await;
    failures::an_error_in_any_statement_stores_nothing(&server).await;
    failures::a_vanished_client_releases_its_shard(&server).await;
    failures::a_lost_connection_fails_before_the_deadline_of_a_slow_statement(&server).await;
    failures::an_abandoned_count_is_cancelled(&server).await;
    failures::a_read_only_primary_is_left(&mut server).await;
}
