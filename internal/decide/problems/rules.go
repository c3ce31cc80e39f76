package problems

import (
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Rule specifies when a kind of problem is reported. x-supervisor.alerts can
// override it.
type Rule struct {
	// For is how long a problem must last before it raises an alert.
	For time.Duration
	// Above is the metric's threshold: a ratio from 0 to 1 or seconds,
	// depending on Unit. Zero disables the problem until the compose file sets
	// a threshold.
	Above float64
	Unit  Unit
	// Measured marks problems based on fluctuating metrics. They are not shown
	// at all until they have lasted for For, because a brief spike is not a
	// problem.
	Measured bool
	// Off disables alerts for the problem.
	Off bool
}

// Unit is the unit of a threshold.
type Unit string

// The units.
const (
	NoUnit  Unit = ""
	Ratio   Unit = "ratio"
	Seconds Unit = "seconds"
)

// rules returns the default rules.
func rules() map[Key]Rule {
	all := map[Key]Rule{
		HostLost:        {},
		HostCPU:         {For: 10 * time.Minute, Above: 0.98, Unit: Ratio, Measured: true},
		HostMemory:      {For: 2 * time.Minute, Above: 0.90, Unit: Ratio, Measured: true},
		HostDisk:        {For: time.Minute, Above: 0.90, Unit: Ratio, Measured: true},
		DiskFilling:     {For: time.Minute, Measured: true},
		HostNeeded:      {For: time.Hour, Measured: true},
		PoolFailing:     {For: 5 * time.Minute},
		ClockSkew:       {For: 10 * time.Second},
		LoopStalled:     {},
		StateDiffers:    {},
		HostTooOld:      {},
		EngineDown:      {For: 5 * time.Second},
		NginxDown:       {For: 5 * time.Second},
		NginxFull:       {},
		CannotSleep:     {For: 5 * time.Minute},
		UntrustedProxy:  {For: 5 * time.Minute},
		EarlyHints:      {},
		CannotServe:     {},
		LimitExceeded:   {},
		PortsUnfiltered: {For: time.Minute},
		PathMTU:         {},
		ConntrackFull:   {},
		NginxOutdated:   {For: 10 * time.Second},
		LinkDown:        {For: 30 * time.Second},
		NameDown:        {For: 30 * time.Second},
		DatagramsLost:   {For: time.Minute},
		SpecRejected:    {},
		RolloutPaused:   {},
		AdoptionPending: {},
		RemovalStuck:    {For: removalTime, Measured: true},

		MaintenanceFailed: {},
		RebootNeeded:      {},

		ServiceDown:        {For: 15 * time.Second},
		ServiceIncomplete:  {For: time.Minute},
		CrashLoop:          {},
		InstancesUnhealthy: {For: 30 * time.Second},
		InstancesAvoided:   {For: 2 * time.Minute},
		Overloaded:         {For: time.Minute},
		ServiceAtMax:       {For: 5 * time.Minute, Measured: true},
		HostFull:           {For: time.Minute, Measured: true},
		Bottleneck:         {For: time.Minute, Measured: true},
		LatencyUnmet:       {For: 5 * time.Minute, Measured: true},
		ErrorRatio:         {For: time.Minute, Above: 0.05, Unit: Ratio, Measured: true},
		Latency:            {For: 5 * time.Minute, Unit: Seconds, Measured: true},
		Imbalance:          {For: 5 * time.Minute, Above: 0.80, Unit: Ratio, Measured: true},
		MemoryNotShared:    {For: 10 * time.Minute, Measured: true},
		Leak:               {For: 10 * time.Minute, Measured: true},
		MetricUnknown:      {For: time.Minute},
		SiteRejected:       {},
		FilesMissing:       {},
		RouteBroken:        {},
		JobFailed:          {},
		JobMissed:          {},
		SlowStart:          {},
		OutOfMemory:        {},
		ServiceExited:      {Above: state.DefaultWorkerUptime.Seconds(), Unit: Seconds},
		ActionPending:      {For: 10 * time.Minute},
		ImageMissing:       {For: time.Minute},

		CertificateMissing:  {For: 5 * time.Minute},
		CertificateExpiring: {},
		DomainsUnknown:      {For: 5 * time.Minute},
		DomainsShrank:       {For: time.Minute},
		DomainsFailing:      {For: 30 * time.Minute},
		DomainsExpiring:     {For: 30 * time.Minute},
		DomainsOffline:      {},
		AddressStale:        {For: 30 * time.Second},

		NotificationFailing: {For: time.Minute, Measured: true},
	}
	maps.Copy(all, dataRules())
	return all
}

// dataRules returns the default rules for storage, databases and backups.
func dataRules() map[Key]Rule {
	return map[Key]Rule{
		DataRewound:        {},
		RollbackPartial:    {},
		StorageMissing:     {},
		StorageSplit:       {For: time.Minute},
		DatabaseDown:       {For: 15 * time.Second},
		ConnectionsHigh:    {For: time.Minute},
		PoolsTooLarge:      {For: 10 * time.Minute},
		DatabaseLocked:     {For: 5 * time.Second},
		CollationChanged:   {},
		StandbyNotReady:    {For: 5 * time.Minute},
		StandbyLag:         {For: time.Minute, Above: 30, Unit: Seconds},
		BackupFailed:       {},
		BackupDamaged:      {},
		BackupUnrestorable: {},
		RestoreTestFailed:  {},
		BackupPartial:      {},
		MigrationMissing:   {},
		BackupMissing:      {},
		PrunePending:       {},
		PruneFailed:        {},
		BackupOverdue:      {},
		BackupUntested:     {},
		ArchiveFailing:     {For: time.Minute},
		ArchiveGap:         {For: 15 * time.Minute},
		BackupShrank:       {},
		RecoveryNotReady:   {For: 10 * time.Minute},

		BackupsUnreconciled: {},
	}
}

// defaultRules is never modified.
var defaultRules = rules()

// RuleOf returns the rule for a kind of problem, with the spec's overrides
// applied. An unknown kind raises an alert after a minute.
func RuleOf(s state.Spec, k Key) Rule {
	r, ok := defaultRules[k]
	if !ok {
		r.For = time.Minute
	}
	own := s.Alerts[string(k)]
	if own.For != nil {
		r.For = *own.For
	}
	if own.Above > 0 {
		r.Above = own.Above
	}
	r.Off = own.Off
	return r
}

// Keys returns the sorted kinds of problems that have a rule, and their default
// rules.
func Keys() ([]Key, map[Key]Rule) {
	all := rules()
	return slices.Sorted(maps.Keys(all)), all
}
