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
