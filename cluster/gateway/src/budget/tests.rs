//! Who finds room when others take all that they can.

use super::*;

const MIB: usize = 1 << 20;
const LIMIT: usize = 100 * MIB;

fn call(
    client: &Arc<ClientAccount>,
    namespace: &NamespaceAccount,
    bytes: usize,
) -> Result<CallMemory, Exhausted> {
    let mut memory = CallMemory::open(client.clone(), 0)?;
    memory.grow(bytes)?;
    memory.admit(namespace)?;
    Ok(memory)
}

/// Returns what was granted before the first refusal.
fn fill<T>(mut take: impl FnMut() -> Option<T>) -> Vec<T> {
    std::iter::from_fn(&mut take).collect()
}

#[test]
fn a_connection_and_a_namespace_leave_room_for_others() {
    let budget = Budget::new(LIMIT);
    let client = || Arc::new(budget.client());
    let (greedy, busy, quiet) = (
        client(),
        NamespaceAccount::default(),
        NamespaceAccount::default(),
    );
    let of_connection = fill(|| call(&greedy, &busy, MIB).ok());
    assert_eq!(of_connection.len(), 66);
    let of_namespace = fill(|| call(&client(), &busy, MIB).ok());
    assert_eq!(of_connection.len() + of_namespace.len(), 79);
    assert_eq!(
        call(&client(), &busy, MIB).err(),
        Some(Exhausted::Namespace)
    );
    assert!(call(&client(), &quiet, 4 * MIB).is_ok());
    drop((of_connection, of_namespace, greedy));
    assert_eq!(budget.used(), 0);
}

#[test]
fn held_calls_leave_half_of_the_memory_and_their_connections_share() {
    let budget = Budget::new(LIMIT);
    let client = Arc::new(budget.client());
    let down = Vec::from_iter((0..50).map(|_| NamespaceAccount::default()));
    let held = Vec::from_iter(down.iter().map(|namespace| {
        fill(|| {
            let mut memory = call(&client, namespace, MIB).ok()?;
            memory.try_hold(namespace).ok().map(|()| memory)
        })
    }));
    assert!(4 < held[1].len() && budget.used() <= LIMIT / 2);
    let healthy = NamespaceAccount::default();
    assert!(30 < fill(|| call(&client, &healthy, MIB).ok()).len());
}

#[test]
fn calls_that_must_be_held_are_refused_before_their_first_attempt() {
    let budget = Budget::new(LIMIT);
    let (client, stalled) = (Arc::new(budget.client()), NamespaceAccount::default());
    let _held = fill(|| {
        let mut memory = call(&client, &stalled, MIB).ok()?;
        memory.hold(&stalled);
        Some(memory)
    });
    assert!(budget.used() <= LIMIT / 2);
}

#[test]
fn unread_responses_count_only_against_their_connection() {
    let budget = Budget::new(LIMIT);
    let namespace = NamespaceAccount::default();
    let [slow, other] = [(); 2].map(|()| call(&Arc::new(budget.client()), &namespace, 0).unwrap());
    let unread = fill(|| slow.for_response(MIB));
    assert_eq!(unread.len(), 50);
    assert!(slow.for_response(100).is_some() && other.for_response(8 * MIB).is_some());
}

#[test]
fn idle_connections_leave_room_for_calls() {
    let budget = Budget::new(LIMIT);
    let idle = Vec::from_iter((0..16_000).map(|_| Arc::new(budget.client())));
    assert!(call(&idle[0], &NamespaceAccount::default(), 4 * MIB).is_ok());
}
