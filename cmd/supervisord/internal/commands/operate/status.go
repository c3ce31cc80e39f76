package operate

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/base/suggest"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// statusAnswer is the output of the status command.
type statusAnswer struct {
	api.Status
	Instances []api.Instance `json:"instances"`
}

// Status returns the status command.
func Status(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "status [SERVICE]",
		Short: "Show problems and services, or the details of one service",
		Long: `Show the cluster's problems and one line for each service. Instances are listed
only for services that need attention; supervisord ps lists all. With SERVICE,
show that service's details, instances and latest events.

With --check, print only the health and problems of the cluster or the service.
The exit code is 0 if it is healthy, 1 if it is degraded, 2 if it is unhealthy
or its health is unknown, and 3 if the daemon is unreachable.`,
		Example: `  supervisord status
  supervisord status backend
  supervisord status --check`,
		Args:              cli.AtMostOne("SERVICE"),
		ValidArgsFunction: cli.Names(e, cli.Services),
	}
	check := c.Flags().Bool("check", false, "exit with 1 when degraded and with 2 when unhealthy")
	p := cli.NewPrinter(e, c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		var health string
		err := e.WithClient(func(client *api.Client) (err error) {
			if len(args) == 0 {
				health, err = showCluster(cmd.Context(), client, p, *check)
			} else {
				health, err = showService(cmd.Context(), client, p, args[0], *check)
			}
			return err
		})
		if err != nil || !*check {
			return err
		}
		return cli.Exited(checkExitCode(health))
	}
	return c
}

func fetchStatus(ctx context.Context, client *api.Client) (a statusAnswer, err error) {
	if a.Status, err = client.Status(ctx); err != nil {
		return a, err
	}
	instances, err := client.Instances(ctx)
	a.Instances = instances.Instances
	return a, err
}

func showCluster(ctx context.Context, client *api.Client, p *cli.Printer, check bool) (health string, err error) {
	a, err := fetchStatus(ctx, client)
	if err != nil {
		return "", err
	}
	return a.Health.Overall, p.Print(a, func(s console.Screen) {
		if !check {
			printStatus(s, a)
			return
		}
		s.Printf("%s\n", a.Health.Overall)
		printProblems(s, a.Status)
	})
}

func showService(ctx context.Context, client *api.Client, p *cli.Printer, name string, check bool) (health string, err error) {
	a, err := fetchService(ctx, client, name)
	if err != nil {
		return "", err
	}
	return a.health(), p.Print(a, func(s console.Screen) {
		if !check {
			printService(s, a)
			return
		}
		s.Printf("%s\n", a.health())
		a.printProblems(s)
	})
}

// checkExitCode returns the exit code of --check, following the convention of
// monitoring systems.
func checkExitCode(health string) int {
	switch health {
	case api.Healthy:
		return 0
	case api.Degraded:
		return 1
	}
	return 2
}

func printStatus(s console.Screen, a statusAnswer) {
	cli.WarnPartitioned(s, a.Status)
	// In an outage, the first line is the cause.
	hostIsLost := func(p problems.Problem) bool { return p.Key == problems.HostLost && p.Severity != state.SeverityInfo }
	outage := problems.Worst(a.Problems) == state.SeverityError || slices.ContainsFunc(a.Problems, hostIsLost)
	if outage {
		printCauses(s, a.Status, "")
		s.Printf("\n")
	}
	s.Table([][]console.Cell{
		console.Cells("host", fmt.Sprintf("%s, supervisord %s, %s, up %s", a.Host, a.Version, leadership(a.Raft), console.Age(a.At.Sub(a.StartedAt)))),
		console.Cells("project", cli.ProjectLine(a.Spec)+cli.ProjectSettings(a.Project, a.At)),
		{{Text: "health"}, {Text: a.Health.Overall, As: healthStyle(a.Health.Overall)}},
	})
	if !outage {
		printCauses(s, a.Status, "\n")
	}
	printCanaryShare(s, a.Status)
	if len(a.Hosts) > 1 {
		s.Printf("\n")
		s.Table(cli.HostRows(a.Hosts, a.At))
	}
	if a.Pool != nil {
		s.Printf("\n")
		s.Paragraph(a.Pool.Sentence, console.Plain)
	}
	s.Printf("\n")
	s.Table(serviceRows(a.Services, a.At))
	if len(a.Databases) > 0 {
		s.Printf("\n")
		s.Table(databaseStatusRows(a.Databases))
	}
	if len(a.Links) > 0 {
		s.Printf("\n")
		s.Table(linkRows(a.Links))
	}
	if notable := notableInstances(a); len(notable) > 0 {
		s.Printf("\n")
		s.Table(instanceRows(notable, a.At))
	}
	exposures := map[string]cli.Exposure{}
	for _, service := range a.Services {
		if service.Backup != nil {
			cli.PrintContinuous(s, service.Backup.Continuous, false)
		}
		if service.Exposure != "" && service.Recovery == nil {
			exposures[service.Name] = cli.Exposure{Kind: service.Exposure, Unprotected: service.Unprotected}
		}
	}
	cli.PrintExposures(s, exposures)
	cli.PrintOutdatedHelpers(s, a.Hosts)
	if a.Project == nil && a.SideProjects > 0 {
		s.Paragraph("\nnot shown: "+console.Counted(a.SideProjects, "side project")+"; run supervisord projects", console.Faint)
	}
}

