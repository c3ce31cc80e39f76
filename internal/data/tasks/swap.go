package tasks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/helper/volumetool"
	"github.com/supervisord/supervisord/internal/state"
)

// A swap restores data into new storage while the service runs, stops the services that mount
// the old storage, and exchanges the two directories. Volumes keep their names, so docker
// compose and earlier revisions find the restored data too. The new storage ends up with the
// old data, and is named accordingly from the start.

// swapper replaces the storage of services on this host.
type swapper struct{ *hostTools }

// fillFunc writes restored data to staged storage, and describes what it has restored.
type fillFunc func(ctx context.Context, staged []state.Mount) (detail string, err error)

// swapNote records the progress of a swap on this host's disk.
type swapNote struct {
	Places []swapPlace `json:"places"`
	// Filled is set once the staged data is complete and durable. Detail describes it.
	Filled bool   `json:"filled,omitempty"`
	Detail string `json:"detail,omitempty"`
}

// swapPlace is a volume or directory with its replacement.
type swapPlace struct {
	Live   state.Mount `json:"live"`
	Staged state.Mount `json:"staged"`
	// Mounts give a helper container the paths in Swap.
	Mounts []state.Mount   `json:"mounts,omitempty"`
	Swap   volumetool.Swap `json:"swap"`
	// Unchanged is set if the place is not swapped after all.
	Unchanged bool `json:"unchanged,omitempty"`
}

// swapSuffix is the file name suffix of swap notes.
const swapSuffix = ".swap"

func (sw swapper) swapNotePath(task string) string { return filepath.Join(sw.Notes, task+swapSuffix) }

func readSwapNote(name string) (note swapNote, err error) {
	text, err := os.ReadFile(name)
	if err == nil {
		err = json.Unmarshal(text, &note)
	}
	if err != nil {
		return note, fmt.Errorf("read the record of a restore: %w", err)
	}
	return note, nil
}

func (sw swapper) saveSwapNote(task string, note swapNote) error {
	text, err := json.Marshal(note)
	if err == nil {
		err = durable.WriteFile(sw.swapNotePath(task), text, 0o600)
	}
	if err != nil {
		return fmt.Errorf("record the progress of the restore: %w", err)
	}
	return nil
}

// swapping returns the places that are to be swapped.
func (n swapNote) swapping() []swapPlace {
	return slices.DeleteFunc(slices.Clone(n.Places), func(p swapPlace) bool { return p.Unchanged })
}

func liveMounts(places []swapPlace) (all []state.Mount) {
	for _, p := range places {
		all = append(all, state.Mount{Type: p.Live.Type, Source: p.Live.Source, Target: p.Live.Target})
	}
	return all
}

// swapIn replaces storage of a service with what fill writes. fill gets empty storage with the
// same targets. It is called again if the daemon restarts before it has returned.
func (sw swapper) swapIn(ctx context.Context, w *work, service string, places []state.Mount, fill fillFunc) (detail string, err error) {
	return sw.swapPlaces(ctx, w, service, places, fill, false)
}

// swapPlaces is swapIn. If onlyFilled is set, it leaves the places alone that fill leaves empty.
func (sw swapper) swapPlaces(ctx context.Context, w *work, service string, places []state.Mount, fill fillFunc, onlyFilled bool) (string, error) {
	if detail, resumed, err := sw.resumeSwap(ctx, w); resumed {
		return detail, err
	}
	t := w.task
	w.progress.Enter("prepare")
	if err := sw.checkSwap(ctx, service, places); err != nil {
		return "", err
	}
	h := &swapHelper{tools: sw.hostTools, task: t.ID}
	defer h.close(ctx)
	note, err := sw.stage(ctx, h, t, places)
	if err != nil {
		return "", err
	}
	var staged []state.Mount
	for _, p := range note.Places {
		staged = append(staged, p.Staged)
	}
	if note.Detail, err = fill(ctx, staged); err != nil {
		return "", err
	}
	w.progress.Enter("sync")
	settled, err := h.run(ctx, volumetool.OpSettle, note.Places...)
	if err != nil {
		return "", err
	}
	for n := range note.Places {
		note.Places[n].Unchanged = onlyFilled && settled.Swaps[n].Empty
	}
	if len(note.swapping()) == 0 {
		return "", errors.New("the restore wrote nothing to the service's volumes, so nothing was changed")
	}
	// A deploy may have changed the service's mounts in the meantime.
	if err := sw.checkSwap(ctx, service, places); err != nil {
		return "", err
	}
	note.Filled = true
	if err := sw.saveSwapNote(t.ID, note); err != nil {
		return "", err
	}
	return sw.completeSwap(ctx, h, w, note)
}

