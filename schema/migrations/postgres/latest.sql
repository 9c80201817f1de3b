-- The whole schema, as all steps together make it.

-- Shards, runs and everything the commit batch writes with them. Every key begins with the
-- shard; keys of runs go on with the run id, which begins with the time, so that runs of one time are
-- neighbours and a batch touches few pages.

CREATE TABLE shard (
    shard_id BIGINT NOT NULL PRIMARY KEY,
    range_id BIGINT NOT NULL,
    owner TEXT COLLATE "C" NOT NULL,
    state BYTEA NOT NULL,
    acquired_at BIGINT NOT NULL
) WITH (fillfactor = 50);

CREATE TABLE run (
    shard_id BIGINT NOT NULL,
    run_id TEXT COLLATE "C" NOT NULL,
    namespace_id TEXT COLLATE "C" NOT NULL,
    workflow_id TEXT COLLATE "C" NOT NULL,
    version BIGINT NOT NULL,
    hot BYTEA NOT NULL,
    -- Null when the run was never written with one.
    start BYTEA,
    PRIMARY KEY (shard_id, run_id, namespace_id, workflow_id)
) WITH (fillfactor = 70);

CREATE TABLE run_item (
    shard_id BIGINT NOT NULL,
    run_id TEXT COLLATE "C" NOT NULL,
    namespace_id TEXT COLLATE "C" NOT NULL,
    workflow_id TEXT COLLATE "C" NOT NULL,
    kind BIGINT NOT NULL,
    id TEXT COLLATE "C" NOT NULL,
    value BYTEA NOT NULL,
    PRIMARY KEY (shard_id, run_id, namespace_id, workflow_id, kind, id)
) WITH (fillfactor = 80);

CREATE TABLE current_run (
    shard_id BIGINT NOT NULL,
    namespace_id TEXT COLLATE "C" NOT NULL,
    workflow_id TEXT COLLATE "C" NOT NULL,
    run_id TEXT COLLATE "C" NOT NULL,
    request_id TEXT COLLATE "C" NOT NULL,
    status BIGINT NOT NULL,
    last_write_version BIGINT NOT NULL,
    start_time BIGINT NOT NULL,
    first_run_id TEXT COLLATE "C" NOT NULL,
    PRIMARY KEY (shard_id, namespace_id, workflow_id)
) WITH (fillfactor = 80);

CREATE TABLE outbox (
    shard_id BIGINT NOT NULL,
    last_task_id BIGINT NOT NULL,
    first_task_id BIGINT NOT NULL,
    data BYTEA NOT NULL,
    PRIMARY KEY (shard_id, last_task_id)
) WITH (autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 5000);

CREATE TABLE timer (
    shard_id BIGINT NOT NULL,
    fire_at BIGINT NOT NULL,
    task_id BIGINT NOT NULL,
    data BYTEA NOT NULL,
    PRIMARY KEY (shard_id, fire_at, task_id)
) WITH (autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 5000);

CREATE TABLE lane_commit (
    lane TEXT COLLATE "C" NOT NULL,
    -- The sequence number modulo the number of commits that are remembered.
    slot BIGINT NOT NULL,
    seq BIGINT NOT NULL,
    written_at TIMESTAMPTZ NOT NULL DEFAULT now(),
    PRIMARY KEY (lane, slot)
) WITH (fillfactor = 50);

-- History trees: branches and their nodes. A branch reads its ancestors' nodes up to its fork.

CREATE TABLE history_branch (
    shard_id BIGINT NOT NULL,
    tree_id TEXT COLLATE "C" NOT NULL,
    branch_id TEXT COLLATE "C" NOT NULL,
    ancestors BYTEA NOT NULL,
    PRIMARY KEY (shard_id, tree_id, branch_id)
);

CREATE TABLE history_node (
    shard_id BIGINT NOT NULL,
    tree_id TEXT COLLATE "C" NOT NULL,
    branch_id TEXT COLLATE "C" NOT NULL,
    node_id BIGINT NOT NULL,
    next_node_id BIGINT NOT NULL,
    data BYTEA NOT NULL,
    PRIMARY KEY (shard_id, tree_id, branch_id, node_id)
);

