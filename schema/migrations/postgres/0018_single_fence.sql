-- One statement locks and checks the fences, and no statement runs for items or pointers that the
-- batch does not have. The arguments and effects are the same, so earlier releases can call it.

CREATE OR REPLACE FUNCTION commit_batch(
    lane_name TEXT,
    lane_seq BIGINT,
    lane_slot BIGINT,
    fence_shard BIGINT[],
    fence_range BIGINT[],
    guard_shard BIGINT[], guard_namespace TEXT[], guard_workflow TEXT[], guard_run TEXT[],
    guard_version BIGINT[],
    guard_update BIGINT[],
    pointer_shard BIGINT[], pointer_namespace TEXT[], pointer_workflow TEXT[], pointer_run TEXT[], pointer_update BIGINT[],
    clear_shard BIGINT[], clear_namespace TEXT[], clear_workflow TEXT[], clear_run TEXT[],
    gone_shard BIGINT[], gone_namespace TEXT[], gone_workflow TEXT[], gone_run TEXT[],
    put_shard BIGINT[], put_namespace TEXT[], put_workflow TEXT[], put_run TEXT[],
    put_version BIGINT[], put_hot BYTEA[], put_start BYTEA[],
    item_shard BIGINT[], item_namespace TEXT[], item_workflow TEXT[], item_run TEXT[],
    item_kind BIGINT[], item_id TEXT[], item_value BYTEA[],
    current_shard BIGINT[], current_namespace TEXT[], current_workflow TEXT[], current_run_id TEXT[],
    current_request TEXT[], current_status BIGINT[], current_version BIGINT[], current_start BIGINT[], current_first TEXT[],
    branch_shard BIGINT[], branch_tree TEXT[], branch_branch TEXT[], branch_ancestors BYTEA[],
    node_shard BIGINT[], node_tree TEXT[], node_branch TEXT[], node_node BIGINT[], node_next BIGINT[], node_data BYTEA[],
    outbox_shard BIGINT[], outbox_last BIGINT[], outbox_first BIGINT[], outbox_data BYTEA[],
    timer_shard BIGINT[], timer_at BIGINT[], timer_task BIGINT[], timer_data BYTEA[],
    progress_shard BIGINT[], progress_state BYTEA[], progress_outbox BIGINT[], progress_timer_at BIGINT[], progress_timer_task BIGINT[]
) RETURNS VOID
LANGUAGE plpgsql
SET enable_seqscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET plan_cache_mode = force_generic_plan
AS $function$
#variable_conflict use_column
DECLARE
    broken TEXT;
