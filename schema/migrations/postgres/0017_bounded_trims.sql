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