-- Matching's backlog: one fenced row per task queue, tasks that found no poller.

CREATE TABLE task_queue (
    namespace_id TEXT COLLATE "C" NOT NULL,
    name TEXT COLLATE "C" NOT NULL,
    kind BIGINT NOT NULL,
    range_id BIGINT NOT NULL,
    ack BIGINT NOT NULL,
    PRIMARY KEY (namespace_id, name, kind)
) WITH (fillfactor = 70);

CREATE TABLE backlog_task (
    namespace_id TEXT COLLATE "C" NOT NULL,
    name TEXT COLLATE "C" NOT NULL,
    kind BIGINT NOT NULL,
    task_id BIGINT NOT NULL,
    data BYTEA NOT NULL,
    PRIMARY KEY (namespace_id, name, kind, task_id)
);

-- Namespaces under one counter, clusters, members, and durable queues.

CREATE TABLE namespace (
    id TEXT COLLATE "C" NOT NULL PRIMARY KEY,
    name TEXT COLLATE "C" NOT NULL UNIQUE,
    data BYTEA NOT NULL,
    notification_version BIGINT NOT NULL
);

CREATE TABLE namespace_counter (
    -- One row: what the next namespace write gets.
    id BIGINT NOT NULL PRIMARY KEY CHECK (id = 1),
    version BIGINT NOT NULL
);

CREATE TABLE cluster (
    name TEXT COLLATE "C" NOT NULL PRIMARY KEY,
    data BYTEA NOT NULL,
    version BIGINT NOT NULL
);

CREATE TABLE member (
    id TEXT COLLATE "C" NOT NULL PRIMARY KEY,
    data BYTEA NOT NULL,
    seen_at BIGINT NOT NULL
) WITH (fillfactor = 70);

CREATE TABLE queue (
    name TEXT COLLATE "C" NOT NULL PRIMARY KEY,
    last_id BIGINT NOT NULL
);

CREATE TABLE queue_message (
    queue TEXT COLLATE "C" NOT NULL,
    id BIGINT NOT NULL,
    data BYTEA NOT NULL,
    PRIMARY KEY (queue, id)
);

CREATE TABLE queue_ack (
    queue TEXT COLLATE "C" NOT NULL,
    consumer TEXT COLLATE "C" NOT NULL,
    id BIGINT NOT NULL,
    PRIMARY KEY (queue, consumer)
) WITH (fillfactor = 70);

INSERT INTO namespace_counter (id, version) VALUES (1, 1);

-- Visibility: one row per run, few whole indexes, all in the order of lists.

CREATE TABLE visibility (
    namespace_id TEXT COLLATE "C" NOT NULL,
    run_id TEXT COLLATE "C" NOT NULL,
    version BIGINT NOT NULL,
    workflow_id TEXT COLLATE "C" NOT NULL,
    workflow_type TEXT COLLATE "C" NOT NULL,
    task_queue TEXT COLLATE "C" NOT NULL,
    status BIGINT NOT NULL,
    start_time BIGINT NOT NULL,
    execution_time BIGINT NOT NULL,
    -- The close time; the largest number while open, so that open runs come first.
    close_key BIGINT NOT NULL,
    history_length BIGINT NOT NULL,
    history_size BIGINT NOT NULL,
    state_transition_count BIGINT NOT NULL,
    parent_workflow_id TEXT COLLATE "C" NOT NULL,
    parent_run_id TEXT COLLATE "C" NOT NULL,
    root_workflow_id TEXT COLLATE "C" NOT NULL,
    root_run_id TEXT COLLATE "C" NOT NULL,
    memo BYTEA NOT NULL,
    -- {"Keyword":{"BatcherUser":"ann"}}; null for none.
    search_attributes JSONB,
    PRIMARY KEY (namespace_id, run_id)
);

CREATE INDEX visibility_by_close ON visibility (namespace_id, close_key DESC, start_time DESC, run_id);

CREATE INDEX visibility_by_workflow ON visibility (namespace_id, workflow_id, close_key DESC, start_time DESC, run_id);

