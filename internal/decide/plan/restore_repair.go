package plan

import (
	"regexp"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// A dump is usually loaded by the live server. If that server cannot, a temporary one loads the dump into
// new storage, which then replaces the database's storage.

// ReplaceableStorage returns the storage that a new server can fill from a dump, or nil if the database has none to itself.
func ReplaceableStorage(c state.Cluster, service string) []state.Mount {
	spec := c.For(service).Spec
	own := dedicatedStorage(spec, service)
	if spec.BackupOf(service).SwapsStorage() || len(own) < len(spec.DatabaseStorage(service)) {
		return nil
	}
	return own
}

// CannotServe reports whether waiting is unlikely to give a database a server. One that has crashed once is starting again.
func CannotServe(c state.Cluster, service string, now time.Time) bool {
	scale, _ := c.Scales.Get(service)
	failures, _ := state.Failing(c, service, now)
	_, isMissing := missingStorage(c, service)
	isStuck := func(i state.Instance) bool {
		return i.Unhealthy != "" || (i.Phase == state.Starting && i.SlowStart != "")
	}
	return failures.Count > 1 || isMissing || scale.Stopped() || slices.ContainsFunc(slices.Collect(c.Replicas(service)), isStuck)
}

var randomRoot = regexp.MustCompile(`^(MYSQL|MARIADB)_RANDOM_ROOT_PASSWORD=.`)

// HasUnknownRoot reports whether the image generates the root password of a MySQL or MariaDB server. The
// application's account may not create the databases into which the live server loads a dump.
func HasUnknownRoot(s state.Service) bool {
	return slices.ContainsFunc(s.Container.Environment, randomRoot.MatchString)
}

// destinationHost returns the host that restores a dump into a service.
func destinationHost(c state.Cluster, o TaskOrder, service string) (string, error) {
	host, err := backupHost(c, service)
	home, storage := DataHost(c, service), ReplaceableStorage(c, service)
	switch {
	case err == nil || home == "" || len(storage) == 0 || !CannotServe(c, service, c.Time):
		return host, err
	case !o.Repairs:
		return "", &Refusal{Reason: RefusalUnavailable, Message: err.Error(), Hint: "a restore of the whole backup in place needs no working server"}
	}
	return home, CanSwap(c, home, storage)
}

// CanRestoreOn reports whether a host can read a backup, or get it from the live host that has it. Only the files
// of restic repositories and of continuous backups cannot be fetched.
func CanRestoreOn(c state.Cluster, b state.BackupRecord, host string) bool {
	_, isLive := c.LiveHost(b.Host)
	_, isPoint := state.ParsePoint(b.ID)
	return b.ReadableOn(host) || (isLive && c.Supports(stateformat.Sets) && b.ReadableOn(b.Host) && !isPoint && b.Engine != state.EngineRestic)
}
