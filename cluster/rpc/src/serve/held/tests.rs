//! The limits of one connection.

use futures::FutureExt;

use super::*;

fn connection() -> Arc<Connection> {
    Connection::new(
        ([127, 0, 0, 1], 1).into(),
        &ServeOptions {
            reads_max: 2,
            unread_bytes_max: 10,
            ..ServeOptions::public()
        },
        &Pool::new(&Metrics::new(), "test"),
    )
}

#[tokio::test]
async fn a_client_that_takes_no_answers_waits_with_its_next_read() {
    let connection = connection();
    let turn = || connection.turn_to_read().now_or_never();
    let (first, _second) = (turn().unwrap().unwrap(), turn().unwrap().unwrap());
    assert!(turn().is_none());
    drop(first);
    assert!(turn().is_some());
}

#[tokio::test]
async fn a_gateways_connection_has_the_limits_of_many() {
    let connection = connection();
    connection.mark_shared();
    connection.mark_shared();
    let turns = std::iter::from_fn(|| connection.turn_to_read().now_or_never());
    assert_eq!(Vec::from_iter(turns).len(), 2 * SHARED_SCALE);
    assert!(connection.hold(10 * SHARED_SCALE).is_some());
}

#[tokio::test]
async fn answers_that_nobody_takes_hold_so_many_bytes_and_no_more() {
    let connection = connection();
    let six = connection.hold(6).unwrap();
    assert!(connection.hold(5).is_none());
    let _four = connection.hold(4).unwrap();
    assert!(connection.hold(1).is_none());
    drop(six);
    assert!(connection.hold(6).is_some());
}