CREATE INDEX visibility_by_type ON visibility (namespace_id, workflow_type, close_key DESC, start_time DESC, run_id);

CREATE INDEX visibility_by_status ON visibility (namespace_id, status, close_key DESC, start_time DESC, run_id);

-- Commits a batch in one round trip: locks and checks the fences, checks the guards, writes. A broken fence
-- raises MD001 and tells the shards, a broken guard raises MD002 and tells the updates; either undoes all.
-- The row locks on the shards conflict with each other and with an acquisition's update, so that commits of
-- one shard follow each other and an old owner can never write. Plans are kept and may use only keys: the
-- tables grow from nothing, and a plan chosen while they are empty would scan them later.
CREATE FUNCTION commit_batch(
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

-- Removals leave a row without status (0) that holds their version, so that a late write does not bring a run back.
CREATE INDEX visibility_removed ON visibility (start_time) WHERE status = 0;

-- Shards of which every run has its row. Visibility in a database of its own, which begins empty, is filled from the runs.
CREATE TABLE complete_shard (
    shard_id BIGINT NOT NULL PRIMARY KEY
);

-- An index for each search attribute that a namespace may name, and for two of the server's own. Each holds only the runs that
-- have the attribute, in the order of lists; its expression is the one that filters have.

CREATE INDEX visibility_by_namespace_division ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'TemporalNamespaceDivision') COLLATE "C",
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'TemporalNamespaceDivision') IS NOT NULL;

CREATE INDEX visibility_by_scheduled_by_id ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'TemporalScheduledById') COLLATE "C",
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'TemporalScheduledById') IS NOT NULL;

CREATE INDEX visibility_by_bool01 ON visibility (namespace_id, (CASE CAST(search_attributes -> 'Bool' -> 'Bool01' AS TEXT) WHEN 'true' THEN 1 WHEN 'false' THEN 0 END),
    close_key DESC, start_time DESC, run_id, status)
    WHERE (CASE CAST(search_attributes -> 'Bool' -> 'Bool01' AS TEXT) WHEN 'true' THEN 1 WHEN 'false' THEN 0 END) IS NOT NULL;

CREATE INDEX visibility_by_bool02 ON visibility (namespace_id, (CASE CAST(search_attributes -> 'Bool' -> 'Bool02' AS TEXT) WHEN 'true' THEN 1 WHEN 'false' THEN 0 END),
    close_key DESC, start_time DESC, run_id, status)
    WHERE (CASE CAST(search_attributes -> 'Bool' -> 'Bool02' AS TEXT) WHEN 'true' THEN 1 WHEN 'false' THEN 0 END) IS NOT NULL;

CREATE INDEX visibility_by_bool03 ON visibility (namespace_id, (CASE CAST(search_attributes -> 'Bool' -> 'Bool03' AS TEXT) WHEN 'true' THEN 1 WHEN 'false' THEN 0 END),
    close_key DESC, start_time DESC, run_id, status)
    WHERE (CASE CAST(search_attributes -> 'Bool' -> 'Bool03' AS TEXT) WHEN 'true' THEN 1 WHEN 'false' THEN 0 END) IS NOT NULL;

CREATE INDEX visibility_by_datetime01 ON visibility (namespace_id, (CAST(search_attributes -> 'Datetime' ->> 'Datetime01' AS BIGINT)),
    close_key DESC, start_time DESC, run_id, status)
    WHERE CAST(search_attributes -> 'Datetime' ->> 'Datetime01' AS BIGINT) IS NOT NULL;

CREATE INDEX visibility_by_datetime02 ON visibility (namespace_id, (CAST(search_attributes -> 'Datetime' ->> 'Datetime02' AS BIGINT)),
    close_key DESC, start_time DESC, run_id, status)
    WHERE CAST(search_attributes -> 'Datetime' ->> 'Datetime02' AS BIGINT) IS NOT NULL;

CREATE INDEX visibility_by_datetime03 ON visibility (namespace_id, (CAST(search_attributes -> 'Datetime' ->> 'Datetime03' AS BIGINT)),
    close_key DESC, start_time DESC, run_id, status)
    WHERE CAST(search_attributes -> 'Datetime' ->> 'Datetime03' AS BIGINT) IS NOT NULL;

