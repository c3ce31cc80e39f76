package sim

// dataUnreached is the part of unreached that concerns storage and backups.
func dataUnreached() map[string]string {
	all := map[string]string{}
	for reason, names := range map[string][]string{
		"the model has no timelines, and no damaged or missing WAL":           {"continue_chain", "record_replay", "report_chain_files"},
		"too few seeds reach it to rely on, so TestSimDataArchive does":       {"expire_bases", "forget_bases", "report_backups"},
		"the model has its own archiver, and package pitr tests the real one": {"report_rewind"},
		"it precedes the first revision, so TestSimRebuild reaches it":        {"begin_rebuild", "finish_rebuild", "pass rebuild"},
		"too few seeds reach it to rely on, so TestSimSetCollisions does":     {"begin_set", "stop_writers", "pass set restores"},
		"too few seeds reach it to rely on, so TestSimDataOperations does":    {"acknowledge_drop", "prune_now", "skip_release_backup"},
	} {
		for _, name := range names {
			all[name] = reason
		}
	}
	return all
}
