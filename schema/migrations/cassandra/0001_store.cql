-- Every table maps a partition and a key to a value. The modules of schema/cassandra describe the rows.
-- Cassandra has no transactional DDL, so every statement must be repeatable.

CREATE TABLE IF NOT EXISTS {keyspace}.shard_rows (
    part blob, key blob, value blob, PRIMARY KEY (part, key)
) WITH compaction = {'class': 'LeveledCompactionStrategy'};

CREATE TABLE IF NOT EXISTS {keyspace}.history_rows (
    part blob, key blob, value blob, PRIMARY KEY (part, key)
);

CREATE TABLE IF NOT EXISTS {keyspace}.task_queue_rows (
    part blob, key blob, value blob, PRIMARY KEY (part, key)
) WITH compaction = {'class': 'LeveledCompactionStrategy'};

CREATE TABLE IF NOT EXISTS {keyspace}.queue_rows (
    part blob, key blob, value blob, PRIMARY KEY (part, key)
) WITH compaction = {'class': 'LeveledCompactionStrategy'};

CREATE TABLE IF NOT EXISTS {keyspace}.directory_rows (
    part blob, key blob, value blob, PRIMARY KEY (part, key)
) WITH compaction = {'class': 'LeveledCompactionStrategy'};