CREATE INDEX visibility_by_double01 ON visibility (namespace_id, (CAST(search_attributes -> 'Double' ->> 'Double01' AS BIGINT)),
    close_key DESC, start_time DESC, run_id, status)
    WHERE CAST(search_attributes -> 'Double' ->> 'Double01' AS BIGINT) IS NOT NULL;

CREATE INDEX visibility_by_double02 ON visibility (namespace_id, (CAST(search_attributes -> 'Double' ->> 'Double02' AS BIGINT)),
    close_key DESC, start_time DESC, run_id, status)
    WHERE CAST(search_attributes -> 'Double' ->> 'Double02' AS BIGINT) IS NOT NULL;

CREATE INDEX visibility_by_double03 ON visibility (namespace_id, (CAST(search_attributes -> 'Double' ->> 'Double03' AS BIGINT)),
    close_key DESC, start_time DESC, run_id, status)
    WHERE CAST(search_attributes -> 'Double' ->> 'Double03' AS BIGINT) IS NOT NULL;

CREATE INDEX visibility_by_int01 ON visibility (namespace_id, (CAST(search_attributes -> 'Int' ->> 'Int01' AS BIGINT)),
    close_key DESC, start_time DESC, run_id, status)
    WHERE CAST(search_attributes -> 'Int' ->> 'Int01' AS BIGINT) IS NOT NULL;

CREATE INDEX visibility_by_int02 ON visibility (namespace_id, (CAST(search_attributes -> 'Int' ->> 'Int02' AS BIGINT)),
    close_key DESC, start_time DESC, run_id, status)
    WHERE CAST(search_attributes -> 'Int' ->> 'Int02' AS BIGINT) IS NOT NULL;

CREATE INDEX visibility_by_int03 ON visibility (namespace_id, (CAST(search_attributes -> 'Int' ->> 'Int03' AS BIGINT)),
    close_key DESC, start_time DESC, run_id, status)
    WHERE CAST(search_attributes -> 'Int' ->> 'Int03' AS BIGINT) IS NOT NULL;

CREATE INDEX visibility_by_keyword01 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword01') COLLATE "C",
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword01') IS NOT NULL;

CREATE INDEX visibility_by_keyword02 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword02') COLLATE "C",
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword02') IS NOT NULL;

CREATE INDEX visibility_by_keyword03 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword03') COLLATE "C",
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword03') IS NOT NULL;

CREATE INDEX visibility_by_keyword04 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword04') COLLATE "C",
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword04') IS NOT NULL;

CREATE INDEX visibility_by_keyword05 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword05') COLLATE "C",
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword05') IS NOT NULL;

CREATE INDEX visibility_by_keyword06 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword06') COLLATE "C",
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword06') IS NOT NULL;

CREATE INDEX visibility_by_keyword07 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword07') COLLATE "C",
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword07') IS NOT NULL;

CREATE INDEX visibility_by_keyword08 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword08') COLLATE "C",
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword08') IS NOT NULL;

CREATE INDEX visibility_by_keyword09 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword09') COLLATE "C",
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword09') IS NOT NULL;

CREATE INDEX visibility_by_keyword10 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword10') COLLATE "C",
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword10') IS NOT NULL;

-- Lists, and the words of texts.
CREATE INDEX visibility_by_keyword_list ON visibility USING GIN ((search_attributes -> 'KeywordList') jsonb_path_ops)
    WHERE (search_attributes -> 'KeywordList') IS NOT NULL;

CREATE INDEX visibility_by_words ON visibility USING GIN ((search_attributes -> 'Words') jsonb_path_ops)
    WHERE (search_attributes -> 'Words') IS NOT NULL;

-- The audit log: a line for each number, without gaps.

CREATE TABLE audit (
    id BIGINT NOT NULL PRIMARY KEY,
    data BYTEA NOT NULL
);

-- Lists go by the close of runs. A filter on the start tells where to look, but for these: runs that took longer than a minute
-- (in halves, which cannot overflow), and runs whose clock was set back.

