-- Lists the runs of one namespace. Only the creation and the deletion of a run change this index.

CREATE INDEX run_by_namespace ON run (namespace_id, shard_id, run_id, workflow_id);
