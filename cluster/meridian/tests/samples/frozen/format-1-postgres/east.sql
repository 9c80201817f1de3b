SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
CREATE FUNCTION public.commit_batch(lane_name text, lane_seq bigint, lane_slot bigint, fence_shard bigint[], fence_range bigint[], guard_shard bigint[], guard_namespace text[], guard_workflow text[], guard_run text[], guard_version bigint[], guard_update bigint[], pointer_shard bigint[], pointer_namespace text[], pointer_workflow text[], pointer_run text[], pointer_update bigint[], clear_shard bigint[], clear_namespace text[], clear_workflow text[], clear_run text[], gone_shard bigint[], gone_namespace text[], gone_workflow text[], gone_run text[], put_shard bigint[], put_namespace text[], put_workflow text[], put_run text[], put_version bigint[], put_hot bytea[], put_start bytea[], item_shard bigint[], item_namespace text[], item_workflow text[], item_run text[], item_kind bigint[], item_id text[], item_value bytea[], current_shard bigint[], current_namespace text[], current_workflow text[], current_run_id text[], current_request text[], current_status bigint[], current_version bigint[], current_start bigint[], current_first text[], branch_shard bigint[], branch_tree text[], branch_branch text[], branch_ancestors bytea[], node_shard bigint[], node_tree text[], node_branch text[], node_node bigint[], node_next bigint[], node_data bytea[], outbox_shard bigint[], outbox_last bigint[], outbox_first bigint[], outbox_data bytea[], timer_shard bigint[], timer_at bigint[], timer_task bigint[], timer_data bytea[], progress_shard bigint[], progress_state bytea[], progress_outbox bigint[], progress_timer_at bigint[], progress_timer_task bigint[]) RETURNS void
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
#variable_conflict use_column
DECLARE
    broken TEXT;
BEGIN
    PERFORM 1 FROM shard WHERE shard_id = ANY (fence_shard) ORDER BY shard_id FOR NO KEY UPDATE;
    SELECT string_agg(f.shard_id::TEXT, ',') INTO broken
        FROM unnest(fence_shard, fence_range) AS f (shard_id, range_id)
        LEFT JOIN shard AS s ON s.shard_id = f.shard_id
        WHERE s.range_id IS DISTINCT FROM f.range_id;
    IF broken IS NOT NULL THEN
        RAISE EXCEPTION USING ERRCODE = 'MD001', MESSAGE = broken;
    END IF;
    SELECT string_agg(g.position::TEXT, ',') INTO broken FROM (
        SELECT g.position
            FROM unnest(guard_shard, guard_namespace, guard_workflow, guard_run, guard_version, guard_update)
                AS g (shard_id, namespace_id, workflow_id, run_id, version, position)
            LEFT JOIN run AS r ON r.shard_id = g.shard_id AND r.namespace_id = g.namespace_id
                AND r.workflow_id = g.workflow_id AND r.run_id = g.run_id
            WHERE r.version IS DISTINCT FROM g.version
        UNION
        SELECT g.position
            FROM unnest(pointer_shard, pointer_namespace, pointer_workflow, pointer_run, pointer_update)
                AS g (shard_id, namespace_id, workflow_id, run_id, position)
            LEFT JOIN current_run AS c ON c.shard_id = g.shard_id AND c.namespace_id = g.namespace_id
                AND c.workflow_id = g.workflow_id
            WHERE c.run_id IS DISTINCT FROM g.run_id
    ) AS g;
    IF broken IS NOT NULL THEN
        RAISE EXCEPTION USING ERRCODE = 'MD002', MESSAGE = broken;
    END IF;
    IF cardinality(clear_shard) > 0 THEN
        DELETE FROM run_item AS i
            USING unnest(clear_shard, clear_namespace, clear_workflow, clear_run)
                AS d (shard_id, namespace_id, workflow_id, run_id)
            WHERE i.shard_id = d.shard_id AND i.namespace_id = d.namespace_id
                AND i.workflow_id = d.workflow_id AND i.run_id = d.run_id;
    END IF;
    IF cardinality(gone_shard) > 0 THEN
        DELETE FROM run AS r
            USING unnest(gone_shard, gone_namespace, gone_workflow, gone_run)
                AS d (shard_id, namespace_id, workflow_id, run_id)
            WHERE r.shard_id = d.shard_id AND r.namespace_id = d.namespace_id
                AND r.workflow_id = d.workflow_id AND r.run_id = d.run_id;
    END IF;
    IF cardinality(put_shard) > 0 THEN
        INSERT INTO run AS r (shard_id, namespace_id, workflow_id, run_id, version, hot, start)
            SELECT * FROM unnest(put_shard, put_namespace, put_workflow, put_run, put_version, put_hot, put_start)
            ON CONFLICT (shard_id, namespace_id, workflow_id, run_id) DO UPDATE
                SET version = excluded.version, hot = excluded.hot, start = coalesce(excluded.start, r.start);
    END IF;
    IF cardinality(item_shard) > 0 THEN
        -- A null value deletes.
        DELETE FROM run_item AS i
            USING unnest(item_shard, item_namespace, item_workflow, item_run, item_kind, item_id, item_value)
                AS d (shard_id, namespace_id, workflow_id, run_id, kind, id, value)
            WHERE d.value IS NULL AND i.shard_id = d.shard_id AND i.namespace_id = d.namespace_id
                AND i.workflow_id = d.workflow_id AND i.run_id = d.run_id AND i.kind = d.kind AND i.id = d.id;
        INSERT INTO run_item (shard_id, namespace_id, workflow_id, run_id, kind, id, value)
            SELECT * FROM unnest(item_shard, item_namespace, item_workflow, item_run, item_kind, item_id, item_value)
                AS p (shard_id, namespace_id, workflow_id, run_id, kind, id, value)
            WHERE p.value IS NOT NULL
            ON CONFLICT (shard_id, namespace_id, workflow_id, run_id, kind, id) DO UPDATE
                SET value = excluded.value;
    END IF;
    IF cardinality(current_shard) > 0 THEN
        -- A null run removes the pointer.
        DELETE FROM current_run AS c
            USING unnest(current_shard, current_namespace, current_workflow, current_run_id)
                AS d (shard_id, namespace_id, workflow_id, run_id)
            WHERE d.run_id IS NULL AND c.shard_id = d.shard_id AND c.namespace_id = d.namespace_id
                AND c.workflow_id = d.workflow_id;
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
        DELETE FROM outbox AS o
            USING unnest(progress_shard, progress_outbox) AS p (shard_id, last_task_id)
            WHERE o.shard_id = p.shard_id AND o.last_task_id <= p.last_task_id;
        DELETE FROM timer AS t
            USING unnest(progress_shard, progress_timer_at, progress_timer_task) AS p (shard_id, fire_at, task_id)
            WHERE t.shard_id = p.shard_id AND (t.fire_at, t.task_id) <= (p.fire_at, p.task_id);
    END IF;
    INSERT INTO lane_commit AS l (lane, slot, seq) VALUES (lane_name, lane_slot, lane_seq)
        ON CONFLICT (lane, slot) DO UPDATE SET seq = excluded.seq, written_at = excluded.written_at;
END
$$;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE public.backlog_task (
    namespace_id text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    kind bigint NOT NULL,
    task_id bigint NOT NULL,
    data bytea NOT NULL
);
CREATE TABLE public.cluster (
    name text NOT NULL COLLATE pg_catalog."C",
    data bytea NOT NULL,
    version bigint NOT NULL
);
CREATE TABLE public.current_run (
    shard_id bigint NOT NULL,
    namespace_id text NOT NULL COLLATE pg_catalog."C",
    workflow_id text NOT NULL COLLATE pg_catalog."C",
    run_id text NOT NULL COLLATE pg_catalog."C",
    request_id text NOT NULL COLLATE pg_catalog."C",
    status bigint NOT NULL,
    last_write_version bigint NOT NULL,
    start_time bigint NOT NULL,
    first_run_id text NOT NULL COLLATE pg_catalog."C"
)
WITH (fillfactor='80');
CREATE TABLE public.history_branch (
    shard_id bigint NOT NULL,
    tree_id text NOT NULL COLLATE pg_catalog."C",
    branch_id text NOT NULL COLLATE pg_catalog."C",
    ancestors bytea NOT NULL
);
CREATE TABLE public.history_node (
    shard_id bigint NOT NULL,
    tree_id text NOT NULL COLLATE pg_catalog."C",
    branch_id text NOT NULL COLLATE pg_catalog."C",
    node_id bigint NOT NULL,
    next_node_id bigint NOT NULL,
    data bytea NOT NULL
);
CREATE TABLE public.lane_commit (
    lane text NOT NULL COLLATE pg_catalog."C",
    slot bigint NOT NULL,
    seq bigint NOT NULL,
    written_at timestamp with time zone DEFAULT now() NOT NULL
)
WITH (fillfactor='50');
CREATE TABLE public.member (
    id text NOT NULL COLLATE pg_catalog."C",
    data bytea NOT NULL,
    seen_at bigint NOT NULL
)
WITH (fillfactor='70');
CREATE TABLE public.namespace (
    id text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    data bytea NOT NULL,
    notification_version bigint NOT NULL
);
CREATE TABLE public.namespace_counter (
    id bigint NOT NULL,
    version bigint NOT NULL,
    CONSTRAINT namespace_counter_id_check CHECK ((id = 1))
);
CREATE TABLE public.outbox (
    shard_id bigint NOT NULL,
    last_task_id bigint NOT NULL,
    first_task_id bigint NOT NULL,
    data bytea NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_threshold='5000');
CREATE TABLE public.queue (
    name text NOT NULL COLLATE pg_catalog."C",
    last_id bigint NOT NULL
);
CREATE TABLE public.queue_ack (
    queue text NOT NULL COLLATE pg_catalog."C",
    consumer text NOT NULL COLLATE pg_catalog."C",
    id bigint NOT NULL
)
WITH (fillfactor='70');
CREATE TABLE public.queue_message (
    queue text NOT NULL COLLATE pg_catalog."C",
    id bigint NOT NULL,
    data bytea NOT NULL
);
CREATE TABLE public.run (
    shard_id bigint NOT NULL,
    run_id text NOT NULL COLLATE pg_catalog."C",
    namespace_id text NOT NULL COLLATE pg_catalog."C",
    workflow_id text NOT NULL COLLATE pg_catalog."C",
    version bigint NOT NULL,
    hot bytea NOT NULL,
    start bytea
)
WITH (fillfactor='70');
CREATE TABLE public.run_item (
    shard_id bigint NOT NULL,
    run_id text NOT NULL COLLATE pg_catalog."C",
    namespace_id text NOT NULL COLLATE pg_catalog."C",
    workflow_id text NOT NULL COLLATE pg_catalog."C",
    kind bigint NOT NULL,
    id text NOT NULL COLLATE pg_catalog."C",
    value bytea NOT NULL
)
WITH (fillfactor='80');
CREATE TABLE public.schema_version (
    version bigint NOT NULL,
    name text NOT NULL,
    checksum text NOT NULL
);
CREATE TABLE public.shard (
    shard_id bigint NOT NULL,
    range_id bigint NOT NULL,
    owner text NOT NULL COLLATE pg_catalog."C",
    state bytea NOT NULL,
    acquired_at bigint NOT NULL
)
WITH (fillfactor='50');
CREATE TABLE public.task_queue (
    namespace_id text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    kind bigint NOT NULL,
    range_id bigint NOT NULL,
    ack bigint NOT NULL
)
WITH (fillfactor='70');
CREATE TABLE public.timer (
    shard_id bigint NOT NULL,
    fire_at bigint NOT NULL,
    task_id bigint NOT NULL,
    data bytea NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_threshold='5000');
