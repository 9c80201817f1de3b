//! The SQL of a commit batch.

/// One statement for each kind of row, in the order of execution. `$1` has the fences, `$2` the guards of runs,
/// and `$3` the guards of pointers. They are numbered with `$`, because the driver takes the gaps that `?N`
/// leaves for parameters of their own.
const STATEMENTS: [&str; KINDS] = [
    "INSERT INTO broken SELECT 'fence' FROM jsonb_each($1) AS f LEFT JOIN shard AS s ON s.shard_id = f.value->>0
        WHERE s.range_id IS NOT f.value->>1 LIMIT 1;",
    "INSERT INTO broken SELECT 'guard' FROM jsonb_each($2) AS g LEFT JOIN run AS r
        ON r.shard_id = g.value->>0 AND r.namespace_id = g.value->>1 AND r.workflow_id = g.value->>2
            AND r.run_id = g.value->>3
        WHERE r.version IS NOT g.value->>4 LIMIT 1;",
    "INSERT INTO broken SELECT 'guard' FROM jsonb_each($3) AS g LEFT JOIN current_run AS c
        ON c.shard_id = g.value->>0 AND c.namespace_id = g.value->>1 AND c.workflow_id = g.value->>2
        WHERE c.run_id IS NOT g.value->>3 LIMIT 1;",
    "DELETE FROM run_item WHERE (shard_id, namespace_id, workflow_id, run_id) IN
        (SELECT value->>0, value->>1, value->>2, value->>3 FROM jsonb_each($4));",
    "DELETE FROM run WHERE (shard_id, namespace_id, workflow_id, run_id) IN
        (SELECT value->>0, value->>1, value->>2, value->>3 FROM jsonb_each($5));",
    "INSERT INTO run (shard_id, namespace_id, workflow_id, run_id, version, hot, start)
        SELECT value->>0, value->>1, value->>2, value->>3, value->>4, substr($7, value->>5, value->>6),
            substr($7, value->>7, value->>8) FROM jsonb_each($6) WHERE true
        ON CONFLICT DO UPDATE
            SET version = excluded.version, hot = excluded.hot, start = coalesce(excluded.start, start);",
    "DELETE FROM run_item WHERE (shard_id, namespace_id, workflow_id, run_id, kind, id) IN
        (SELECT value->>0, value->>1, value->>2, value->>3, value->>4, value->>5 FROM jsonb_each($8));",
    "INSERT INTO run_item (shard_id, namespace_id, workflow_id, run_id, kind, id, value)
        SELECT value->>0, value->>1, value->>2, value->>3, value->>4, value->>5,
            substr($10, value->>6, value->>7) FROM jsonb_each($9) WHERE true
        ON CONFLICT DO UPDATE SET value = excluded.value;",
    "DELETE FROM current_run WHERE (shard_id, namespace_id, workflow_id) IN
        (SELECT value->>0, value->>1, value->>2 FROM jsonb_each($11));",
    "INSERT INTO current_run (shard_id, namespace_id, workflow_id, run_id, request_id, status, last_write_version,
            start_time, first_run_id)
        SELECT value->>0, value->>1, value->>2, value->>3, value->>4, value->>5, value->>6, value->>7, value->>8
            FROM jsonb_each($12) WHERE true
        ON CONFLICT DO UPDATE SET run_id = excluded.run_id, request_id = excluded.request_id,
            status = excluded.status, last_write_version = excluded.last_write_version,
            start_time = excluded.start_time, first_run_id = excluded.first_run_id;",
    "INSERT INTO history_branch (shard_id, tree_id, branch_id, ancestors)
        SELECT value->>0, value->>1, value->>2, substr($14, value->>3, value->>4) FROM jsonb_each($13) WHERE true
        ON CONFLICT DO UPDATE SET ancestors = excluded.ancestors;",
    "INSERT INTO history_node (shard_id, tree_id, branch_id, node_id, next_node_id, data)
        SELECT value->>0, value->>1, value->>2, value->>3, value->>4, substr($16, value->>5, value->>6)
            FROM jsonb_each($15) WHERE true
        ON CONFLICT DO UPDATE SET next_node_id = excluded.next_node_id, data = excluded.data;",
    "INSERT INTO outbox (shard_id, last_task_id, first_task_id, data)
        SELECT value->>0, value->>1, value->>2, substr($18, value->>3, value->>4) FROM jsonb_each($17) WHERE true
        ON CONFLICT DO UPDATE SET first_task_id = excluded.first_task_id, data = excluded.data;",
    "INSERT INTO timer (shard_id, fire_at, task_id, data)
        SELECT value->>0, value->>1, value->>2, substr($20, value->>3, value->>4) FROM jsonb_each($19) WHERE true
        ON CONFLICT DO UPDATE SET data = excluded.data;",
    "INSERT INTO shard (shard_id, range_id, owner, state, acquired_at)
        SELECT value->>0, 0, '', substr($25, value->>1, value->>2), 0 FROM jsonb_each($24) WHERE true
        ON CONFLICT DO UPDATE SET state = excluded.state;",
    "DELETE FROM outbox WHERE (shard_id, last_task_id) IN
        (SELECT o.shard_id, o.last_task_id FROM jsonb_each($26) AS p CROSS JOIN outbox AS o
            WHERE o.shard_id = p.value->>0 AND o.last_task_id <= p.value->>1);",
    "DELETE FROM timer WHERE (shard_id, fire_at, task_id) IN
        (SELECT t.shard_id, t.fire_at, t.task_id FROM jsonb_each($27) AS p CROSS JOIN timer AS t
            WHERE t.shard_id = p.value->>0 AND (t.fire_at, t.task_id) <= (p.value->>1, p.value->>2));",
    "INSERT INTO task_spill (shard_id, queue_name, last_position, data)
        SELECT value->>0, value->>1, value->>2, substr($29, value->>3, value->>4) FROM jsonb_each($28) WHERE true
        ON CONFLICT DO UPDATE SET data = excluded.data;",
    "DELETE FROM task_spill WHERE rowid IN
        (SELECT s.rowid FROM jsonb_each($30) AS p CROSS JOIN task_spill AS s
            WHERE s.shard_id = p.value->>0 AND s.queue_name = p.value->>1 AND s.last_position <= p.value->>2);",
];

