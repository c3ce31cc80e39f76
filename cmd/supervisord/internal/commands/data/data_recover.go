package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// recoverFlags are the flags of "data recover".
type recoverFlags struct {
	progress.Task
	from, on, backup, at string
	empty, trust, yes    bool
}

func recoverData(e cli.Env) *cobra.Command {
	f := &recoverFlags{Env: e}
	c := &cobra.Command{
		Use:   "recover [SERVICE]",
		Short: "Start stateful services on other hosts after their host is lost",
		Long: `recover restores the services of a lost host from their backups, starts them on
other hosts, and waits until they are ready. Name one service, or use --from for all
services of the host. Migrations that the data lacks run again, and must complete.

Power the lost host off first. If it is only cut off from the network, its databases
keep accepting writes that the recovered ones will not have.

The newest backup is tried first and verified during the restore. If it is damaged,
the next older one is used. Any other failure is retried on the next host.

A service with x-backup.continuous is replayed to the end of its archive, or to --at.

With a service name, --empty starts that service without data. With --from, it applies
only to services that have no backup on another host. --from also starts the services
of previews without data, after all others, and only warns if that fails.

If the lost host returns during the recovery, its data stays in use. If it returns
later, its old data is kept but not used.`,
		Example: `  supervisord data recover --from web1
  supervisord data recover db --on web2
  supervisord data recover cache --empty`,
		Args:              cli.AtMostOne("SERVICE"),
		ValidArgsFunction: cli.Names(e, cli.Services),
		RunE: func(cmd *cobra.Command, args []string) error {
			args = e.QualifyAll(args)
			if err := f.check(args); err != nil {
				return cli.Usage(err)
			}
			return e.WithClient(func(client *api.Client) error { return f.run(cmd.Context(), client, args) })
		},
	}
	f.Register(c)
	f.RegisterReadyTimeout(c)
	c.Flags().StringVar(&f.from, "from", "", "recover all services of this lost host")
	c.Flags().StringVar(&f.on, "on", "", "host to recover on (default: chosen for each service)")
	c.Flags().StringVar(&f.backup, "backup", "", "ID of the backup (default: the newest one that restores)")
	c.Flags().StringVar(&f.at, "at", "", "replay a continuous backup up to "+atUsage)
	c.Flags().BoolVar(&f.empty, "empty", false, "start without data: the named service, or with --from the services that have no backup")
	c.Flags().BoolVar(&f.trust, "trust", false, "also use old backups whose checksums the cluster has not recorded")
	c.Flags().BoolVarP(&f.yes, "yes", "y", false, "skip the confirmation prompt")
	cli.GroupFlags(c, "Output and waiting flags", "detach", "json", "timeout", "ready-timeout")
	return c
}

func (f *recoverFlags) check(args []string) error {
	switch {
	case (len(args) == 0) == (f.from == ""):
		return errors.New("expected either a SERVICE or --from HOST")
	case f.at != "" && (f.from != "" || f.backup != "" || f.empty):
		return errors.New("--at applies to one service and cannot be combined with --from, --backup or --empty")
	case f.at != "":
		p, err := pointAt(args[0], f.at)
		f.backup = p.ID()
		return err
	case f.backup != "" && f.from != "":
		return errors.New("--backup applies to one service and cannot be combined with --from")
	case f.backup != "" && f.empty:
		return errors.New("--backup and --empty cannot be combined")
	}
	return nil
}

// recovery is the plan for one service.
type recovery struct {
	service, from string
	// hosts are those that have not been tried yet, best first.
	hosts []string
	// backup is the first one to try. It is zero if the service starts empty.
	backup api.Backup
	// after lists the services to recover first. shared is set if their backups hold all of
	// this service's data.
	after  []string
	shared bool
	// task is the attempt in progress, and errs are the failures of earlier attempts.
	task api.TaskAnswer
	errs []error
}

func (r *recovery) empty() bool { return r.backup.ID == "" }

// run recovers the services that can be recovered, and returns an error for the others.
func (f *recoverFlags) run(ctx context.Context, client *api.Client, args []string) error {
	all, err := cli.AllProjects(ctx, client)
	if err != nil {
		return err
	}
	status, err := all.Status(ctx)
	if err != nil {
		return err
	}
	services, err := f.selectServices(status, args)
	if err != nil && len(args) > 0 {
		return cli.AboutService(ctx, client, args[0], err)
	} else if err != nil {
		return err
	}
	backups, err := all.Backups(ctx, "")
	if err != nil {
		return err
	}
	var plans, previews []*recovery
	var errs []error
	for _, s := range services {
		switch r, err := f.plan(s, withPoints(backups, f.backup)); {
		case err != nil && f.isOptional(s):
			fmt.Fprintf(f.Err, "warning: %v\n", err)
		case err != nil:
			errs = append(errs, err)
		case f.isOptional(s):
			previews = append(previews, r)
		default:
			plans = append(plans, r)
		}
	}
	if len(plans)+len(previews) == 0 {
		return errors.Join(errs...)
	}
	if !f.yes {
		if err := f.Confirm(recoveryQuestion(slices.Concat(plans, previews), errs, backups.At)); err != nil {
			return err
		}
	}
	recovered, err := f.executeInWaves(ctx, client, plans)
	errs = append(errs, err, f.awaitRecovered(ctx, client, recovered))
	if _, err := f.executeInWaves(ctx, client, previews); err != nil {
		fmt.Fprintf(f.Err, "warning: %v\n", err)
	}
	return errors.Join(errs...)
}

