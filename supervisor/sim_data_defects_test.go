package supervisor

// dataUnreached is the part of unreached that concerns storage and backups.
func dataUnreached() map[string]string {
	all := map[string]string{}
	for reason, names := range map[string][]string{
		"continuous backups are not modeled": {
			"report_archive_server", "begin_chain", "close_chain", "record_wal", "record_base", "record_replay",
			"expire_bases", "forget_bases", "continue_chain",
		},
		"it precedes the first revision, so TestSimRebuild reaches it":     {"begin_rebuild", "finish_rebuild", "pass rebuild"},
		"too few seeds reach it to rely on, so TestSimDataOperations does": {"acknowledge_drop", "prune_now", "skip_release_backup"},
	} {
		for _, name := range names {
			all[name] = reason
		}
	}
	return all
}
