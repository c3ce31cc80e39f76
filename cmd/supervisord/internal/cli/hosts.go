package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/supervisor/api"
)

// WarnPartitioned warns that the output may be stale if this host has no leader.
func WarnPartitioned(s console.Screen, a api.Status) {
	switch {
	case slices.ContainsFunc(a.Problems, func(p problems.Problem) bool { return p.Key == problems.HostRemoved }):
		s.Paragraph("This host was removed from the cluster. The following is out of date.", console.Bad)
	case !a.Connected:
		s.Paragraph("This host cannot reach a leader, so the following may be out of date.", console.Bad)
	default:
		return
	}
	s.Printf("\n")
}

func HostRows(hosts []api.Host, now time.Time) [][]console.Cell {
	rows := [][]console.Cell{console.Cells("HOST", "STATE", "ROLE", "INSTANCES", "CPUS", "MEMORY", "ADDRESS", "VERSION", "NOTE")}
	for _, h := range hosts {
		st := console.Cell{Text: h.State, As: console.Good}
		switch h.State {
		case api.HostLost:
			st = console.Cell{Text: h.State + " " + console.Age(now.Sub(h.LostSince)), As: console.Bad}
		case api.HostDraining:
			st.As = console.Warn
		}
		rows = append(rows, []console.Cell{
			{Text: h.Name}, st, {Text: h.Role}, {Text: fmt.Sprint(h.Instances)},
			{Text: fmt.Sprintf("%.3g/%.3g", h.ReservedCPUs, h.CPUs)},
			{Text: fmt.Sprintf("%d/%d MiB", h.ReservedMemory>>20, h.Memory>>20)},
			{Text: console.OrDash(h.Peer)}, {Text: console.OrDash(h.Version)}, {Text: hostNote(h, hosts), As: console.Faint},
		})
	}
	return rows
}

// PrintOutdatedHelpers names the helper containers that an upgrade has left running.
func PrintOutdatedHelpers(s console.Screen, hosts []api.Host) {
	hosts = slices.DeleteFunc(slices.Clone(hosts), func(h api.Host) bool { return len(h.OutdatedHelpers) == 0 })
	if len(hosts) == 0 {
		return
	}
	s.Printf("\n")
	for _, h := range hosts {
		s.Paragraph(fmt.Sprintf("note: %s runs outdated helper containers: %s", h.Name, strings.Join(h.OutdatedHelpers, ", ")), console.Warn)
	}
	s.Paragraph("to replace them, drain or reboot the host, for example with supervisord hosts maintain "+hosts[0].Name, console.Faint)
}

// hostNote returns additional status details for a host.
func hostNote(h api.Host, all []api.Host) string {
	var notes []string
	if h.Pool {
		notes = append(notes, "pool")
		sameVersion := func(other api.Host) bool { return other.Version == h.Version }
		if h.State == api.HostReady && !slices.ContainsFunc(PermanentHosts(all), sameVersion) {
			notes = append(notes, "drain it to replace its version")
		}
	}
	if h.Maintenance != "" {
		notes = append(notes, "maintenance: "+h.Maintenance)
	} else if !h.RebootDue.IsZero() {
		notes = append(notes, "needs a reboot")
	}
	if h.ClockAhead != 0 {
		notes = append(notes, fmt.Sprintf("clock is off by %s", time.Duration(h.ClockAhead*float64(time.Second)).Round(time.Second)))
	}
	if h.SpecError != "" {
		notes = append(notes, "compose file rejected")
	}
	if len(h.RejectedSites) > 0 {
		notes = append(notes, "nginx rejected the configuration of "+strings.Join(console.SortedKeys(h.RejectedSites), ", "))
	}
	if h.Public {
		notes = append(notes, "has the public address")
	}
	if len(h.Data) > 0 {
		notes = append(notes, "holds the data of "+strings.Join(h.Data, ", "))
	}
	for _, k := range console.SortedKeys(h.Labels) {
		notes = append(notes, k+"="+h.Labels[k])
	}
	return strings.Join(notes, "; ")
}

const (
	DefaultDrainTimeout = 10 * time.Minute
	DrainPollInterval   = 200 * time.Millisecond
)

// poolExplanation is the output of "why hosts".
type poolExplanation struct {
	Sentence string             `json:"sentence"`
	Decision *plan.PoolDecision `json:"decision,omitempty"`
}

