package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// Each deploy holds a lock of its own while it waits and works. The order of the locks' tokens
// is the queue, and the lock of a deployer that dies expires.

const deployLocks = "deploy/"

// DeployLock returns the name of the lock for a deploy of the view's project. id must be unique.
func DeployLock(c state.Cluster, id string) string { return deployLocks + c.Scope() + "/" + id }

// DeployTurn is a deploy in the queue of a project.
type DeployTurn struct {
	// Lock has the author of the deploy as its owner.
	Lock state.Lock
	// Awaits names what the deploy is waiting for, or is empty if it may proceed.
	Awaits string
}

// DeployQueue returns the deploys of the view's project that are in progress, oldest first.
//
// The first one waits for a release that has started since it joined the queue, so that the deploy
// ahead of it can succeed. It supersedes an earlier release, which it may be the fix for, unless
// that release is restoring data.
func DeployQueue(c state.Cluster) (queue []DeployTurn) {
	for _, l := range c.Locks.Prefix(DeployLock(c, "")) {
		if c.Time.Before(l.Expires) {
			queue = append(queue, DeployTurn{Lock: l})
		}
	}
	slices.SortFunc(queue, func(a, b DeployTurn) int { return cmp.Compare(a.Lock.Token, b.Lock.Token) })
	for n, turn := range queue {
		ro := c.Rollout
		progressing := ro.Active() && !ro.Stalled
		hasPriority := ro.Index > turn.Lock.Token || len(ro.Restores) > 0
		if n > 0 {
			queue[n].Awaits = "an earlier deploy (" + queue[n-1].Lock.Owner + ")"
		} else if p, loading := c.LoadingRollback(); loading {
			queue[n].Awaits = fmt.Sprintf("the rollback to revision %d", p.Command.To)
		} else if (progressing && hasPriority) || isRestoring(c) {
			queue[n].Awaits = fmt.Sprintf("the release of revision %d", ro.Revision)
		}
	}
	return queue
}

// isRestoring reports whether a restore of the open rollback is running, which may outlast its deadline.
func isRestoring(c state.Cluster) bool {
	return slices.ContainsFunc(c.Rollout.Restores, func(r state.Restore) bool {
		task, _ := c.Tasks.Get(r.Service)
		return task.Kind == state.TaskRestore && task.Backup == r.Backup && task.To == ""
	})
}

// ExpiredDeploys returns the commands that remove the expired locks of all projects' deploys.
func ExpiredDeploys(c state.Cluster) (cmds []state.Command) {
	for _, l := range c.Locks.Prefix(deployLocks) {
		if !c.Time.Before(l.Expires) {
			cmds = append(cmds, state.ReleaseLock{Name: l.Name, Owner: l.Owner})
		}
	}
	return cmds
}