CREATE INDEX visibility_long ON visibility (namespace_id, close_key DESC, start_time DESC, run_id)
    WHERE close_key < 9223372036854775807 AND close_key / 2 - start_time / 2 > 30000000000;

CREATE INDEX visibility_backward ON visibility (namespace_id, close_key DESC, start_time DESC, run_id)
    WHERE status <> 0 AND close_key < start_time;

-- Keyed records. Names are bytes, so that no collation applies.

CREATE TABLE keyed_record (
    collection BYTEA NOT NULL,
    name BYTEA NOT NULL,
    data BYTEA NOT NULL,
    PRIMARY KEY (collection, name)
);

-- Lists the runs of one namespace. Only the creation and the deletion of a run change this index.

CREATE INDEX run_by_namespace ON run (namespace_id, shard_id, run_id, workflow_id);

-- Pages of due tasks that a shard's owner does not keep in memory.

CREATE TABLE task_spill (
    shard_id BIGINT NOT NULL,
    queue_name TEXT COLLATE "C" NOT NULL,
    last_position BIGINT NOT NULL,
    data BYTEA NOT NULL,
    PRIMARY KEY (shard_id, queue_name, last_position)
) WITH (autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 5000);

-- Called in the same statement as commit_batch, which checks the fences.
CREATE FUNCTION write_spill(
    page_shard BIGINT[], page_queue TEXT[], page_position BIGINT[], page_data BYTEA[],
    trim_shard BIGINT[], trim_queue TEXT[], trim_position BIGINT[]
) RETURNS VOID
LANGUAGE plpgsql
SET enable_seqscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET plan_cache_mode = force_generic_plan
AS $function$
BEGIN
    INSERT INTO task_spill (shard_id, queue_name, last_position, data)
        SELECT * FROM unnest(page_shard, page_queue, page_position, page_data)
        ON CONFLICT (shard_id, queue_name, last_position) DO UPDATE SET data = excluded.data;
    DELETE FROM task_spill WHERE ctid = ANY (ARRAY(
        SELECT stored.ctid
        FROM unnest(trim_shard, trim_queue, trim_position) AS t (shard_id, queue_name, last_position),
        LATERAL (SELECT ctid FROM task_spill AS s
            WHERE s.shard_id = t.shard_id AND s.queue_name = t.queue_name AND s.last_position <= t.last_position OFFSET 0) AS stored));
END
$function$;

-- Orders a backlog for dispatch. Earlier releases ignore the columns and read every row by its id.

ALTER TABLE backlog_task ADD COLUMN priority BIGINT NOT NULL DEFAULT 0;
ALTER TABLE backlog_task ADD COLUMN turn BIGINT NOT NULL DEFAULT 0;

CREATE INDEX backlog_task_by_position ON backlog_task (namespace_id, name, kind, priority, turn, task_id);

-- A backlog grows faster than its statistics. A plan for a short backlog would sort all of a long one
-- for each page.
CREATE FUNCTION read_backlog(
    from_priority BIGINT, from_turn BIGINT, from_task_id BIGINT,
    queue_namespace_id TEXT, queue_name TEXT, queue_kind BIGINT, max_rows BIGINT)
RETURNS SETOF backlog_task
LANGUAGE plpgsql STABLE
SET enable_sort = off
AS $function$
BEGIN
    RETURN QUERY SELECT * FROM backlog_task
        WHERE namespace_id = queue_namespace_id AND name = queue_name AND kind = queue_kind
            AND (priority, turn, task_id) >= (from_priority, from_turn, from_task_id)
        ORDER BY priority, turn, task_id LIMIT max_rows;
END
$function$;

-- While a snapshot is open, PostgreSQL keeps every old row version. With these objects, a commit
-- does not have to pass those versions. Earlier releases keep using commit_batch alone.

-- Queue positions change every second, so they are kept out of the row that fences commits.
CREATE TABLE shard_progress (
    shard_id BIGINT NOT NULL,
    -- Rises with each write, so that a backward scan finds the live version first.
    revision BIGINT NOT NULL,
    -- Null if shard.state is current.
    state BYTEA,
    PRIMARY KEY (shard_id, revision)
);

