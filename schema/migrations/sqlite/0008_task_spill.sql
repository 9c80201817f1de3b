-- Pages of due tasks that a shard's owner does not keep in memory.

CREATE TABLE task_spill (
    shard_id INTEGER NOT NULL,
    queue_name TEXT NOT NULL,
    last_position INTEGER NOT NULL,
    data BLOB NOT NULL,
    PRIMARY KEY (shard_id, queue_name, last_position)
);
