-- Lists the runs of one namespace. Only the creation and the deletion of a run change this index.
--
-- The step must be repeatable, and MySQL has no CREATE INDEX IF NOT EXISTS.

SET @statement = IF(
    EXISTS (SELECT 1 FROM information_schema.statistics
        WHERE table_schema = database() AND table_name = 'run' AND index_name = 'run_by_namespace'),
    'DO 0',
    'CREATE INDEX run_by_namespace ON run (namespace_id, shard_id, run_id, workflow_id)');
PREPARE create_index FROM @statement;
EXECUTE create_index;
DEALLOCATE PREPARE create_index;
