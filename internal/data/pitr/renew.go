package pitr

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// The functions in this file are pure.

// receiverGrace is how long a receiver's host may be lost before another host starts a second chain.
// That needs a base backup, which a reboot is not worth.
const receiverGrace = 2 * time.Minute

// sameArchive reports whether a chain has the source, the targets and the keys of next.
func sameArchive(h, next state.Chain) bool {
	return currentSource(h) == next.Source && h.Signer == next.Signer && slices.Equal(h.Targets(), next.Targets()) && h.Encrypts(next.Recipients)
}

// Renewal returns the ID of a chain that the primary on home must close, or else a chain that it must
// start, or neither. next has the source and the signer of a new chain.
func Renewal(c state.Cluster, s state.Service, home string, open []state.Chain, next state.Chain, now time.Time) (string, *state.Chain) {
	current := ""
	if len(open) > 0 {
		current = open[len(open)-1].Receiver
	}
	next.Receiver = receiverFor(c, s, home, current)
	next.Recipients = s.Backup.EncryptTo
	for _, target := range targetsOf(s.Backup) {
		next.Copies = append(next.Copies, state.ChainCopy{Target: target})
	}
	if len(open) > 0 && sameArchive(open[len(open)-1], next) && receiverStays(c, current, home, now) {
		next.Receiver = current
	}
	closing, begin := renewal(c, open, next, s.Backup.Continuous.Keep, now)
	if !begin {
		return closing, nil
	}
	// The state records the keys, once all hosts can.
	next.Recipients = nil
	return "", &next
}

// receiverStays reports whether a receiver's host is unsuitable only for a short time. A round of
// maintenance that switches the primary to that host also switches it back.
func receiverStays(c state.Cluster, receiver, home string, now time.Time) bool {
	h, known := c.Hosts.Get(receiver)
	if receiver == home {
		return c.Maintenance.Phase != ""
	}
	return known && (h.IsLost() || h.Draining) && plan.IsShortAbsence(c, h, now)
}

// renewal decides how the open chains, oldest first, get to a single one like next. It returns the
// ID of a chain to close, or whether next must start. keep is the restore window.
func renewal(c state.Cluster, open []state.Chain, next state.Chain, keep time.Duration, now time.Time) (closing string, begin bool) {
	if len(open) == 0 {
		return "", true
	}
	oldest := open[0]
	newest := open[len(open)-1]
	receiver, _ := c.Hosts.Get(newest.Receiver)
	awaited := newest.InBuckets() && receiver.IsLost() && now.Sub(receiver.Lost) < receiverGrace
	fits := sameArchive(newest, next) && (newest.Receiver == next.Receiver || awaited)
	_, restorable := newest.Current()
	switch {
	case len(open) == 1:
		return "", !fits
	case restorable && sameArchive(newest, next) && (fits || !receiver.IsLost()) && bridges(oldest, newest, keep, now):
		return "", false
	case restorable:
		return oldest.ID, false
	case fits:
		return "", false
	}
	return newest.ID, false
}

// bridges reports whether the slot of a chain holds WAL that a restore within keep needs, because
// the receiver has not reached the first base backup of the next chain.
func bridges(h, next state.Chain, keep time.Duration, now time.Time) bool {
	first := next.Bases[0]
	_, restorable := h.Current()
	return restorable && slices.Equal(h.Targets(), next.Targets()) && h.Head().End <= first.End && now.Sub(first.Ended) < keep
}
