package state

import (
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/supervisord/supervisord/internal/state/stateformat"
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
// needs a row here, with a format that is not released, and a log in testdata.
var definitions = []definition{
	define[CreateCluster]("found", stateformat.Initial),
	define[SetSpec]("set_spec", stateformat.Initial),
	define[SealedCommand]("sealed", stateformat.Sealed),
	define[ReportSpecError]("report_spec_error", stateformat.Initial),
	define[Note]("note", stateformat.Initial),
	define[CorrectTime]("correct_time", stateformat.Files),

	define[OpenCluster]("open_cluster", stateformat.Initial),
	define[AddToken]("add_token", stateformat.Initial),
	define[RevokeToken]("revoke_token", stateformat.Initial),
	define[Admit]("admit", stateformat.Initial),
	define[KeepHostCertificate]("keep_host_certificate", stateformat.Operations),
	define[RevokeHostCertificate]("revoke_host_certificate", stateformat.Operations),
	define[RegisterHost]("register_host", stateformat.Initial),
	define[LoseHost]("lose_host", stateformat.Initial),
	define[HostReturned]("find_host", stateformat.Initial),
	define[DrainHost]("drain_host", stateformat.Initial),
	define[RemoveHost]("remove_host", stateformat.Initial),
	define[ConfirmRoutes]("confirm_routes", stateformat.Initial),
	define[ReportLinks]("report_links", stateformat.ImageFiles),

	define[ScheduleMaintenance]("schedule_maintenance", stateformat.Maintenance),
	define[StartMaintenance]("start_maintenance", stateformat.Maintenance),
	define[AdvanceMaintenance]("advance_maintenance", stateformat.Maintenance),
	define[CancelMaintenance]("cancel_maintenance", stateformat.Maintenance),
	define[AnnounceReboot]("announce_reboot", stateformat.Maintenance),
	define[ReportBoot]("report_boot", stateformat.Maintenance),

	define[RequestMachine]("request_machine", stateformat.HostPool),
	define[OrderMachine]("order_machine", stateformat.HostPool),
	define[ConfirmMachine]("confirm_machine", stateformat.HostPool),
	define[DrainMachine]("drain_machine", stateformat.HostPool),
	define[ResumeMachine]("resume_machine", stateformat.HostPool),
	define[DeleteMachine]("delete_machine", stateformat.HostPool),
	define[ForgetMachine]("forget_machine", stateformat.HostPool),
	define[RecordOrphan]("record_orphan", stateformat.HostPool),
	define[ReportPool]("report_pool", stateformat.HostPool),
	define[ClaimPool]("claim_pool", stateformat.HostPool),
	define[ClosePool]("close_pool", stateformat.HostPool),
	define[PassMachineCheck]("pass_machine_check", stateformat.Billing),
	define[KeepMachine]("keep_machine", stateformat.Billing),

	define[ListDomains]("list_domains", stateformat.Migrations),
	define[AcknowledgeDomains]("acknowledge_domains", stateformat.Migrations),
	define[CheckDomains]("check_domains", stateformat.Migrations),
	define[OrderDomain]("order_domain", stateformat.Migrations),

	define[InProject]("in_project", stateformat.HostPool),
	define[RemoveProject]("remove_project", stateformat.HostPool),
	define[ConfirmRemoval]("confirm_removal", stateformat.HostPool),

	define[AddAPIToken]("add_api_token", stateformat.Sealed),
	define[RevokeAPIToken]("revoke_api_token", stateformat.Sealed),
	define[SignOutBrowsers]("sign_out_browsers", stateformat.Sealed),
	define[RecordAudit]("record_audit", stateformat.Sealed),

	define[RecordCapacity]("record_capacity", stateformat.Capacity),
	define[ScaleTo]("scale_to", stateformat.Initial),
	define[Hold]("hold", stateformat.Initial),
	define[StopService]("stop_service", stateformat.Operations),
	define[StartService]("start_service", stateformat.Operations),
	define[SleepService]("sleep_service", stateformat.HostPool),
	define[WakeService]("wake_service", stateformat.HostPool),
	define[RestartService]("restart_service", stateformat.Operations),
	define[FinishRestart]("finish_restart", stateformat.Operations),
	define[FailRestart]("fail_restart", stateformat.Stages),
	define[Place]("place", stateformat.Initial),
	define[Observe]("observe", stateformat.Initial),
	define[Fail]("fail", stateformat.Initial),
	define[Drain]("drain", stateformat.Initial),
	define[Gone]("gone", stateformat.Initial),
	define[ReuseInstance]("reuse_instance", stateformat.DataFacts),
	define[Park]("park", stateformat.Operations),
	define[Reinstate]("reinstate", stateformat.Avoidance),
	define[Unpark]("unpark", stateformat.Operations),
	define[ReportAvoidance]("report_avoidance", stateformat.Avoidance),
	define[ReportHealth]("report_health", stateformat.Tasks),
	define[Complete]("complete", stateformat.Operations),
	define[RunJob]("run_job", stateformat.Operations),
	define[ScheduleJob]("schedule_job", stateformat.Operations),
	define[ResumeWorker]("resume_worker", stateformat.Lifecycle),
	define[ReportSlowStart]("report_slow_start", stateformat.Lifecycle),
	define[ReportKill]("report_kill", stateformat.Lifecycle),
	define[ReportExit]("report_exit", stateformat.Work),
	define[Suspect]("suspect", stateformat.Tasks),
	define[ResizeInstance]("relimit", stateformat.Tasks),
	define[InstanceResized]("relimited", stateformat.Tasks),

	define[FinishRollout]("finish_rollout", stateformat.Initial),
	define[PauseRollout]("pause_rollout", stateformat.Initial),
	define[AdvanceStage]("advance_stage", stateformat.Stages),
	define[StallRollout]("stall_rollout", stateformat.Stages),
	define[ResumeRollout]("resume_rollout", stateformat.Stages),
	define[SkipReleaseBackup]("skip_release_backup", stateformat.Stages),
	define[RollBack]("roll_back", stateformat.Initial),
	define[StartCanary]("start_canary", stateformat.Tasks),
	define[PlaceCanary]("place_canary", stateformat.Tasks),
	define[Promote]("promote", stateformat.Tasks),
	define[EndCanary]("end_canary", stateformat.Tasks),

	define[Survey]("survey", stateformat.Tasks),
	define[Adopt]("adopt", stateformat.Tasks),
	define[FinishAdoption]("finish_adoption", stateformat.Tasks),
	define[ReturnAdopted]("return_adopted", stateformat.Tasks),
	define[IgnoreForeign]("ignore_foreign", stateformat.Tasks),

	define[SetSealKey]("set_seal_key", stateformat.Tasks),
	define[TakeLock]("take_lock", stateformat.Tasks),
	define[ReleaseLock]("release_lock", stateformat.Tasks),
	define[PutBlob]("put_blob", stateformat.Tasks),
	define[DeleteBlob]("delete_blob", stateformat.Tasks),
	define[BeginCertOrder]("begin_cert_order", stateformat.Tasks),
	define[FailCertOrder]("fail_cert_order", stateformat.Tasks),
	define[KeepCertificate]("keep_certificate", stateformat.Tasks),
	define[DemandCertificate]("demand_certificate", stateformat.Tasks),
	define[PlanRenewal]("plan_renewal", stateformat.Tasks),

	define[PlanPublication]("plan_publication", stateformat.Sealed),
	define[FinishPublication]("finish_publication", stateformat.Sealed),

	define[ArmBackup]("arm_backup", stateformat.Tasks),
	define[BeginTask]("begin_task", stateformat.Tasks),
	define[FinishTask]("finish_task", stateformat.Tasks),
	define[AcknowledgeDrop]("acknowledge_drop", stateformat.Lifecycle),
	define[PruneNow]("prune_now", stateformat.Stages),
	define[PostponeRestoreTest]("postpone_restore_test", stateformat.Lifecycle),
	define[VacateService]("vacate_service", stateformat.Operations),
	define[ReportLoaded]("report_loaded", stateformat.Avoidance),
	define[CommitSwap]("commit_swap", stateformat.Avoidance),
	define[BeginSet]("begin_set", stateformat.Sets),
	define[StopWriters]("stop_writers", stateformat.Sets),
	define[CancelTask]("cancel_task", stateformat.Throughput),
	define[PrepareRollback]("prepare_rollback", stateformat.Avoidance),
	define[CancelRollback]("cancel_rollback", stateformat.Avoidance),
	define[VacateStorage]("vacate_storage", stateformat.Sealed),
	define[BeginRebuild]("begin_rebuild", stateformat.Checkouts),
	define[FinishRebuild]("finish_rebuild", stateformat.Checkouts),

	define[ReportArchiveServer]("report_archive_server", stateformat.Sealed),
	define[BeginChain]("begin_chain", stateformat.Sealed),
	define[CloseChain]("close_chain", stateformat.Sealed),
	define[ContinueChain]("continue_chain", stateformat.Stages),
	define[RecordWAL]("record_wal", stateformat.Sealed),
	define[RecordBase]("record_base", stateformat.Sealed),
	define[RecordReplay]("record_replay", stateformat.Sealed),
	define[ExpireBases]("expire_bases", stateformat.Sealed),
	define[ForgetBases]("forget_bases", stateformat.Sealed),

	define[ClaimBackup]("claim_backup", stateformat.Stages),
	define[ReportUnknownFiles]("report_unknown_files", stateformat.Stages),
	define[ReportBackups]("report_backups", stateformat.DataFacts),
	define[ReportChainFiles]("report_chain_files", stateformat.DataFacts),
	define[ReconcileBackups]("reconcile_backups", stateformat.Stages),

	define[AssignStandby]("assign_standby", stateformat.Sealed),
	define[PlaceStandby]("place_standby", stateformat.Sealed),
	define[SwitchPrimary]("switch_primary", stateformat.Sealed),
	define[AdvancePair]("advance_pair", stateformat.Sealed),
	define[FinishHooks]("finish_hooks", stateformat.Work),
	define[RecordStorage]("record_storage", stateformat.Lifecycle),
	define[ReportStorage]("report_storage", stateformat.Lifecycle),
	define[ForgetStorage]("forget_storage", stateformat.Lifecycle),
	define[ImportStorage]("import_storage", stateformat.SafeDefaults),
	define[MarkDisk]("mark_disk", stateformat.Avoidance),
	define[ReportRewind]("report_rewind", stateformat.Avoidance),
	define[AcceptRewind]("accept_rewind", stateformat.Avoidance),

	define[RaiseAlert]("raise_alert", stateformat.Operations),
	define[ClearAlert]("clear_alert", stateformat.Operations),
	define[UpdateAlert]("update_alert", stateformat.Sealed),
	define[RecordOnset]("record_onset", stateformat.Sealed),
	define[SilenceAlerts]("silence_alerts", stateformat.Operations),
	define[ClaimDelivery]("claim_delivery", stateformat.Operations),
	define[FinishDelivery]("finish_delivery", stateformat.Operations),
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

// subjectOf returns a name from which Cluster.ProjectOf derives the project that a command
// applies to. That is the Service field of every command that has one, so that a new command
// cannot be forgotten. It returns "" for a command that concerns the cluster.
func subjectOf(cmd Command) string {
	field := "Service"
	switch cmd.(type) {
	case Observe, Fail, Drain, Gone, Park, Unpark, Reinstate, Complete, ResizeInstance, InstanceResized, ReportAvoidance,
		ReportHealth, ReportSlowStart, ReportKill, ReportExit, RecordStorage, ReuseInstance, FinishHooks:
		field = "ID"
	}
	if value := reflect.Indirect(reflect.ValueOf(cmd)).FieldByName(field); value.IsValid() {
		return value.String()
	}
	return ""
}
