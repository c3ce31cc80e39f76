package operate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/ratefile"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

const planHelp = `plan simulates an edited compose file against the last 24 hours of load and
compares it with the active file. It reports the instance-hours that the edited
x-autoscale settings and limits would have used, how much work would have waited
more than half a second, and how often the service would have scaled. Nothing is
changed. Without -f, it uses ` + cli.DefaultFile + `.

The results come from a model: new instances serve after their measured startup
time, parked instances serve immediately, and excess work waits. plan also
simulates the active policy and reports how closely the result matches the
recorded history.

With --requests, the load is read from a CSV file instead. The file has a time
column and a column such as requests_per_second or requests_per_minute. Without
a time column, each line is one second.

If the file has x-supervisor.host_pool, plan also estimates the host-hours that
the pool would have billed. To get that estimate before you configure a pool,
name the hosts that you would keep with --permanent-hosts.`

// planStep is the resolution of the recorded load.
const planStep = 10 * time.Second

// planFlags are the flags of plan.
type planFlags struct {
	*cli.Printer
	file, requests string
	since          time.Duration
	perInstance    float64
	pool           poolFlags
}

// planned is the output for one service, or for the host pool.
type planned struct {
	Service    string              `json:"service"`
	Unchanged  bool                `json:"unchanged,omitempty"`
	Comparison capacity.Comparison `json:"comparison,omitzero"`
	Confidence string              `json:"confidence,omitempty"`
	// RecordedHours is the duration of the recorded load.
	RecordedHours float64  `json:"hours,omitempty"`
	Incomplete    []string `json:"incomplete,omitempty"`
	// Pool is set instead of Service.
	Pool *poolPlan `json:"pool,omitempty"`
}

// Plan returns the plan command.
func Plan(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "plan [SERVICE]",
		Short: "Simulate edited scaling settings against recorded load",
		Long:  planHelp,
		Example: `  supervisord plan -f draft.yml
  supervisord plan -f draft.yml backend --requests black-friday.csv
  supervisord plan --permanent-hosts h1 --machine-cpus 4 --machine-memory 8G`,
		Args:              cli.AtMostOne("SERVICE"),
		ValidArgsFunction: cli.Names(e, cli.Services),
	}
	f := &planFlags{Printer: cli.NewPrinter(e, c)}
	c.Flags().StringVarP(&f.file, "file", "f", "", cli.FileUsage)
	overrides := cli.OverrideFlag(c)
	c.Flags().DurationVar(&f.since, "since", 24*time.Hour, "how much recorded load to use, up to 24h")
	c.Flags().StringVar(&f.requests, "requests", "", "CSV file of requests per second to use instead of recorded load")
	c.Flags().Float64Var(&f.perInstance, "per-instance", 0, "with --requests, the requests per second that one instance handles at full CPU (default: measured)")
	f.pool.register(c.Flags())
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("file") && cli.Exists(cli.DefaultFile) {
			f.file = cli.DefaultFile
		}
		if f.file == "" {
			return cli.Usage(errors.New("specify the edited file with -f FILE"))
		}
		if f.since < time.Minute || f.since > 24*time.Hour {
			return cli.Usage(fmt.Errorf("--since %s: must be between 1m and 24h", f.since))
		}
		if f.pool.given() && e.To.Project() != "" {
			return cli.Usage(errors.New("the host pool belongs to the main project, so its flags cannot be combined with --project"))
		}
		if f.perInstance != 0 && f.requests == "" {
			fmt.Fprintln(e.Err, "warning: --per-instance has no effect without --requests")
		}
		project, err := cli.LoadProject(cmd.Context(), e.In, f.file, cli.ComposeOptions(e, *overrides))
		if err != nil {
			return cli.Invalid(err)
		}
		return e.WithClient(func(client *api.Client) error { return f.run(cmd.Context(), client, project.Spec, e.QualifyAll(args)) })
	}
	cli.GroupFlags(c, "Load flags", "since", "requests", "per-instance")
	cli.GroupFlags(c, "Host pool flags", "permanent-hosts", "machine-cpus", "machine-memory")
	return c
}

