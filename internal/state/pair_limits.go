package state

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// ServerLimits are the PostgreSQL settings that must not be lower on a standby than in the WAL
// that it replays. Otherwise its replay pauses, and it can neither start nor be promoted.
type ServerLimits struct {
	Connections int `json:"max_connections"`
	Workers     int `json:"max_worker_processes"`
	Locks       int `json:"max_locks_per_transaction"`
	Prepared    int `json:"max_prepared_transactions"`
	Senders     int `json:"max_wal_senders"`
}

// IsZero reports whether the limits are unknown.
func (l ServerLimits) IsZero() bool { return l == ServerLimits{} }

// Max returns the higher value of each limit.
func (l ServerLimits) Max(other ServerLimits) ServerLimits {
	return ServerLimits{
		Connections: max(l.Connections, other.Connections),
		Workers:     max(l.Workers, other.Workers),
		Locks:       max(l.Locks, other.Locks),
		Prepared:    max(l.Prepared, other.Prepared),
		Senders:     max(l.Senders, other.Senders),
	}
}

// Covers reports whether no limit is lower than in other.
func (l ServerLimits) Covers(other ServerLimits) bool { return l.Max(other) == l }

func (l ServerLimits) arguments() []string {
	return []string{
		"-c", fmt.Sprint("max_connections=", l.Connections),
		"-c", fmt.Sprint("max_worker_processes=", l.Workers),
		"-c", fmt.Sprint("max_locks_per_transaction=", l.Locks),
		"-c", fmt.Sprint("max_prepared_transactions=", l.Prepared),
		"-c", fmt.Sprint("max_wal_senders=", l.Senders),
	}
}

var (
	shellName  = regexp.MustCompile(`^(ba|da|a)?sh$`)
	scriptFlag = regexp.MustCompile(`^-[a-z]*c$`)
	// endsWithServer matches a shell script whose last command is postgres with its options.
	endsWithServer = regexp.MustCompile(`(^|[\s/])postgres((\s*\\\n)*[ \t]*-([^;&|#\n]|\\\n)*)?$`)
)

// AddTo returns a container's arguments, which are its entrypoint and its command, with the
// limits at the end of the server's options. There they override all other settings. It returns
// argv itself if that does not show where the server starts.
func (l ServerLimits) AddTo(argv []string) []string {
	last := len(argv) - 1
	shell := slices.IndexFunc(argv, func(word string) bool { return shellName.MatchString(path.Base(word)) })
	if shell >= 0 && shell < last-1 && scriptFlag.MatchString(argv[last-1]) && !slices.Contains(argv[shell:last], "postgres") {
		script := strings.TrimSpace(argv[last])
		if !endsWithServer.MatchString(script) {
			return argv
		}
		return append(slices.Clone(argv[:last]), script+" "+strings.Join(l.arguments(), " "))
	}
	if slices.ContainsFunc(argv, func(word string) bool { return path.Base(word) == "su" || path.Base(word) == "runuser" }) {
		// These take postgres as a user's name, and -c as their own option.
		return argv
	}
	for k, word := range argv {
		options := k < last && strings.HasPrefix(argv[k+1], "-")
		// The official entrypoint passes options without a program to postgres.
		startsServer := path.Base(word) == "postgres" && (options || k == last)
		startsEntrypoint := path.Base(word) == "docker-entrypoint.sh" && options
		if startsServer || startsEntrypoint {
			return slices.Concat(argv, l.arguments())
		}
	}
	return argv
}

// restartStandby raises the pair's limits, and replaces the standby's instance if it was
// started with lower ones. Its failures so far say nothing about its data.
func (ch *change) restartStandby(p *Pair, needed ServerLimits) {
	p.Limits = p.Limits.Max(needed)
	p.Failures = 0
	p.Retry = ch.now
	if i, _ := ch.StandbyOf(p.Service); i.Active() {
		ch.drain(i, "it needs the primary's value of a limit such as max_connections")
	}
}

// SwitchLoss describes what a service's standby lacks although it is in sync, or returns "". No drain
// switches such a primary.
func (c Cluster) SwitchLoss(service string) string {
	p, paired := c.Pairs.Get(service)
	if !paired || p.Unreplicated != "" || !c.Supports(stateformat.SafeDefaults) {
		return p.Unreplicated
	}
	if other := c.StandbySharer(service); other != "" {
		return "the storage that it shares with " + other
	}
	return ""
}

// StandbySharer returns a service that would stay behind with the storage of a service that has a standby, or "".
// The loader rejects shared storage, but a stored revision may have it.
func (c Cluster) StandbySharer(service string) string {
	spec := c.For(service).Spec
	for _, other := range slices.Sorted(maps.Keys(spec.Services)) {
		if other != service && spec.ShareStorage(spec.Services[service], spec.Services[other]) {
			return other
		}
	}
	return ""
}

// WouldSplit reports whether a failover is ruled out because another service mounts the primary's storage.
func (p Pair) WouldSplit(c Cluster) bool {
	return c.Supports(stateformat.ExactDeploys) && c.StandbySharer(p.Service) != ""
}

// AwaitsInspection reports whether a primary's host has been drained since it last reported Pair.Unreplicated.
func (c Cluster) AwaitsInspection(p Pair) bool {
	h, _ := c.Hosts.Get(p.Primary)
	return h.Draining && p.Inspected.Before(h.DrainedAt)
}
