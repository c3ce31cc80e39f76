package health

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/problems"
)

// nearlyFull is the usage of the kernel's connection table that is reported.
const nearlyFull = 0.9

// connectionTable returns a check if the kernel's connection table is nearly full. The host is only degraded,
// because an upstream load balancer would otherwise fill the other hosts' tables.
func (p *Reporter) connectionTable() []check {
	if p.Netfilter == nil {
		return nil
	}
	used, err := readNumber(p.Netfilter, "nf_conntrack_count")
	most, other := readNumber(p.Netfilter, "nf_conntrack_max")
	status, detail := exchange.Degraded, fmt.Sprintf("%d of %d entries are in use", used, most)
	switch err := errors.Join(err, other); {
	case errors.Is(err, fs.ErrNotExist):
		// The kernel tracks no connections.
		return nil
	case err != nil:
		status, detail = exchange.Healthy, "not checked: "+err.Error()
	case most == 0 || float64(used) < nearlyFull*float64(most):
		return nil
	}
	return []check{{string(problems.ConntrackFull), func(context.Context) (string, string) { return status, detail }}}
}

func readNumber(dir fs.FS, name string) (n int, err error) {
	text, err := fs.ReadFile(dir, name)
	if err != nil {
		return 0, err
	}
	if _, err := fmt.Sscan(string(text), &n); err != nil {
		return 0, fmt.Errorf("read %s: %w", name, err)
	}
	return n, nil
}
