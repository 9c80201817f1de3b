-- Lists the runs of one namespace. Only the creation and the deletion of a run change this index.
--
-- Building it blocks commits, so an operator may have built it concurrently. If that build failed, it
-- left an invalid index.

DO $$ BEGIN
    IF EXISTS (SELECT FROM pg_index WHERE indexrelid = to_regclass('run_by_namespace') AND NOT indisvalid) THEN
        DROP INDEX run_by_namespace;
    END IF;
END $$;

CREATE INDEX IF NOT EXISTS run_by_namespace ON run (namespace_id, shard_id, run_id, workflow_id);