// resumeSwap completes a swap whose data was staged before the daemon restarted. Otherwise it
// removes what an earlier attempt has left.
func (sw swapper) resumeSwap(ctx context.Context, w *work) (detail string, resumed bool, err error) {
	note, err := readSwapNote(sw.swapNotePath(w.task.ID))
	switch {
	case errors.Is(err, os.ErrNotExist):
		return "", false, nil
	case err != nil:
		return "", true, doubtful{err}
	case note.Filled && len(note.Places) == 0:
		return note.Detail, true, nil
	case note.Filled:
		h := &swapHelper{tools: sw.hostTools, task: w.task.ID}
		defer h.close(ctx)
		detail, err = sw.completeSwap(ctx, h, w, note)
		return detail, true, err
	}
	err = sw.discardSwap(ctx, w.task.ID, note)
	return "", err != nil, err
}

// checkSwap returns an error if the places cannot be replaced for the service.
func (sw swapper) checkSwap(ctx context.Context, service string, places []state.Mount) error {
	if sw.storage == nil {
		return errNoStorage
	}
	c, _ := sw.Cluster.Current()
	if len(places) == 0 {
		return fmt.Errorf("%s has no volume or directory to restore into", service)
	}
	for _, m := range places {
		if m.Subpath != "" {
			return fmt.Errorf("%s mounts only a subpath of %s, which cannot be replaced on its own", service, m.Place())
		}
	}
	if err := sw.checkMounted(service, places); err != nil {
		return err
	}
	if err := plan.CanSwap(c, sw.Host, places); err != nil {
		return err
	}
	_, err := sw.checkUnused(ctx, places, false)
	return err
}

// checkMounted returns an error unless the service gets its data from the places on this host.
// A deploy can change that during a restore. So can a move or a failover, if the backup belongs
// to another service.
func (sw swapper) checkMounted(service string, places []state.Mount) error {
	c := sw.current(service)
	s := c.Spec.Services[service]
	if home := c.HomeOf(s); home != "" && home != sw.Host {
		return fmt.Errorf("the data of %s has moved to %s; run the restore again", service, home)
	}
	for _, m := range places {
		if !m.Within(s.Container.Mounts) {
			return fmt.Errorf("%s no longer mounts %s", service, m.Place())
		}
	}
	return nil
}

// checkUnused fails if a container can write to the places, and names those that only read.
func (sw swapper) checkUnused(ctx context.Context, places []state.Mount, instances bool) (readers []string, err error) {
	writers, readers, err := sw.storage.Users(ctx, places, instances)
	if err == nil && len(writers) > 0 {
		err = fmt.Errorf("container %s is using the data, so nothing was changed: stop it and try again", writers[0])
	}
	return readers, err
}

// completeSwap stops the services and swaps the storage.
func (sw swapper) completeSwap(ctx context.Context, h *swapHelper, w *work, note swapNote) (string, error) {
	t := w.task
	places := note.swapping()
	var remarks []string
	// The marker shows that a swap may have started. From then on only its outcome ends the task.
	started := sw.swapNotePath(t.ID) + ".started"
	if _, err := os.Stat(started); errors.Is(err, os.ErrNotExist) {
		w.progress.Enter("commit")
		if err := AwaitSwapCommit(ctx, sw.Cluster, t); err != nil {
			return "", err
		}
		w.progress.Enter("stop")
		if err := sw.vacateStorage(ctx, t, liveMounts(places)); err != nil {
			return "", err
		}
		if err := sw.checkMounted(restoredService(t), liveMounts(places)); err != nil {
			return "", err
		}
		readers, err := sw.checkUnused(ctx, liveMounts(places), true)
		if err != nil {
			return "", err
		}
		if len(readers) > 0 {
			remarks = append(remarks, "restart "+strings.Join(readers, ", ")+", which may still read the previous data")
		}
		if err := durable.WriteFile(started, nil, 0o600); err != nil {
			return "", fmt.Errorf("record the progress of the restore: %w", err)
		}
	}
	w.progress.Enter("swap")
	result, err := sw.exchange(ctx, h, t, places)
	if err != nil {
		return "", err
	}
	var previous []string
	for _, p := range places {
		switch {
		case p.Swap.Inside:
			previous = append(previous, p.Swap.Before()+" in "+p.Live.Place())
		case !p.Swap.Absent:
			previous = append(previous, p.Staged.Place())
		}
	}
	if len(previous) > 0 {
		note.Detail += "; the previous data is kept in " + strings.Join(previous, ", ")
	}
	detail := note.Detail + noted(append(remarks, result.Notes...))
	if err := sw.confirmSwap(ctx, h, t, places); err != nil {
		return "", doubtful{fmt.Errorf("the storage was replaced (%s), but its check failed: %w", detail, err)}
	}
	return detail, nil
}

