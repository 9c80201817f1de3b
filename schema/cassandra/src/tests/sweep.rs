//! The sweep of orphaned histories.

use super::*;
use crate::{encoding::Tuple, history::tree_key, mutation::Mutation};

/// A batch that creates a run with a branch of `tree`. Runs above 0 fork the branch of run 0.
fn creation(fence: Fence, seq: i64, tree: &str, run: usize) -> CommitBatch {
    let mut update = update(run, put(1));
    update.key.run_id = tree.into();
    let (branch, first) = (branch(tree, run), if run == 0 { 1 } else { 3 });
    update.history.push(HistoryNode {
        tree_id: tree.to_owned(),
        branch_id: branch.branch_id.clone(),
        node_id: first,
        next_node_id: first + 2,
        data: "events".into(),
    });
    update.branches.push(branch);
    batch(fence, seq, vec![update])
}

fn branch(tree: &str, run: usize) -> BranchRecord {
    BranchRecord {
        shard: SHARD,
        tree_id: tree.to_owned(),
        branch_id: run.to_string(),
        ancestors: Vec::from_iter((0 < run).then(|| ("0".to_owned(), 1, 3))),
    }
}

async fn write_only_history(store: &Cassandra, batch: &CommitBatch) {
    let history = HistoryWrite::of(batch, batch.fences[0]);
    history.apply(store).await.expect("write");
}

async fn delete_run_row(store: &Cassandra, fence: Fence, tree: &str) {
    let mut update = update(0, RowWrite::Delete);
    update.key.run_id = tree.into();
    let committed = store.commit(batch(fence, 9, vec![update])).await;
    committed.expect("commit");
}

async fn count_nodes(store: &Cassandra, tree: &str, run: usize) -> usize {
    let range = HistoryRange {
        shard: SHARD,
        branch: branch(tree, run),
        from: 1,
        until: 9,
        limit: 9,
        direction: Direction::Forward,
    };
    store.history_read(range).await.expect("read").len()
}

/// Returns the number of trees that one pass deletes.
async fn sweep(store: &Cassandra) -> usize {
    let mut deleted = 0;
    loop {
        let page = store.history_sweep(2).await.expect("sweep");
        deleted += page.deleted;
        if page.is_last {
            return deleted;
        }
    }
}

#[tokio::test]
#[ignore = "needs Cassandra"]
async fn only_trees_of_finally_failed_commits_are_swept() {
    let store = empty_store().await;
    let fence = acquire(&store).await;
    for tree in ["failed", "also failed", "retried"] {
        write_only_history(&store, &creation(fence, 1, tree, 0)).await;
    }
    for (tree, run) in [("live", 0), ("reset", 0), ("reset", 1)] {
        let committed = store.commit(creation(fence, 2, tree, run)).await;
        committed.expect("commit");
    }
    delete_run_row(&store, fence, "reset").await;
    assert_eq!(sweep(&store).await, 0, "the commits may be in flight");

    let fence = acquire(&store).await;
    write_only_history(&store, &creation(fence, 1, "retried", 0)).await;
    assert_eq!(sweep(&store).await, 2);
    for (tree, run, nodes) in [
        ("failed", 0, 0),
        ("also failed", 0, 0),
        ("retried", 0, 1),
        ("live", 0, 1),
        ("reset", 1, 2),
    ] {
        assert_eq!(count_nodes(&store, tree, run).await, nodes, "{tree}");
    }
    let branches = store.history_branches(SHARD, "failed").await;
    assert_eq!(branches.expect("read"), []);
    assert_eq!(sweep(&store).await, 0);
}

#[tokio::test]
#[ignore = "needs Cassandra"]
async fn a_tree_that_is_forked_during_its_check_is_kept() {
    let store = empty_store().await;
    let old = acquire(&store).await;
    write_only_history(&store, &creation(old, 1, "tree", 0)).await;
    let new = acquire(&store).await;
    let orphan = store.find_orphan(tree_key(SHARD, "tree")).await;
    let orphan = orphan.expect("check").expect("no run exists");
    let fork = store.commit(creation(new, 1, "tree", 1)).await;
    fork.expect("commit");
    assert!(!store.delete_orphan(orphan).await.expect("delete"));
    assert_eq!(count_nodes(&store, "tree", 1).await, 2);
}

#[tokio::test]
#[ignore = "needs Cassandra"]
async fn a_branch_without_a_run_in_its_key_is_kept_until_it_is_deleted() {
    let store = empty_store().await;
    let fence = acquire(&store).await;
    let mut nodes = creation(fence, 1, "tree", 0);
    nodes.updates[0].branches.clear();
    write_only_history(&store, &nodes).await;
    let mut as_0_4_0 = Mutation::default();
    let key = Tuple::of(0).text("0").int(!fence.range.get()).int(!1);
    as_0_4_0.put(key, Bytes::new());
    let tree = store.histories.partition(tree_key(SHARD, "tree"));
    tree.write(&as_0_4_0).await.expect("write");
    acquire(&store).await;
    assert_eq!(sweep(&store).await, 0);
    assert_eq!(count_nodes(&store, "tree", 0).await, 1);

    let deleted = store.history_delete(&branch("tree", 0)).await;
    deleted.expect("delete");
    assert_eq!(count_nodes(&store, "tree", 0).await, 0);
    let branches = store.history_branches(SHARD, "tree").await;
    assert_eq!(branches.expect("read"), []);
}
