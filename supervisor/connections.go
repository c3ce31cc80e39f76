package supervisor

import (
	"slices"

	"github.com/supervisord/supervisord/supervisor/agent"
	"github.com/supervisord/supervisord/supervisor/internal/direct"
	"github.com/supervisord/supervisord/supervisor/sample"
)

// connections implements agent.Options.Connections. It returns a positive number while a
// draining instance has connections at either of its addresses, or may still get some.
func (s *Supervisor) connections(published string) (int, error) {
	if n, err := sample.Connections(published); n > 0 || err != nil {
		return n, err
	}
	containers := s.node.agent.Containers()
	at := slices.IndexFunc(containers, func(k agent.Container) bool { return k.Address == published && k.Running })
	if at < 0 {
		return 0, nil
	}
	if address := direct.AddressOf(containers[at]); address != "" {
		if n, err := sample.Connections(address); n > 0 || err != nil {
			return n, err
		}
	}
	return s.balance.OutdatedWorkers(containers[at].PID), nil
}
