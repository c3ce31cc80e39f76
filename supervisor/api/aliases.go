package api

import (
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/decide/diff"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/decide/rehearsal"
	"github.com/supervisord/supervisord/internal/observe/series"
	"github.com/supervisord/supervisord/internal/state"
)

// A program outside this module cannot import internal packages, so it names their types by these aliases.

// Types that are also exchanged between hosts.
type (
	Raft         = exchange.Raft
	Machine      = exchange.Machine
	Database     = exchange.Database
	HealthReport = exchange.HealthReport
	Component    = exchange.Component
	Point        = exchange.Point
	PointsQuery  = exchange.PointsQuery
	LogQuery     = exchange.LogQuery
	TaskProgress = exchange.TaskProgress
	TaskOrder    = exchange.TaskOrder
	Deploy       = exchange.Deploy
	ImagePull    = exchange.ImagePull
	ImageLayer   = exchange.ImageLayer
	Rehearsal    = exchange.HostRehearsal
	Verdict      = plan.Verdict
	Receiver     = exchange.Receiver
)

// Health states, from best to worst.
const (
	Healthy   = exchange.Healthy
	Degraded  = exchange.Degraded
	Unhealthy = exchange.Unhealthy
)

// Phases of an image layer.
const (
	LayerWaiting     = exchange.LayerWaiting
	LayerDownloading = exchange.LayerDownloading
	LayerUnpacking   = exchange.LayerUnpacking
	LayerComplete    = exchange.LayerComplete
	LayerPresent     = exchange.LayerPresent
)

// Types of deploys and their dry runs.
type (
	Bundle           = state.Bundle
	BundleFile       = state.BundleFile
	Checkout         = state.Checkout
	Fingerprint      = state.Fingerprint
	Confirmation     = state.Confirmation
	ProjectOptions   = state.ProjectOptions
	RebuildSource    = state.RebuildSource
	ReleaseState     = state.ReleaseState
	ReleaseStage     = state.Stage
	CanaryState      = state.CanaryState
	SpecDifference   = state.Difference
	ServiceChange    = diff.Change
	DiffConfirmation = diff.Confirm
	DowntimeCause    = diff.Downtime
	InstancesDiff    = diff.Instances
	PairDiff         = diff.Pair
)

// Types of the rehearsal of migrations.
type (
	MigrationExcess      = rehearsal.Excess
	MigrationRemoval     = rehearsal.Removal
	MigrationRequirement = rehearsal.Requirement
	MigrationResult      = rehearsal.Result
	MigrationTable       = rehearsal.Table
)

// Types of services and instances.
type (
	NetworkAttachment = state.Attachment
	Exposure          = state.Exposure
	Mount             = state.Mount
	FileCopy          = state.FileCopy
	Port              = state.Port
	Resources         = state.Resources
	ServiceStop       = state.Rest
	StopScope         = state.StopScope
	RestartRecord     = state.Restart
	RestartState      = state.RestartState
	InstanceRecord    = state.Instance
	InstancePhase     = state.Phase
	InstanceRole      = state.Role
	Symptom           = state.Symptom
	JobRecord         = state.JobRun
	JobState          = state.JobState
	LayerPhase        = exchange.LayerPhase
	HostPurged        = exchange.Purged
)

// Types of adoptions.
type (
	Adoptee           = state.Adoptee
	Adoption          = state.Adoption
	AdoptionState     = state.AdoptionState
	AdoptionCandidate = state.Candidate
	ServiceAdoption   = state.ServiceAdoption
)

// Types of events, problems, alerts and access.
type (
	Event         = state.Event
	EventKind     = state.EventKind
	Severity      = state.Severity
	Problem       = problems.Problem
	ProblemKey    = problems.Key
	AlertRecord   = state.Alert
	SilenceRecord = state.Silence
	ReceiverType  = state.ReceiverType
	AccessRole    = state.APIRole
	AuditEntry    = state.AuditEntry
)

// Types of backups, volumes and their tasks.
type (
	BackupRecord      = state.BackupRecord
	BackupData        = state.BackupData
	BackupSet         = state.BackupSet
	Restore           = state.Restore
	BackupDrop        = state.BackupDrop
	DataVersion       = state.DataVersion
	AppliedMigration  = state.AppliedMigration
	MissingMigrations = state.MissingMigrations
	BackupExpiry      = state.Expiry
	DeletionHold      = state.DeletionHold
	RestoreWindow     = state.Window
	RestoreOptions    = state.RestoreOptions
	RestoreSteps      = state.RestoreSteps
	StorageFault      = state.StorageFault
	Task              = state.Task
	TaskKind          = state.TaskKind
	TaskResult        = state.TaskResult
	Transfer          = state.Transfer
	StoredListing     = exchange.StoredBackups
	StoredService     = exchange.StoredService
)

// Types of databases.
type (
	DatabaseClient  = exchange.DatabaseClient
	DatabaseReplica = exchange.DatabaseReplica
	SlowStatement   = exchange.SlowStatement
	StaleCollation  = exchange.StaleCollation
	SwitchLoss      = exchange.SwitchLoss
	LockWait        = problems.LockWait
)

// Types of hosts and the host pool.
type (
	MachineNetwork        = exchange.Network
	Pressure              = exchange.Pressure
	PressureWait          = exchange.Wait
	HostCertificateRecord = state.HostCertificate
	MachineCheck          = state.MachineCheck
	MachinePhase          = state.MachinePhase
	PoolDecision          = plan.PoolDecision
	PoolReason            = plan.PoolReason
)

// Types of recorded measurements and scaling decisions.
type (
	SeriesAnswer     = series.Answer
	TimeSeries       = series.Series
	SeriesMark       = series.Mark
	SeriesValue      = exchange.Figure
	PastDecision     = series.Past
	ScalingTurn      = capacity.Turn
	Replayed         = exchange.Replayed
	ReplayDifference = exchange.Difference
)

// Types of a session; see Talk.
type (
	SessionOrder   = session.Order
	SessionCommand = session.Command
	SessionOnce    = session.Once
	SessionFile    = session.File
	SessionEnd     = session.End
	TerminalSize   = session.Size
	Frame          = session.Frame
	FrameKind      = session.Kind
	FrameSink      = session.Sink
)

// The kinds of a Frame that a client sends or receives.
const (
	FrameInput    = session.FrameInput
	FrameInputEnd = session.FrameInputEnd
	FrameResize   = session.FrameResize
	FrameSignal   = session.FrameSignal
	FrameOutput   = session.FrameOutput
	FrameErrors   = session.FrameErrors
)
