package state

import (
	"encoding/json"
	"fmt"
	"reflect"
)

// definition describes a command type for the Raft log.
type definition struct {
	// kind is the command's name in the Raft log. It never changes, even if the
	// type is renamed.
	kind string
	// since is the Format that the command requires.
	since  int
	goType reflect.Type
	decode func(json.RawMessage) (Command, error)
}

func define[C Command](kind string, since int) definition {
	return definition{kind, since, reflect.TypeFor[C](), func(body json.RawMessage) (Command, error) {
		var c C
		if err := json.Unmarshal(body, &c); err != nil {
			return nil, fmt.Errorf("decode %s: %w", kind, err)
		}
		return c, nil
	}}
}

// definitions lists every command that the Raft log can hold. A new command
// needs a row here, with the current Format, and a log in testdata.
var definitions = []definition{
	define[CreateCluster]("found", 1),
	define[SetSpec]("set_spec", 1),
	define[SealedCommand]("sealed", 8),
	define[ReportSpecError]("report_spec_error", 1),
	define[Note]("note", 1),
	define[CorrectTime]("correct_time", 4),

	define[OpenCluster]("open_cluster", 1),
	define[AddToken]("add_token", 1),
	define[RevokeToken]("revoke_token", 1),
	define[Admit]("admit", 1),
	define[KeepHostCertificate]("keep_host_certificate", 3),
	define[RevokeHostCertificate]("revoke_host_certificate", 3),
	define[RegisterHost]("register_host", 1),
	define[LoseHost]("lose_host", 1),
	define[HostReturned]("find_host", 1),
	define[DrainHost]("drain_host", 1),
	define[RemoveHost]("remove_host", 1),
	define[ConfirmRoutes]("confirm_routes", 1),

	define[AddAPIToken]("add_api_token", 8),
	define[RevokeAPIToken]("revoke_api_token", 8),
	define[SignOutBrowsers]("sign_out_browsers", 8),
	define[RecordAudit]("record_audit", 8),

	define[ScaleTo]("scale_to", 1),
	define[Hold]("hold", 1),
	define[StopService]("stop_service", 3),
	define[StartService]("start_service", 3),
	define[RestartService]("restart_service", 3),
	define[FinishRestart]("finish_restart", 3),
	define[FailRestart]("fail_restart", StageFormat),
	define[Place]("place", 1),
	define[Observe]("observe", 1),
	define[Fail]("fail", 1),
	define[Drain]("drain", 1),
	define[Gone]("gone", 1),
	define[Park]("park", 3),
	define[Unpark]("unpark", 3),
	define[ReportHealth]("report_health", 2),
	define[Complete]("complete", 3),
	define[RunJob]("run_job", 3),
	define[ScheduleJob]("schedule_job", 3),
	define[ResumeWorker]("resume_worker", 6),
	define[ReportSlowStart]("report_slow_start", 6),
	define[ReportKill]("report_kill", 6),
	define[Suspect]("suspect", 2),
	define[ResizeInstance]("relimit", 2),
	define[InstanceResized]("relimited", 2),

	define[FinishRollout]("finish_rollout", 1),
	define[PauseRollout]("pause_rollout", 1),
	define[AdvanceStage]("advance_stage", StageFormat),
	define[StallRollout]("stall_rollout", StageFormat),
	define[ResumeRollout]("resume_rollout", StageFormat),
	define[SkipReleaseBackup]("skip_release_backup", StageFormat),
	define[RollBack]("roll_back", 1),
	define[StartCanary]("start_canary", 2),
	define[PlaceCanary]("place_canary", 2),
	define[Promote]("promote", 2),
	define[EndCanary]("end_canary", 2),

	define[Survey]("survey", 2),
	define[Adopt]("adopt", 2),
	define[FinishAdoption]("finish_adoption", 2),
	define[ReturnAdopted]("return_adopted", 2),
	define[IgnoreForeign]("ignore_foreign", 2),

	define[SetSealKey]("set_seal_key", 2),
	define[TakeLock]("take_lock", 2),
	define[ReleaseLock]("release_lock", 2),
	define[PutBlob]("put_blob", 2),
	define[DeleteBlob]("delete_blob", 2),
	define[BeginCertOrder]("begin_cert_order", 2),
	define[FailCertOrder]("fail_cert_order", 2),
	define[KeepCertificate]("keep_certificate", 2),
	define[DemandCertificate]("demand_certificate", 2),
	define[PlanRenewal]("plan_renewal", 2),

	define[PlanPublication]("plan_publication", 8),
	define[FinishPublication]("finish_publication", 8),

	define[ArmBackup]("arm_backup", 2),
	define[BeginTask]("begin_task", 2),
	define[FinishTask]("finish_task", 2),
	define[AcknowledgeDrop]("acknowledge_drop", 6),
	define[PruneNow]("prune_now", StageFormat),
	define[PostponeRestoreTest]("postpone_restore_test", 6),
	define[VacateService]("vacate_service", 3),
	define[VacateStorage]("vacate_storage", 8),
	define[BeginRebuild]("begin_rebuild", rebuildFormat),
	define[FinishRebuild]("finish_rebuild", rebuildFormat),

	define[ReportArchiveServer]("report_archive_server", archiveFormat),
	define[BeginChain]("begin_chain", archiveFormat),
	define[CloseChain]("close_chain", archiveFormat),
	define[ContinueChain]("continue_chain", StageFormat),
	define[RecordWAL]("record_wal", archiveFormat),
	define[RecordBase]("record_base", archiveFormat),
	define[RecordReplay]("record_replay", archiveFormat),
	define[ExpireBases]("expire_bases", archiveFormat),
	define[ForgetBases]("forget_bases", archiveFormat),

	define[ClaimBackup]("claim_backup", StageFormat),
	define[ReportUnknownFiles]("report_unknown_files", StageFormat),
	define[ReconcileBackups]("reconcile_backups", StageFormat),

	define[AssignStandby]("assign_standby", pairFormat),
	define[PlaceStandby]("place_standby", pairFormat),
	define[SwitchPrimary]("switch_primary", pairFormat),
	define[AdvancePair]("advance_pair", pairFormat),
	define[RecordStorage]("record_storage", 6),
	define[ReportStorage]("report_storage", 6),
	define[ForgetStorage]("forget_storage", 6),

	define[RaiseAlert]("raise_alert", 3),
	define[ClearAlert]("clear_alert", 3),
	define[UpdateAlert]("update_alert", 8),
	define[RecordOnset]("record_onset", 8),
	define[SilenceAlerts]("silence_alerts", 3),
	define[ClaimDelivery]("claim_delivery", 3),
	define[FinishDelivery]("finish_delivery", 3),
}

var (
	byKind = index(func(d definition) string { return d.kind })
	byType = index(func(d definition) reflect.Type { return d.goType })
)

func index[K comparable](key func(definition) K) map[K]definition {
	all := make(map[K]definition, len(definitions))
	for _, d := range definitions {
		all[key(d)] = d
	}
	return all
}

// definitionOf returns a command's definition. A test checks that every command
// type has one.
func definitionOf(cmd Command) definition { return byType[reflect.TypeOf(cmd)] }

// Kind returns a command's name in the Raft log.
func Kind(cmd Command) string { return definitionOf(cmd).kind }