-- The next owner may run an earlier release, which reads and writes only shard.state. The trigger
-- runs under the lock of the shard's row, so it sees the last commit of the previous owner.
CREATE FUNCTION move_progress_to_shard() RETURNS TRIGGER
LANGUAGE plpgsql
AS $function$
BEGIN
    NEW.state := coalesce((SELECT state FROM shard_progress WHERE shard_id = NEW.shard_id), NEW.state);
    UPDATE shard_progress SET state = NULL WHERE shard_id = NEW.shard_id AND state IS NOT NULL;
    RETURN NEW;
END
$function$;

CREATE TRIGGER shard_acquired BEFORE UPDATE OF range_id ON shard
    FOR EACH ROW EXECUTE FUNCTION move_progress_to_shard();

-- Each batch now has a row of its own, whose slot is its sequence number.
ALTER TABLE lane_commit RESET (fillfactor);

CREATE FUNCTION has_commit(lane_name TEXT, lane_seq BIGINT) RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
SET plan_cache_mode = force_generic_plan
AS $function$
BEGIN
    RETURN EXISTS (SELECT FROM lane_commit WHERE lane = lane_name AND slot = lane_seq);
END
$function$;

-- Called after commit_batch in the same statement, so the shards are locked and their fences hold.
-- Every trim includes both of its bounds.
CREATE FUNCTION write_queues(
    lane_name TEXT, lane_first BIGINT, lane_last BIGINT,
    progress_shard BIGINT[], progress_state BYTEA[],
    page_shard BIGINT[], page_queue TEXT[], page_position BIGINT[], page_data BYTEA[],
    outbox_shard BIGINT[], outbox_first BIGINT[], outbox_last BIGINT[],
    timer_shard BIGINT[], timer_first_at BIGINT[], timer_first_task BIGINT[], timer_last_at BIGINT[], timer_last_task BIGINT[],
    spill_shard BIGINT[], spill_queue TEXT[], spill_first BIGINT[], spill_last BIGINT[]
) RETURNS VOID
LANGUAGE plpgsql
SET enable_seqscan = off
SET enable_sort = off
SET plan_cache_mode = force_generic_plan
AS $function$
BEGIN
    FOR i IN 1..cardinality(progress_shard) LOOP
        UPDATE shard_progress SET revision = revision + 1, state = progress_state[i]
            WHERE ctid = (SELECT ctid FROM shard_progress WHERE shard_id = progress_shard[i] ORDER BY revision DESC LIMIT 1);
        IF NOT FOUND THEN
            INSERT INTO shard_progress (shard_id, revision, state) VALUES (progress_shard[i], 1, progress_state[i]);
        END IF;
    END LOOP;
    IF cardinality(page_shard) > 0 THEN
        INSERT INTO task_spill (shard_id, queue_name, last_position, data)
            SELECT * FROM unnest(page_shard, page_queue, page_position, page_data)
            ON CONFLICT (shard_id, queue_name, last_position) DO UPDATE SET data = excluded.data;
    END IF;
    FOR i IN 1..cardinality(outbox_shard) LOOP
        DELETE FROM outbox WHERE shard_id = outbox_shard[i] AND last_task_id BETWEEN outbox_first[i] AND outbox_last[i];
    END LOOP;
    FOR i IN 1..cardinality(timer_shard) LOOP
        DELETE FROM timer WHERE shard_id = timer_shard[i]
            AND (fire_at, task_id) >= (timer_first_at[i], timer_first_task[i])
            AND (fire_at, task_id) <= (timer_last_at[i], timer_last_task[i]);
    END LOOP;
    FOR i IN 1..cardinality(spill_shard) LOOP
        DELETE FROM task_spill WHERE shard_id = spill_shard[i] AND queue_name = spill_queue[i]
            AND last_position BETWEEN spill_first[i] AND spill_last[i];
    END LOOP;
    IF lane_last IS NOT NULL THEN
        DELETE FROM lane_commit WHERE lane = lane_name AND slot BETWEEN lane_first AND lane_last;
    END IF;
END
$function$;