BEGIN
    -- Locks the shards in the order of their ids: OFFSET keeps the condition above the sort. A read
    -- that has waited for its lock returns the range that the lock's holder stored.
    SELECT string_agg(f.shard_id::TEXT, ',') INTO broken
        FROM (SELECT * FROM unnest(fence_shard, fence_range) AS f (shard_id, range_id) ORDER BY shard_id OFFSET 0) AS f
        WHERE f.range_id IS DISTINCT FROM
            (SELECT s.range_id FROM shard AS s WHERE s.shard_id = f.shard_id FOR NO KEY UPDATE);
    IF broken IS NOT NULL THEN
        RAISE EXCEPTION USING ERRCODE = 'MD001', MESSAGE = broken;
    END IF;

    -- A statement of its own, so that its snapshot has the commits that held the locks before.
    SELECT string_agg(g.position::TEXT, ',') INTO broken FROM (
        SELECT g.position
            FROM unnest(guard_shard, guard_namespace, guard_workflow, guard_run, guard_version, guard_update)
                AS g (shard_id, namespace_id, workflow_id, run_id, version, position)
            WHERE g.version IS DISTINCT FROM (SELECT r.version FROM run AS r
                WHERE r.shard_id = g.shard_id AND r.namespace_id = g.namespace_id
                    AND r.workflow_id = g.workflow_id AND r.run_id = g.run_id)
        UNION
        SELECT g.position
            FROM unnest(pointer_shard, pointer_namespace, pointer_workflow, pointer_run, pointer_update)
                AS g (shard_id, namespace_id, workflow_id, run_id, position)
            WHERE g.run_id IS DISTINCT FROM (SELECT c.run_id FROM current_run AS c
                WHERE c.shard_id = g.shard_id AND c.namespace_id = g.namespace_id
                    AND c.workflow_id = g.workflow_id)
    ) AS g;
    IF broken IS NOT NULL THEN
        RAISE EXCEPTION USING ERRCODE = 'MD002', MESSAGE = broken;
    END IF;

    IF cardinality(clear_shard) > 0 THEN
        DELETE FROM run_item WHERE ctid = ANY (ARRAY(
            SELECT stored.ctid
            FROM unnest(clear_shard, clear_namespace, clear_workflow, clear_run)
                AS d (shard_id, namespace_id, workflow_id, run_id),
            LATERAL (SELECT ctid FROM run_item AS i
                WHERE i.shard_id = d.shard_id AND i.namespace_id = d.namespace_id
                    AND i.workflow_id = d.workflow_id AND i.run_id = d.run_id OFFSET 0) AS stored));
    END IF;
    IF cardinality(gone_shard) > 0 THEN
        DELETE FROM run WHERE ctid = ANY (ARRAY(
            SELECT stored.ctid
            FROM unnest(gone_shard, gone_namespace, gone_workflow, gone_run)
                AS d (shard_id, namespace_id, workflow_id, run_id),
            LATERAL (SELECT ctid FROM run AS r
                WHERE r.shard_id = d.shard_id AND r.namespace_id = d.namespace_id
                    AND r.workflow_id = d.workflow_id AND r.run_id = d.run_id OFFSET 0) AS stored));
    END IF;
    IF cardinality(put_shard) > 0 THEN
        INSERT INTO run AS r (shard_id, namespace_id, workflow_id, run_id, version, hot, start)
            SELECT * FROM unnest(put_shard, put_namespace, put_workflow, put_run, put_version, put_hot, put_start)
            ON CONFLICT (shard_id, namespace_id, workflow_id, run_id) DO UPDATE
                SET version = excluded.version, hot = excluded.hot, start = coalesce(excluded.start, r.start);
    END IF;
    IF num_nulls(VARIADIC item_value) > 0 THEN
        -- A null value deletes.
        DELETE FROM run_item WHERE ctid = ANY (ARRAY(
            SELECT stored.ctid
            FROM unnest(item_shard, item_namespace, item_workflow, item_run, item_kind, item_id, item_value)
                AS d (shard_id, namespace_id, workflow_id, run_id, kind, id, value),
            LATERAL (SELECT ctid FROM run_item AS i
                WHERE i.shard_id = d.shard_id AND i.namespace_id = d.namespace_id
                    AND i.workflow_id = d.workflow_id AND i.run_id = d.run_id AND i.kind = d.kind AND i.id = d.id OFFSET 0) AS stored
            WHERE d.value IS NULL));
    END IF;
    IF num_nonnulls(VARIADIC item_value) > 0 THEN
        INSERT INTO run_item (shard_id, namespace_id, workflow_id, run_id, kind, id, value)
            SELECT * FROM unnest(item_shard, item_namespace, item_workflow, item_run, item_kind, item_id, item_value)
                AS p (shard_id, namespace_id, workflow_id, run_id, kind, id, value)
            WHERE p.value IS NOT NULL
            ON CONFLICT (shard_id, namespace_id, workflow_id, run_id, kind, id) DO UPDATE
                SET value = excluded.value;
    END IF;
    IF num_nulls(VARIADIC current_run_id) > 0 THEN
        -- A null run removes the pointer.
        DELETE FROM current_run WHERE ctid = ANY (ARRAY(
            SELECT stored.ctid
            FROM unnest(current_shard, current_namespace, current_workflow, current_run_id)
                AS d (shard_id, namespace_id, workflow_id, run_id),
            LATERAL (SELECT ctid FROM current_run AS c
                WHERE c.shard_id = d.shard_id AND c.namespace_id = d.namespace_id
                    AND c.workflow_id = d.workflow_id OFFSET 0) AS stored
            WHERE d.run_id IS NULL));
    END IF;
    IF num_nonnulls(VARIADIC current_run_id) > 0 THEN
        INSERT INTO current_run (shard_id, namespace_id, workflow_id, run_id, request_id, status,
                last_write_version, start_time, first_run_id)
            SELECT * FROM unnest(current_shard, current_namespace, current_workflow, current_run_id,
                    current_request, current_status, current_version, current_start, current_first)
                AS p (shard_id, namespace_id, workflow_id, run_id, request_id, status,
                    last_write_version, start_time, first_run_id)
            WHERE p.run_id IS NOT NULL
            ON CONFLICT (shard_id, namespace_id, workflow_id) DO UPDATE
                SET run_id = excluded.run_id, request_id = excluded.request_id, status = excluded.status,
                    last_write_version = excluded.last_write_version, start_time = excluded.start_time,
                    first_run_id = excluded.first_run_id;
    END IF;
    IF cardinality(branch_shard) > 0 THEN
        INSERT INTO history_branch (shard_id, tree_id, branch_id, ancestors)
            SELECT * FROM unnest(branch_shard, branch_tree, branch_branch, branch_ancestors)
            ON CONFLICT (shard_id, tree_id, branch_id) DO UPDATE SET ancestors = excluded.ancestors;
    END IF;
    IF cardinality(node_shard) > 0 THEN
        INSERT INTO history_node (shard_id, tree_id, branch_id, node_id, next_node_id, data)
            SELECT * FROM unnest(node_shard, node_tree, node_branch, node_node, node_next, node_data)
            ON CONFLICT (shard_id, tree_id, branch_id, node_id) DO UPDATE
                SET next_node_id = excluded.next_node_id, data = excluded.data;
    END IF;
    IF cardinality(outbox_shard) > 0 THEN
        INSERT INTO outbox (shard_id, last_task_id, first_task_id, data)
            SELECT * FROM unnest(outbox_shard, outbox_last, outbox_first, outbox_data)
            ON CONFLICT (shard_id, last_task_id) DO UPDATE
                SET first_task_id = excluded.first_task_id, data = excluded.data;
    END IF;
    IF cardinality(timer_shard) > 0 THEN
        INSERT INTO timer (shard_id, fire_at, task_id, data)
            SELECT * FROM unnest(timer_shard, timer_at, timer_task, timer_data)
            ON CONFLICT (shard_id, fire_at, task_id) DO UPDATE SET data = excluded.data;
    END IF;
    IF cardinality(progress_shard) > 0 THEN
        UPDATE shard AS s SET state = p.state
            FROM unnest(progress_shard, progress_state) AS p (shard_id, state)
            WHERE s.shard_id = p.shard_id;
        DELETE FROM outbox WHERE ctid = ANY (ARRAY(
            SELECT stored.ctid
            FROM unnest(progress_shard, progress_outbox) AS p (shard_id, last_task_id),
            LATERAL (SELECT ctid FROM outbox AS o
                WHERE o.shard_id = p.shard_id AND o.last_task_id <= p.last_task_id OFFSET 0) AS stored));
        DELETE FROM timer WHERE ctid = ANY (ARRAY(
            SELECT stored.ctid
            FROM unnest(progress_shard, progress_timer_at, progress_timer_task) AS p (shard_id, fire_at, task_id),
            LATERAL (SELECT ctid FROM timer AS t
                WHERE t.shard_id = p.shard_id AND (t.fire_at, t.task_id) <= (p.fire_at, p.task_id) OFFSET 0) AS stored));
    END IF;
    INSERT INTO lane_commit AS l (lane, slot, seq) VALUES (lane_name, lane_slot, lane_seq)
        ON CONFLICT (lane, slot) DO UPDATE SET seq = excluded.seq, written_at = excluded.written_at;
END
$function$;
