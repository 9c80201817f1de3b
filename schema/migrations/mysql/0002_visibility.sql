-- Visibility.

-- One row per run. close_key is the close time, or the largest number while the run is open.
-- division repeats the attribute TemporalNamespaceDivision, which nearly every list checks.
CREATE TABLE IF NOT EXISTS visibility (
    namespace_id VARBINARY(128) NOT NULL,
    run_id VARBINARY(128) NOT NULL,
    version BIGINT NOT NULL,
    workflow_id VARBINARY(1280) NOT NULL,
    workflow_type VARBINARY(2048) NOT NULL,
    task_queue BLOB NOT NULL,
    status BIGINT NOT NULL,
    start_time BIGINT NOT NULL,
    execution_time BIGINT NOT NULL,
    close_key BIGINT NOT NULL,
    history_length BIGINT NOT NULL,
    history_size BIGINT NOT NULL,
    state_transition_count BIGINT NOT NULL,
    parent_workflow_id BLOB NOT NULL,
    parent_run_id BLOB NOT NULL,
    root_workflow_id BLOB NOT NULL,
    root_run_id BLOB NOT NULL,
    memo LONGBLOB NOT NULL,
    search_attributes LONGBLOB,
    division BLOB,
    PRIMARY KEY (namespace_id, run_id),
    KEY visibility_by_close (namespace_id, close_key DESC, start_time DESC, run_id),
    KEY visibility_by_workflow (namespace_id, workflow_id, close_key DESC, start_time DESC, run_id),
    KEY visibility_by_type (namespace_id, workflow_type, close_key DESC, start_time DESC, run_id),
    KEY visibility_by_status (namespace_id, status, close_key DESC, start_time DESC, run_id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

-- Search attributes for filters, in place of partial indexes. Ordinal 0 holds a single value or the
-- phrase of a Text, or marks that a list exists. Higher ordinals hold list entries and words.
CREATE TABLE IF NOT EXISTS visibility_attribute (
    namespace_id VARBINARY(128) NOT NULL,
    run_id VARBINARY(128) NOT NULL,
    field VARBINARY(128) NOT NULL,
    ordinal BIGINT NOT NULL,
    int_value BIGINT,
    text_value MEDIUMBLOB,
    PRIMARY KEY (namespace_id, run_id, field, ordinal),
    KEY attribute_by_int (namespace_id, field, int_value),
    KEY attribute_by_text (namespace_id, field, text_value(255))
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

-- The tombstones in visibility (status 0), in the order in which they expire.
CREATE TABLE IF NOT EXISTS visibility_removal (
    removed_at BIGINT NOT NULL,
    namespace_id VARBINARY(128) NOT NULL,
    run_id VARBINARY(128) NOT NULL,
    PRIMARY KEY (removed_at, namespace_id, run_id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

-- Shards of which every run has its row.
CREATE TABLE IF NOT EXISTS complete_shard (
    shard_id BIGINT NOT NULL,
    PRIMARY KEY (shard_id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;
