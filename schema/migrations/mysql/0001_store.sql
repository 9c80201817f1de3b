-- Everything but visibility. MySQL commits each schema statement on its own, so each can be repeated.
--
-- Text is stored as bytes: even the binary collation of utf8mb4 ignores trailing spaces. A key has
-- at most 3,072 bytes, which run_item divides among ids of 1,000 bytes and the server's affixes.

CREATE TABLE IF NOT EXISTS shard (
    shard_id BIGINT NOT NULL,
    range_id BIGINT NOT NULL,
    owner BLOB NOT NULL,
    state LONGBLOB NOT NULL,
    acquired_at BIGINT NOT NULL,
    PRIMARY KEY (shard_id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

-- Run ids begin with the time, so a batch touches few pages.
CREATE TABLE IF NOT EXISTS run (
    shard_id BIGINT NOT NULL,
    run_id VARBINARY(128) NOT NULL,
    namespace_id VARBINARY(128) NOT NULL,
    workflow_id VARBINARY(1280) NOT NULL,
    version BIGINT NOT NULL,
    hot LONGBLOB NOT NULL,
    start LONGBLOB,
    PRIMARY KEY (shard_id, run_id, namespace_id, workflow_id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS run_item (
    shard_id BIGINT NOT NULL,
    run_id VARBINARY(128) NOT NULL,
    namespace_id VARBINARY(128) NOT NULL,
    workflow_id VARBINARY(1280) NOT NULL,
    kind BIGINT NOT NULL,
    id VARBINARY(1500) NOT NULL,
    value LONGBLOB NOT NULL,
    PRIMARY KEY (shard_id, run_id, namespace_id, workflow_id, kind, id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS current_run (
    shard_id BIGINT NOT NULL,
    namespace_id VARBINARY(128) NOT NULL,
    workflow_id VARBINARY(1280) NOT NULL,
    run_id VARBINARY(128) NOT NULL,
    request_id BLOB NOT NULL,
    status BIGINT NOT NULL,
    last_write_version BIGINT NOT NULL,
    start_time BIGINT NOT NULL,
    first_run_id BLOB NOT NULL,
    PRIMARY KEY (shard_id, namespace_id, workflow_id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS outbox (
    shard_id BIGINT NOT NULL,
    last_task_id BIGINT NOT NULL,
    first_task_id BIGINT NOT NULL,
    data LONGBLOB NOT NULL,
    PRIMARY KEY (shard_id, last_task_id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS timer (
    shard_id BIGINT NOT NULL,
    fire_at BIGINT NOT NULL,
    task_id BIGINT NOT NULL,
    data LONGBLOB NOT NULL,
    PRIMARY KEY (shard_id, fire_at, task_id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

-- Each lane's last commits. The slot is the sequence number modulo their count; times are Unix seconds.
CREATE TABLE IF NOT EXISTS lane_commit (
    lane VARBINARY(255) NOT NULL,
    slot BIGINT NOT NULL,
    seq BIGINT NOT NULL,
    written_at BIGINT NOT NULL,
    PRIMARY KEY (lane, slot)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS history_branch (
    shard_id BIGINT NOT NULL,
    tree_id VARBINARY(255) NOT NULL,
    branch_id VARBINARY(255) NOT NULL,
    ancestors LONGBLOB NOT NULL,
    PRIMARY KEY (shard_id, tree_id, branch_id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS history_node (
    shard_id BIGINT NOT NULL,
    tree_id VARBINARY(255) NOT NULL,
    branch_id VARBINARY(255) NOT NULL,
    node_id BIGINT NOT NULL,
    next_node_id BIGINT NOT NULL,
    data LONGBLOB NOT NULL,
    PRIMARY KEY (shard_id, tree_id, branch_id, node_id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS task_queue (
    namespace_id VARBINARY(128) NOT NULL,
    name VARBINARY(2800) NOT NULL,
    kind BIGINT NOT NULL,
    range_id BIGINT NOT NULL,
    ack BIGINT NOT NULL,
    PRIMARY KEY (namespace_id, name, kind)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS backlog_task (
    namespace_id VARBINARY(128) NOT NULL,
    name VARBINARY(2800) NOT NULL,
    kind BIGINT NOT NULL,
    task_id BIGINT NOT NULL,
    data LONGBLOB NOT NULL,
    PRIMARY KEY (namespace_id, name, kind, task_id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS namespace (
    id VARBINARY(128) NOT NULL,
    name VARBINARY(2048) NOT NULL,
    data LONGBLOB NOT NULL,
    notification_version BIGINT NOT NULL,
    PRIMARY KEY (id),
    UNIQUE KEY namespace_by_name (name)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

-- One row: the version of the next namespace write.
CREATE TABLE IF NOT EXISTS namespace_counter (
    id BIGINT NOT NULL,
    version BIGINT NOT NULL,
    PRIMARY KEY (id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

INSERT INTO namespace_counter (id, version) VALUES (1, 1) ON DUPLICATE KEY UPDATE id = id;

CREATE TABLE IF NOT EXISTS cluster (
    name VARBINARY(2048) NOT NULL,
    data LONGBLOB NOT NULL,
    version BIGINT NOT NULL,
    PRIMARY KEY (name)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS `member` (
    id VARBINARY(255) NOT NULL,
    data LONGBLOB NOT NULL,
    seen_at BIGINT NOT NULL,
    PRIMARY KEY (id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS queue (
    name VARBINARY(2000) NOT NULL,
    last_id BIGINT NOT NULL,
    PRIMARY KEY (name)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS queue_message (
    queue VARBINARY(2000) NOT NULL,
    id BIGINT NOT NULL,
    data LONGBLOB NOT NULL,
    PRIMARY KEY (queue, id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS queue_ack (
    queue VARBINARY(2000) NOT NULL,
    consumer VARBINARY(1072) NOT NULL,
    id BIGINT NOT NULL,
    PRIMARY KEY (queue, consumer)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS audit (
    id BIGINT NOT NULL,
    data LONGBLOB NOT NULL,
    PRIMARY KEY (id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS keyed_record (
    collection VARBINARY(255) NOT NULL,
    name VARBINARY(2048) NOT NULL,
    data LONGBLOB NOT NULL,
    PRIMARY KEY (collection, name)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

-- One row: the server that was last seen as the primary, and the name of its timeline.
CREATE TABLE IF NOT EXISTS timeline (
    id BIGINT NOT NULL,
    server VARBINARY(255) NOT NULL,
    name VARBINARY(255) NOT NULL,
    PRIMARY KEY (id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;
