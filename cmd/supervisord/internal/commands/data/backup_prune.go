package data

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// pruneResult is the output of backup prune.
type pruneResult struct {
	Service string         `json:"service"`
	DryRun  bool           `json:"dry_run"`
	Removed []state.Expiry `json:"removed"`
	// Held lists the expired backups that remain.
	Held []state.Expiry `json:"held"`
	// forgot is set if missing files were given up.
	forgot bool
}

func prune(e cli.Env) *cobra.Command {
	var dryRun, beforeDeploy, missing, yes bool
	c := &cobra.Command{
		Use:   "prune SERVICE",
		Short: "Remove expired backups now instead of after a day",
		Long: `After keep is shortened or the time jumps, expired backups and WAL remain for a
day. prune removes them immediately, even if the target is full. It never removes
a backup that keep retains, so to free more space, deploy a shorter keep first.

prune fails while a drop in rows is not acknowledged, the host with the data is
lost, the data is moving, or the backups are not reconciled.`,
		Example: `  supervisord backup prune db --dry-run
  supervisord backup prune db`,
		Args:              cli.Want("SERVICE"),
		ValidArgsFunction: cli.Names(e, cli.Services),
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "list the backups without removing them")
	c.Flags().BoolVar(&beforeDeploy, "before-deploy", false, "also remove the expired backups that rollback --with-data needs")
	c.Flags().BoolVar(&missing, "missing", false, "also forget the backups that are missing or at a former S3 endpoint")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (pruneResult, error) {
		r := pruneResult{Service: e.Qualify(args[0]), DryRun: dryRun, Removed: []state.Expiry{}, Held: []state.Expiry{}}
		all, err := client.Backups(ctx, r.Service)
		if err != nil {
			return r, cli.AboutService(ctx, client, r.Service, err)
		}
		if all.Revision == 0 {
			return r, cli.Refused("backup prune requires a newer daemon", "upgrade the hosts")
		}
		for _, b := range all.Expired[r.Service] {
			overridden := (beforeDeploy && b.Hold == state.HeldByRevision) || (missing && b.Hold == state.HeldByAbsence)
			if b.Hold == "" || b.Hold.Waits() || overridden {
				r.Removed = append(r.Removed, b)
			} else {
				r.Held = append(r.Held, b)
			}
		}
		if dryRun {
			return r, nil
		}
		if len(r.Removed) > 0 && !yes {
			if err := e.Confirm(fmt.Sprintf("This permanently removes %s from every target.", r.summary())); err != nil {
				return r, err
			}
		}
		order := api.BackupPrune{Service: r.Service, Revision: all.Revision, BeforeDeploy: beforeDeploy, Missing: missing, By: e.User()}
		if _, err := client.PruneBackups(ctx, order); err != nil {
			return r, err
		}
		r.forgot = missing
		return r, awaitPrune(ctx, client, e, order, r.Removed)
	}, printPruned)
}

// summary describes the removed backups.
func (r pruneResult) summary() string {
	var size int64
	for _, b := range r.Removed {
		size += b.Size
	}
	text := fmt.Sprintf("%s of %s (%s)", console.Counted(len(r.Removed), "backup"), r.Service, console.Bytes(size))
	if slices.ContainsFunc(r.Removed, func(b state.Expiry) bool { return b.Chain != "" }) {
		text += " and the expired WAL"
	}
	return text
}

// awaitPrune waits until the chosen backups are gone.
func awaitPrune(ctx context.Context, client *api.Client, e cli.Env, order api.BackupPrune, chosen []state.Expiry) error {
	for announced := ""; ; {
		all, err := client.Backups(ctx, order.Service)
		if err != nil {
			return err
		}
		status := all.Services[0]
		left := slices.DeleteFunc(all.Expired[order.Service], func(b state.Expiry) bool {
			return !slices.ContainsFunc(chosen, func(c state.Expiry) bool { return c.ID == b.ID })
		})
		switch {
		case len(left) == 0 && status.Removing == 0:
			return nil
		case status.PruneFailures != nil:
			return fmt.Errorf("prune the backups of %s: %s", order.Service, status.PruneFailures.Reason)
		case all.Revision != order.Revision:
			return fmt.Errorf("revision %d became active during the prune; check supervisord backup list %s", all.Revision, order.Service)
		case len(left) > 0 && !slices.ContainsFunc(left, func(b state.Expiry) bool { return b.Hold == "" }):
			return fmt.Errorf("%s of %s not removed: %s", console.Counted(len(left), "backup"), order.Service, left[0].Hold.Reason())
		case status.Task != nil && status.Task.Kind != state.TaskPrune && status.Task.ID != announced:
			announced = status.Task.ID
			fmt.Fprintf(e.Err, "waiting for task %s\n", announced)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(500 * time.Millisecond):
		}
	}
}

func printPruned(s console.Screen, r pruneResult) {
	for _, b := range r.Removed {
		s.Printf("%s\n", b.ID)
	}
	switch {
	case len(r.Removed) == 0 && r.forgot:
		s.Printf("missing copies of the backups of %s are no longer reported\n", r.Service)
	case len(r.Removed) == 0:
		s.Printf("no backup of %s can be removed\n", r.Service)
	case r.DryRun:
		s.Printf("would remove %s\n", r.summary())
	default:
		s.Printf("removed %s\n", r.summary())
	}
	printHeld(s, r.Service, r.Held)
}

// printHeld prints one line for each hold on a service's expired backups.
func printHeld(s console.Screen, service string, expired []state.Expiry) {
	counts := map[string]int{}
	for _, b := range expired {
		if b.Hold != "" {
			counts[b.Hold.Reason()]++
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(counts)) {
		s.Printf("%s: holding %s, because %s\n", service, console.Counted(counts[reason], "expired backup"), reason)
	}
}
