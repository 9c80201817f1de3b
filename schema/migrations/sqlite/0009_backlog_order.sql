-- Orders a backlog for dispatch. Earlier releases ignore the columns and read every row by its id.

ALTER TABLE backlog_task ADD COLUMN priority INTEGER NOT NULL DEFAULT 0;
ALTER TABLE backlog_task ADD COLUMN turn INTEGER NOT NULL DEFAULT 0;

CREATE INDEX backlog_task_by_position ON backlog_task (namespace_id, name, kind, priority, turn, task_id);
