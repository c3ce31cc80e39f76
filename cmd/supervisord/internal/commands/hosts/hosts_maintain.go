package hosts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Maintain returns the "hosts maintain" command.
func Maintain(e cli.Env) *cobra.Command {
	var order api.MaintenanceOrder
	var detach, follow bool
	var timeout time.Duration
	c := &cobra.Command{
		Use:   "maintain [HOST...]",
		Short: "Update and reboot hosts, one at a time",
		Long: `maintain drains each host, runs x-supervisor.maintenance.exec on it, reboots it,
and waits until it runs an instance and the cluster is healthy again. It starts
only on a healthy cluster, and any failure stops the round. The default is all
permanent hosts.

The round continues if this command ends, for example because its own host
reboots. --follow shows its progress or its result, and never starts a round.`,
		Example: `  supervisord hosts maintain --dry-run
  supervisord hosts maintain`,
		ValidArgsFunction: cli.EveryName(e, cli.Hosts),
	}
	c.Flags().BoolVar(&order.DryRun, "dry-run", false, "show the order of the hosts and what will be down or lost, and change nothing")
	c.Flags().BoolVar(&order.Cancel, "cancel", false, "end the current round, or dismiss the failure of the last one")
	c.Flags().BoolVar(&follow, "follow", false, "wait for the current round, or show the result of the last one")
	c.Flags().BoolVarP(&detach, "detach", "d", false, "return once the round has started")
	cli.RegisterTimeout(c, &timeout, 0)
	c.Args = func(_ *cobra.Command, args []string) error {
		if (order.Cancel || follow) && len(args) > 0 {
			return cli.Usage(errors.New("--cancel and --follow cannot be combined with hosts"))
		}
		return nil
	}
	c.MarkFlagsMutuallyExclusive("dry-run", "cancel", "follow", "detach")
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (m api.Maintenance, err error) {
		if order.Hosts = args; follow {
			m, err = client.Maintenance(ctx)
		} else {
			m, err = orderMaintenance(ctx, client, e, order)
		}
		if err != nil || order.DryRun || order.Cancel || detach {
			return m, err
		}
		if m.State == api.MaintenanceRunning {
			fmt.Fprint(e.Err, describePlan(m))
		}
		return followMaintenance(ctx, client, e, m, timeout)
	}, func(s console.Screen, m api.Maintenance) {
		switch {
		case order.Cancel && m.State == api.MaintenanceFailed:
			s.Printf("the failure is dismissed\n")
		case order.Cancel:
			s.Printf("the maintenance is canceled; an update or a reboot that has started continues\n")
		case m.State == api.MaintenanceNone:
			s.Printf("there has been no round of maintenance\n")
		case m.State == api.MaintenanceFinished:
			s.Printf("the maintenance of %s finished at %s\n", console.Counted(len(m.Hosts), "host"), m.Since.Format(time.RFC3339))
		case order.DryRun && m.Waiting != "":
			s.Printf("%sit could not start now: %s\n", describePlan(m), m.Waiting)
		default:
			s.Printf("%s", describePlan(m))
		}
	})
}

// orderMaintenance sends an order, and prints what the round's switches would lose.
func orderMaintenance(ctx context.Context, client *api.Client, e cli.Env, order api.MaintenanceOrder) (api.Maintenance, error) {
	if order.Cancel {
		return client.Maintain(ctx, order)
	}
	warnings := cli.DrainWarnings(ctx, client, order.Hosts)
	m, err := client.Maintain(ctx, order)
	if err == nil {
		fmt.Fprint(e.Err, warnings)
	}
	return m, err
}

// describePlan lists the remaining hosts of a round with their downtime.
func describePlan(m api.Maintenance) string {
	var names []string
	var effects strings.Builder
	for _, h := range m.Hosts {
		if h.Phase != "done" {
			names = append(names, h.Name)
			effects.WriteString(describeDowntime(h.Name, h.Downtime))
		}
	}
	if effects.Len() == 0 {
		effects.WriteString("no service will be down\n")
	}
	work := "update and reboot"
	if !m.Updates {
		work = "reboot without an update (x-supervisor.maintenance has no exec)"
	}
	return fmt.Sprintf("%s, in this order: %s\n%s", work, strings.Join(names, ", "), &effects)
}

// describeDowntime returns a line for each effect of a host's reboot.
func describeDowntime(host string, d api.Downtime) string {
	var b strings.Builder
	for _, s := range d.Staying {
		effect := "has fewer instances"
		if s.Down {
			effect = "is down"
		}
		fmt.Fprintf(&b, "while %s reboots, %s %s: %s\n", host, s.Service, effect, s.Reason)
	}
	if d.OnlyAddress {
		fmt.Fprintf(&b, "while %s reboots, the public address is down: it cannot point to another host\n", host)
	}
	return b.String()
}

// outageLimit is how long the daemon may be unreachable during a round, which reboots its host too.
const outageLimit = 15 * time.Minute

// followMaintenance prints the progress of a round until it has ended.
func followMaintenance(
	ctx context.Context, client *api.Client, e cli.Env, m api.Maintenance, timeout time.Duration,
) (api.Maintenance, error) {
	ctx, cancel := cli.WithTimeout(ctx, timeout)
	defer cancel()
	printed := ""
	reached := time.Now()
	for m.State == api.MaintenanceRunning {
		at := m.Hosts[slices.IndexFunc(m.Hosts, func(h api.MaintainedHost) bool { return h.Phase != "done" })]
		if line := strings.TrimSuffix(fmt.Sprintf("%s: %s: %s", at.Name, at.Phase, m.Waiting), ": "); line != printed {
			printed = line
			fmt.Fprintln(e.Err, line)
		}
		if err := ctxtime.Sleep(ctx, time.Second); err != nil {
			return m, fmt.Errorf("the maintenance continues; run supervisord hosts maintain --follow: %w", err)
		}
		switch now, err := client.Maintenance(ctx); {
		case err != nil && time.Since(reached) > outageLimit:
			return m, fmt.Errorf("the maintenance may continue; ask another host: %w", err)
		case err != nil || now.ID < m.ID:
			// A daemon that has just started may be behind.
		case now.ID > m.ID:
			return m, errors.New("another round has started; run supervisord events for the result of this one")
		default:
			m = now
			reached = time.Now()
		}
	}
	done := slices.IndexFunc(m.Hosts, func(h api.MaintainedHost) bool { return h.Phase != "done" })
	switch m.State {
	case api.MaintenanceFailed:
		return m, fmt.Errorf("the maintenance failed at host %s: %s", m.Hosts[done].Name, m.Error)
	case api.MaintenanceCanceled:
		return m, fmt.Errorf("the maintenance was canceled at host %s", m.Hosts[done].Name)
	}
	return m, nil
}
