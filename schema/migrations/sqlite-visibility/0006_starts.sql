-- Lists go by the close of runs. A filter on the start tells where to look, but for these: runs that took longer than a minute
-- (in halves, which cannot overflow), and runs whose clock was set back.

CREATE INDEX visibility_long ON visibility (namespace_id, close_key DESC, start_time DESC, run_id)
    WHERE close_key < 9223372036854775807 AND close_key / 2 - start_time / 2 > 30000000000;

CREATE INDEX visibility_backward ON visibility (namespace_id, close_key DESC, start_time DESC, run_id)
    WHERE status <> 0 AND close_key < start_time;