// notableInstances returns the instances of the services that need attention, and those
// that are in transition or were adopted.
func notableInstances(a statusAnswer) []api.Instance {
	calm := map[string]bool{}
	for _, v := range a.Services {
		calm[v.Name] = isCalm(v)
	}
	return slices.DeleteFunc(slices.Clone(a.Instances), func(i api.Instance) bool {
		serving := i.Serving && (i.Routed || i.Address == "")
		settled := serving || i.Phase == state.Done || i.Phase == state.Parked
		return calm[i.Service] && settled && i.Role != state.RoleCanary && !i.IsAdopted()
	})
}

// printProblems prints what is wrong, and the canary.
func printProblems(s console.Screen, a api.Status) {
	printCauses(s, a, "\n")
	printCanaryShare(s, a)
}

// printCauses prints the problems, the worst first, with symptoms under their cause. gap precedes the first problem.
func printCauses(s console.Screen, a api.Status, gap string) {
	for _, p := range a.Problems {
		explained := slices.ContainsFunc(a.Problems, func(cause problems.Problem) bool { return cause.ID() == p.Cause })
		quiet := p.Severity == state.SeverityInfo && p.Key != problems.InstancesPublic && p.Key != problems.LimitExceeded
		if quiet || explained {
			continue
		}
		s.Printf("%s", gap)
		gap = "\n"
		printProblem(s, p, a.At)
		for _, symptom := range a.Problems {
			if symptom.Cause != p.ID() {
				continue
			}
			style := console.Faint
			if !p.Severity.AtLeast(symptom.Severity) {
				style = console.Bad
			}
			s.Paragraph("  - "+symptom.Summary, style)
		}
	}
}

func printCanaryShare(s console.Screen, a api.Status) {
	if k := a.Canary; k != nil {
		s.Printf("\n")
		s.Paragraph(fmt.Sprintf("A canary receives %s of the requests: %s", console.Share(k.Share), k.Change), console.Warn)
	}
}

func printProblem(s console.Screen, p problems.Problem, now time.Time) {
	// The problem need not belong to the selected project.
	s = s.WithHints(func(text string) string { return suggest.In(p.Project, text) })
	style := console.Bad
	if p.Severity != state.SeverityError {
		style = console.Warn
	}
	s.Paragraph(p.Summary, style)
	var more []string
	if !p.Since.IsZero() {
		more = append(more, "for "+console.Age(now.Sub(p.Since)))
	}
	if !p.Silenced.IsZero() {
		more = append(more, "silenced until "+console.Stamp(p.Silenced))
	}
	if p.Command == "" || !strings.Contains(p.Hint, p.Command) {
		if p.Hint != "" {
			more = append(more, p.Hint)
		}
		if len(more) > 0 {
			s.Paragraph(strings.Join(more, "; "), console.Faint)
		}
		return
	}
	// The command gets its own line, so that wrapping cannot split it.
	before, after, _ := strings.Cut(p.Hint, p.Command)
	s.Paragraph(strings.TrimSpace(strings.Join(append(more, before), "; ")), console.Faint)
	s.Printf("\n    %s\n\n", s.Hint(p.Command))
	s.Paragraph(strings.Trim(after, " ()"), console.Faint)
}