// isOptional reports whether a service starts empty, and does not affect the command's result.
func (f *recoverFlags) isOptional(s api.Service) bool { return s.Preview && f.from != "" }

// executeInWaves runs recoveries in the order of their dependencies, and returns those that have completed.
func (f *recoverFlags) executeInWaves(ctx context.Context, client *api.Client, plans []*recovery) (recovered []*recovery, err error) {
	for len(plans) > 0 {
		var wave []*recovery
		wave, plans = nextWave(plans)
		done, failed := f.execute(ctx, client, wave)
		recovered = append(recovered, done...)
		err = errors.Join(err, failed)
	}
	return recovered, err
}

// nextWave splits off the recoveries to run next. Restores come first, because they need empty
// storage that another service may share, and a restore comes after those that it depends on.
func nextWave(plans []*recovery) (wave, rest []*recovery) {
	for _, r := range plans {
		if r.empty() || slices.ContainsFunc(plans, func(o *recovery) bool { return slices.Contains(r.after, o.service) }) {
			rest = append(rest, r)
		} else {
			wave = append(wave, r)
		}
	}
	if len(wave) == 0 {
		return rest, nil
	}
	return wave, rest
}

// selectServices returns the services to recover, each with a non-nil Recovery.
func (f *recoverFlags) selectServices(status api.Status, args []string) ([]api.Service, error) {
	if len(args) == 0 {
		at := slices.IndexFunc(status.Hosts, func(h api.Host) bool { return h.Name == f.from })
		all := slices.DeleteFunc(status.Services, func(s api.Service) bool { return s.Recovery == nil || s.Recovery.From != f.from })
		switch {
		case at < 0:
			return nil, &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("host %q not found", f.from), Hint: "run supervisord hosts"}
		case status.Hosts[at].State != api.HostLost:
			return nil, cli.Refused("host "+f.from+" is not lost", "to move data off a running host: supervisord data move SERVICE --to HOST")
		case len(all) == 0:
			return nil, cli.Refused("host "+f.from+" holds no service data", "if it will not return: supervisord hosts remove "+f.from)
		}
		return all, nil
	}
	at := slices.IndexFunc(status.Services, func(s api.Service) bool { return s.Name == args[0] })
	if at < 0 {
		return nil, &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("service %q not found", args[0])}
	}
	s := status.Services[at]
	home := slices.IndexFunc(status.Hosts, func(h api.Host) bool { return slices.Contains(h.Data, s.Name) })
	switch {
	case s.Recovery != nil:
	case home >= 0 && status.Hosts[home].State != api.HostLost:
		return nil, cli.Refused(fmt.Sprintf("host %s, which has the data of %s, is not lost", status.Hosts[home].Name, s.Name),
			fmt.Sprintf("to move the data: supervisord data move %s --to HOST; to restore an earlier state: supervisord backup restore ID", s.Name))
	case slices.ContainsFunc(status.Hosts, func(h api.Host) bool { return slices.Contains(h.Readers, s.Name) }):
		return nil, cli.Refused(s.Name+" only reads the storage of other services, and follows when they are recovered", "")
	case !s.Stateful:
		return nil, cli.Refused(s.Name+" is stateless and can run on any host", "")
	default:
		s.Recovery = &api.Recovery{Obstacle: "specify a host with --on", Restorable: s.Backup != nil}
	}
	return []api.Service{s}, nil
}

// plan chooses the hosts and the backup for a service. backups are newest first.
func (f *recoverFlags) plan(s api.Service, backups []api.Backup) (*recovery, error) {
	r := &recovery{service: s.Name, from: s.Recovery.From, hosts: s.Recovery.Hosts, after: s.Recovery.After, shared: s.Recovery.Shared}
	if f.on != "" {
		r.hosts = []string{f.on}
	}
	if len(r.hosts) == 0 {
		return nil, cli.Refused(fmt.Sprintf("cannot recover %s: %s", s.Name, s.Recovery.Obstacle), "")
	}
	startsEmpty := f.empty && (f.from == "" || !s.Recovery.Restorable)
	if f.isOptional(s) || (r.shared && f.backup == "") || startsEmpty {
		return r, nil
	}
	at := slices.IndexFunc(backups, func(b api.Backup) bool {
		return b.Service == s.Name && b.ID == cmp.Or(f.backup, b.ID) && slices.ContainsFunc(r.hosts, b.ReadableOn)
	})
	switch hosts := strings.Join(r.hosts, " or "); {
	case at < 0 && f.backup != "":
		return nil, &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("%s has no backup %q that %s can read", s.Name, f.backup, hosts), Hint: "run supervisord backup list"}
	case at < 0 || !s.Recovery.Restorable:
		return nil, cli.Refused(fmt.Sprintf("%s has no backup that %s can read", s.Name, hosts), fmt.Sprintf("to start it without its data: supervisord data recover %s --empty", s.Name))
	}
	r.backup = backups[at]
	// A retry on a host that can read only older backups would lose more than was confirmed.
	r.hosts = slices.DeleteFunc(slices.Clone(r.hosts), func(host string) bool { return !r.backup.ReadableOn(host) })
	return r, nil
}

