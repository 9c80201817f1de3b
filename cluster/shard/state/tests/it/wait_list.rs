use std::collections::BTreeMap;

use cluster_shard_state::{Observation, WaitList};
use proto_ids::{NamespaceId, RunKey};

use crate::{check, list, maybe};

/// `namespace/run`.
fn run(name: &str) -> RunKey {
    let (namespace, run) = name.split_once('/').expect("namespace/run");
    RunKey::new(namespace, "w", run)
}

#[test]
fn no_change_is_missed() {
    let mut waiting: WaitList<String> = WaitList::default();
    let mut executing: BTreeMap<String, (RunKey, Observation)> = BTreeMap::new();
    check("wait_list", |command| match command.name {
        // An execution begins.
        "execute" => {
            let run = run(command.word(1));
            let since = waiting.observe(&run);
            executing.insert(command.word(0).to_owned(), (run, since));
            String::new()
        }
        // It ends: the task has to wait.
        "wait" => {
            let task = command.word(0).to_owned();
            let (run, since) = executing.remove(&task).expect("it is being executed");
            let waits = waiting.wait(&run, since, task);
            waiting.end(&run);
            match waits {
                Ok(ticket) => format!("waits with ticket {ticket}"),
                Err(task) => format!("{task} is tried again at once"),
            }
        }
        "change" => list(waiting.wake(&run(command.word(0)))),
        "failover" => {
            let mut woken = waiting.wake_namespaces(|id| *id == NamespaceId::from(command.word(0)));
            woken.sort();
            list(woken)
        }
        "time-over" => {
            let ticket = command.number("ticket").expect("a ticket");
            maybe(waiting.release(&run(command.word(0)), ticket))
        }
        "lose" => {
            waiting.clear();
            format!("{} left", waiting.len())
        }
        _ => command.unknown(),
    });
}

#[test]
fn a_change_of_a_crowded_run_wakes_few_tasks_and_a_failover_wakes_all() {
    let (mut waiting, run) = (WaitList::default(), run("orders/a"));
    let tickets = (0..1_900).map(|task| {
        let since = waiting.observe(&run);
        let ticket = match waiting.is_crowded(&run) {
            true => waiting.sleep(&run, since, task),
            false => waiting.wait(&run, since, task),
        };
        waiting.end(&run);
        ticket.expect("nothing changed")
    });
    let tickets: Vec<_> = tickets.collect();
    assert_eq!(waiting.wake(&run).len(), 8);
    assert_eq!(waiting.release(&run, tickets[100]), Some(100));
    assert_eq!(waiting.release(&run, tickets[100]), None);

    let since = waiting.observe(&run);
    assert_eq!(waiting.wake_namespaces(|_| true).len(), 1_891);
    assert_eq!(waiting.sleep(&run, since, 0), Err(0));
    assert!(waiting.is_empty());
}
