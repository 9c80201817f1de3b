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
    DELETE FROM task_spill AS s
        USING unnest(trim_shard, trim_queue, trim_position) AS t (shard_id, queue_name, last_position)
        WHERE s.shard_id = t.shard_id AND s.queue_name = t.queue_name AND s.last_position <= t.last_position;
END
$function$;
