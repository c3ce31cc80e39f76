package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// beginSet is BeginTask for all stores of a project. It returns the first task, with the ID of its set.
func (b Orders) beginSet(ctx context.Context, o exchange.TaskOrder) (state.Task, error) {
	c, _ := b.Runner.Cluster.Current()
	parts, err := partsOf(c, o)
	if err != nil {
		return state.Task{}, err
	}
	if t, repeated := b.repeatedSet(c, parts); repeated {
		return t, nil
	}
	cmds, first, err := b.commandsFor(c, parts)
	if err != nil {
		return state.Task{}, err
	}
	if err = b.Runner.Cluster.Propose(ctx, cmds...); errors.Is(err, state.ErrRefused) {
		// Another operation may have started since the check.
		now, _ := b.Runner.Cluster.Current()
		if t, repeated := b.repeatedSet(now, parts); repeated {
			return t, nil
		}
		_, _, obstacle := b.commandsFor(now, parts)
		err = cmp.Or(obstacle, err)
	}
	if err != nil {
		return state.Task{}, err
	}
	t, err := b.awaitBegun(ctx, first, c.Index)
	t.ID = c.SetOf(t)
	return t, err
}

// partsOf returns an order for each store, and at least one.
func partsOf(c state.Cluster, o exchange.TaskOrder) (parts []exchange.TaskOrder, err error) {
	if o.Kind == state.TaskBackup {
		for _, o.Service = range c.In(o.Project).Spec.BackedUp() {
			parts = append(parts, o)
		}
		if len(parts) == 0 {
			return nil, &exchange.Error{Status: http.StatusConflict, Message: "no service has backups", Hint: "add x-backup to a service in the compose file"}
		}
		return parts, nil
	}
	if o.To != "" || o.Service != "" || o.RestoreOptions != (state.RestoreOptions{}) {
		return nil, &exchange.Error{Status: http.StatusBadRequest, Message: "a set is restored whole and in place", Hint: "name one of its backups instead"}
	}
	c = c.For(o.Backup)
	sets := c.BackupSets()
	at := slices.IndexFunc(sets, func(s state.BackupSet) bool { return s.ID == o.Backup })
	if at < 0 {
		return nil, &exchange.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("set %q not found or incomplete", o.Backup), Hint: "run supervisord backup list"}
	}
	backups := sets[at].Backups
	if o.Kind == state.TaskRestore {
		if backups, err = plan.SetParts(c, sets[at]); err != nil {
			return nil, orderError(err)
		}
	}
	for _, r := range backups {
		o.Backup = r.Backup
		parts = append(parts, o)
	}
	return parts, nil
}

// commandsFor returns the proposal that starts all parts, and the task of the first one.
func (b Orders) commandsFor(c state.Cluster, parts []exchange.TaskOrder) (cmds []state.Command, first state.BeginTask, err error) {
	var set state.BeginSet
	for _, o := range parts {
		cmd, err := b.commandFor(c, o)
		if err != nil {
			return nil, first, err
		}
		set.Service, set.Tasks = cmd.Service, append(set.Tasks, cmd)
		cmds = append(cmds, state.PostponeRestoreTest{Service: cmd.Service})
	}
	if err := c.CanPropose(set); err != nil {
		return nil, first, &exchange.Error{Status: http.StatusConflict, Message: err.Error(), Hint: "upgrade all hosts, or name a service"}
	}
	return append(cmds, set), set.Tasks[0], nil
}

// repeatedSet returns the restore of a set that is running or has just finished, if the parts repeat all of it.
func (b Orders) repeatedSet(c state.Cluster, parts []exchange.TaskOrder) (first state.Task, isRepeated bool) {
	for n, o := range parts {
		t, isRepeated := b.repeatedRestore(c, o)
		if n == 0 {
			first = t
		}
		if !isRepeated || len(t.Set) == 0 || t.Index() != first.Index() {
			return state.Task{}, false
		}
	}
	first.ID = c.SetOf(first)
	return first, true
}

// AwaitDatabases waits until a backup of files may start; see state.Cluster.AwaitsDatabases.
func AwaitDatabases(ctx context.Context, cluster follow.Cluster, t state.Task) error {
	for {
		c, changed := cluster.Current()
		if !c.AwaitsDatabases(t) {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}
