use std::time::{Duration, Instant};

use cluster_shard_state::{ChangeSource, LogRead, RunChange, RunCount};
use proto_ids::RunKey;

use crate::{change_log::unused_log, check, list};

#[test]
fn a_watch_tells_each_changed_run_once_per_look() {
    let began = Instant::now();
    let (mut log, mut position) = (unused_log(), 0);
    let mut verifier = LogRead {
        cluster: "east".into(),
        limit: 100,
        ..LogRead::default()
    };
    check("watches", |command| {
        let now = began + Duration::from_secs(command.number("at").unwrap_or(0));
        let after = command.number("after").unwrap_or(0);
        match command.name {
            "commit" | "delete" => {
                for run in command.words() {
                    let (namespace, run) = run.split_once('/').expect("namespace/run");
                    let change = RunChange {
                        source: (command.name == "commit").then_some(ChangeSource::Local),
                        count: RunCount::default(),
                    };
                    position += 1;
                    log.append(position, &RunKey::new(namespace, "w", run), change, now);
                }
                String::new()
            }
            "look" => {
                let namespace = command.word(1).into();
                let limit = command.number("limit").unwrap_or(10);
                let found = log.read_watch(&namespace, command.word(0), after, limit, now);
                if found.began {
                    return "begins".to_owned();
                }
                let more = if found.more { ", and more" } else { "" };
                let runs = list(found.runs.iter().map(|run| &run.run_id));
                format!("{runs}, through {}{more}", found.through)
            }
            "unchanged" => {
                let namespace = command.word(1).into();
                (log.is_unchanged(&namespace, command.word(0), after, now)).to_string()
            }
            "verify" => {
                verifier.capacity = command.number("capacity").unwrap_or(100);
                let through = log.read(&verifier, now).expect("a page").through;
                (verifier.after, verifier.stored) = (through, through);
                String::new()
            }
            "end" => match log.end_watch(command.word(0)) {
                Some(began) => format!("lasted {} s", (now - began).as_secs()),
                None => "did not last".to_owned(),
            },
            _ => command.unknown(),
        }
    });
}

#[test]
fn the_limit_of_watches_applies_to_each_namespace() {
    let (mut log, now) = (unused_log(), Instant::now());
    let mut begin = |id: &str, name: usize| {
        let (id, name) = (id.into(), name.to_string());
        log.read_watch(&id, &name, 0, 1, now);
        log.is_unchanged(&id, &name, 0, now)
    };
    assert!((0..64).all(|name| begin("busy", name)));
    assert!(!begin("busy", 64));
    assert!((100..1_100).all(|name| begin(&format!("ns-{name}"), name)));
}