// confirmSwap checks that a container that mounts the places as the service does gets the
// restored data. A swap within a live directory has already gone through such a mount.
func (sw swapper) confirmSwap(ctx context.Context, h *swapHelper, t state.Task, places []swapPlace) error {
	if err := sw.checkMounted(restoredService(t), liveMounts(places)); err != nil {
		return err
	}
	var own []swapPlace
	for n, p := range places {
		if !p.Swap.Inside {
			p.Swap.Live = helperDir(n)
			p.Mounts = []state.Mount{helperMount(p.Live, p.Swap.Live, true)}
			own = append(own, p)
		}
	}
	if len(own) == 0 {
		return nil
	}
	_, err := h.run(ctx, volumetool.OpConfirm, own...)
	return err
}

// swapRetryDelay is the pause before repeating a swap whose outcome is unknown.
const swapRetryDelay = 5 * time.Second

// exchange repeats the swap until the storage is known to be entirely new or entirely old.
func (sw swapper) exchange(ctx context.Context, h *swapHelper, t state.Task, places []swapPlace) (result volumetool.Result, err error) {
	for {
		for _, p := range places {
			if err == nil && p.Swap.Absent && p.Live.Type == "volume" {
				err = sw.createLive(ctx, t.Service, p.Live.Source)
			}
		}
		if err == nil {
			result, err = h.run(ctx, volumetool.OpSwap, places...)
		}
		if err == nil || errors.Is(err, volumetool.ErrNotSwapped) {
			return result, err
		}
		sw.Log.WarnContext(ctx, "cannot complete the switch to the restored data, retrying", "task", t.ID, "err", err)
		// A helper whose connection was lost may still be at work.
		for removed := false; !removed; removed = sw.removeScratches(ctx, t.ID) {
			if err = ctxtime.Sleep(ctx, swapRetryDelay); err != nil {
				return result, err
			}
		}
	}
}

// stopAllowance is how long a swap waits for running jobs, and for instances to stop in addition
// to their drain time and grace period.
const stopAllowance = 10 * time.Minute

// vacateStorage lets running jobs finish, stops the services that mount the storage, and waits
// until none of their instances remain.
func (sw swapper) vacateStorage(ctx context.Context, t state.Task, storage []state.Mount) error {
	began := time.Now()
	for {
		c, changed := sw.Cluster.Current()
		now, _ := c.Tasks.Get(t.Service)
		left := plan.Occupants(c, sw.Host, storage)
		if job := slices.IndexFunc(left, func(i state.Instance) bool { return i.Role == state.RoleJob && i.Active() }); job >= 0 {
			left = left[job : job+1]
		} else if !now.Swapping() {
			// After any other error, the outcome shows in the state.
			err := sw.Cluster.Propose(ctx, state.VacateStorage{Task: t.ID, Service: t.Service, Storage: storage})
			if errors.Is(err, state.ErrRefused) || (err != nil && time.Since(began) > stopAllowance) {
				return err
			}
		} else if len(left) == 0 {
			return nil
		}
		for _, i := range left {
			if s, _ := c.Service(i.Service); time.Since(began) > stopAllowance+s.Drain+s.GracePeriod()+state.PreStopTimeout(s) {
				return fmt.Errorf("%s has not stopped, so nothing was changed", i.Name)
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-time.After(lookInterval):
		}
	}
}
