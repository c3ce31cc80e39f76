package maintenance

import (
	"cmp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// The functions in this file are pure.

// Order returns the hosts in the order that disturbs the databases least. No names mean all permanent hosts.
//
// Hosts with data that cannot move come last, so that a bad update shows on another host first. Apart from that,
// a database is switched once if its standby's host comes before its primary's, and otherwise twice.
// The second switch is worthwhile if the standby's host receives the WAL: a primary that stayed
// there would need another receiver, and with it a base backup.
func Order(c state.Cluster, names []string) (order []string) {
	left := slices.Clone(names)
	if len(left) == 0 {
		for _, h := range c.PermanentHosts() {
			left = append(left, h.Name)
		}
	}
	slices.Sort(left)
	for left = slices.Compact(left); len(left) > 0; {
		next := slices.MinFunc(left, func(a, b string) int {
			return cmp.Or(stake(c, a)-stake(c, b), predecessors(c, a, left)-predecessors(c, b, left))
		})
		order, left = append(order, next), slices.DeleteFunc(left, func(name string) bool { return name == next })
	}
	return order
}

// The ranks of the data that cannot leave a host.
const (
	noData = iota
	sideProjectData
	mainProjectData
)

// stake ranks the data that would be unavailable if an update broke a host. Previews do not count.
func stake(c state.Cluster, host string) int {
	rank := noData
	for _, stay := range Staying(c, host) {
		switch s, _ := c.Service(stay.Service); {
		case !s.HasHome() || c.InPreview(s.Name):
		case s.Project == "":
			return mainProjectData
		default:
			rank = sideProjectData
		}
	}
	return rank
}

// predecessors counts the databases for which one of the remaining hosts should come before a host.
func predecessors(c state.Cluster, host string, left []string) (n int) {
	for p := range c.Pairs.Values() {
		first := p.Standby.Host
		second := p.Primary
		a, _ := c.Archives.Get(p.Service)
		if slices.ContainsFunc(a.Chains, func(h state.Chain) bool { return h.Open() && h.Receiver == p.Standby.Host }) {
			first, second = second, first
		}
		if second == host && slices.Contains(left, first) {
			n++
		}
	}
	return n
}

// Start returns the command that starts a round for the named hosts, or for all.
func Start(c state.Cluster, names []string, by string) state.StartMaintenance {
	cmd := state.StartMaintenance{By: by, Hosts: Order(c, names)}
	var down []string
	for _, host := range cmd.Hosts {
		for _, s := range Staying(c, host) {
			if s.Down {
				down = append(down, s.Service)
			}
		}
	}
	cmd.Down = strings.Join(down, ", ")
	return cmd
}
