-- Orders a backlog for dispatch. Earlier releases ignore the columns and read every row by its id.
--
-- The step must be repeatable, and MySQL has no ADD COLUMN IF NOT EXISTS.

SET @statement = IF(
    EXISTS (SELECT 1 FROM information_schema.statistics
        WHERE table_schema = database() AND table_name = 'backlog_task' AND index_name = 'backlog_task_by_position'),
    'DO 0',
    'ALTER TABLE backlog_task
        ADD COLUMN priority BIGINT NOT NULL DEFAULT 0,
        ADD COLUMN turn BIGINT NOT NULL DEFAULT 0,
        ADD INDEX backlog_task_by_position (namespace_id, name, kind, priority, turn, task_id)');
PREPARE alter_table FROM @statement;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;
