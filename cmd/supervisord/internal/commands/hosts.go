package commands

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Hosts returns the hosts command, which lists the hosts. The caller adds the
// subcommands that change a host.
func Hosts(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "hosts",
		Short: "List, maintain, drain and remove hosts",
		Example: `  supervisord hosts
  supervisord hosts drain web3 --wait`,
		Args: cli.Subcommand,
	}
	p := cli.NewPrinter(e, c)
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		return e.WithClient(func(client *api.Client) error {
			a, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}
			return p.Print(api.Hosts{Hosts: a.Hosts, Pool: a.Pool}, func(s console.Screen) {
				warnPartitioned(s, a)
				s.Table(withVersions(hostRows(a.Hosts, a.At), a.Hosts))
				printPool(s, a.Pool, a.At)
				printOutdatedHelpers(s, a.Hosts)
			})
		})
	}
	return c
}

// warnPartitioned warns that the output may be stale if this host has no leader.
func warnPartitioned(s console.Screen, a api.Status) {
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

func hostRows(hosts []api.Host, now time.Time) [][]console.Cell {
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

// withVersions inserts the versions of the kernel and of Docker before the notes of hostRows.
func withVersions(rows [][]console.Cell, hosts []api.Host) [][]console.Cell {
	note := len(rows[0]) - 1
	rows[0] = slices.Insert(rows[0], note, console.Cells("KERNEL", "DOCKER")...)
	for n, h := range hosts {
		rows[n+1] = slices.Insert(rows[n+1], note, console.Cells(console.OrDash(h.Kernel), console.OrDash(h.Docker))...)
	}
	return rows
}

// printOutdatedHelpers names the helper containers that an upgrade has left running.
func printOutdatedHelpers(s console.Screen, hosts []api.Host) {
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
		if h.State == api.HostReady && !slices.ContainsFunc(permanentHosts(all), sameVersion) {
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