CREATE TABLE public.visibility (
    namespace_id text NOT NULL COLLATE pg_catalog."C",
    run_id text NOT NULL COLLATE pg_catalog."C",
    version bigint NOT NULL,
    workflow_id text NOT NULL COLLATE pg_catalog."C",
    workflow_type text NOT NULL COLLATE pg_catalog."C",
    task_queue text NOT NULL COLLATE pg_catalog."C",
    status bigint NOT NULL,
    start_time bigint NOT NULL,
    execution_time bigint NOT NULL,
    close_key bigint NOT NULL,
    history_length bigint NOT NULL,
    history_size bigint NOT NULL,
    state_transition_count bigint NOT NULL,
    parent_workflow_id text NOT NULL COLLATE pg_catalog."C",
    parent_run_id text NOT NULL COLLATE pg_catalog."C",
    root_workflow_id text NOT NULL COLLATE pg_catalog."C",
    root_run_id text NOT NULL COLLATE pg_catalog."C",
    memo bytea NOT NULL,
    search_attributes bytea NOT NULL
);
INSERT INTO public.backlog_task VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', 'diverged', 1, 16777217, '\x0a2466633633376566342d386535312d343230632d386333612d35393931363737663763333612300a086469766572676564122430316132623431372d396266322d373863382d613431362d6366333932613366326531371a0c0a0864697665726765641001200628013a0c08d1cdc0d90610d1a4db9d02');
INSERT INTO public.backlog_task VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', 'started-twice', 1, 16777217, '\x0a2466633633376566342d386535312d343230632d386333612d35393931363737663763333612350a0d737461727465642d7477696365122430316132623431372d613265642d373530652d393238352d3665343330626430386431641a110a0d737461727465642d74776963651001200228013a0c08d1cdc0d90610d2e8ceb302');
INSERT INTO public.cluster VALUES ('east', '\x0a2465643735326130642d383966362d346437342d623163642d6532333538306462383038321002180a20022a0f3132372e302e302e313a3334313130380140014801', 1);
INSERT INTO public.cluster VALUES ('west', '\x0a2439653266663432652d316666332d346330382d393937372d6639653734316438366236611001180a20022a0f3132372e302e302e313a3334313030380140014801', 1);
INSERT INTO public.current_run VALUES (1, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'diverged', '01a2b417-9bf2-78c8-a416-cf392a3f2e17', '', 1, 2, 1798317775858431537, '01a2b417-9bf2-78c8-a416-cf392a3f2e17');
INSERT INTO public.current_run VALUES (1, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'started-twice', '01a2b417-a2ed-750e-9285-6e430bd08d1d', 'start-east', 1, 2, 1798317777645117010, '01a2b417-a2ed-750e-9285-6e430bd08d1d');
INSERT INTO public.current_run VALUES (2, 'df033545-8ffd-4c42-bdec-90c7f185cf0f', 'standby', '01a2b417-b47a-778c-9e8f-7b14b616d87d', 'start-east', 1, 2, 1798317782138871848, '01a2b417-b47a-778c-9e8f-7b14b616d87d');
INSERT INTO public.current_run VALUES (2, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'completed', '01a2b417-b53a-76fc-a833-4d0dacb31842', '', 2, 11, 1798317782330387815, '01a2b417-b53a-76fc-a833-4d0dacb31842');
INSERT INTO public.current_run VALUES (1, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'failed', '01a2b417-b653-77a7-aabe-94272c6c82b8', '', 3, 11, 1798317782611349335, '01a2b417-b653-77a7-aabe-94272c6c82b8');
INSERT INTO public.current_run VALUES (1, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'canceled', '01a2b417-b6d2-75a6-b65d-c713f4f0d033', '', 4, 11, 1798317782738306732, '01a2b417-b6d2-75a6-b65d-c713f4f0d033');
INSERT INTO public.current_run VALUES (1, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'terminated', '01a2b417-b796-7149-bdda-1f64bca90721', '', 5, 11, 1798317782934392773, '01a2b417-b796-7149-bdda-1f64bca90721');
INSERT INTO public.current_run VALUES (1, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'task-waiting', '01a2b417-b8dd-7d0a-a2c2-340ddc3f8c34', '', 1, 11, 1798317783261327575, '01a2b417-b8dd-7d0a-a2c2-340ddc3f8c34');
INSERT INTO public.current_run VALUES (2, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'task-failed', '01a2b417-b94d-7a2d-b0ab-c799ef87079f', '', 1, 11, 1798317783373437972, '01a2b417-b94d-7a2d-b0ab-c799ef87079f');
INSERT INTO public.current_run VALUES (1, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'timer-pending', '01a2b417-ba3c-74fd-9c61-c8f2c4309e68', '', 1, 11, 1798317783612816868, '01a2b417-ba3c-74fd-9c61-c8f2c4309e68');
INSERT INTO public.current_run VALUES (2, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'cancel-requested', '01a2b417-bace-7f7a-963d-b59ca95f3d48', '', 1, 11, 1798317783758822509, '01a2b417-bace-7f7a-963d-b59ca95f3d48');
INSERT INTO public.current_run VALUES (1, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'timed-out', '01a2b417-b7e3-71f8-871a-8c916205351f', '', 7, 11, 1798317783011329231, '01a2b417-b7e3-71f8-871a-8c916205351f');
INSERT INTO public.current_run VALUES (2, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'continued', 'c6f678bd-fd73-4d5e-98c1-4a157ebea169', '', 1, 11, 1798317784102267184, '01a2b417-bb9e-748a-8cb0-d258eabb2f2a');
INSERT INTO public.current_run VALUES (2, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'parent', '01a2b417-bd3d-7c30-9bc1-f172bdfff969', '', 1, 11, 1798317784381606317, '01a2b417-bd3d-7c30-9bc1-f172bdfff969');
INSERT INTO public.current_run VALUES (1, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'reset', '01a2b417-bd17-7701-a2d2-17e5a74122aa', '', 1, 11, 1798317784343677182, '01a2b417-bc58-7d40-9b88-0a4e69ec9404');
INSERT INTO public.current_run VALUES (2, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'orphan', '01a2b417-bdca-711e-8504-7b95f5048bbf', '', 1, 11, 1798317784522716776, '01a2b417-bdca-711e-8504-7b95f5048bbf');
INSERT INTO public.current_run VALUES (2, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'child', '01a2b417-bde0-7d9b-a191-13c02ed87b09', '', 1, 11, 1798317784544176404, '01a2b417-bde0-7d9b-a191-13c02ed87b09');
INSERT INTO public.current_run VALUES (2, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'activity-waiting', '01a2b417-beff-70d9-b545-ac209eaabeea', '', 1, 11, 1798317784831175795, '01a2b417-beff-70d9-b545-ac209eaabeea');
INSERT INTO public.current_run VALUES (2, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'activity-running', '01a2b417-bfdd-7d23-b55d-997ed985f01e', '', 1, 11, 1798317785053802164, '01a2b417-bfdd-7d23-b55d-997ed985f01e');
INSERT INTO public.current_run VALUES (2, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'activity-canceling', '01a2b417-c0a6-77ea-a3c4-f7590691c4a0', '', 1, 11, 1798317785254299602, '01a2b417-c0a6-77ea-a3c4-f7590691c4a0');
INSERT INTO public.current_run VALUES (1, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'attributes-closed', '01a2b417-c1b4-787e-ae67-1849990961e9', '', 2, 11, 1798317785524361841, '01a2b417-c1b4-787e-ae67-1849990961e9');
INSERT INTO public.current_run VALUES (1, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'attributes-open', '01a2b417-c20e-73b4-aacd-ea3d7a02790d', '', 1, 11, 1798317785614971713, '01a2b417-c20e-73b4-aacd-ea3d7a02790d');
INSERT INTO public.current_run VALUES (1, 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'attributes-upserted', '01a2b417-c22c-78dc-a3ea-85c7e72a206c', '', 1, 11, 1798317785644860499, '01a2b417-c22c-78dc-a3ea-85c7e72a206c');
INSERT INTO public.history_branch VALUES (1, '01a2b417-9bf2-78c8-a416-cf392a3f2e17', 'ac62733c-c131-4137-9de5-27863fcca4e8', '\x');
INSERT INTO public.history_branch VALUES (1, '01a2b417-a2ed-750e-9285-6e430bd08d1d', 'f50e9285-6e43-4bd0-8d1d-8fa29fbf8107', '\x');
INSERT INTO public.history_branch VALUES (1, '01a2b417-9bf2-78c8-a416-cf392a3f2e17', 'a258b513-7bdd-47df-93fb-5a4fac35a81c', '\x0a2a0a2461633632373333632d633133312d343133372d396465352d32373836336663636134653810011805');
INSERT INTO public.history_branch VALUES (1, '01a2b417-9ce3-71bd-b0e9-f11daff42a7d', '74c8ec92-4dc2-4c39-8892-f85c1006ab73', '\x');
INSERT INTO public.history_branch VALUES (2, '01a2b417-b47a-778c-9e8f-7b14b616d87d', 'e78cde8f-7b14-4616-987d-c3ba4c153256', '\x');
INSERT INTO public.history_branch VALUES (2, '01a2b417-b53a-76fc-a833-4d0dacb31842', '3a28d70e-f6be-4126-8297-60e42a233af3', '\x');
INSERT INTO public.history_branch VALUES (1, '01a2b417-b653-77a7-aabe-94272c6c82b8', 'eaeb4c02-d9c1-476f-8de8-18c4e6124429', '\x');
INSERT INTO public.history_branch VALUES (1, '01a2b417-b6d2-75a6-b65d-c713f4f0d033', '67c70810-7df4-4263-b981-e51823e0d1b4', '\x');
INSERT INTO public.history_branch VALUES (1, '01a2b417-b796-7149-bdda-1f64bca90721', 'ad62a86b-8b1d-4c14-aab6-3c2971ddbf0d', '\x');
INSERT INTO public.history_branch VALUES (1, '01a2b417-b7e3-71f8-871a-8c916205351f', '937177c1-f41b-492a-81b1-707a5b9a1c80', '\x');
INSERT INTO public.history_branch VALUES (1, '01a2b417-b8dd-7d0a-a2c2-340ddc3f8c34', '689a33f6-b51b-477c-813e-ef15407692b3', '\x');
INSERT INTO public.history_branch VALUES (2, '01a2b417-b94d-7a2d-b0ab-c799ef87079f', '16e52bcc-5603-4639-a5ae-2def86611abc', '\x');
INSERT INTO public.history_branch VALUES (1, '01a2b417-ba3c-74fd-9c61-c8f2c4309e68', '890a63fa-8f51-4804-b34b-5654c78ce4eb', '\x');
INSERT INTO public.history_branch VALUES (2, '01a2b417-bace-7f7a-963d-b59ca95f3d48', '47f4c33c-75dd-4789-9ef8-a1eff64423a4', '\x');
INSERT INTO public.history_branch VALUES (2, '01a2b417-bb9e-748a-8cb0-d258eabb2f2a', 'cb81ab6d-2b08-46f4-96f6-5dc57b340113', '\x');
INSERT INTO public.history_branch VALUES (2, 'c6f678bd-fd73-4d5e-98c1-4a157ebea169', 'd8186d58-7708-4b7c-8213-4eeac03044d8', '\x');
INSERT INTO public.history_branch VALUES (1, '01a2b417-bc58-7d40-9b88-0a4e69ec9404', 'b41d69f3-0b32-4f89-b143-a236e179898b', '\x');
INSERT INTO public.history_branch VALUES (2, '01a2b417-bd3d-7c30-9bc1-f172bdfff969', '0cfe0daa-fb2d-43ec-9279-09a273308519', '\x');
INSERT INTO public.history_branch VALUES (1, '01a2b417-bd17-7701-a2d2-17e5a74122aa', 'a765141e-aae0-4737-bb24-d35cb4dbba56', '\x');
INSERT INTO public.history_branch VALUES (2, '01a2b417-bdca-711e-8504-7b95f5048bbf', 'f83d483d-ba5a-4440-909c-3210eb095320', '\x');
INSERT INTO public.history_branch VALUES (2, '01a2b417-bde0-7d9b-a191-13c02ed87b09', '050de171-229c-4887-ab89-bcabd6d41e6d', '\x');
INSERT INTO public.history_branch VALUES (2, '01a2b417-beff-70d9-b545-ac209eaabeea', '23463a57-75c2-4b2f-b68d-cdcf9cafff4b', '\x');
INSERT INTO public.history_branch VALUES (2, '01a2b417-bfdd-7d23-b55d-997ed985f01e', '99cc910c-ec64-4fb1-96cf-e974dedfb5fc', '\x');
INSERT INTO public.history_branch VALUES (2, '01a2b417-c0a6-77ea-a3c4-f7590691c4a0', 'd835e85a-fb25-4749-a3f8-9273ab3b5b03', '\x');
INSERT INTO public.history_branch VALUES (1, '01a2b417-c1b4-787e-ae67-1849990961e9', 'db61323e-d107-46fe-a8a1-3f4ab36f5322', '\x');
INSERT INTO public.history_branch VALUES (1, '01a2b417-c20e-73b4-aacd-ea3d7a02790d', '9e0236c5-488e-4859-8734-103af4957b11', '\x');
INSERT INTO public.history_branch VALUES (1, '01a2b417-c22c-78dc-a3ea-85c7e72a206c', '9f0792d1-3c98-4e7e-a795-cc6ee710822a', '\x');
INSERT INTO public.history_node VALUES (1, '01a2b417-9bf2-78c8-a416-cf392a3f2e17', 'ac62733c-c131-4137-9de5-27863fcca4e8', 1, 3, '\x0a8f010801120c08cfcdc0d90610b1c0aa99031801200132790a070a054f726465722a0c0a08646976657267656410014a020878722430316132623431372d396266322d373863382d613431362d63663339326133663265313782012430316132623431372d396266322d373863382d613431362d636633393261336632653137900101aa0100e2010864697665726765640a2a0802120c08cfcdc0d90610b1c0aa99031805200152140a0c0a0864697665726765641001120208781801');
INSERT INTO public.history_node VALUES (1, '01a2b417-9bf2-78c8-a416-cf392a3f2e17', 'ac62733c-c131-4137-9de5-27863fcca4e8', 3, 4, '\x0a490803120c08cfcdc0d90610b19bd9bc03180620015a3308021206776f726b65721a2433383735643661642d313566392d346236372d616638652d33306433363930383436643528b901');
INSERT INTO public.history_node VALUES (1, '01a2b417-9bf2-78c8-a416-cf392a3f2e17', 'ac62733c-c131-4137-9de5-27863fcca4e8', 4, 5, '\x0a1a0804120c08cfcdc0d90610d4d5c9d10318072001620408021003');
INSERT INTO public.history_node VALUES (1, '01a2b417-9bf2-78c8-a416-cf392a3f2e17', 'ac62733c-c131-4137-9de5-27863fcca4e8', 5, 7, '\x0a470805120c08d1cdc0d90610d1a4db9d02181a2002d201300a046561737412220a200a160a08656e636f64696e67120a6a736f6e2f706c61696e12062265617374223a04656173740a2a0806120c08d1cdc0d90610d1a4db9d021805200252140a0c0a0864697665726765641001120208781801');
INSERT INTO public.history_node VALUES (1, '01a2b417-a2ed-750e-9285-6e430bd08d1d', 'f50e9285-6e43-4bd0-8d1d-8fa29fbf8107', 1, 3, '\x0a9a010801120c08d1cdc0d90610d2e8ceb302180120023283010a070a054f726465722a110a0d737461727465642d747769636510014a020878722430316132623431372d613265642d373530652d393238352d36653433306264303864316482012430316132623431372d613265642d373530652d393238352d366534333062643038643164900101aa0100e2010d737461727465642d74776963650a2f0802120c08d1cdc0d90610d2e8ceb3021805200252190a110a0d737461727465642d74776963651001120208781801');
INSERT INTO public.history_node VALUES (1, '01a2b417-9bf2-78c8-a416-cf392a3f2e17', 'a258b513-7bdd-47df-93fb-5a4fac35a81c', 5, 7, '\x0a460805120b08d0cdc0d906109fac8822181a2001d201300a047765737412220a200a160a08656e636f64696e67120a6a736f6e2f706c61696e12062277657374223a04776573740a290806120b08d0cdc0d906109fac88221805200152140a0c0a0864697665726765641001120208781801');
INSERT INTO public.history_node VALUES (1, '01a2b417-9ce3-71bd-b0e9-f11daff42a7d', '74c8ec92-4dc2-4c39-8892-f85c1006ab73', 1, 3, '\x0a99010801120b08d0cdc0d90610c18eaa2f180120013283010a070a054f726465722a110a0d737461727465642d747769636510014a020878722430316132623431372d396365332d373162642d623065392d66313164616666343261376482012430316132623431372d396365332d373162642d623065392d663131646166663432613764900101aa0100e2010d737461727465642d74776963650a2e0802120b08d0cdc0d90610c18eaa2f1805200152190a110a0d737461727465642d74776963651001120208781801');
INSERT INTO public.history_node VALUES (1, '01a2b417-9bf2-78c8-a416-cf392a3f2e17', 'ac62733c-c131-4137-9de5-27863fcca4e8', 7, 8, '\x0a460807120b08d2cdc0d90610f59ef579181a2002d201300a047765737412220a200a160a08656e636f64696e67120a6a736f6e2f706c61696e12062277657374223a0477657374');
INSERT INTO public.history_node VALUES (1, '01a2b417-9ce3-71bd-b0e9-f11daff42a7d', '74c8ec92-4dc2-4c39-8892-f85c1006ab73', 3, 4, '\x0a8d010803120c08d2cdc0d90610d597b98001181b2001da01760a2b5465726d696e61746520576f726b666c6f772044756520546f2056657273696f6e20436f6e666c6963742e12360a340a160a08656e636f64696e67120a6a736f6e2f706c61696e121a227465726d696e617465642062792076657273696f6e3a2032221a0f686973746f72792d73657276696365');
INSERT INTO public.history_node VALUES (2, '01a2b417-b47a-778c-9e8f-7b14b616d87d', 'e78cde8f-7b14-4616-987d-c3ba4c153256', 1, 3, '\x0a8c010801120b08d6cdc0d90610a8889c421801200232770a070a054f726465722a0b0a077374616e64627910014a020878722430316132623431372d623437612d373738632d396538662d37623134623631366438376482012430316132623431372d623437612d373738632d396538662d376231346236313664383764900101aa0100e201077374616e6462790a280802120b08d6cdc0d90610a8889c421805200252130a0b0a077374616e6462791001120208781801');
INSERT INTO public.history_node VALUES (2, '01a2b417-b47a-778c-9e8f-7b14b616d87d', 'e78cde8f-7b14-4616-987d-c3ba4c153256', 3, 4, '\x0a480803120b08d6cdc0d90610eae0f356180620025a3308021206776f726b65721a2431383166616530632d316233322d343232362d396132342d39303332393961366637363828b401');
INSERT INTO public.history_node VALUES (2, '01a2b417-b47a-778c-9e8f-7b14b616d87d', 'e78cde8f-7b14-4616-987d-c3ba4c153256', 4, 6, '\x0a190804120b08d6cdc0d90610f7e2cb6c180720026204080210030a790805120b08d6cdc0d90610f7e2cb6c180a20027a640a0663686172676512080a0643686172676522090a077374616e64627932220a200a160a08656e636f64696e67120a6a736f6e2f706c61696e12062263617264223a0042004a060880b080b3095200580462110a0208011100000000000000401a020864');
INSERT INTO public.history_node VALUES (2, '01a2b417-b53a-76fc-a833-4d0dacb31842', '3a28d70e-f6be-4126-8297-60e42a233af3', 1, 3, '\x0abe020801120c08d6cdc0d90610e7a2c59d011801200b32fe010a070a054f726465722a0d0a09636f6d706c65746564100132230a210a160a08656e636f64696e67120a6a736f6e2f706c61696e1207226f72646572224a020878722430316132623431372d623533612d373666632d613833332d34643064616362333138343282012430316132623431372d623533612d373666632d613833332d346430646163623331383432900101aa0100b2012a0a280a046e6f746512200a160a08656e636f64696e67120a6a736f6e2f706c61696e1206226769667422ca01290a270a057472616365121e0a160a08656e636f64696e67120a6a736f6e2f706c61696e120422743122e20109636f6d706c657465649a02020802ea12260a240a160a08656e636f64696e67120a6a736f6e2f706c61696e120a22416e206f72646572220a2b0802120c08d6cdc0d90610e7a2c59d011805200b52150a0d0a09636f6d706c657465641001120208781801');
INSERT INTO public.history_node VALUES (2, '01a2b417-b53a-76fc-a833-4d0dacb31842', '3a28d70e-f6be-4126-8297-60e42a233af3', 3, 4, '\x0a490803120c08d6cdc0d90610d09780af011806200b5a3308021206776f726b65721a2466383233393338612d336662642d343661352d623464642d33646462316331393536373128e902');
INSERT INTO public.history_node VALUES (2, '01a2b417-b53a-76fc-a833-4d0dacb31842', '3a28d70e-f6be-4126-8297-60e42a233af3', 4, 6, '\x0a1a0804120c08d6cdc0d90610dae5bcc2011807200b6204080210030a7c0805120c08d6cdc0d90610dae5bcc201180a200b7a660a0663686172676512080a06436861726765220b0a09636f6d706c6574656432220a200a160a08656e636f64696e67120a6a736f6e2f706c61696e12062263617264223a0042004a060880b080b3095200580462110a0208011100000000000000401a020864');
INSERT INTO public.history_node VALUES (2, '01a2b417-b53a-76fc-a833-4d0dacb31842', '3a28d70e-f6be-4126-8297-60e42a233af3', 6, 9, '\x0a490806120c08d6cdc0d9061083c4fbd301180b200b82013208051206776f726b65721a2439323165353535332d386666332d343436372d386331372d39636233363839356365313320010a420807120c08d6cdc0d90610d4cbeae401180c200b8a012b0a250a230a160a08656e636f64696e67120a6a736f6e2f706c61696e1209226368617267656422100518060a2b0808120c08d6cdc0d90610d4cbeae4011805200b52150a0d0a09636f6d706c657465641001120208781801');
INSERT INTO public.history_node VALUES (2, '01a2b417-b53a-76fc-a833-4d0dacb31842', '3a28d70e-f6be-4126-8297-60e42a233af3', 9, 10, '\x0a490809120c08d6cdc0d90610fdcfeff8011806200b5a3308081206776f726b65721a2439333833613235312d633030342d346137342d613632322d66316333633065313435376228fe05');
INSERT INTO public.history_node VALUES (2, '01a2b417-b53a-76fc-a833-4d0dacb31842', '3a28d70e-f6be-4126-8297-60e42a233af3', 10, 14, '\x0a1a080a120c08d6cdc0d90610b08e8591021807200b6204080810090a47080b120c08d6cdc0d90610b08e8591021819200bca01300a0776657273696f6e12230a026964121d0a1b0a160a08656e636f64696e67120a6a736f6e2f706c61696e120131180a0a43080c120c08d6cdc0d90610b08e859102182e200b9a032c080a12280a260a0470616964121e0a160a08656e636f64696e67120a6a736f6e2f706c61696e1204747275650a3c080d120c08d6cdc0d90610b08e8591021802200b3a260a220a200a160a08656e636f64696e67120a6a736f6e2f706c61696e1206227061696422100a');
INSERT INTO public.history_node VALUES (1, '01a2b417-b653-77a7-aabe-94272c6c82b8', 'eaeb4c02-d9c1-476f-8de8-18c4e6124429', 1, 3, '\x0a8b010801120c08d6cdc0d90610d7e6c1a3021801200b32750a070a054f726465722a0a0a066661696c656410014a020878722430316132623431372d623635332d373761372d616162652d39343237326336633832623882012430316132623431372d623635332d373761372d616162652d393432373263366338326238900101aa0100e201066661696c65640a280802120c08d6cdc0d90610d7e6c1a3021805200b52120a0a0a066661696c65641001120208781801');
INSERT INTO public.history_node VALUES (1, '01a2b417-b653-77a7-aabe-94272c6c82b8', 'eaeb4c02-d9c1-476f-8de8-18c4e6124429', 3, 4, '\x0a490803120c08d6cdc0d9061086bcdcca021806200b5a3308021206776f726b65721a2464656662626339622d356339302d343034332d396366372d33363732366361653837633028b301');
INSERT INTO public.history_node VALUES (1, '01a2b417-b653-77a7-aabe-94272c6c82b8', 'eaeb4c02-d9c1-476f-8de8-18c4e6124429', 4, 6, '\x0a1a0804120c08d6cdc0d90610b8c0aad4021807200b6204080210030a260805120c08d6cdc0d90610b8c0aad4021803200b42100a0a0a086465636c696e656410051804');
INSERT INTO public.history_node VALUES (1, '01a2b417-b6d2-75a6-b65d-c713f4f0d033', '67c70810-7df4-4263-b981-e51823e0d1b4', 1, 3, '\x0a8f010801120c08d6cdc0d90610acd586e0021801200b32790a070a054f726465722a0c0a0863616e63656c656410014a020878722430316132623431372d623664322d373561362d623635642d63373133663466306430333382012430316132623431372d623664322d373561362d623635642d633731336634663064303333900101aa0100e2010863616e63656c65640a2a0802120c08d6cdc0d90610acd586e0021805200b52140a0c0a0863616e63656c65641001120208781801');
INSERT INTO public.history_node VALUES (1, '01a2b417-b6d2-75a6-b65d-c713f4f0d033', '67c70810-7df4-4263-b981-e51823e0d1b4', 3, 4, '\x0a170803120c08d6cdc0d90610f3e1a1ea021814200be20100');
INSERT INTO public.history_node VALUES (1, '01a2b417-b6d2-75a6-b65d-c713f4f0d033', '67c70810-7df4-4263-b981-e51823e0d1b4', 4, 5, '\x0a490804120c08d6cdc0d906108ca9fa81031806200b5a3308021206776f726b65721a2435626437653439332d306361622d346236342d393464622d38326662326664373065336128d001');
INSERT INTO public.history_node VALUES (1, '01a2b417-b6d2-75a6-b65d-c713f4f0d033', '67c70810-7df4-4263-b981-e51823e0d1b4', 5, 7, '\x0a1a0805120c08d6cdc0d90610ccead894031807200b6204080210040a190806120c08d6cdc0d90610ccead894031815200bea01020805');
INSERT INTO public.history_node VALUES (1, '01a2b417-b796-7149-bdda-1f64bca90721', 'ad62a86b-8b1d-4c14-aab6-3c2971ddbf0d', 1, 3, '\x0a93010801120c08d6cdc0d90610c5e7c6bd031801200b327d0a070a054f726465722a0e0a0a7465726d696e6174656410014a020878722430316132623431372d623739362d373134392d626464612d31663634626361393037323182012430316132623431372d623739362d373134392d626464612d316636346263613930373231900101aa0100e2010a7465726d696e617465640a2c0802120c08d6cdc0d90610c5e7c6bd031805200b52160a0e0a0a7465726d696e617465641001120208781801');
INSERT INTO public.history_node VALUES (1, '01a2b417-b796-7149-bdda-1f64bca90721', 'ad62a86b-8b1d-4c14-aab6-3c2971ddbf0d', 3, 4, '\x0a300803120c08d6cdc0d90610caa5a2db03181b200bda01190a0566726175641a1066726f6e74656e642d73657276696365');
INSERT INTO public.history_node VALUES (1, '01a2b417-b7e3-71f8-871a-8c916205351f', '937177c1-f41b-492a-81b1-707a5b9a1c80', 1, 3, '\x0a94010801120b08d7cdc0d90610cfbdb3051801200b327f0a070a054f726465722a0d0a0974696d65642d6f75741001420208014a020801722430316132623431372d623765332d373166382d383731612d38633931363230353335316682012430316132623431372d623765332d373166382d383731612d386339313632303533353166900101aa0100e2010974696d65642d6f75740a2a0802120b08d7cdc0d90610cfbdb3051805200b52150a0d0a0974696d65642d6f75741001120208011801');
INSERT INTO public.history_node VALUES (1, '01a2b417-b8dd-7d0a-a2c2-340ddc3f8c34', '689a33f6-b51b-477c-813e-ef15407692b3', 1, 3, '\x0a97010801120b08d7cdc0d90610d795ce7c1801200b3281010a070a054f726465722a100a0c7461736b2d77616974696e6710014a020878722430316132623431372d623864642d376430612d613263322d33343064646333663863333482012430316132623431372d623864642d376430612d613263322d333430646463336638633334900101aa0100e2010c7461736b2d77616974696e670a2d0802120b08d7cdc0d90610d795ce7c1805200b52180a100a0c7461736b2d77616974696e671001120208781801');
INSERT INTO public.history_node VALUES (2, '01a2b417-b94d-7a2d-b0ab-c799ef87079f', '16e52bcc-5603-4639-a5ae-2def86611abc', 1, 3, '\x0a95010801120c08d7cdc0d9061094ec88b2011801200b327f0a070a054f726465722a0f0a0b7461736b2d6661696c656410014a020878722430316132623431372d623934642d376132642d623061622d63373939656638373037396682012430316132623431372d623934642d376132642d623061622d633739396566383730373966900101aa0100e2010b7461736b2d6661696c65640a2d0802120c08d7cdc0d9061094ec88b2011805200b52170a0f0a0b7461736b2d6661696c65641001120208781801');
INSERT INTO public.history_node VALUES (1, '01a2b417-b8dd-7d0a-a2c2-340ddc3f8c34', '689a33f6-b51b-477c-813e-ef15407692b3', 3, 4, '\x0a4a0803120c08d7cdc0d90610e8f2de9401181a200bd201330a05666972737412230a210a160a08656e636f64696e67120a6a736f6e2f706c61696e1207226669727374223a056669727374');
INSERT INTO public.history_node VALUES (2, '01a2b417-b94d-7a2d-b0ab-c799ef87079f', '16e52bcc-5603-4639-a5ae-2def86611abc', 3, 4, '\x0a490803120c08d7cdc0d90610e3cac7cb011806200b5a3308021206776f726b65721a2432626435373435312d633233332d343933642d393333372d38623636663739333738383228c201');
INSERT INTO public.history_node VALUES (2, '01a2b417-b94d-7a2d-b0ab-c799ef87079f', '16e52bcc-5603-4639-a5ae-2def86611abc', 4, 5, '\x0a1c0804120c08d7cdc0d90610accded87021809200b720608021003180e');
INSERT INTO public.history_node VALUES (1, '01a2b417-ba3c-74fd-9c61-c8f2c4309e68', '890a63fa-8f51-4804-b34b-5654c78ce4eb', 1, 3, '\x0a9a010801120c08d7cdc0d90610e4af9ba4021801200b3283010a070a054f726465722a110a0d74696d65722d70656e64696e6710014a020878722430316132623431372d626133632d373466642d396336312d63386632633433303965363882012430316132623431372d626133632d373466642d396336312d633866326334333039653638900101aa0100e2010d74696d65722d70656e64696e670a2f0802120c08d7cdc0d90610e4af9ba4021805200b52190a110a0d74696d65722d70656e64696e671001120208781801');
INSERT INTO public.history_node VALUES (1, '01a2b417-ba3c-74fd-9c61-c8f2c4309e68', '890a63fa-8f51-4804-b34b-5654c78ce4eb', 3, 4, '\x0a490803120c08d7cdc0d90610eef7afbd021806200b5a3308021206776f726b65721a2437613836373531662d653865372d343964652d613563622d34386139626363393666383928c901');
INSERT INTO public.history_node VALUES (1, '01a2b417-ba3c-74fd-9c61-c8f2c4309e68', '890a63fa-8f51-4804-b34b-5654c78ce4eb', 4, 6, '\x0a1a0804120c08d7cdc0d90610d6f9b5cf021807200b6204080210030a240805120c08d7cdc0d90610d6f9b5cf021811200ba2010d0a017412060880b080b3091804');
INSERT INTO public.history_node VALUES (2, '01a2b417-bace-7f7a-963d-b59ca95f3d48', '47f4c33c-75dd-4789-9ef8-a1eff64423a4', 1, 3, '\x0aa0010801120c08d7cdc0d90610edeceae9021801200b3289010a070a054f726465722a140a1063616e63656c2d72657175657374656410014a020878722430316132623431372d626163652d376637612d393633642d62353963613935663364343882012430316132623431372d626163652d376637612d393633642d623539636139356633643438900101aa0100e2011063616e63656c2d7265717565737465640a320802120c08d7cdc0d90610edeceae9021805200b521c0a140a1063616e63656c2d7265717565737465641001120208781801');
INSERT INTO public.history_node VALUES (2, '01a2b417-bace-7f7a-963d-b59ca95f3d48', '47f4c33c-75dd-4789-9ef8-a1eff64423a4', 3, 4, '\x0a490803120c08d7cdc0d906108aa79189031806200b5a3308021206776f726b65721a2436636463386365382d623030322d343339632d613531322d37323333303637393639633228d201');
INSERT INTO public.history_node VALUES (2, '01a2b417-bace-7f7a-963d-b59ca95f3d48', '47f4c33c-75dd-4789-9ef8-a1eff64423a4', 4, 5, '\x0a1a0804120c08d7cdc0d9061088f288af031807200b620408021003');
INSERT INTO public.history_node VALUES (2, '01a2b417-bace-7f7a-963d-b59ca95f3d48', '47f4c33c-75dd-4789-9ef8-a1eff64423a4', 5, 7, '\x0a170805120c08d7cdc0d90610b1e9a1bc031814200be201000a320806120c08d7cdc0d90610b1e9a1bc031805200b521c0a140a1063616e63656c2d7265717565737465641001120208781801');
INSERT INTO public.history_node VALUES (2, '01a2b417-bb9e-748a-8cb0-d258eabb2f2a', 'cb81ab6d-2b08-46f4-96f6-5dc57b340113', 1, 3, '\x0a91010801120c08d7cdc0d90610ed9fe6cc031801200b327b0a070a054f726465722a0d0a09636f6e74696e75656410014a020878722430316132623431372d626239652d373438612d386362302d64323538656162623266326182012430316132623431372d626239652d373438612d386362302d643235386561626232663261900101aa0100e20109636f6e74696e7565640a2b0802120c08d7cdc0d90610ed9fe6cc031805200b52150a0d0a09636f6e74696e7565641001120208781801');
INSERT INTO public.history_node VALUES (1, '01a2b417-b7e3-71f8-871a-8c916205351f', '937177c1-f41b-492a-81b1-707a5b9a1c80', 3, 4, '\x0a170803120b08d8cdc0d90610baf2ec0c1804200b4a020805');
INSERT INTO public.history_node VALUES (2, '01a2b417-bb9e-748a-8cb0-d258eabb2f2a', 'cb81ab6d-2b08-46f4-96f6-5dc57b340113', 3, 4, '\x0a480803120b08d8cdc0d90610ae80bc0a1806200b5a3308021206776f726b65721a2464343864656363622d393230322d343566382d393663632d62363337333433356664303528bc01');
INSERT INTO public.history_node VALUES (2, 'c6f678bd-fd73-4d5e-98c1-4a157ebea169', 'd8186d58-7708-4b7c-8213-4eeac03044d8', 1, 2, '\x0abd010801120b08d8cdc0d90610b0f2e1301801200b32a7010a070a054f726465722a0b0a09636f6e74696e7565644a020878522430316132623431372d626239652d373438612d386362302d6432353865616262326632615801722463366636373862642d666437332d346435652d393863312d34613135376562656131363982012430316132623431372d626239652d373438612d386362302d643235386561626232663261900101aa010610bdad849c03e20109636f6e74696e756564');
INSERT INTO public.history_node VALUES (2, '01a2b417-bb9e-748a-8cb0-d258eabb2f2a', 'cb81ab6d-2b08-46f4-96f6-5dc57b340113', 4, 6, '\x0a190804120b08d8cdc0d90610b0f2e1301807200b6204080210030a5a0805120b08d8cdc0d90610b0f2e130181c200b8a02440a2463366636373862642d666437332d346435652d393863312d34613135376562656131363912070a054f726465721a0b0a09636f6e74696e7565643202087838044801');
INSERT INTO public.history_node VALUES (1, '01a2b417-bc58-7d40-9b88-0a4e69ec9404', 'b41d69f3-0b32-4f89-b143-a236e179898b', 1, 3, '\x0a88010801120b08d8cdc0d90610f18ee2481801200b32730a070a054f726465722a090a05726573657410014a020878722430316132623431372d626335382d376434302d396238382d30613465363965633934303482012430316132623431372d626335382d376434302d396238382d306134653639656339343034900101aa0100e2010572657365740a260802120b08d8cdc0d90610f18ee2481805200b52110a090a0572657365741001120208781801');
INSERT INTO public.history_node VALUES (1, '01a2b417-bc58-7d40-9b88-0a4e69ec9404', 'b41d69f3-0b32-4f89-b143-a236e179898b', 3, 4, '\x0a480803120b08d8cdc0d90610e2f1fa6f1806200b5a3308021206776f726b65721a2464643536623832372d383062332d346365382d383635632d37353565613830313566363328ae01');
INSERT INTO public.history_node VALUES (1, '01a2b417-bc58-7d40-9b88-0a4e69ec9404', 'b41d69f3-0b32-4f89-b143-a236e179898b', 4, 5, '\x0a230804120c08d8cdc0d90610c88eaa86011807200b620d0802100322076275696c642d31');
INSERT INTO public.history_node VALUES (1, '01a2b417-bc58-7d40-9b88-0a4e69ec9404', 'b41d69f3-0b32-4f89-b143-a236e179898b', 5, 7, '\x0a560805120c08d8cdc0d906109692da9501181a200bd2013f0a0972656170706c69656412270a250a160a08656e636f64696e67120a6a736f6e2f706c61696e120b2272656170706c696564223a0972656170706c6965640a270806120c08d8cdc0d906109692da95011805200b52110a090a0572657365741001120208781801');
INSERT INTO public.history_node VALUES (1, '01a2b417-bc58-7d40-9b88-0a4e69ec9404', 'b41d69f3-0b32-4f89-b143-a236e179898b', 7, 8, '\x0a340807120c08d8cdc0d906109dd6ffa301181b200bda011d0a09626164206275696c641a10686973746f72792d7265736574746572');
INSERT INTO public.history_node VALUES (2, '01a2b417-bd3d-7c30-9bc1-f172bdfff969', '0cfe0daa-fb2d-43ec-9279-09a273308519', 1, 3, '\x0a8b010801120c08d8cdc0d90610adb3fbb5011801200b32750a070a054f726465722a0a0a06706172656e7410014a020878722430316132623431372d626433642d376333302d396263312d66313732626466666639363982012430316132623431372d626433642d376333302d396263312d663137326264666666393639900101aa0100e20106706172656e740a280802120c08d8cdc0d90610adb3fbb5011805200b52120a0a0a06706172656e741001120208781801');
INSERT INTO public.history_node VALUES (1, '01a2b417-bd17-7701-a2d2-17e5a74122aa', 'a765141e-aae0-4737-bb24-d35cb4dbba56', 3, 4, '\x0a480803120b08d8cdc0d90610e2f1fa6f1806200b5a3308021206776f726b65721a2464643536623832372d383062332d346365382d383635632d37353565613830313566363328ae01');
INSERT INTO public.history_node VALUES (2, '01a2b417-bd3d-7c30-9bc1-f172bdfff969', '0cfe0daa-fb2d-43ec-9279-09a273308519', 3, 4, '\x0a490803120c08d8cdc0d9061089aff9d4011806200b5a3308021206776f726b65721a2430643561373839662d633763342d343734612d383935622d61663931333138666465393828b301');
INSERT INTO public.history_node VALUES (1, '01a2b417-bd17-7701-a2d2-17e5a74122aa', 'a765141e-aae0-4737-bb24-d35cb4dbba56', 1, 3, '\x0a88010801120b08d8cdc0d90610f18ee2481801200b32730a070a054f726465722a090a05726573657410014a020878722430316132623431372d626335382d376434302d396238382d30613465363965633934303482012430316132623431372d626335382d376434302d396238382d306134653639656339343034900101aa0100e2010572657365740a260802120b08d8cdc0d90610f18ee2481805200b52110a090a0572657365741001120208781801');
INSERT INTO public.history_node VALUES (2, '01a2b417-bd3d-7c30-9bc1-f172bdfff969', '0cfe0daa-fb2d-43ec-9279-09a273308519', 4, 7, '\x0a1a0804120c08d8cdc0d90610efec9aeb011807200b6204080210030a6b0805120c08d8cdc0d90610efec9aeb01181d200b9202540a066f726465727312056368696c641a070a054f7264657222070a056368696c643a004202087848015804600192012466633633376566342d386535312d343230632d386333612d3539393136373766376333360a6d0806120c08d8cdc0d90610efec9aeb01181d200b9202560a066f726465727312066f727068616e1a070a054f7264657222080a066f727068616e3a004202087848015804600192012466633633376566342d386535312d343230632d386333612d353939313637376637633336');
INSERT INTO public.history_node VALUES (1, '01a2b417-bd17-7701-a2d2-17e5a74122aa', 'a765141e-aae0-4737-bb24-d35cb4dbba56', 4, 7, '\x0a92010804120c08d8cdc0d90610feb1f0a3011809200b727c08021003181422150a09626164206275696c64120653657276657252002a0f686973746f72792d73657276696365322430316132623431372d626335382d376434302d396238382d3061346536396563393430343a2430316132623431372d626431372d373730312d613264322d313765356137343132326161400b0a560805120c08d8cdc0d90610feb1f0a301181a200bd2013f0a0972656170706c69656412270a250a160a08656e636f64696e67120a6a736f6e2f706c61696e120b2272656170706c696564223a0972656170706c6965640a270806120c08d8cdc0d90610feb1f0a3011805200b52110a090a0572657365741001120208781801');
INSERT INTO public.history_node VALUES (2, '01a2b417-bd3d-7c30-9bc1-f172bdfff969', '0cfe0daa-fb2d-43ec-9279-09a273308519', 7, 9, '\x0a80010807120c08d8cdc0d90610ab82fa8e02181f200ba202690a066f726465727310061a2e0a066f727068616e122430316132623431372d626463612d373131652d383530342d37623935663530343862626622070a054f72646572322466633633376566342d386535312d343230632d386333612d3539393136373766376333360a280808120c08d8cdc0d90610ab82fa8e021805200b52120a0a0a06706172656e741001120208781801');
INSERT INTO public.history_node VALUES (2, '01a2b417-bd3d-7c30-9bc1-f172bdfff969', '0cfe0daa-fb2d-43ec-9279-09a273308519', 9, 10, '\x0a7f0809120c08d8cdc0d9061097e2dba302181f200ba202680a066f726465727310051a2d0a056368696c64122430316132623431372d626465302d376439622d613139312d31336330326564383762303922070a054f72646572322466633633376566342d386535312d343230632d386333612d353939313637376637633336');
INSERT INTO public.history_node VALUES (2, '01a2b417-bdca-711e-8504-7b95f5048bbf', 'f83d483d-ba5a-4440-909c-3210eb095320', 1, 2, '\x0aa1020801120c08d8cdc0d90610e88ca0f9011801200b328a020a070a054f7264657212066f72646572731a2e0a06706172656e74122430316132623431372d626433642d376333302d396263312d66313732626466666639363920062a080a066f727068616e42004a020878722430316132623431372d626463612d373131652d383530342d37623935663530343862626682012430316132623431372d626463612d373131652d383530342d376239356635303438626266900101aa0100d0010bda012466633633376566342d386535312d343230632d386333612d353939313637376637633336e201066f727068616efa012e0a06706172656e74122430316132623431372d626433642d376333302d396263312d663137326264666666393639');
INSERT INTO public.history_node VALUES (2, '01a2b417-bdca-711e-8504-7b95f5048bbf', 'f83d483d-ba5a-4440-909c-3210eb095320', 2, 3, '\x0a280802120c08d8cdc0d90610d9f5c9a1021805200b52120a0a0a066f727068616e1001120208781801');
INSERT INTO public.history_node VALUES (2, '01a2b417-bde0-7d9b-a191-13c02ed87b09', '050de171-229c-4887-ab89-bcabd6d41e6d', 1, 2, '\x0a9f020801120c08d8cdc0d9061094f2bd83021801200b3288020a070a054f7264657212066f72646572731a2e0a06706172656e74122430316132623431372d626433642d376333302d396263312d66313732626466666639363920052a070a056368696c6442004a020878722430316132623431372d626465302d376439622d613139312d31336330326564383762303982012430316132623431372d626465302d376439622d613139312d313363303265643837623039900101aa0100d0010bda012466633633376566342d386535312d343230632d386333612d353939313637376637633336e201056368696c64fa012e0a06706172656e74122430316132623431372d626433642d376333302d396263312d663137326264666666393639');
INSERT INTO public.history_node VALUES (2, '01a2b417-bde0-7d9b-a191-13c02ed87b09', '050de171-229c-4887-ab89-bcabd6d41e6d', 2, 3, '\x0a270802120c08d8cdc0d90610bfdaf8aa021805200b52110a090a056368696c641001120208781801');
INSERT INTO public.history_node VALUES (2, '01a2b417-beff-70d9-b545-ac209eaabeea', '23463a57-75c2-4b2f-b68d-cdcf9cafff4b', 1, 3, '\x0aa0010801120c08d8cdc0d90610f3f8aa8c031801200b3289010a070a054f726465722a140a1061637469766974792d77616974696e6710014a020878722430316132623431372d626566662d373064392d623534352d61633230396561616265656182012430316132623431372d626566662d373064392d623534352d616332303965616162656561900101aa0100e2011061637469766974792d77616974696e670a320802120c08d8cdc0d90610f3f8aa8c031805200b521c0a140a1061637469766974792d77616974696e671001120208781801');
INSERT INTO public.history_node VALUES (2, '01a2b417-beff-70d9-b545-ac209eaabeea', '23463a57-75c2-4b2f-b68d-cdcf9cafff4b', 3, 4, '\x0a490803120c08d8cdc0d90610c6bc89af031806200b5a3308021206776f726b65721a2463613361643634382d663662332d343132332d383530352d33623161373064393164343028d201');
INSERT INTO public.history_node VALUES (2, '01a2b417-beff-70d9-b545-ac209eaabeea', '23463a57-75c2-4b2f-b68d-cdcf9cafff4b', 4, 6, '\x0a1a0804120c08d8cdc0d9061098a5efcb031807200b6204080210030a83010805120c08d8cdc0d9061098a5efcb03180a200b7a6d0a0663686172676512080a0643686172676522120a1061637469766974792d77616974696e6732220a200a160a08656e636f64696e67120a6a736f6e2f706c61696e12062263617264223a0042004a060880b080b3095200580462110a0208011100000000000000401a020864');
INSERT INTO public.history_node VALUES (2, 'c6f678bd-fd73-4d5e-98c1-4a157ebea169', 'd8186d58-7708-4b7c-8213-4eeac03044d8', 2, 3, '\x0a2b0802120c08d8cdc0d9061095bedace031805200b52150a0d0a09636f6e74696e7565641001120208781801');
INSERT INTO public.history_node VALUES (2, '01a2b417-bfdd-7d23-b55d-997ed985f01e', '99cc910c-ec64-4fb1-96cf-e974dedfb5fc', 1, 3, '\x0a9f010801120b08d9cdc0d90610b4e9d3191801200b3289010a070a054f726465722a140a1061637469766974792d72756e6e696e6710014a020878722430316132623431372d626664642d376432332d623535642d39393765643938356630316582012430316132623431372d626664642d376432332d623535642d393937656439383566303165900101aa0100e2011061637469766974792d72756e6e696e670a310802120b08d9cdc0d90610b4e9d3191805200b521c0a140a1061637469766974792d72756e6e696e671001120208781801');
INSERT INTO public.history_node VALUES (2, '01a2b417-bfdd-7d23-b55d-997ed985f01e', '99cc910c-ec64-4fb1-96cf-e974dedfb5fc', 3, 4, '\x0a480803120b08d9cdc0d9061083e4e02f1806200b5a3308021206776f726b65721a2464353135653666332d393562632d346364382d626365642d66336333663663326332643128d001');
INSERT INTO public.history_node VALUES (2, '01a2b417-bfdd-7d23-b55d-997ed985f01e', '99cc910c-ec64-4fb1-96cf-e974dedfb5fc', 4, 6, '\x0a190804120b08d9cdc0d906109ce7d2441807200b6204080210030a88010805120b08d9cdc0d906109ce7d244180a200b7a730a0663686172676512080a0643686172676522120a1061637469766974792d72756e6e696e6732220a200a160a08656e636f64696e67120a6a736f6e2f706c61696e12062263617264223a0042004a060880b080b30952060880b080b309580462110a0208011100000000000000401a020864');
INSERT INTO public.history_node VALUES (2, '01a2b417-c0a6-77ea-a3c4-f7590691c4a0', 'd835e85a-fb25-4749-a3f8-9273ab3b5b03', 1, 3, '\x0aa3010801120b08d9cdc0d90610d29ba1791801200b328d010a070a054f726465722a160a1261637469766974792d63616e63656c696e6710014a020878722430316132623431372d633061362d373765612d613363342d66373539303639316334613082012430316132623431372d633061362d373765612d613363342d663735393036393163346130900101aa0100e2011261637469766974792d63616e63656c696e670a330802120b08d9cdc0d90610d29ba1791805200b521e0a160a1261637469766974792d63616e63656c696e671001120208781801');
INSERT INTO public.history_node VALUES (2, '01a2b417-c0a6-77ea-a3c4-f7590691c4a0', 'd835e85a-fb25-4749-a3f8-9273ab3b5b03', 3, 4, '\x0a490803120c08d9cdc0d90610d480e590011806200b5a3308021206776f726b65721a2431393336646332342d376436372d343031622d623266312d39306336323232346431613628d601');
INSERT INTO public.history_node VALUES (2, '01a2b417-c0a6-77ea-a3c4-f7590691c4a0', 'd835e85a-fb25-4749-a3f8-9273ab3b5b03', 4, 6, '\x0a1a0804120c08d9cdc0d90610d59395a8011807200b6204080210030a85010805120c08d9cdc0d90610d59395a801180a200b7a6f0a0663686172676512080a0643686172676522140a1261637469766974792d63616e63656c696e6732220a200a160a08656e636f64696e67120a6a736f6e2f706c61696e12062263617264223a0042004a060880b080b3095200580462110a0208011100000000000000401a020864');
INSERT INTO public.history_node VALUES (2, '01a2b417-c0a6-77ea-a3c4-f7590691c4a0', 'd835e85a-fb25-4749-a3f8-9273ab3b5b03', 6, 8, '\x0a4d0806120c08d9cdc0d906108bc7e7cf01181a200bd201360a0663616e63656c12240a220a160a08656e636f64696e67120a6a736f6e2f706c61696e12082263616e63656c223a0663616e63656c0a340807120c08d9cdc0d906108bc7e7cf011805200b521e0a160a1261637469766974792d63616e63656c696e671001120208781801');
INSERT INTO public.history_node VALUES (2, '01a2b417-c0a6-77ea-a3c4-f7590691c4a0', 'd835e85a-fb25-4749-a3f8-9273ab3b5b03', 8, 9, '\x0a490808120c08d9cdc0d90610e7eecbdb011806200b5a3308071206776f726b65721a2466303931346263652d636137342d346531302d623564652d32396434386666316139343028bf04');
INSERT INTO public.history_node VALUES (2, '01a2b417-c0a6-77ea-a3c4-f7590691c4a0', 'd835e85a-fb25-4749-a3f8-9273ab3b5b03', 9, 11, '\x0a1a0809120c08d9cdc0d90610cce6f2e4011807200b6204080710080a1b080a120c08d9cdc0d90610cce6f2e401180f200bb2010408051009');
INSERT INTO public.history_node VALUES (1, '01a2b417-c1b4-787e-ae67-1849990961e9', 'db61323e-d107-46fe-a8a1-3f4ab36f5322', 1, 3, '\x0a98020801120c08d9cdc0d90610f1c084fa011801200b3281020a070a054f726465722a150a11617474726962757465732d636c6f73656410014a020878722430316132623431372d633162342d373837652d616536372d31383439393930393631653982012430316132623431372d633162342d373837652d616536372d313834393939303936316539900101aa0100ba01730a320a06416d6f756e7412280a160a08656e636f64696e67120a6a736f6e2f706c61696e0a0b0a04747970651203496e741201370a3d0a0a437573746f6d65724964122f0a160a08656e636f64696e67120a6a736f6e2f706c61696e0a0f0a047479706512074b6579776f7264120422633122e20111617474726962757465732d636c6f7365640a330802120c08d9cdc0d90610f1c084fa011805200b521d0a150a11617474726962757465732d636c6f7365641001120208781801');
INSERT INTO public.history_node VALUES (1, '01a2b417-c1b4-787e-ae67-1849990961e9', 'db61323e-d107-46fe-a8a1-3f4ab36f5322', 3, 4, '\x0a490803120c08d9cdc0d90610c6af9d8b021806200b5a3308021206776f726b65721a2434656536613163332d323135302d343566612d396361322d36646330373034633461333028cb02');
INSERT INTO public.history_node VALUES (1, '01a2b417-c1b4-787e-ae67-1849990961e9', 'db61323e-d107-46fe-a8a1-3f4ab36f5322', 4, 6, '\x0a1a0804120c08d9cdc0d9061091978799021807200b6204080210030a180805120c08d9cdc0d9061091978799021802200b3a021004');
INSERT INTO public.history_node VALUES (1, '01a2b417-c20e-73b4-aacd-ea3d7a02790d', '9e0236c5-488e-4859-8734-103af4957b11', 1, 3, '\x0afb010801120c08d9cdc0d90610c1f29ea5021801200b32e4010a070a054f726465722a130a0f617474726962757465732d6f70656e10014a020878722430316132623431372d633230652d373362342d616163642d65613364376130323739306482012430316132623431372d633230652d373362342d616163642d656133643761303237393064900101aa0100ba015a0a2a0a06416d6f756e7412200a160a08656e636f64696e67120a6a736f6e2f706c61696e1206226d616e79220a2c0a0a437573746f6d65724964121e0a160a08656e636f64696e67120a6a736f6e2f706c61696e120422633122e2010f617474726962757465732d6f70656e0a310802120c08d9cdc0d90610c1f29ea5021805200b521b0a130a0f617474726962757465732d6f70656e1001120208781801');
INSERT INTO public.history_node VALUES (1, '01a2b417-c22c-78dc-a3ea-85c7e72a206c', '9f0792d1-3c98-4e7e-a795-cc6ee710822a', 1, 3, '\x0ae8010801120c08d9cdc0d90610d394bfb3021801200b32d1010a070a054f726465722a170a13617474726962757465732d757073657274656410014a020878722430316132623431372d633232632d373864632d613365612d38356337653732613230366382012430316132623431372d633232632d373864632d613365612d383563376537326132303663900101aa0100ba013f0a3d0a0a437573746f6d65724964122f0a0f0a047479706512074b6579776f72640a160a08656e636f64696e67120a6a736f6e2f706c61696e120422633122e20113617474726962757465732d75707365727465640a350802120c08d9cdc0d90610d394bfb3021805200b521f0a170a13617474726962757465732d75707365727465641001120208781801');
INSERT INTO public.history_node VALUES (1, '01a2b417-c22c-78dc-a3ea-85c7e72a206c', '9f0792d1-3c98-4e7e-a795-cc6ee710822a', 3, 4, '\x0a490803120c08d9cdc0d90610868ca6c4021806200b5a3308021206776f726b65721a2430346539653333392d653434322d343439312d623461312d383836623932393935303633289d02');
INSERT INTO public.history_node VALUES (1, '01a2b417-c22c-78dc-a3ea-85c7e72a206c', '9f0792d1-3c98-4e7e-a795-cc6ee710822a', 4, 6, '\x0a1a0804120c08d9cdc0d90610eefea5d7021807200b6204080210030a8e010805120c08d9cdc0d90610eefea5d7021828200bea0277080412730a320a06416d6f756e7412280a0b0a04747970651203496e740a160a08656e636f64696e67120a6a736f6e2f706c61696e1201390a3d0a0a437573746f6d65724964122f0a160a08656e636f64696e67120a6a736f6e2f706c61696e0a0f0a047479706512074b6579776f7264120422633222');
INSERT INTO public.lane_commit VALUES ('df42401e-1a66-4675-9d93-76271a05519f-0-3413ad095ad64f0fb430ab367270539a-0', 1, 1, '2026-12-26 20:42:53.762104+00');
INSERT INTO public.lane_commit VALUES ('df42401e-1a66-4675-9d93-76271a05519f-0-3413ad095ad64f0fb430ab367270539a-0', 2, 2, '2026-12-26 20:42:55.939701+00');
INSERT INTO public.lane_commit VALUES ('df42401e-1a66-4675-9d93-76271a05519f-0-3413ad095ad64f0fb430ab367270539a-0', 3, 3, '2026-12-26 20:42:55.965676+00');
INSERT INTO public.lane_commit VALUES ('df42401e-1a66-4675-9d93-76271a05519f-0-3413ad095ad64f0fb430ab367270539a-0', 4, 4, '2026-12-26 20:42:56.025372+00');
INSERT INTO public.lane_commit VALUES ('812717bd-42ab-425d-8bb3-802547edacd5-0-6c343befd0e34e52bd937bee7a57f746-0', 3, 83, '2026-12-26 20:43:05.614723+00');
INSERT INTO public.lane_commit VALUES ('812717bd-42ab-425d-8bb3-802547edacd5-0-6c343befd0e34e52bd937bee7a57f746-0', 4, 84, '2026-12-26 20:43:05.651378+00');
INSERT INTO public.lane_commit VALUES ('812717bd-42ab-425d-8bb3-802547edacd5-0-6c343befd0e34e52bd937bee7a57f746-0', 5, 85, '2026-12-26 20:43:05.68988+00');
INSERT INTO public.lane_commit VALUES ('812717bd-42ab-425d-8bb3-802547edacd5-0-6c343befd0e34e52bd937bee7a57f746-0', 6, 86, '2026-12-26 20:43:05.711265+00');
INSERT INTO public.lane_commit VALUES ('812717bd-42ab-425d-8bb3-802547edacd5-0-6c343befd0e34e52bd937bee7a57f746-0', 7, 87, '2026-12-26 20:43:05.739433+00');
INSERT INTO public.lane_commit VALUES ('812717bd-42ab-425d-8bb3-802547edacd5-0-6c343befd0e34e52bd937bee7a57f746-0', 8, 88, '2026-12-26 20:43:05.987197+00');
INSERT INTO public.lane_commit VALUES ('812717bd-42ab-425d-8bb3-802547edacd5-0-6c343befd0e34e52bd937bee7a57f746-0', 10, 74, '2026-12-26 20:43:05.374159+00');
INSERT INTO public.lane_commit VALUES ('812717bd-42ab-425d-8bb3-802547edacd5-0-6c343befd0e34e52bd937bee7a57f746-0', 11, 75, '2026-12-26 20:43:05.417326+00');
INSERT INTO public.lane_commit VALUES ('812717bd-42ab-425d-8bb3-802547edacd5-0-6c343befd0e34e52bd937bee7a57f746-0', 12, 76, '2026-12-26 20:43:05.436091+00');
INSERT INTO public.lane_commit VALUES ('812717bd-42ab-425d-8bb3-802547edacd5-0-6c343befd0e34e52bd937bee7a57f746-0', 13, 77, '2026-12-26 20:43:05.457012+00');
INSERT INTO public.lane_commit VALUES ('812717bd-42ab-425d-8bb3-802547edacd5-0-6c343befd0e34e52bd937bee7a57f746-0', 9, 89, '2026-12-26 20:43:06.489505+00');
INSERT INTO public.lane_commit VALUES ('812717bd-42ab-425d-8bb3-802547edacd5-0-6c343befd0e34e52bd937bee7a57f746-0', 14, 78, '2026-12-26 20:43:05.474022+00');
INSERT INTO public.lane_commit VALUES ('812717bd-42ab-425d-8bb3-802547edacd5-0-6c343befd0e34e52bd937bee7a57f746-0', 15, 79, '2026-12-26 20:43:05.510031+00');
INSERT INTO public.lane_commit VALUES ('812717bd-42ab-425d-8bb3-802547edacd5-0-6c343befd0e34e52bd937bee7a57f746-0', 0, 80, '2026-12-26 20:43:05.521658+00');
INSERT INTO public.lane_commit VALUES ('812717bd-42ab-425d-8bb3-802547edacd5-0-6c343befd0e34e52bd937bee7a57f746-0', 1, 81, '2026-12-26 20:43:05.557406+00');
INSERT INTO public.lane_commit VALUES ('812717bd-42ab-425d-8bb3-802547edacd5-0-6c343befd0e34e52bd937bee7a57f746-0', 2, 82, '2026-12-26 20:43:05.591217+00');
INSERT INTO public.member VALUES ('df42401e-1a66-4675-9d93-76271a05519f', '\x2464663432343031652d316136362d343637352d396439332d37363237316130353531396618f4e87c806d929c047f00000185430400047f000001853e01047f000001853f02047f000001854003047f0000018541', 1798317775799872046);
INSERT INTO public.member VALUES ('812717bd-42ab-425d-8bb3-802547edacd5', '\x2438313237313762642d343261622d343235642d386262332d38303235343765646163643518f4e87d5a0d7e64047f00000185430400047f000001853e01047f000001853f02047f000001854003047f0000018541', 1798317789737548265);
INSERT INTO public.namespace VALUES ('32049b68-7872-4094-8e63-d0dd59896a83', 'temporal-system', '\x0a5e0a0f74656d706f72616c2d73797374656d10011a23546865206e616d657370616365206f66207468652073657276657220697473656c662e322433323034396236382d373837322d343039342d386536332d64306464353938393661383312080a040880f52412002204656173742a0465617374', 1);
INSERT INTO public.namespace VALUES ('df033545-8ffd-4c42-bdec-90c7f185cf0f', 'remote', '\x0a3e0a0672656d6f746510012a0c0a047465616d120473686f70322464663033333534352d386666642d346334322d626465632d393063376631383563663066120a0a060880b080b309120018012204656173742a04776573742a04656173743002', 3);
INSERT INTO public.namespace VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', 'orders', '\x0a3e0a066f726465727310012a0c0a047465616d120473686f70322466633633376566342d386535312d343230632d386333612d353939313637376637633336120a0a060880b080b309120018012204776573742a04776573742a0465617374300b400552100a0c08d0cdc0d90610e2ae94db01100252100a0c08d2cdc0d90610de95a7f102100b', 5);
INSERT INTO public.namespace VALUES ('f2509f1a-7042-4ea0-b4f6-986965c24aa1', 'clash', '\x0a3d0a05636c61736810012a0c0a047465616d120473686f70322466323530396631612d373034322d346561302d623466362d393836393635633234616131120a0a060880b080b30912002204656173742a0465617374', 6);
INSERT INTO public.namespace_counter VALUES (1, 7);
INSERT INTO public.outbox VALUES (1, 2097186, 2097185, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120c7461736b2d77616974696e671a2430316132623431372d623864642d376430612d613263322d333430646463336638633334221308a1808001100b18e6f1f9e2ef8fbafa182810221708a2808001100b18e6f1f9e2ef8fbafa18280130023801');
INSERT INTO public.outbox VALUES (1, 2097187, 2097187, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120764656c657465641a2430316132623431372d623832332d373862612d386633662d306362373465336665343237221308a3808001100b1890f39c88f08fbafa182810');
INSERT INTO public.outbox VALUES (2, 2097174, 2097174, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120b7461736b2d6661696c65641a2430316132623431372d623934642d376132642d623061622d63373939656638373037396622170896808001100b18b2a7eddef08fbafa18280130053802');
INSERT INTO public.outbox VALUES (1, 2097189, 2097188, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120d74696d65722d70656e64696e671a2430316132623431372d626133632d373466642d396336312d633866326334333039653638221308a4808001100b188187acfdf08fbafa182810221708a5808001100b188187acfdf08fbafa18280130023801');
INSERT INTO public.outbox VALUES (2, 2097176, 2097175, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336121063616e63656c2d7265717565737465641a2430316132623431372d626163652d376637612d393633642d62353963613935663364343822130897808001100b189981abcdf18fbafa18281022170898808001100b189981abcdf18fbafa18280130023801');
INSERT INTO public.outbox VALUES (2, 2097178, 2097178, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336121063616e63656c2d7265717565737465641a2430316132623431372d626163652d376637612d393633642d6235396361393566336434382217089a808001100b18dcaab08bf28fbafa18280130063801');
INSERT INTO public.outbox VALUES (2, 2097180, 2097179, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361209636f6e74696e7565641a2430316132623431372d626239652d373438612d386362302d6432353865616262326632612213089b808001100b18dbeaa5a5f28fbafa1828102217089c808001100b18dbeaa5a5f28fbafa18280130023801');
INSERT INTO public.outbox VALUES (1, 2097193, 2097192, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120974696d65642d6f75741a2430316132623431372d623765332d373166382d383731612d386339313632303533353166221308a8808001100b18b5c2b5b8f28fbafa182806221308a9808001100b18b5c2b5b8f28fbafa182810');
INSERT INTO public.outbox VALUES (2, 2097183, 2097182, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361209636f6e74696e7565641a2430316132623431372d626239652d373438612d386362302d6432353865616262326632612213089e808001100b1884b6f8eaf28fbafa1828062213089f808001100b1884b6f8eaf28fbafa182810');
INSERT INTO public.outbox VALUES (2, 2097186, 2097185, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361209636f6e74696e7565641a2463366636373862642d666437332d346435652d393863312d346131353765626561313639221308a1808001100b18ddb7fceaf28fbafa182810221d08a2808001100b18ddb7fceaf28fbafa1820edffbff1f58fbafa18280c');
INSERT INTO public.outbox VALUES (1, 2097196, 2097195, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120572657365741a2430316132623431372d626335382d376434302d396238382d306134653639656339343034221308ab808001100b18f999b884f38fbafa182810221708ac808001100b18f999b884f38fbafa18280130023801');
INSERT INTO public.outbox VALUES (1, 2097198, 2097198, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120572657365741a2430316132623431372d626335382d376434302d396238382d306134653639656339343034221708ae808001100b189afb88c6f38fbafa18280130063801');
INSERT INTO public.outbox VALUES (1, 2097200, 2097199, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120572657365741a2430316132623431372d626335382d376434302d396238382d306134653639656339343034221308af808001100b1898a9c3d7f38fbafa182806221308b0808001100b1898a9c3d7f38fbafa182810');
INSERT INTO public.outbox VALUES (2, 2097188, 2097187, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361206706172656e741a2430316132623431372d626433642d376333302d396263312d663137326264666666393639221308a3808001100b18f684e6fbf38fbafa182810221708a4808001100b18f684e6fbf38fbafa18280130023801');
INSERT INTO public.outbox VALUES (1, 2097203, 2097202, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120572657365741a2430316132623431372d626431372d373730312d613264322d313765356137343132326161221308b2808001100b18dab59694f48fbafa182810221708b3808001100b18dab59694f48fbafa18280130023801');
INSERT INTO public.outbox VALUES (2, 2097191, 2097190, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361206706172656e741a2430316132623431372d626433642d376333302d396263312d663137326264666666393639221508a6808001100b18c19c83a5f48fbafa1828033005221508a7808001100b18c19c83a5f48fbafa1828033006');
INSERT INTO public.outbox VALUES (1, 2097205, 2097205, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120572657365741a2430316132623431372d626431372d373730312d613264322d313765356137343132326161221708b5808001100b18c8a0b8b2f48fbafa18280130063801');
INSERT INTO public.outbox VALUES (2, 2097192, 2097192, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361206706172656e741a2430316132623431372d626433642d376333302d396263312d663137326264666666393639221708a8808001100b18df9783d7f48fbafa18280130083801');
INSERT INTO public.outbox VALUES (2, 2097193, 2097193, '\x0a2466633633376566342d386535312d343230632d386333612d35393931363737663763333612066f727068616e1a2430316132623431372d626463612d373131652d383530342d376239356635303438626266221308a9808001100b18e2a1b0daf48fbafa182810');
INSERT INTO public.outbox VALUES (2, 2097194, 2097194, '\x0a2466633633376566342d386535312d343230632d386333612d35393931363737663763333612066f727068616e1a2430316132623431372d626463612d373131652d383530342d376239356635303438626266221708aa808001100b18e1a98ceff48fbafa18280130023801');
INSERT INTO public.outbox VALUES (2, 2097195, 2097195, '\x0a2466633633376566342d386535312d343230632d386333612d35393931363737663763333612056368696c641a2430316132623431372d626465302d376439622d613139312d313363303265643837623039221308ab808001100b18a1faa4f9f48fbafa182810');
INSERT INTO public.outbox VALUES (2, 2097196, 2097196, '\x0a2466633633376566342d386535312d343230632d386333612d35393931363737663763333612056368696c641a2430316132623431372d626465302d376439622d613139312d313363303265643837623039221708ac808001100b18e0bbf782f58fbafa18280130023801');
INSERT INTO public.outbox VALUES (2, 2097198, 2097197, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336121061637469766974792d77616974696e671a2430316132623431372d626566662d373064392d623534352d616332303965616162656561221308ad808001100b18a9f5c0c3f58fbafa182810221708ae808001100b18a9f5c0c3f58fbafa18280130023801');
INSERT INTO public.outbox VALUES (2, 2097200, 2097200, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336121061637469766974792d77616974696e671a2430316132623431372d626566662d373064392d623534352d616332303965616162656561221708b0808001100b18d2f6b2f8f58fbafa18280230053801');
INSERT INTO public.outbox VALUES (2, 2097201, 2097201, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361209636f6e74696e7565641a2463366636373862642d666437332d346435652d393863312d346131353765626561313639221708b1808001100b18e58ae18cf68fbafa18280130023801');
INSERT INTO public.outbox VALUES (2, 2097203, 2097202, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336121061637469766974792d72756e6e696e671a2430316132623431372d626664642d376432332d623535642d393937656439383566303165221308b2808001100b18ffa6a7aff68fbafa182810221708b3808001100b18ffa6a7aff68fbafa18280130023801');
INSERT INTO public.outbox VALUES (2, 2097205, 2097205, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336121061637469766974792d72756e6e696e671a2430316132623431372d626664642d376432332d623535642d393937656439383566303165221708b5808001100b18c393e7cbf68fbafa18280230053801');
INSERT INTO public.outbox VALUES (2, 2097208, 2097207, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336121261637469766974792d63616e63656c696e671a2430316132623431372d633061362d373765612d613363342d663735393036393163346130221308b7808001100b18f0cae186f78fbafa182810221708b8808001100b18f0cae186f78fbafa18280130023801');
INSERT INTO public.outbox VALUES (2, 2097210, 2097210, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336121261637469766974792d63616e63656c696e671a2430316132623431372d633061362d373765612d613363342d663735393036393163346130221708ba808001100b18cd8cd4b2f78fbafa18280230053801');
INSERT INTO public.outbox VALUES (2, 2097213, 2097213, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336121261637469766974792d63616e63656c696e671a2430316132623431372d633061362d373765612d613363342d663735393036393163346130221708bd808001100b18cbcea5d9f78fbafa18280130073801');
INSERT INTO public.outbox VALUES (1, 2097207, 2097206, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361211617474726962757465732d636c6f7365641a2430316132623431372d633162342d373837652d616536372d313834393939303936316539221308b6808001100b18d8d8ef8af88fbafa182810221708b7808001100b18d8d8ef8af88fbafa18280130023801');
INSERT INTO public.outbox VALUES (1, 2097210, 2097209, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361211617474726962757465732d636c6f7365641a2430316132623431372d633162342d373837652d616536372d313834393939303936316539221308b9808001100b189ac999a0f88fbafa182806221308ba808001100b189ac999a0f88fbafa182810');
INSERT INTO public.outbox VALUES (1, 2097213, 2097212, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120f617474726962757465732d6f70656e1a2430316132623431372d633230652d373362342d616163642d656133643761303237393064221308bc808001100b1897dd8bb3f88fbafa182810221708bd808001100b1897dd8bb3f88fbafa18280130023801');
INSERT INTO public.outbox VALUES (1, 2097215, 2097214, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361213617474726962757465732d75707365727465641a2430316132623431372d633232632d373864632d613365612d383563376537326132303663221308be808001100b18eae8cac4f88fbafa182810221708bf808001100b18eae8cac4f88fbafa18280130023801');
INSERT INTO public.outbox VALUES (1, 2097217, 2097217, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361213617474726962757465732d75707365727465641a2430316132623431372d633232632d373864632d613365612d383563376537326132303663221308c1808001100b18c5f3cddef88fbafa182810');
INSERT INTO public.queue VALUES ('namespace-replication', 1);
INSERT INTO public.queue VALUES ('namespace-replication-dead-letters', 1);
INSERT INTO public.queue VALUES ('3_west_east_4f5c596b', 1);
INSERT INTO public.queue_ack VALUES ('namespace-replication', 'west', 1);
INSERT INTO public.queue_message VALUES ('namespace-replication-dead-letters', 1, '\x080110041a8f010801122438386634336538302d333161382d343537362d383066642d3535336164616666663633391a3d0a05636c61736810012a0c0a047465616d120473686f70322438386634336538302d333161382d343537362d383066642d353533616461666666363339220a0a060880b080b30912002a180a047765737412060a047765737412060a0465617374180138014a0c08d4cdc0d90610bce9eeb203');
INSERT INTO public.queue_message VALUES ('3_west_east_4f5c596b', 1, '\x0a04776573741002180222be030806108280800142ae02122438386634336538302d333161382d343537362d383066642d3535336164616666663633391a0b646561642d6c6574746572222430316132623431372d623363332d373463642d623430612d3032636137373737376637362a040802100132cc01080112c7010a95010801120c08d5cdc0d9061082d3b7c70318012001327f0a070a054f726465722a0f0a0b646561642d6c657474657210014a020878722430316132623431372d623363332d373463642d623430612d30326361373737373766373682012430316132623431372d623363332d373463642d623430612d303263613737373737663736900101aa0100e2010b646561642d6c65747465720a2d0802120c08d5cdc0d9061082d3b7c7031805200152170a0f0a0b646561642d6c657474657210011202087818014a0c08d5cdc0d90610a89ec7c7038a01750a2438386634336538302d333161382d343537362d383066642d353533616461666666363339120b646561642d6c65747465721a2430316132623431372d623363332d373463642d623430612d3032636137373737376637362001280130013803788280800182010c08d5cdc0d90610a89ec7c7032a70496e76616c6964417267756d656e743a206e616d65737061636520636c61736820776974682069642038386634336538302d333161382d343537362d383066642d35353361646166666636333920636f6c6c696465732077697468206f6e652074686174206578697374732068657265320c08d5cdc0d90610a3a4bad8033801420e08031204776573741a0465617374');
INSERT INTO public.run VALUES (1, '01a2b417-a2ed-750e-9285-6e430bd08d1d', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'started-twice', 1, '\x0801180328c901300138d2bcbaceda8fbafa1862300802100228013080e0ba84bf0338d2bcbaceda8fbafa1848d2bcbaceda8fbafa18520d737461727465642d74776963656801a00101da015412520a2430316132623431372d613265642d373530652d393238352d366534333062643038643164122466353065393238352d366534332d346264302d386431642d386661323966626638313037220408021002', '\x0a070a054f72646572120d737461727465642d747769636528d2bcbaceda8fbafa1830d2bcbaceda8fbafa185080e0ba84bf036a0a73746172742d656173747a2430316132623431372d613265642d373530652d393238352d36653433306264303864316482012430316132623431372d613265642d373530652d393238352d366534333062643038643164980101');
INSERT INTO public.run VALUES (1, '01a2b417-9bf2-78c8-a416-cf392a3f2e17', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'diverged', 6, '\x08011808200328d303300538f586ccf1dc8fbafa18622b0802100628013080e0ba84bf0338d1f8c6b8da8fbafa1848d1f8c6b8da8fbafa18520864697665726765646801980102a00101b2012a0a2430316132623431372d396266322d373863382d613431362d63663339326133663265313710051801da01da0112580a2430316132623431372d396266322d373863382d613431362d636633393261336632653137122461633632373333632d633133312d343133372d396465352d323738363366636361346538220408041001220408071002127e0a2430316132623431372d396266322d373863382d613431362d636633393261336632653137122461323538623531332d376264642d343764662d393366622d3561346661633335613831631a2a0a2461633632373333632d633133312d343133372d396465352d32373836336663636134653810011805220408061001', '\x0a070a054f726465721208646976657267656428b1ecbffad38fbafa1830b1ecbffad38fbafa185080e0ba84bf037a2430316132623431372d396266322d373863382d613431362d63663339326133663265313782012430316132623431372d396266322d373863382d613431362d636633393261336632653137980101');
INSERT INTO public.run VALUES (1, '01a2b417-9ce3-71bd-b0e9-f11daff42a7d', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'started-twice', 2, '\x08051001180428d402300238d5ff8ff8dc8fbafa1840d5ff8ff8dc8fbafa18480350036801a00101da015412520a2430316132623431372d396365332d373162642d623065392d663131646166663432613764122437346338656339322d346463322d346333392d383839322d663835633130303661623733220408031001', '\x0a070a054f72646572120d737461727465642d747769636528c1ceaaedd48fbafa1830c1ceaaedd48fbafa185080e0ba84bf037a2430316132623431372d396365332d373162642d623065392d66313164616666343261376482012430316132623431372d396365332d373162642d623065392d663131646166663432613764980101');
INSERT INTO public.run VALUES (2, '01a2b417-b47a-778c-9e8f-7b14b616d87d', 'df033545-8ffd-4c42-bdec-90c7f185cf0f', 'standby', 4, '\x080118062003288e03300438caf5c6e9eb8fbafa186801a00101da015412520a2430316132623431372d623437612d373738632d396538662d376231346236313664383764122465373863646538662d376231342d343631362d393837642d633362613463313533323536220408051002', '\x0a070a054f7264657212077374616e64627928a8c09fadeb8fbafa1830a8c09fadeb8fbafa185080e0ba84bf036a0a73746172742d656173747a2430316132623431372d623437612d373738632d396538662d37623134623631366438376482012430316132623431372d623437612d373738632d396538662d376231346236313664383764980101');
INSERT INTO public.run VALUES (2, '01a2b417-b53a-76fc-a833-4d0dacb31842', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'completed', 7, '\x0802180e200928a708300638b0c688fcec8fbafa1840b0c688fcec8fbafa18480d500a68018201520a260a0470616964121e0a160a08656e636f64696e67120a6a736f6e2f706c61696e1204747275650a280a046e6f746512200a160a08656e636f64696e67120a6a736f6e2f706c61696e1206226769667422a00101da015412520a2430316132623431372d623533612d373666632d613833332d346430646163623331383432122433613238643730652d663662652d343132362d383239372d3630653432613233336166332204080d100b', '\x0a070a054f726465721209636f6d706c657465641a230a210a160a08656e636f64696e67120a6a736f6e2f706c61696e1207226f726465722222290a270a057472616365121e0a160a08656e636f64696e67120a6a736f6e2f706c61696e12042274312228e7dac888ec8fbafa1830e7dac888ec8fbafa185080e0ba84bf037a2430316132623431372d623533612d373666632d613833332d34643064616362333138343282012430316132623431372d623533612d373666632d613833332d346430646163623331383432980101c201260a240a160a08656e636f64696e67120a6a736f6e2f706c61696e120a22416e206f7264657222ca01020802');
INSERT INTO public.run VALUES (1, '01a2b417-b653-77a7-aabe-94272c6c82b8', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'failed', 3, '\x08031806200328bc02300338b8f8adbfed8fbafa1840b8f8adbfed8fbafa18480550046801a00101da015412520a2430316132623431372d623635332d373761372d616162652d393432373263366338326238122465616562346330322d643963312d343736662d386465382d31386334653631323434323922040805100b', '\x0a070a054f7264657212066661696c656428d79ec58eed8fbafa1830d79ec58eed8fbafa185080e0ba84bf037a2430316132623431372d623635332d373761372d616162652d39343237326336633832623882012430316132623431372d623635332d373761372d616162652d393432373263366338326238980101');
INSERT INTO public.run VALUES (1, '01a2b417-b7e3-71f8-871a-8c916205351f', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'timed-out', 2, '\x0807180428d501300238bad2c6b1f28fbafa1840bad2c6b1f28fbafa18480350036801a00101da015412520a2430316132623431372d623765332d373166382d383731612d386339313632303533353166122439333731373763312d663431622d343932612d383162312d37303761356239613163383022040803100b', '\x0a070a054f72646572120974696d65642d6f757428cf89a2cdee8fbafa1830cf89a2cdee8fbafa18488094ebdc03508094ebdc037a2430316132623431372d623765332d373166382d383731612d38633931363230353335316682012430316132623431372d623765332d373166382d383731612d386339313632303533353166980101');
INSERT INTO public.run VALUES (1, '01a2b417-b6d2-75a6-b65d-c713f4f0d033', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'canceled', 4, '\x08041807200428cc02300438cca2dcffed8fbafa1840cca2dcffed8fbafa184806500568017a00a00101da015412520a2430316132623431372d623664322d373561362d623635642d633731336634663064303333122436376337303831302d376466342d343236332d623938312d65353138323365306431623422040806100b', '\x0a070a054f72646572120863616e63656c656428ac8d8acbed8fbafa1830ac8d8acbed8fbafa185080e0ba84bf037a2430316132623431372d623664322d373561362d623635642d63373133663466306430333382012430316132623431372d623664322d373561362d623635642d633731336634663064303333980101');
INSERT INTO public.run VALUES (1, '01a2b417-b796-7149-bdda-1f64bca90721', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'terminated', 2, '\x0805180428ef01300238cadda5c6ee8fbafa1840cadda5c6ee8fbafa18480350036801a00101da015412520a2430316132623431372d623739362d373134392d626464612d316636346263613930373231122461643632613836622d386231642d346331342d616162362d33633239373164646266306422040803100b', '\x0a070a054f72646572120a7465726d696e6174656428c59fcaa8ee8fbafa1830c59fcaa8ee8fbafa185080e0ba84bf037a2430316132623431372d623739362d373134392d626464612d31663634626361393037323182012430316132623431372d623739362d373134392d626464612d316636346263613930373231980101');
INSERT INTO public.run VALUES (1, '01a2b417-b8dd-7d0a-a2c2-340ddc3f8c34', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'task-waiting', 2, '\x08011804288e02300238e8becddcef8fbafa18622f080b100228013080e0ba84bf0338d7e1bcc4ef8fbafa1848d7e1bcc4ef8fbafa18520c7461736b2d77616974696e676801980101a00101da015412520a2430316132623431372d623864642d376430612d613263322d333430646463336638633334122436383961333366362d623531622d343737632d383133652d65663135343037363932623322040803100b', '\x0a070a054f72646572120c7461736b2d77616974696e6728d7e1bcc4ef8fbafa1830d7e1bcc4ef8fbafa185080e0ba84bf037a2430316132623431372d623864642d376430612d613263322d33343064646333663863333482012430316132623431372d623864642d376430612d613263322d333430646463336638633334980101');
INSERT INTO public.run VALUES (2, '01a2b417-b94d-7a2d-b0ab-c799ef87079f', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'task-failed', 3, '\x0801180528a702300338ac99dccff08fbafa18622e080b100528023080e0ba84bf0338ac99dccff08fbafa1848ac99dccff08fbafa18520b7461736b2d6661696c65646801a00102da015412520a2430316132623431372d623934642d376132642d623061622d633739396566383730373966122431366535326263632d353630332d343633392d613561652d32646566383636313161626322040804100b', '\x0a070a054f72646572120b7461736b2d6661696c65642894b8f7f9ef8fbafa183094b8f7f9ef8fbafa185080e0ba84bf037a2430316132623431372d623934642d376132642d623061622d63373939656638373037396682012430316132623431372d623934642d376132642d623061622d633739396566383730373966980101');
INSERT INTO public.run VALUES (2, 'c6f678bd-fd73-4d5e-98c1-4a157ebea169', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'continued', 2, '\x0801180328e801300238959eb4f3f58fbafa18622c080b100228013080e0ba84bf0338959eb4f3f58fbafa1848959eb4f3f58fbafa185209636f6e74696e7565646801a00101da015412520a2463366636373862642d666437332d346435652d393863312d346131353765626561313639122464383138366435382d373730382d346237632d383231332d34656561633033303434643822040802100b', '\x0a070a054f726465721209636f6e74696e75656428b0d2bbd5f28fbafa1830edffbff1f58fbafa185080e0ba84bf037a2430316132623431372d626239652d373438612d386362302d64323538656162623266326182012463366636373862642d666437332d346435652d393863312d3461313537656265613136398a012430316132623431372d626239652d373438612d386362302d643235386561626232663261980101');
INSERT INTO public.run VALUES (1, '01a2b417-ba3c-74fd-9c61-c8f2c4309e68', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'timer-pending', 3, '\x08011806200328d002300338d6c5a497f18fbafa186801a00101da015412520a2430316132623431372d626133632d373466642d396336312d633866326334333039653638122438393061363366612d386635312d343830342d623334622d35363534633738636534656222040805100b', '\x0a070a054f72646572120d74696d65722d70656e64696e6728e4fb89ecf08fbafa1830e4fb89ecf08fbafa185080e0ba84bf037a2430316132623431372d626133632d373466642d396336312d63386632633433303965363882012430316132623431372d626133632d373466642d396336312d633866326334333039653638980101');
INSERT INTO public.run VALUES (1, '01a2b417-bc58-7d40-9b88-0a4e69ec9404', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'reset', 5, '\x08051808200328ca033005389db6d9c8f38fbafa18409db6d9c8f38fbafa184807500768019201430a41122430316132623431372d626335382d376434302d396238382d3061346536396563393430341804220c08d8cdc0d90610c88eaa860130013a076275696c642d31980101a00101aa01076275696c642d31da015412520a2430316132623431372d626335382d376434302d396238382d306134653639656339343034122462343164363966332d306233322d346638392d623134332d61323336653137393839386222040807100b', '\x0a070a054f726465721205726573657428f1eebbedf28fbafa1830f1eebbedf28fbafa185080e0ba84bf037a2430316132623431372d626335382d376434302d396238382d30613465363965633934303482012430316132623431372d626335382d376434302d396238382d306134653639656339343034980101');
INSERT INTO public.run VALUES (2, '01a2b417-bace-7f7a-963d-b59ca95f3d48', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'cancel-requested', 4, '\x08011807200328fe02300438b1b59084f28fbafa186233080b100628013080e0ba84bf0338b1b59084f28fbafa1848b1b59084f28fbafa18521063616e63656c2d72657175657374656468017a00a00101da015412520a2430316132623431372d626163652d376637612d393633642d623539636139356633643438122434376634633333632d373564642d343738392d396566382d61316566663634343233613422040806100b', '\x0a070a054f72646572121063616e63656c2d72657175657374656428edb8d9b1f18fbafa1830edb8d9b1f18fbafa185080e0ba84bf037a2430316132623431372d626163652d376637612d393633642d62353963613935663364343882012430316132623431372d626163652d376637612d393633642d623539636139356633643438980101');
INSERT INTO public.run VALUES (2, '01a2b417-bb9e-748a-8cb0-d258eabb2f2a', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'continued', 3, '\x08061806200328f702300338b0d2bbd5f28fbafa1840b0d2bbd5f28fbafa18480550045a2463366636373862642d666437332d346435652d393863312d3461313537656265613136396801a00101da015412520a2430316132623431372d626239652d373438612d386362302d643235386561626232663261122463623831616236642d326230382d343666342d393666362d35646335376233343031313322040805100b', '\x0a070a054f726465721209636f6e74696e75656428edebd494f28fbafa1830edebd494f28fbafa185080e0ba84bf037a2430316132623431372d626239652d373438612d386362302d64323538656162623266326182012430316132623431372d626239652d373438612d386362302d643235386561626232663261980101');
INSERT INTO public.run VALUES (2, '01a2b417-bd3d-7c30-9bc1-f172bdfff969', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'parent', 5, '\x0801180a200328950630053897c2b5c8f48fbafa186229080b100828013080e0ba84bf0338abe2d3b3f48fbafa1848abe2d3b3f48fbafa185206706172656e746801a00101da015412520a2430316132623431372d626433642d376333302d396263312d663137326264666666393639122430636665306461612d666232642d343365632d393237392d30396132373333303835313922040809100b', '\x0a070a054f726465721206706172656e7428ad93d5daf38fbafa1830ad93d5daf38fbafa185080e0ba84bf037a2430316132623431372d626433642d376333302d396263312d66313732626466666639363982012430316132623431372d626433642d376333302d396263312d663137326264666666393639980101');
INSERT INTO public.run VALUES (2, '01a2b417-bdca-711e-8504-7b95f5048bbf', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'orphan', 2, '\x0801180328c902300238d9d5a3c6f48fbafa186229080b100228013080e0ba84bf0338d9d5a3c6f48fbafa1848d9d5a3c6f48fbafa1852066f727068616e6801a00101da015412520a2430316132623431372d626463612d373131652d383530342d376239356635303438626266122466383364343833642d626135612d343434302d393039632d33323130656230393533323022040802100b', '\x0a070a054f7264657212066f727068616e28e8ecf99df48fbafa1830e8ecf99df48fbafa185080e0ba84bf035a90010a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361206706172656e741a2430316132623431372d626433642d376333302d396263312d66313732626466666639363922066f72646572732806300b3a2e0a06706172656e74122430316132623431372d626433642d376333302d396263312d663137326264666666393639622e0a06706172656e74122430316132623431372d626433642d376333302d396263312d6631373262646666663936397a2430316132623431372d626463612d373131652d383530342d37623935663530343862626682012430316132623431372d626463612d373131652d383530342d376239356635303438626266980101');
INSERT INTO public.run VALUES (1, '01a2b417-bd17-7701-a2d2-17e5a74122aa', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'reset', 2, '\x08011807288504300338fe91cac8f38fbafa186228080b100628013080e0ba84bf0338fe91cac8f38fbafa1848fe91cac8f38fbafa18520572657365746801980101a00101da015412520a2430316132623431372d626431372d373730312d613264322d313765356137343132326161122461373635313431652d616165302d343733372d626232342d64333563623464626261353622040806100b', '\x0a070a054f726465721205726573657428fe91cac8f38fbafa1830fe91cac8f38fbafa185080e0ba84bf037a2430316132623431372d626335382d376434302d396238382d30613465363965633934303482012430316132623431372d626335382d376434302d396238382d306134653639656339343034980101');
INSERT INTO public.run VALUES (2, '01a2b417-bde0-7d9b-a191-13c02ed87b09', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'child', 2, '\x0801180328c602300238bfbad2cff48fbafa186228080b100228013080e0ba84bf0338bfbad2cff48fbafa1848bfbad2cff48fbafa1852056368696c646801a00101da015412520a2430316132623431372d626465302d376439622d613139312d313363303265643837623039122430353064653137312d323239632d343838372d616238392d62636162643664343165366422040802100b', '\x0a070a054f7264657212056368696c642894d297a8f48fbafa183094d297a8f48fbafa185080e0ba84bf035a90010a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361206706172656e741a2430316132623431372d626433642d376333302d396263312d66313732626466666639363922066f72646572732805300b3a2e0a06706172656e74122430316132623431372d626433642d376333302d396263312d663137326264666666393639622e0a06706172656e74122430316132623431372d626433642d376333302d396263312d6631373262646666663936397a2430316132623431372d626465302d376439622d613139312d31336330326564383762303982012430316132623431372d626465302d376439622d613139312d313363303265643837623039980101');
INSERT INTO public.run VALUES (2, '01a2b417-beff-70d9-b545-ac209eaabeea', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'activity-waiting', 3, '\x08011806200328b8033003389885c9f0f58fbafa186801a00101da015412520a2430316132623431372d626566662d373064392d623534352d616332303965616162656561122432333436336135372d373563322d346232662d623638642d63646366396361666666346222040805100b', '\x0a070a054f72646572121061637469766974792d77616974696e6728f3d884b1f58fbafa1830f3d884b1f58fbafa185080e0ba84bf037a2430316132623431372d626566662d373064392d623534352d61633230396561616265656182012430316132623431372d626566662d373064392d623534352d616332303965616162656561980101');
INSERT INTO public.run VALUES (2, '01a2b417-c0a6-77ea-a3c4-f7590691c4a0', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'activity-canceling', 7, '\x0801180b200828bd05300638ccdab7e6f78fbafa186801980101a00101da015412520a2430316132623431372d633061362d373765612d613363342d663735393036393163346130122464383335653835612d666232352d343734392d613366382d3932373361623362356230332204080a100b', '\x0a070a054f72646572121261637469766974792d63616e63656c696e6728d28fe6faf68fbafa1830d28fe6faf68fbafa185080e0ba84bf037a2430316132623431372d633061362d373765612d613363342d66373539303639316334613082012430316132623431372d633061362d373765612d613363342d663735393036393163346130980101');
INSERT INTO public.run VALUES (1, '01a2b417-c1b4-787e-ae67-1849990961e9', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'attributes-closed', 3, '\x08021806200328c603300338918bcc9af88fbafa1840918bcc9af88fbafa184805500468018a01730a320a06416d6f756e7412280a160a08656e636f64696e67120a6a736f6e2f706c61696e0a0b0a04747970651203496e741201370a3d0a0a437573746f6d65724964122f0a160a08656e636f64696e67120a6a736f6e2f706c61696e0a0f0a047479706512074b6579776f7264120422633122a00101da015412520a2430316132623431372d633162342d373837652d616536372d313834393939303936316539122464623631333233652d643130372d343666652d613861312d33663461623336663533323222040805100b', '\x0a070a054f726465721211617474726962757465732d636c6f73656428f1b4c9fbf78fbafa1830f1b4c9fbf78fbafa185080e0ba84bf037a2430316132623431372d633162342d373837652d616536372d31383439393930393631653982012430316132623431372d633162342d373837652d616536372d313834393939303936316539980101');
INSERT INTO public.run VALUES (1, '01a2b417-c20e-73b4-aacd-ea3d7a02790d', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'attributes-open', 1, '\x0801180328ac02300138c1e6e3a6f88fbafa186232080b100228013080e0ba84bf0338c1e6e3a6f88fbafa1848c1e6e3a6f88fbafa18520f617474726962757465732d6f70656e68018a015a0a2a0a06416d6f756e7412200a160a08656e636f64696e67120a6a736f6e2f706c61696e1206226d616e79220a2c0a0a437573746f6d65724964121e0a160a08656e636f64696e67120a6a736f6e2f706c61696e120422633122a00101da015412520a2430316132623431372d633230652d373362342d616163642d656133643761303237393064122439653032333663352d343838652d343835392d383733342d31303361663439353762313122040802100b', '\x0a070a054f72646572120f617474726962757465732d6f70656e28c1e6e3a6f88fbafa1830c1e6e3a6f88fbafa185080e0ba84bf037a2430316132623431372d633230652d373362342d616163642d65613364376130323739306482012430316132623431372d633230652d373362342d616163642d656133643761303237393064980101');
INSERT INTO public.run VALUES (2, '01a2b417-bfdd-7d23-b55d-997ed985f01e', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'activity-running', 5, '\x08011806200328b9033003389cdb97c6f68fbafa186801a00101da015412520a2430316132623431372d626664642d376432332d623535642d393937656439383566303165122439396363393130632d656336342d346662312d393663662d65393734646564666235666322040805100b', '\x0a070a054f72646572121061637469766974792d72756e6e696e6728b4dd989bf68fbafa1830b4dd989bf68fbafa185080e0ba84bf037a2430316132623431372d626664642d376432332d623535642d39393765643938356630316582012430316132623431372d626664642d376432332d623535642d393937656439383566303165980101');
INSERT INTO public.run VALUES (1, '01a2b417-c22c-78dc-a3ea-85c7e72a206c', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'attributes-upserted', 3, '\x080118062003288e04300338eef2ead8f88fbafa1868018a01730a320a06416d6f756e7412280a0b0a04747970651203496e740a160a08656e636f64696e67120a6a736f6e2f706c61696e1201390a3d0a0a437573746f6d65724964122f0a160a08656e636f64696e67120a6a736f6e2f706c61696e0a0f0a047479706512074b6579776f7264120422633222a00101da015412520a2430316132623431372d633232632d373864632d613365612d383563376537326132303663122439663037393264312d336339382d346537652d613739352d63633665653731303832326122040805100b', '\x0a070a054f726465721213617474726962757465732d757073657274656428d38884b5f88fbafa1830d38884b5f88fbafa185080e0ba84bf037a2430316132623431372d633232632d373864632d613365612d38356337653732613230366382012430316132623431372d633232632d373864632d613365612d383563376537326132303663980101');
INSERT INTO public.run_item VALUES (1, '01a2b417-9bf2-78c8-a416-cf392a3f2e17', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'diverged', 6, 'east', '\x');
INSERT INTO public.run_item VALUES (1, '01a2b417-9bf2-78c8-a416-cf392a3f2e17', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'diverged', 6, 'west', '\x');
INSERT INTO public.run_item VALUES (2, '01a2b417-b47a-778c-9e8f-7b14b616d87d', 'df033545-8ffd-4c42-bdec-90c7f185cf0f', 'standby', 1, '5', '\x08021005180422066368617267652a080a0643686172676532077374616e6462793a220a200a160a08656e636f64696e67120a6a736f6e2f706c61696e120622636172642248f79acfd7eb8fbafa1850f79acfd7eb8fbafa1860caf5c6e9eb8fbafa186a2465323930333661632d346438662d343832322d616636652d3333353536366164376531657206776f726b6572780190018080c097e4bfc48123b201110a0208011100000000000000401a020864fa01021801');
INSERT INTO public.run_item VALUES (1, '01a2b417-b8dd-7d0a-a2c2-340ddc3f8c34', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'task-waiting', 6, 'first', '\x');
INSERT INTO public.run_item VALUES (1, '01a2b417-ba3c-74fd-9c61-c8f2c4309e68', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'timer-pending', 2, 't', '\x080b120174180520d6c5e4aed5cffefb3b');
INSERT INTO public.run_item VALUES (1, '01a2b417-bc58-7d40-9b88-0a4e69ec9404', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'reset', 6, 'reapplied', '\x');
INSERT INTO public.run_item VALUES (1, '01a2b417-bd17-7701-a2d2-17e5a74122aa', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'reset', 6, 'reapplied', '\x');
INSERT INTO public.run_item VALUES (2, '01a2b417-bd3d-7c30-9bc1-f172bdfff969', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'parent', 3, '6', '\x080b1006180420072a066f7264657273322466633633376566342d386535312d343230632d386333612d3539393136373766376333363a066f727068616e422430316132623431372d626463612d373131652d383530342d3762393566353034386262664a070a054f72646572522930316132623431372d626433642d376333302d396263312d6631373262646666663936392d362d31315801');
INSERT INTO public.run_item VALUES (2, '01a2b417-bd3d-7c30-9bc1-f172bdfff969', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'parent', 3, '5', '\x080b1005180420092a066f7264657273322466633633376566342d386535312d343230632d386333612d3539393136373766376333363a056368696c64422430316132623431372d626465302d376439622d613139312d3133633032656438376230394a070a054f72646572522930316132623431372d626433642d376333302d396263312d6631373262646666663936392d352d31315801');
INSERT INTO public.run_item VALUES (2, '01a2b417-beff-70d9-b545-ac209eaabeea', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'activity-waiting', 1, '5', '\x080b1005180422066368617267652a080a06436861726765321061637469766974792d77616974696e673a220a200a160a08656e636f64696e67120a6a736f6e2f706c61696e1206226361726422489885c9f0f58fbafa18509885c9f0f58fbafa18780190018080c097e4bfc48123b201110a0208011100000000000000401a020864fa0100');
INSERT INTO public.run_item VALUES (2, '01a2b417-bfdd-7d23-b55d-997ed985f01e', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'activity-running', 1, '5', '\x080b1005180422066368617267652a080a06436861726765321061637469766974792d72756e6e696e673a220a200a160a08656e636f64696e67120a6a736f6e2f706c61696e1206226361726422489cdb97c6f68fbafa18509cdb97c6f68fbafa18608bbee6d8f68fbafa18780190018080c097e4bfc4812398018080c097e4bfc48123a001b79de4e7f68fbafa18aa011e0a1c0a160a08656e636f64696e67120a6a736f6e2f706c61696e12023430b201110a0208011100000000000000401a020864fa01021801');
INSERT INTO public.run_item VALUES (2, '01a2b417-c0a6-77ea-a3c4-f7590691c4a0', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'activity-canceling', 6, 'cancel', '\x');
INSERT INTO public.run_item VALUES (2, '01a2b417-c0a6-77ea-a3c4-f7590691c4a0', 'fc637ef4-8e51-420c-8c3a-5991677f7c36', 'activity-canceling', 1, '5', '\x080b1005180422066368617267652a080a06436861726765321261637469766974792d63616e63656c696e673a220a200a160a08656e636f64696e67120a6a736f6e2f706c61696e120622636172642248d587daa9f78fbafa1850d587daa9f78fbafa1860e3f3c7c0f78fbafa18780190018080c097e4bfc48123b201110a0208011100000000000000401a020864d8010afa01021801');
INSERT INTO public.schema_version VALUES (1, '0001_shards_and_runs', '5a990bdc38588436');
INSERT INTO public.schema_version VALUES (2, '0002_history', '40ad60acf64b97ca');
INSERT INTO public.schema_version VALUES (3, '0003_task_queues', 'cea839489bd1c68c');
INSERT INTO public.schema_version VALUES (4, '0004_directory', 'fc9b419026894995');
INSERT INTO public.schema_version VALUES (5, '0005_visibility', 'd0f2efed46d7445c');
INSERT INTO public.schema_version VALUES (6, '0006_commit_batch', 'de7d24ca33ede4ed');
INSERT INTO public.shard VALUES (1, 2, '812717bd-42ab-425d-8bb3-802547edacd5', '\x08a180800110c180800118c180800120c18080013a0d0a06776573742f3110c2808001', 1798317776358765756);
INSERT INTO public.shard VALUES (2, 2, '812717bd-42ab-425d-8bb3-802547edacd5', '\x089580800110be80800118be80800120be8080013a0d0a06776573742f3210bf808001', 1798317776359008059);
INSERT INTO public.task_queue VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', 'diverged', 1, 1, 16777216);
INSERT INTO public.task_queue VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', 'started-twice', 1, 1, 16777216);
INSERT INTO public.task_queue VALUES ('df033545-8ffd-4c42-bdec-90c7f185cf0f', 'standby', 1, 1, 16777217);
INSERT INTO public.task_queue VALUES ('df033545-8ffd-4c42-bdec-90c7f185cf0f', 'standby', 2, 1, 16777217);
INSERT INTO public.timer VALUES (1, 1798317895932597169, 1048578, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120864697665726765641a2430316132623431372d396266322d373863382d613431362d636633393261336632653137222208828040100118f5fbfaacd48fbafa1820b1a7a9a29393bafa18280b300238014002');
INSERT INTO public.timer VALUES (2, 1798317902182251626, 2097155, '\x0a2464663033333534352d386666642d346334322d626465632d39306337663138356366306612077374616e6462791a2430316132623431372d623437612d373738632d396538662d37623134623631366438376422230883808001100218e38685c2eb8fbafa1820eaf8b1c6aa93bafa18280b300238014002');
INSERT INTO public.timer VALUES (2, 4321197782265346762, 2097159, '\x0a2464663033333534352d386666642d346334322d626465632d39306337663138356366306612077374616e6462791a2430316132623431372d623437612d373738632d396538662d3762313462363136643837642223088780800110021897e7d5e9eb8fbafa1820caf58681d0cffefb3b2809300538014002');
INSERT INTO public.timer VALUES (2, 1798317902367004624, 2097163, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361209636f6d706c657465641a2430316132623431372d623533612d373666632d613833332d3464306461636233313834322223088b808001100b18bfa598a2ec8fbafa1820d0afbe9eab93bafa18280b300238014002');
INSERT INTO public.timer VALUES (2, 4321197782444523011, 2097165, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361209636f6d706c657465641a2430316132623431372d623533612d373666632d613833332d3464306461636233313834322223088d808001100b189ca3ecc8ec8fbafa182083fcbed6d0cffefb3b2809300538014002');
INSERT INTO public.timer VALUES (2, 1798317902521922557, 2097167, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361209636f6d706c657465641a2430316132623431372d623533612d373666632d613833332d3464306461636233313834322223088f808001100b1888c7d68aed8fbafa1820fde7ade8ab93bafa18280b300838014002');
INSERT INTO public.timer VALUES (2, 4321197782572606256, 2097170, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361209636f6d706c657465641a2430316132623431372d623533612d373666632d613833332d346430646163623331383432221d0892808001100b18d588c599ed8fbafa1820b0c6c893d1cffefb3b280f');
INSERT INTO public.timer VALUES (1, 1798317902693575174, 2097162, '\x0a2466633633376566342d386535312d343230632d386333612d35393931363737663763333612066661696c65641a2430316132623431372d623635332d373761372d616162652d3934323732633663383262382223088a808001100b18b0b2abbaed8fbafa182086d49abaac93bafa18280b300238014002');
INSERT INTO public.timer VALUES (1, 4321197782713728056, 2097165, '\x0a2466633633376566342d386535312d343230632d386333612d35393931363737663763333612066661696c65641a2430316132623431372d623635332d373761372d616162652d393432373263366338326238221d088d808001100b18e09da6c8ed8fbafa1820b8f8edd6d1cffefb3b280f');
INSERT INTO public.timer VALUES (1, 1798317902809407628, 2097168, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120863616e63656c65641a2430316132623431372d623664322d373561362d623635642d63373133663466306430333322230890808001100b18b9d180f9ed8fbafa18208cc1b8f1ac93bafa18280b300238014002');
INSERT INTO public.timer VALUES (1, 4321197782848704844, 2097171, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120863616e63656c65641a2430316132623431372d623664322d373561362d623635642d633731336634663064303333221d0893808001100b18d1bada98ee8fbafa1820cca29c97d2cffefb3b280f');
INSERT INTO public.timer VALUES (1, 4321197782996709066, 2097179, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120a7465726d696e617465641a2430316132623431372d623739362d373134392d626464612d316636346263613930373231221d089b808001100b18c0d5bafdee8fbafa1820cadde5ddd2cffefb3b280f');
INSERT INTO public.timer VALUES (1, 4321197783153998969, 2097184, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120764656c657465641a2430316132623431372d623832332d373862612d386633662d306362373465336665343237221d08a0808001100b18bcde8fbeef8fbafa1820f9f8e5a8d3cffefb3b280f');
INSERT INTO public.timer VALUES (2, 1798317903426894691, 2097173, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120b7461736b2d6661696c65641a2430316132623431372d623934642d376132642d623061622d63373939656638373037396622230895808001100b188081b9a7f08fbafa1820e3f6f097af93bafa18280b300238014002');
INSERT INTO public.timer VALUES (1, 1798317903665582574, 2097190, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120d74696d65722d70656e64696e671a2430316132623431372d626133632d373466642d396336312d633866326334333039653638222308a6808001100b18b4f09395f18fbafa1820eea3d989b093bafa18280b300238014002');
INSERT INTO public.timer VALUES (1, 4321197783703429846, 2097191, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120d74696d65722d70656e64696e671a2430316132623431372d626133632d373466642d396336312d633866326334333039653638221f08a7808001100b188dc3bba8f18fbafa1820d6c5e4aed5cffefb3b28083005');
INSERT INTO public.timer VALUES (2, 1798317903824464266, 2097177, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336121063616e63656c2d7265717565737465641a2430316132623431372d626163652d376637612d393633642d62353963613935663364343822230899808001100b18baeafeddf18fbafa18208ad3bad5b093bafa18280b300238014002');
INSERT INTO public.timer VALUES (1, 4321197784026949946, 2097194, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120974696d65642d6f75741a2430316132623431372d623765332d373166382d383731612d386339313632303533353166221d08aa808001100b18b5c2b5b8f28fbafa1820bad286c9d6cffefb3b280f');
INSERT INTO public.timer VALUES (2, 1798317904021954606, 2097181, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361209636f6e74696e7565641a2430316132623431372d626239652d373438612d386362302d6432353865616262326632612223089d808001100b18c8d1a3cef28fbafa1820aec0d0b3b193bafa18280b300238014002');
INSERT INTO public.timer VALUES (2, 4321197784102267184, 2097184, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361209636f6e74696e7565641a2430316132623431372d626239652d373438612d386362302d643235386561626232663261221d08a0808001100b1884b6f8eaf28fbafa1820b0d2fbecd6cffefb3b280f');
INSERT INTO public.timer VALUES (1, 1798317904234797282, 2097197, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120572657365741a2430316132623431372d626335382d376434302d396238382d306134653639656339343034222308ad808001100b18c696de9cf38fbafa1820e2b18f99b293bafa18280b300238014002');
INSERT INTO public.timer VALUES (1, 4321197784343927581, 2097201, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120572657365741a2430316132623431372d626335382d376434302d396238382d306134653639656339343034221d08b1808001100b1898a9c3d7f38fbafa18209db699e0d7cffefb3b280f');
INSERT INTO public.timer VALUES (1, 1798317904234797282, 2097204, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336120572657365741a2430316132623431372d626431372d373730312d613264322d313765356137343132326161222308b4808001100b18dab59694f48fbafa1820e2b18f99b293bafa18280b300238014002');
INSERT INTO public.timer VALUES (2, 1798317904446584713, 2097189, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361206706172656e741a2430316132623431372d626433642d376333302d396263312d663137326264666666393639222308a5808001100b1891cddd94f48fbafa182089ef8dfeb293bafa18280b300238014002');
INSERT INTO public.timer VALUES (2, 1798317904904027718, 2097199, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336121061637469766974792d77616974696e671a2430316132623431372d626566662d373064392d623534352d616332303965616162656561222308af808001100b18e8f5e5d9f58fbafa1820c6fc9dd8b493bafa18280b300238014002');
INSERT INTO public.timer VALUES (2, 1798317905100151811, 2097204, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336121061637469766974792d72756e6e696e671a2430316132623431372d626664642d376432332d623535642d393937656439383566303165222308b4808001100b18bcb4a6bdf68fbafa182083b8e0b5b593bafa18280b300238014002');
INSERT INTO public.timer VALUES (2, 4321197785183002379, 2097206, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336121061637469766974792d72756e6e696e671a2430316132623431372d626664642d376432332d623535642d393937656439383566303165222308b6808001100b18a48fd0ddf68fbafa18208bbea6f0dacffefb3b2809300538014002');
INSERT INTO public.timer VALUES (2, 1798317905303644756, 2097209, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336121261637469766974792d63616e63656c696e671a2430316132623431372d633061362d373765612d613363342d663735393036393163346130222308b9808001100b189bf8ae9ef78fbafa1820d4d4e496b693bafa18280b300238014002');
INSERT INTO public.timer VALUES (2, 4321197785183002379, 2097211, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336121061637469766974792d72756e6e696e671a2430316132623431372d626664642d376432332d623535642d393937656439383566303165222308bb808001100b18dde6e0c2f78fbafa18208bbea6f0dacffefb3b2809300538014002');
INSERT INTO public.timer VALUES (2, 4321197785400605155, 2097212, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336121261637469766974792d63616e63656c696e671a2430316132623431372d633061362d373765612d613363342d663735393036393163346130222308bc808001100b18cfd885ccf78fbafa1820e3f387d8dbcffefb3b2809300538014002');
INSERT INTO public.timer VALUES (2, 1798317905460519271, 2097214, '\x0a2466633633376566342d386535312d343230632d386333612d353939313637376637633336121261637469766974792d63616e63656c696e671a2430316132623431372d633061362d373765612d613363342d663735393036393163346130222308be808001100b189f87daf1f78fbafa1820e7c2cbe1b693bafa18280b300738014002');
INSERT INTO public.timer VALUES (1, 1798317905560420806, 2097208, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361211617474726962757465732d636c6f7365641a2430316132623431372d633162342d373837652d616536372d313834393939303936316539222308b8808001100b1899a8eb99f88fbafa1820c6839d91b793bafa18280b300238014002');
INSERT INTO public.timer VALUES (1, 4321197785589417361, 2097211, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361211617474726962757465732d636c6f7365641a2430316132623431372d633162342d373837652d616536372d313834393939303936316539221d08bb808001100b189ac999a0f88fbafa1820918b8cb2dccffefb3b280f');
INSERT INTO public.timer VALUES (1, 1798317905680101382, 2097216, '\x0a2466633633376566342d386535312d343230632d386333612d3539393136373766376333361213617474726962757465732d75707365727465641a2430316132623431372d633232632d373864632d613365612d383563376537326132303663222308c0808001100b188be4d6d1f88fbafa182086e0a5cab793bafa18280b300238014002');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-9bf2-78c8-a416-cf392a3f2e17', 1048576, 'diverged', 'Order', 'diverged', 1, 1798317775858431537, 1798317775858431537, 9223372036854775807, 0, 0, 0, '', '', 'diverged', '01a2b417-9bf2-78c8-a416-cf392a3f2e17', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-a2ed-750e-9285-6e430bd08d1d', 2097154, 'started-twice', 'Order', 'started-twice', 1, 1798317777645117010, 1798317777645117010, 9223372036854775807, 0, 0, 0, '', '', 'started-twice', '01a2b417-a2ed-750e-9285-6e430bd08d1d', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-9ce3-71bd-b0e9-f11daff42a7d', 2097157, 'started-twice', 'Order', 'started-twice', 1, 1798317776099256129, 1798317776099256129, 9223372036854775807, 0, 0, 0, '', '', 'started-twice', '01a2b417-9ce3-71bd-b0e9-f11daff42a7d', '\x', '\x');
INSERT INTO public.visibility VALUES ('df033545-8ffd-4c42-bdec-90c7f185cf0f', '01a2b417-b47a-778c-9e8f-7b14b616d87d', 2097152, 'standby', 'Order', 'standby', 1, 1798317782138871848, 1798317782138871848, 9223372036854775807, 0, 0, 0, '', '', 'standby', '01a2b417-b47a-778c-9e8f-7b14b616d87d', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-b53a-76fc-a833-4d0dacb31842', 2097168, 'completed', 'Order', 'completed', 2, 1798317782330387815, 1798317782330387815, 1798317782572606256, 13, 1063, 6, '', '', 'completed', '01a2b417-b53a-76fc-a833-4d0dacb31842', '\x0a260a0470616964121e0a160a08656e636f64696e67120a6a736f6e2f706c61696e1204747275650a280a046e6f746512200a160a08656e636f64696e67120a6a736f6e2f706c61696e1206226769667422', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-b653-77a7-aabe-94272c6c82b8', 2097164, 'failed', 'Order', 'failed', 3, 1798317782611349335, 1798317782611349335, 1798317782713728056, 5, 316, 3, '', '', 'failed', '01a2b417-b653-77a7-aabe-94272c6c82b8', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-b6d2-75a6-b65d-c713f4f0d033', 2097170, 'canceled', 'Order', 'canceled', 4, 1798317782738306732, 1798317782738306732, 1798317782848704844, 6, 332, 4, '', '', 'canceled', '01a2b417-b6d2-75a6-b65d-c713f4f0d033', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-b796-7149-bdda-1f64bca90721', 2097178, 'terminated', 'Order', 'terminated', 5, 1798317782934392773, 1798317782934392773, 1798317782996709066, 3, 239, 2, '', '', 'terminated', '01a2b417-b796-7149-bdda-1f64bca90721', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-b8dd-7d0a-a2c2-340ddc3f8c34', 2097185, 'task-waiting', 'Order', 'task-waiting', 1, 1798317783261327575, 1798317783261327575, 9223372036854775807, 0, 0, 0, '', '', 'task-waiting', '01a2b417-b8dd-7d0a-a2c2-340ddc3f8c34', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-b94d-7a2d-b0ab-c799ef87079f', 2097171, 'task-failed', 'Order', 'task-failed', 1, 1798317783373437972, 1798317783373437972, 9223372036854775807, 0, 0, 0, '', '', 'task-failed', '01a2b417-b94d-7a2d-b0ab-c799ef87079f', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-ba3c-74fd-9c61-c8f2c4309e68', 2097188, 'timer-pending', 'Order', 'timer-pending', 1, 1798317783612816868, 1798317783612816868, 9223372036854775807, 0, 0, 0, '', '', 'timer-pending', '01a2b417-ba3c-74fd-9c61-c8f2c4309e68', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-bace-7f7a-963d-b59ca95f3d48', 2097175, 'cancel-requested', 'Order', 'cancel-requested', 1, 1798317783758822509, 1798317783758822509, 9223372036854775807, 0, 0, 0, '', '', 'cancel-requested', '01a2b417-bace-7f7a-963d-b59ca95f3d48', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-b7e3-71f8-871a-8c916205351f', 2097193, 'timed-out', 'Order', 'timed-out', 7, 1798317783011329231, 1798317783011329231, 1798317784026949946, 3, 213, 2, '', '', 'timed-out', '01a2b417-b7e3-71f8-871a-8c916205351f', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-bb9e-748a-8cb0-d258eabb2f2a', 2097183, 'continued', 'Order', 'continued', 6, 1798317783966365165, 1798317783966365165, 1798317784102267184, 5, 375, 3, '', '', 'continued', '01a2b417-bb9e-748a-8cb0-d258eabb2f2a', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', 'c6f678bd-fd73-4d5e-98c1-4a157ebea169', 2097185, 'continued', 'Order', 'continued', 1, 1798317784102267184, 1798317784966365165, 9223372036854775807, 0, 0, 0, '', '', 'continued', 'c6f678bd-fd73-4d5e-98c1-4a157ebea169', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-bc58-7d40-9b88-0a4e69ec9404', 2097200, 'reset', 'Order', 'reset', 5, 1798317784152602481, 1798317784152602481, 1798317784343927581, 7, 458, 5, '', '', 'reset', '01a2b417-bc58-7d40-9b88-0a4e69ec9404', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-bd3d-7c30-9bc1-f172bdfff969', 2097187, 'parent', 'Order', 'parent', 1, 1798317784381606317, 1798317784381606317, 9223372036854775807, 0, 0, 0, '', '', 'parent', '01a2b417-bd3d-7c30-9bc1-f172bdfff969', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-bd17-7701-a2d2-17e5a74122aa', 2097202, 'reset', 'Order', 'reset', 1, 1798317784343677182, 1798317784343677182, 9223372036854775807, 0, 0, 0, '', '', 'reset', '01a2b417-bd17-7701-a2d2-17e5a74122aa', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-bdca-711e-8504-7b95f5048bbf', 2097193, 'orphan', 'Order', 'orphan', 1, 1798317784522716776, 1798317784522716776, 9223372036854775807, 0, 0, 0, 'parent', '01a2b417-bd3d-7c30-9bc1-f172bdfff969', 'parent', '01a2b417-bd3d-7c30-9bc1-f172bdfff969', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-bde0-7d9b-a191-13c02ed87b09', 2097195, 'child', 'Order', 'child', 1, 1798317784544176404, 1798317784544176404, 9223372036854775807, 0, 0, 0, 'parent', '01a2b417-bd3d-7c30-9bc1-f172bdfff969', 'parent', '01a2b417-bd3d-7c30-9bc1-f172bdfff969', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-beff-70d9-b545-ac209eaabeea', 2097197, 'activity-waiting', 'Order', 'activity-waiting', 1, 1798317784831175795, 1798317784831175795, 9223372036854775807, 0, 0, 0, '', '', 'activity-waiting', '01a2b417-beff-70d9-b545-ac209eaabeea', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-bfdd-7d23-b55d-997ed985f01e', 2097202, 'activity-running', 'Order', 'activity-running', 1, 1798317785053802164, 1798317785053802164, 9223372036854775807, 0, 0, 0, '', '', 'activity-running', '01a2b417-bfdd-7d23-b55d-997ed985f01e', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-c0a6-77ea-a3c4-f7590691c4a0', 2097207, 'activity-canceling', 'Order', 'activity-canceling', 1, 1798317785254299602, 1798317785254299602, 9223372036854775807, 0, 0, 0, '', '', 'activity-canceling', '01a2b417-c0a6-77ea-a3c4-f7590691c4a0', '\x', '\x');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-c1b4-787e-ae67-1849990961e9', 2097210, 'attributes-closed', 'Order', 'attributes-closed', 2, 1798317785524361841, 1798317785524361841, 1798317785589417361, 5, 454, 3, '', '', 'attributes-closed', '01a2b417-c1b4-787e-ae67-1849990961e9', '\x', '\x0a320a06416d6f756e7412280a160a08656e636f64696e67120a6a736f6e2f706c61696e0a0b0a04747970651203496e741201370a3d0a0a437573746f6d65724964122f0a160a08656e636f64696e67120a6a736f6e2f706c61696e0a0f0a047479706512074b6579776f7264120422633122');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-c20e-73b4-aacd-ea3d7a02790d', 2097212, 'attributes-open', 'Order', 'attributes-open', 1, 1798317785614971713, 1798317785614971713, 9223372036854775807, 0, 0, 0, '', '', 'attributes-open', '01a2b417-c20e-73b4-aacd-ea3d7a02790d', '\x', '\x0a2a0a06416d6f756e7412200a160a08656e636f64696e67120a6a736f6e2f706c61696e1206226d616e79220a2c0a0a437573746f6d65724964121e0a160a08656e636f64696e67120a6a736f6e2f706c61696e120422633122');
INSERT INTO public.visibility VALUES ('fc637ef4-8e51-420c-8c3a-5991677f7c36', '01a2b417-c22c-78dc-a3ea-85c7e72a206c', 2097217, 'attributes-upserted', 'Order', 'attributes-upserted', 1, 1798317785644860499, 1798317785644860499, 9223372036854775807, 0, 0, 0, '', '', 'attributes-upserted', '01a2b417-c22c-78dc-a3ea-85c7e72a206c', '\x', '\x0a320a06416d6f756e7412280a0b0a04747970651203496e740a160a08656e636f64696e67120a6a736f6e2f706c61696e1201390a3d0a0a437573746f6d65724964122f0a160a08656e636f64696e67120a6a736f6e2f706c61696e0a0f0a047479706512074b6579776f7264120422633222');
ALTER TABLE ONLY public.backlog_task
    ADD CONSTRAINT backlog_task_pkey PRIMARY KEY (namespace_id, name, kind, task_id);
ALTER TABLE ONLY public.cluster
    ADD CONSTRAINT cluster_pkey PRIMARY KEY (name);
ALTER TABLE ONLY public.current_run
    ADD CONSTRAINT current_run_pkey PRIMARY KEY (shard_id, namespace_id, workflow_id);
ALTER TABLE ONLY public.history_branch
    ADD CONSTRAINT history_branch_pkey PRIMARY KEY (shard_id, tree_id, branch_id);
ALTER TABLE ONLY public.history_node
    ADD CONSTRAINT history_node_pkey PRIMARY KEY (shard_id, tree_id, branch_id, node_id);
ALTER TABLE ONLY public.lane_commit
    ADD CONSTRAINT lane_commit_pkey PRIMARY KEY (lane, slot);
ALTER TABLE ONLY public.member
    ADD CONSTRAINT member_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.namespace_counter
    ADD CONSTRAINT namespace_counter_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.namespace
    ADD CONSTRAINT namespace_name_key UNIQUE (name);
ALTER TABLE ONLY public.namespace
    ADD CONSTRAINT namespace_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.outbox
    ADD CONSTRAINT outbox_pkey PRIMARY KEY (shard_id, last_task_id);
ALTER TABLE ONLY public.queue_ack
    ADD CONSTRAINT queue_ack_pkey PRIMARY KEY (queue, consumer);
ALTER TABLE ONLY public.queue_message
    ADD CONSTRAINT queue_message_pkey PRIMARY KEY (queue, id);
ALTER TABLE ONLY public.queue
    ADD CONSTRAINT queue_pkey PRIMARY KEY (name);
ALTER TABLE ONLY public.run_item
    ADD CONSTRAINT run_item_pkey PRIMARY KEY (shard_id, run_id, namespace_id, workflow_id, kind, id);
ALTER TABLE ONLY public.run
    ADD CONSTRAINT run_pkey PRIMARY KEY (shard_id, run_id, namespace_id, workflow_id);
ALTER TABLE ONLY public.schema_version
    ADD CONSTRAINT schema_version_pkey PRIMARY KEY (version);
ALTER TABLE ONLY public.shard
    ADD CONSTRAINT shard_pkey PRIMARY KEY (shard_id);
ALTER TABLE ONLY public.task_queue
    ADD CONSTRAINT task_queue_pkey PRIMARY KEY (namespace_id, name, kind);
ALTER TABLE ONLY public.timer
    ADD CONSTRAINT timer_pkey PRIMARY KEY (shard_id, fire_at, task_id);
ALTER TABLE ONLY public.visibility
    ADD CONSTRAINT visibility_pkey PRIMARY KEY (namespace_id, run_id);
CREATE INDEX visibility_by_close ON public.visibility USING btree (namespace_id, close_key DESC, start_time DESC, run_id);
CREATE INDEX visibility_by_status ON public.visibility USING btree (namespace_id, status, close_key DESC, start_time DESC, run_id);
CREATE INDEX visibility_by_type ON public.visibility USING btree (namespace_id, workflow_type, close_key DESC, start_time DESC, run_id);
CREATE INDEX visibility_by_workflow ON public.visibility USING btree (namespace_id, workflow_id, close_key DESC, start_time DESC, run_id);
