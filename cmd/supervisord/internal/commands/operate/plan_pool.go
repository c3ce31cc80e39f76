package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/pflag"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// These values are assumed for a file without a host pool, and until a machine has joined.
const (
	assumedPoolMax     = 20
	assumedPoolBilling = time.Hour
	assumedPoolBoot    = 90 * time.Second
)

// poolFlags are the flags of plan that describe a host pool.
type poolFlags struct {
	permanent []string
	cpus      float64
	memory    string
}

// poolPlan is the estimate for a host pool, with its assumptions.
type poolPlan struct {
	plan.PoolEstimate
	Permanent      []string `json:"permanent_hosts"`
	Max            int      `json:"max"`
	CPUs           float64  `json:"cpus"`
	Memory         int64    `json:"memory_bytes"`
	BootSeconds    float64  `json:"boot_seconds"`
	BillingSeconds float64  `json:"billing_seconds"`
}

func (f *poolFlags) register(fs *pflag.FlagSet) {
	const measured = " (default: as the last machine, or the first permanent host)"
	fs.StringSliceVar(&f.permanent, "permanent-hosts", nil, "estimate a host pool that replaces all hosts but these")
	fs.Float64Var(&f.cpus, "machine-cpus", 0, "CPU cores of a pool machine"+measured)
	fs.StringVar(&f.memory, "machine-memory", "", "memory of a pool machine, such as 8G"+measured)
}

func (f poolFlags) given() bool { return len(f.permanent) > 0 || f.cpus != 0 || f.memory != "" }

// scenario returns the cluster to simulate, without loads.
func (f poolFlags) scenario(spec state.Spec, status api.Status) (plan.PoolScenario, error) {
	spec.HostPool = cmp.Or(spec.HostPool, &state.HostPool{Max: assumedPoolMax, Billing: assumedPoolBilling})
	s := plan.PoolScenario{Spec: spec, Loads: map[string]capacity.Load{}}
	hosts := cli.PermanentHosts(status.Hosts)
	for _, name := range f.permanent {
		if !slices.ContainsFunc(hosts, func(h api.Host) bool { return h.Name == name }) {
			return s, cli.Usage(fmt.Errorf("--permanent-hosts: %q is not a permanent host; run supervisord hosts", name))
		}
	}
	for _, h := range hosts {
		if len(f.permanent) == 0 || slices.Contains(f.permanent, h.Name) {
			s.Hosts = append(s.Hosts, state.Host{Name: h.Name, CPUs: h.CPUs, Memory: h.Memory, Labels: h.Labels})
		}
	}
	memory, err := units.RAMInBytes(cmp.Or(f.memory, "0"))
	switch {
	case err != nil || (f.memory != "" && memory < units.MiB):
		return s, cli.Usage(fmt.Errorf("--machine-memory %q: expected a size such as 8G", f.memory))
	case !(f.cpus >= 0) || math.IsInf(f.cpus, 0):
		return s, cli.Usage(fmt.Errorf("--machine-cpus %v: expected a positive number", f.cpus))
	case len(s.Hosts) == 0:
		return s, errors.New("the cluster has no permanent host yet")
	}
	learned := cmp.Or(status.Pool, &api.Pool{})
	s.Status = state.PoolStatus{
		CPUs: cmp.Or(f.cpus, learned.CPUs, s.Hosts[0].CPUs), Memory: cmp.Or(memory, learned.Memory, s.Hosts[0].Memory),
		Boot: cmp.Or(time.Duration(learned.BootSeconds*float64(time.Second)), assumedPoolBoot),
	}
	return s, nil
}

// tryPool estimates the host pool on the recorded load of all services. With --requests, only the named
// services have a load.
func (f *planFlags) tryPool(ctx context.Context, client *api.Client, spec state.Spec, names []string) (planned, error) {
	status, err := client.Status(ctx)
	if err != nil {
		return planned{}, err
	}
	scenario, err := f.pool.scenario(spec, status)
	if err != nil {
		return planned{}, err
	}
	var incomplete []string
	for _, running := range status.Services {
		edited, kept := spec.Services[running.Name]
		if !kept || (f.requests != "" && !slices.Contains(names, running.Name)) {
			continue
		}
		s, err := recordedLoad(ctx, client, running.Name, status.At, f.since, planStep)
		if err == nil && f.requests != "" {
			s.Load, err = f.requested(&s)
		}
		if err != nil {
			return planned{}, err
		}
		scenario.Loads[s.Name] = s.LoadFor(edited)
		incomplete = append(incomplete, s.Incomplete...)
	}
	estimate, err := plan.EstimatePool(ctx, scenario)
	if errors.Is(err, capacity.ErrNothingRecorded) {
		err = cli.Refused("no load was recorded in that period, so the host pool cannot be estimated",
			"provide the load with --requests FILE and --per-instance")
	}
	pool := scenario.Spec.HostPool
	machine := scenario.Status
	p := &poolPlan{
		PoolEstimate: estimate, Max: pool.Max, BillingSeconds: pool.Billing.Seconds(),
		CPUs: machine.CPUs, Memory: machine.Memory, BootSeconds: machine.Boot.Seconds(),
	}
	for _, h := range scenario.Hosts {
		p.Permanent = append(p.Permanent, h.Name)
	}
	slices.Sort(incomplete)
	return planned{Pool: p, Incomplete: slices.Compact(incomplete)}, err
}

func printPoolPlan(s console.Screen, p poolPlan) {
	s.Printf("machines in addition to %s, based on %.1f hours of load:\n\n", strings.Join(p.Permanent, ", "), p.Hours)
	overload := time.Duration(p.OverloadSeconds) * time.Second
	s.Table([][]console.Cell{
		console.Cells("MACHINES", "HOST-HOURS", "AT PEAK", "CREATED", "OVERLOAD"),
		console.Cells("host pool", fmt.Sprintf("%.1f", p.BilledHours), fmt.Sprint(p.Most), fmt.Sprint(p.Created), overload.String()),
		console.Cells("always on", fmt.Sprintf("%.1f", float64(p.FixedMachines)*p.Hours), fmt.Sprint(p.FixedMachines), "-", "-"),
	})
	s.Printf("\n")
	s.Paragraph(fmt.Sprintf("assumes at most %s with %g CPUs and %s, a boot of %.0fs, and a billing period of %s",
		console.Counted(p.Max, "machine"), p.CPUs, console.Bytes(p.Memory), p.BootSeconds,
		console.Age(time.Duration(max(1, p.BillingSeconds))*time.Second)), console.Faint)
}
