//! When tasks are sent, and which share a message.

use tokio::time::{Instant, sleep};

use super::*;

async fn idle_stream(world: &World, is_temporal: bool) -> Client {
    let (acks, inbound) = mpsc::channel(8);
    let peer = Peer {
        name: "east".into(),
        incarnation: "store-1".to_owned(),
        shard_count: 1,
        is_temporal,
        announced: Arc::default(),
    };
    let inbound = ReceiverStream::new(inbound);
    let messages = world.senders.open(KEY, peer, world.queue.clone(), inbound);
    let mut client = Client { messages, acks };
    assert_eq!(client.next().await, (vec![], 1));
    client
}

/// Writes four tasks 3 ms apart. Returns the messages, with the millisecond of their arrival.
async fn trickle(world: &World, is_temporal: bool) -> Vec<(Vec<i64>, u128)> {
    let mut client = idle_stream(world, is_temporal).await;
    let began = Instant::now();
    let write = async {
        for id in 1..=4 {
            world.queue.push(id, "a");
            sleep(Duration::from_millis(3)).await;
        }
    };
    let read = async {
        let mut messages = Vec::new();
        loop {
            let (ids, mark) = client.next().await;
            messages.push((ids, began.elapsed().as_millis()));
            if mark == 5 {
                return messages;
            }
        }
    };
    tokio::join!(write, read).1
}

#[tokio::test(start_paused = true)]
async fn the_first_task_goes_at_once_and_later_ones_wait_for_the_interval() {
    let world = World::new(1).await;
    let expected = [(vec![1], 0), (vec![2, 3, 4], 20)];
    assert_eq!(trickle(&world, false).await, expected);
}

#[tokio::test(start_paused = true)]
async fn no_task_waits_for_temporal_or_without_an_interval() {
    let expected = [(vec![1], 0), (vec![2], 3), (vec![3], 6), (vec![4], 9)];
    assert_eq!(trickle(&World::new(1).await, true).await, expected);

    let world = World::new(1).await;
    let settings = Settings::of([(BATCH_INTERVAL.name(), "0s")]);
    world.settings.publish(settings.published());
    assert_eq!(trickle(&world, false).await, expected);
}

#[tokio::test(start_paused = true)]
async fn an_excessive_interval_is_capped() {
    let world = World::new(1).await;
    let settings = Settings::of([(BATCH_INTERVAL.name(), "1h")]);
    world.settings.publish(settings.published());
    assert_eq!(trickle(&world, false).await[1], (vec![2, 3, 4], 1_000));
}

#[tokio::test(start_paused = true)]
async fn large_tasks_split_a_message() {
    let world = World::new(1).await;
    let mut client = idle_stream(&world, false).await;
    for (id, workflow) in (1..).zip(["a", "large", "large", "a"]) {
        world.queue.push(id, workflow);
    }
    assert_eq!(client.next().await, (vec![1, 2], 3));
    assert_eq!(client.next().await, (vec![3, 4], 5));
}

#[tokio::test(start_paused = true)]
async fn a_task_does_not_wait_for_the_rate_limit_of_later_ones() {
    let world = World::new(1).await;
    let settings = Settings::of([(TASKS_PER_SECOND.name(), 1.0)]);
    world.settings.publish(settings.published());
    let mut client = idle_stream(&world, false).await;
    let began = Instant::now();
    (1..=5).for_each(|id| world.queue.push(id, "a"));
    assert!(client.next().await.0.len() < 5);
    assert_eq!(began.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn the_time_of_a_keep_alive_does_not_depend_on_the_stream() {
    let began = Instant::now();
    let world = World::new(1).await;
    sleep(Duration::from_secs(17)).await;
    let mut client = idle_stream(&world, false).await;
    for second in [60, 120] {
        assert_eq!(client.next().await, (vec![], 1));
        assert_eq!(began.elapsed().as_secs(), second);
    }
}