func (f *planFlags) run(ctx context.Context, client *api.Client, spec state.Spec, args []string) error {
	names := args
	if len(names) == 0 {
		for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
			if spec.Services[name].Autoscale != nil {
				names = append(names, name)
			}
		}
	}
	all := []planned{}
	for _, name := range names {
		edited := spec.Services[name]
		if edited.Autoscale == nil {
			return cli.Usage(fmt.Errorf("%s has no x-autoscale in %s", name, f.file))
		}
		one, err := f.try(ctx, client, edited)
		if errors.Is(err, api.ErrNotFound) && len(args) == 0 {
			// A new service has no load yet.
			continue
		}
		if err != nil {
			return cli.AboutService(ctx, client, name, err)
		}
		all = append(all, one)
	}
	if spec.HostPool != nil || f.pool.given() {
		pool, err := f.tryPool(ctx, client, spec, names)
		if err != nil {
			return err
		}
		all = append(all, pool)
	}
	return f.Print(all, func(s console.Screen) { printPlans(s, all) })
}

func (f *planFlags) try(ctx context.Context, client *api.Client, edited state.Service) (planned, error) {
	s, err := previewOf(ctx, client, edited.Name, f.since, planStep)
	if err != nil {
		return planned{}, err
	}
	if f.requests != "" {
		if s.Load, err = f.requested(&s); err != nil {
			return planned{}, err
		}
	}
	out := planned{Service: edited.Name, Incomplete: s.Incomplete, RecordedHours: math.Round(10*s.Load.Span().Hours()) / 10}
	if !s.Differs(edited) && f.requests == "" {
		out.Unchanged = true
		return out, nil
	}
	if out.Comparison, err = s.Try(ctx, edited); errors.Is(err, capacity.ErrNothingRecorded) {
		return out, cli.Refused("no load was recorded for "+edited.Name+" in that period", "provide the load with --requests FILE and --per-instance")
	}
	out.Confidence = out.Comparison.Confidence()
	return out, err
}

// requested returns the load from the CSV file. It adds the file's gaps to
// s.Incomplete.
func (f *planFlags) requested(s *recordedService) (capacity.Load, error) {
	perInstance := f.perInstance
	if cost := s.Load.Cost(); perInstance == 0 && cost > 0 {
		perInstance = 1 / cost
	}
	if !(perInstance > 0) {
		return s.Load, cli.Usage(fmt.Errorf("no requests were recorded for %s, so the capacity of an instance is unknown: specify --per-instance", s.Name))
	}
	file, err := os.Open(f.requests)
	if err != nil {
		return s.Load, cli.Usage(err)
	}
	rates, err := ratefile.Read(file)
	if err := errors.Join(err, file.Close()); err != nil {
		return s.Load, cli.Usage(fmt.Errorf("%s: %w", f.requests, err))
	}
	if rates.Missing > 0 {
		s.Incomplete = append(s.Incomplete, fmt.Sprintf("%s has no values for %s in total; the nearest earlier rate fills each gap", f.requests, rates.Missing))
	}
	return s.Load.WithRequests(rates.PerSecond, perInstance), nil
}

// outcomeRows returns the comparison table, with a column for parked instances
// if there are any.
func outcomeRows(c capacity.Comparison) [][]console.Cell {
	row := func(name string, o capacity.Outcome) []console.Cell {
		return console.Cells(name, fmt.Sprintf("%.1f", o.InstanceHours), console.Share(math.Round(o.Late*1e4)/1e4), strconv.Itoa(o.Changes),
			fmt.Sprintf("%d–%d", o.Least, o.Most), fmt.Sprintf("%.1f", o.ParkedHours))
	}
	rows := [][]console.Cell{
		console.Cells("POLICY", "INSTANCE-HOURS", "LATE", "CHANGES", "INSTANCES", "PARKED HOURS"), row("active", c.Today), row("edited", c.Edit),
	}
	if c.Today.ParkedHours+c.Edit.ParkedHours == 0 {
		for n := range rows {
			rows[n] = rows[n][:len(rows[n])-1]
		}
	}
	return rows
}

func printPlans(s console.Screen, all []planned) {
	if len(all) == 0 {
		s.Printf("this file autoscales none of the running services\n")
	}
	for n, one := range all {
		if n > 0 {
			s.Printf("\n")
		}
		if one.Unchanged {
			s.Printf("%s: scaling is unchanged\n", one.Service)
			continue
		}
		if one.Pool != nil {
			printPoolPlan(s, *one.Pool)
		} else {
			s.Printf("%s, based on %.1f hours of load:\n\n", one.Service, one.RecordedHours)
			s.Table(outcomeRows(one.Comparison))
			s.Printf("\n")
			s.Paragraph("accuracy: "+one.Confidence, console.Faint)
		}
		for _, missing := range one.Incomplete {
			s.Paragraph(missing, console.Faint)
		}
	}
}