func leadership(r api.Raft) string {
	switch {
	case r.IsLeader:
		return fmt.Sprintf("leader in term %d", r.Term)
	case r.Leader != "":
		return fmt.Sprintf("follows %s in term %d", r.Leader, r.Term)
	}
	return "no leader"
}

func healthStyle(status string) console.Style {
	switch status {
	case api.Healthy:
		return console.Good
	case api.Degraded:
		return console.Warn
	}
	return console.Bad
}

// instanceName returns an instance's name, followed by its container name if
// that differs.
func instanceName(i api.Instance) string {
	if i.Role == state.RoleStandby {
		return i.Name + " (standby)"
	}
	if i.IsAdopted() {
		return fmt.Sprintf("%s (%s)", i.Name, i.Adopted.Name)
	}
	return i.Name
}

// databaseStatusRows returns table rows of database activity.
func databaseStatusRows(all []api.Database) [][]console.Cell {
	rows := [][]console.Cell{console.Cells("DATABASE", "CONNECTIONS", "SIZE", "SLOW QUERIES")}
	for _, d := range all {
		if slices.ContainsFunc(all, func(o api.Database) bool { return o.Name == d.Name && o.Host != d.Host }) {
			d.Name += " on " + d.Host
			if d.Lag != nil {
				d.Name += " (standby)"
			}
		}
		if d.Error != "" {
			rows = append(rows, []console.Cell{{Text: d.Name}, {Text: "unknown", As: console.Faint}, {Text: "-"}, {Text: "-"}})
			continue
		}
		connections := fmt.Sprint(d.Connections)
		if d.Limit() > 0 {
			connections += fmt.Sprintf(" of %d", d.Limit())
		}
		rows = append(rows, console.Cells(d.Name, connections, console.Bytes(d.Size), fmt.Sprint(d.Slow)))
	}
	return rows
}

// linkRows returns table rows of the connections between services on this host
// and on other hosts.
func linkRows(links []api.Link) [][]console.Cell {
	rows := [][]console.Cell{console.Cells("LINK", "CONNECTIONS", "FAILED", "SENT", "RECEIVED", "CONNECT P95")}
	for _, l := range links {
		name := "to " + l.Service
		p95 := "–"
		if l.Service == "" {
			name = "from other hosts"
		}
		if l.ConnectP95 > 0 {
			p95 = fmt.Sprintf("%.1f ms", 1000*l.ConnectP95)
		}
		rows = append(rows, console.Cells(name, fmt.Sprint(l.Open), fmt.Sprint(l.Failed), console.Bytes(l.Sent), console.Bytes(l.Received), p95))
	}
	return rows
}

func instanceRows(instances []api.Instance, now time.Time) [][]console.Cell {
	rows := [][]console.Cell{console.Cells("INSTANCE", "PHASE", "AGE", "HOST", "ADDRESS", "CPU", "MEMORY")}
	for _, i := range instances {
		cpu := "–"
		memory := "–"
		if i.Sample != nil {
			cpu = console.Percent(i.Sample.Use[autoscale.CPU])
			memory = console.Bytes(int64(i.Sample.MemoryBytes))
		}
		phase := console.Cell{Text: string(i.Phase), As: console.Warn}
		switch {
		case i.Phase == state.Ready && i.Unhealthy != "":
			phase = console.Cell{Text: "unhealthy", As: console.Bad}
		case i.Phase == state.Ready && i.Avoided != "":
			phase = console.Cell{Text: "avoided (" + string(i.Avoided) + ")", As: console.Bad}
		case i.Phase == state.Ready && i.Role == state.RoleJob:
			phase = console.Cell{Text: "running", As: console.Good}
		case i.Phase == state.Ready && i.Address != "" && !i.Routed:
			phase.Text = "ready, not routed"
		case i.Phase == state.Ready, i.Phase == state.Done:
			phase.As = console.Good
		case i.Reserve && i.Phase == state.Draining:
			phase = console.Cell{Text: "in reserve", As: console.Faint}
		case i.Phase == state.Parked:
			phase.As = console.Faint
		case i.Phase == state.Failed, i.Phase == api.PhaseLost:
			phase.As = console.Bad
		}
		rows = append(rows, []console.Cell{
			{Text: instanceName(i)}, phase, {Text: console.Age(now.Sub(i.PhaseAt))}, {Text: i.Host},
			{Text: console.OrDash(i.Address)}, {Text: cpu}, {Text: memory},
		})
	}
	return rows
}
