# shellcheck shell=bash
stage waits 'restores from MinIO and from damaged files, and rehearsals, with a stock SDK'
needs python object-stores postgres temporal-cli debug

run() {
  MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" -m scenarios.archival.run restore backup_damage backup_deletion backup_rollback backup_switchover \
    backup_moves undo undo_cases undo_families rehearsal rehearsal_builds
}
