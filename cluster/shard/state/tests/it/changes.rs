use std::time::{Duration, Instant};

use cluster_shard_state::Changes;
use proto_ids::RunKey;

use crate::{check, list};

#[test]
fn a_watch_tells_each_changed_run_once_per_look() {
    let began = Instant::now();
    let mut changes = Changes::default();
    check("changes", |command| {
        let now = began + Duration::from_secs(command.number("at").unwrap_or(0));
        match command.name {
            "commit" => {
                for run in command.words() {
                    let (namespace, run) = run.split_once('/').expect("namespace/run");
                    changes.note(&RunKey::new(namespace, "w", run), now);
                }
                String::new()
            }
            "look" => {
                let namespace = command.word(1).into();
                let after = command.number("after").unwrap_or(0);
                let limit = command.number("limit").unwrap_or(10);
                let found = changes.since(&namespace, command.word(0), after, limit, now);
                if found.began {
                    return "begins".to_owned();
                }
                let more = if found.more { ", and more" } else { "" };
                let runs = list(found.runs.iter().map(|run| &run.run_id));
                format!("{runs}, through {}{more}", found.through)
            }
            "end" => match changes.end(command.word(0)) {
                Some(began) => format!("lasted {} s", (now - began).as_secs()),
                None => "did not last".to_owned(),
            },
            _ => command.unknown(),
        }
    });
}

#[test]
fn the_limit_of_watches_applies_to_each_namespace() {
    let (mut changes, now) = (Changes::default(), Instant::now());
    let mut begin =
        |id: &str, name: usize| changes.begin_with(&id.into(), &name.to_string(), &[], now);
    assert!((0..64).all(|name| begin("busy", name)));
    assert!(!begin("busy", 64));
    assert!((100..1_100).all(|name| begin(&format!("ns-{name}"), name)));
}
