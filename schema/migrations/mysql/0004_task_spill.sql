-- Pages of due tasks that a shard's owner does not keep in memory.

CREATE TABLE IF NOT EXISTS task_spill (
    shard_id BIGINT NOT NULL,
    queue_name VARBINARY(160) NOT NULL,
    last_position BIGINT NOT NULL,
    data LONGBLOB NOT NULL,
    PRIMARY KEY (shard_id, queue_name, last_position)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;
