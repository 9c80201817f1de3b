//! West's database went back in time, so it does not know every run that it wrote.

use super::*;
use crate::reapply_task::reload_and_run_tasks;

pub const SECOND: &str = "22222222-2222-4222-8222-222222222222";

/// Both clusters start the same workflow id under version 1. East's run stands for the one that
/// west has forgotten. The run of `later` has the higher task ids, and therefore wins.
async fn started_twice(later: &str) -> World {
    let world = World::new(1, 1).await;
    world.east.registry.set(vec![namespace("east", 1)]);
    for (name, cluster, run) in [("east", &world.east, RUN), ("west", &world.west, SECOND)] {
        if name == later {
            cluster.reload_shard("wf").await;
        }
        cluster.start("wf", run).await;
        cluster.signal("wf", run, name).await;
    }
    world.east.forget_backlog("wf", "west/1").await;
    world
}

#[tokio::test]
async fn of_two_runs_under_one_version_the_loser_ends_and_its_signals_are_reapplied() {
    for (active, version) in [("west", 11), ("east", 2)] {
        for (later, earlier, winner, loser) in
            [("west", "east", SECOND, RUN), ("east", "west", RUN, SECOND)]
        {
            let world = started_twice(later).await;
            recover(&world, active, version);
            if winner == RUN {
                // Verification resends the runs that west is missing, except for zombies.
                world.east.send_again("wf", RUN).await;
            }
            reload_and_run_tasks(&world.west).await;
            reload_and_run_tasks(&world.east).await;
            let _pulling = world.connect().await;
            for cluster in [&world.west, &world.east] {
                until(
                    "the loser has ended and the winner has its signal",
                    || async {
                        let is_open = |id| cluster.read("wf", id, |run| run.is_running());
                        (is_open(winner).await, is_open(loser).await) == (Some(true), Some(false))
                            && signals(&cluster.history("wf", winner).await) == [later, earlier]
                    },
                )
                .await;
                assert_eq!(cluster.current("wf").await.as_deref(), Some(winner));
            }
            equal(&world, "wf", loser).await;
        }
    }
}

#[tokio::test]
async fn a_run_whose_end_was_forgotten_does_not_conflict_with_the_next_run() {
    let world = split().await;
    let (west, east) = (&world.west, &world.east);
    east.ask(&key("wf", RUN), Terminate::default()).await;
    east.reload_shard("wf").await;
    east.start("wf", SECOND).await;
    east.forget_backlog("wf", "west/1").await;
    recover(&world, "west", 11);
    east.send_again("wf", SECOND).await;
    deliver(east, west).await;
    for run in [RUN, SECOND] {
        assert_eq!(west.history("wf", run).await, east.history("wf", run).await);
    }
}