func recoveryQuestion(plans []*recovery, skipped []error, now time.Time) string {
	var lines []string
	for _, r := range plans {
		b := r.backup
		if r.shared {
			lines = append(lines, fmt.Sprintf("%s starts on the host that restores the storage that it shares.", r.service))
			continue
		}
		if r.empty() {
			lines = append(lines, fmt.Sprintf("%s starts on %s with NO DATA.", r.service, r.hosts[0]))
			continue
		}
		if _, ok := state.ParsePoint(b.ID); ok {
			lines = append(lines, replayLine(r.service, r.hosts[0], b, now))
			continue
		}
		lines = append(lines, fmt.Sprintf("%s is restored on %s from %s, taken %s (%s): %s. Later writes are lost.", r.service, r.hosts[0], b.ID,
			console.Ago(b.Began, now), console.Stamp(b.Began), progress.Contents(b)))
	}
	for _, err := range skipped {
		lines = append(lines, fmt.Sprintf("Skipped: %v.", err))
	}
	lines = append(lines, fmt.Sprintf("\nPower off %s before you continue. If it is only cut off from the network, it keeps\naccepting writes that the recovered data will not have.", cmp.Or(plans[0].from, "the old host")))
	return strings.Join(lines, "\n")
}

// execute runs recoveries concurrently and retries each failed one on its next host.
// It returns those that have completed.
func (f *recoverFlags) execute(ctx context.Context, client *api.Client, pending []*recovery) (done []*recovery, err error) {
	for len(pending) > 0 {
		var started []*recovery
		for _, r := range pending {
			if f.start(ctx, client, r) {
				started = append(started, r)
			} else {
				err = errors.Join(err, fmt.Errorf("%s was not recovered: %w", r.service, errors.Join(r.errs...)))
			}
		}
		pending = nil
		for _, r := range started {
			end, failed := f.Result(ctx, client, r.task)
			switch {
			case failed == nil:
				r.task = end
				done = append(done, r)
				continue
			case ctx.Err() != nil:
				return nil, errors.Join(err, failed)
			case len(r.hosts) > 0:
				fmt.Fprintf(f.Err, "%s failed on %s (%v); trying %s\n", r.service, r.task.Task.Host, failed, r.hosts[0])
			}
			r.errs = append(r.errs, fmt.Errorf("on %s: %w", r.task.Task.Host, failed))
			pending = append(pending, r)
		}
	}
	return done, err
}

// start starts a recovery on the first remaining host that accepts it.
func (f *recoverFlags) start(ctx context.Context, client *api.Client, r *recovery) bool {
	for len(r.hosts) > 0 {
		how := api.Relocation{Host: r.hosts[0], Backup: f.backup, Empty: r.empty(), Trust: f.trust, By: f.User()}
		if _, replays := state.ParsePoint(r.backup.ID); replays {
			// A failed replay must not fall back to a dump, which lacks later writes.
			how.Backup = r.backup.ID
		}
		r.hosts = r.hosts[1:]
		var err error
		if r.task, err = (api.Data{Client: client}).Recover(ctx, r.service, how); err == nil {
			return true
		}
		r.errs = append(r.errs, err)
	}
	return false
}

// awaitRecovered waits for the jobs that the recovered data lacks, and then for the services, which
// may depend on those jobs.
func (f *recoverFlags) awaitRecovered(ctx context.Context, client *api.Client, recovered []*recovery) error {
	var ended []api.TaskAnswer
	for _, r := range recovered {
		ended = append(ended, r.task)
	}
	since := time.Now()
	err := f.AwaitMigrations(ctx, client, ended)
	if err == nil {
		since = time.Now()
	}
	for _, r := range recovered {
		err = errors.Join(err, f.awaitReady(ctx, client, r, since))
	}
	return err
}

// awaitReady waits until a recovered service has a ready instance, if it needs one.
func (f *recoverFlags) awaitReady(ctx context.Context, client *api.Client, r *recovery, since time.Time) error {
	if f.Detach {
		return nil
	}
	running, err := f.AwaitReady(ctx, client, r.service, since)
	if running && !f.JSON {
		f.Screen().Printf("%s is ready on %s\n", r.service, r.task.Task.Host)
	}
	return err
}
