package pool

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

var errVanished = errors.New("it disappeared while it was booting; check the provider's console for a deletion or a failed start")

// presence is what the lists have shown of a machine that was created.
type presence struct {
	// shown means that a list had the machine, most recently while revision was active.
	shown    bool
	revision uint64
	// missedAt is the start of the first list since then that lacked the machine.
	missedAt time.Time
}

// vanished reports whether two lists in a row lack a machine that was created. A provider may list
// a new machine late, and new credentials may belong to another account.
func (t *term) vanished(m state.Machine, p *progress) bool {
	seen := &p.presence
	switch {
	case m.Created.IsZero() || p.create.running:
		return false
	case t.isListed(m.Name):
		if t.listedAt.After(t.revisedAt) {
			*seen = presence{shown: true, revision: t.c.Spec.Revision}
		}
		return false
	case !seen.shown && t.revisedAt.After(m.Ordered), seen.shown && seen.revision != t.c.Spec.Revision:
		return false
	case !seen.shown && !t.listedSince(m.Created.Add(lateCreate)):
		return false
	case seen.missedAt.IsZero():
		seen.missedAt = t.listedAt
	}
	return t.listedSince(seen.missedAt.Add(orphanRecheck))
}

// errSilent returns the error for a machine that has neither joined nor reported a failure. It sends
// its reports to the addresses that it joins, so it has probably never reached them.
func errSilent(c state.Cluster, m state.Machine) error {
	var peers []string
	for _, h := range c.PermanentHosts() {
		if h.Peer != "" {
			peers = append(peers, h.Peer)
		}
	}
	return fmt.Errorf("it did not join within %s, and probably cannot reach %s; check its private network interface, "+
		"the firewalls, and that its image runs cloud-init", state.Brief(m.JoinBy.Sub(m.Ordered)), strings.Join(peers, " or "))
}