func WhyHosts(ctx context.Context, client *api.Client, p *Printer, at string, formula bool) error {
	if at != "" {
		return Usage(errors.New("--at requires a service; supervisord events shows why machines were added and removed"))
	}
	status, err := client.Status(ctx)
	if err != nil {
		return err
	}
	x := poolExplanation{Sentence: fmt.Sprintf("the cluster stays at %s: the compose file has no x-supervisor.host_pool",
		console.Counted(len(status.Hosts), "host"))}
	if status.Pool != nil {
		x = poolExplanation{status.Pool.Sentence, status.Pool.Decision}
	}
	return p.Print(x, func(s console.Screen) {
		WarnPartitioned(s, status)
		s.Paragraph(x.Sentence, console.Plain)
		if d := x.Decision; d != nil && formula {
			s.Printf("\n")
			s.Table([][]console.Cell{
				console.Cells("decided", console.Stamp(d.At)),
				console.Cells("demand", fmt.Sprintf("%.1f cores, with a recent peak of %.1f", d.Demand, d.Peak)),
				console.Cells("capacity", fmt.Sprintf("%.1f cores, including booting machines", d.Capacity)),
				console.Cells("thresholds", fmt.Sprintf("add above %s CPU; remove if the peak fits on the other hosts within %s",
					console.Percent(plan.PoolAddAbove), console.Percent(plan.PoolRemoveWithin))),
			})
		}
	})
}

func PermanentHosts(hosts []api.Host) []api.Host {
	return slices.DeleteFunc(slices.Clone(hosts), func(h api.Host) bool { return h.Pool })
}

// PoolAfterDown returns lines that describe what happens to the machines once all services are stopped.
func PoolAfterDown(p *api.Pool) string {
	switch {
	case p == nil || (len(p.Machines) == 0 && p.Min == 0):
		return ""
	case p.Removed:
		return "The host pool is still deleting machines. Keep the daemon running until supervisord hosts lists none.\n"
	}
	text := fmt.Sprintf("The host pool has %s, and deletes unused machines later if the daemon keeps running.\n",
		console.Counted(len(p.Machines), "machine"))
	if p.Min > 0 {
		text += fmt.Sprintf("It keeps its min of %s, which your provider continues to bill.\n", console.Counted(p.Min, "machine"))
	}
	return text + "To delete all machines now, remove x-supervisor.host_pool and run supervisord deploy.\n"
}

// DrainWarnings returns what the switches away from some hosts would lose, in all projects. No hosts mean all hosts.
func DrainWarnings(ctx context.Context, client *api.Client, hosts []string) string {
	client, err := AllProjects(ctx, client)
	if err != nil {
		return UncheckedSwitch(err)
	}
	all, err := api.Data{Client: client}.Databases(ctx)
	if err != nil {
		return UncheckedSwitch(err)
	}
	all.Standbys = slices.DeleteFunc(all.Standbys, func(s api.Standby) bool { return len(hosts) > 0 && !slices.Contains(hosts, s.Primary) })
	for n, d := range all.Databases {
		// A drain leaves a primary with any other loss in place.
		all.Databases[n].SwitchLosses = nil
		for _, loss := range d.SwitchLosses {
			if loss.Kind == "pending_setting" {
				all.Databases[n].SwitchLosses = append(all.Databases[n].SwitchLosses, loss)
			}
		}
	}
	return DescribeLosses(all)
}

func UncheckedSwitch(err error) string {
	return fmt.Sprintf("warning: cannot check what a switch would lose: %v\n", err)
}

// DescribeLosses returns a line for each kind of loss that a switch to one of the standbys would cause.
func DescribeLosses(all api.Databases) string {
	const shown = 10
	effects := []struct{ kind, text string }{
		{"unlogged_table", "empties these unlogged tables"},
		{"unlogged_sequence", "resets these unlogged sequences"},
		{"replication_slot", "drops these replication slots"},
		{"pending_setting", "uses the earlier values of these settings, unless the standby restarts first"},
	}
	var b strings.Builder
	for _, d := range all.Databases {
		if !slices.ContainsFunc(all.Standbys, func(s api.Standby) bool { return s.Service == d.Name && s.Host != "" }) {
			continue
		}
		byKind := map[string][]string{}
		for _, loss := range d.SwitchLosses {
			byKind[loss.Kind] = append(byKind[loss.Kind], console.Printable(loss.Name))
		}
		for _, effect := range effects {
			names := byKind[effect.kind]
			if len(names) > shown {
				names = append(names[:shown], "and more")
			}
			if len(names) > 0 {
				fmt.Fprintf(&b, "warning: a switch of %s %s: %s\n", d.Name, effect.text, strings.Join(names, ", "))
			}
		}
		if why := cmp.Or(d.Error, d.SwitchLossesError); why != "" {
			fmt.Fprintf(&b, "warning: cannot check %s for what a switch would lose: %s\n", d.Instance, console.Printable(why))
		}
	}
	return b.String()
}
