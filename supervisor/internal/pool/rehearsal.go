package pool

import (
	"context"

	"github.com/supervisord/supervisord/internal/excerpt"
	"github.com/supervisord/supervisord/supervisor/state"
)

// rehearse is advance for the machine of a rehearsal, until its deletion starts.
func (t *term) rehearse(ctx context.Context, m state.Machine, p *progress) state.Command {
	if m.Phase == state.MachineRequested {
		return t.awaitJoin(m, p)
	}
	h, _ := t.c.Hosts.Get(m.Name)
	// Joining needs only outgoing connections, so it does not prove that the machine is reachable.
	unreachable := p.probe.err != nil && (h.IsLost() || p.probe.attempts >= giveUpAfter)
	if unreachable && !t.c.MayShareMachines() {
		reason := excerpt.Error(p.probe.err, maxError) + "; check the machine's firewall"
		return state.DeleteMachine{Name: m.Name, Reason: reason, Failed: true}
	}
	return t.watchHost(ctx, m, p)
}