pub(super) const KINDS: usize = 19;

const LANE: &str = "INSERT INTO lane_commit (lane, slot, seq) VALUES ($21, $22, $23)
        ON CONFLICT DO UPDATE SET seq = excluded.seq;";

/// Returns the transaction for a batch that has rows of the marked kinds. A statement without rows
/// would still open its cursors and temporary tables.
pub(super) fn transaction(has_rows: [bool; KINDS]) -> String {
    let used = STATEMENTS
        .into_iter()
        .zip(has_rows)
        .filter(|(_, has_rows)| *has_rows);
    let statements = used.map(|(statement, _)| statement);
    ["BEGIN IMMEDIATE;"]
        .into_iter()
        .chain(statements)
        .chain([LANE, "COMMIT;"])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        migrate::{SQLITE, Wish},
        sqlite::database::{Database, Tuning},
    };

    /// The tables grow without bound: a statement of the commit path that scans one would stall every shard.
    #[tokio::test]
    async fn no_statement_scans_a_table() {
        let folder = tempfile::tempdir().expect("folder");
        let tuning = Tuning {
            path: folder.path().join("plan.db"),
            readers: 1,
            checkpoint_pages: 1000,
            cache_kib: 1000,
        };
        let database = Database::open(&tuning, &Default::default())
            .await
            .expect("open");
        database
            .migrate(SQLITE, Wish::Upgrade)
            .await
            .expect("migrate");
        let mut writer = database.writer().await;
        let text = transaction([true; KINDS]);
        let statements = text.split(';').map(str::trim);
        let mut seen = 0;
        for statement in
            statements.filter(|text| text.starts_with("INSERT") || text.starts_with("DELETE"))
        {
            let explain = sqlx::AssertSqlSafe(format!("EXPLAIN QUERY PLAN {statement}"));
            let plan = sqlx::query_as(explain).fetch_all(&mut writer.conn);
            let plan: Vec<(i64, i64, i64, String)> = plan.await.expect(statement);
            for (.., step) in plan {
                let is_scan = step.starts_with("SCAN")
                    && !step.contains("VIRTUAL TABLE")
                    && step != "SCAN broken";
                assert!(!is_scan, "{step}: {statement}");
            }
            seen += 1;
        }
        assert_eq!(seen, 20);
    }
}
