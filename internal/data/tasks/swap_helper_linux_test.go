package tasks

import (
	"context"
	"errors"
	"maps"
	"testing"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/helper/volumetool"
	"github.com/supervisord/supervisord/internal/state"
)

// helperHost is a dirHost that knows which of its helper containers exist, and which have stopped.
type helperHost struct {
	*dirHost
	tasks   map[string]string
	stopped map[string]bool
	started int
	// foreign makes the live volumes look like those of another driver, which are swapped from inside.
	foreign bool
}

func (h *helperHost) VolumePath(ctx context.Context, name string) (string, bool, error) {
	if h.foreign && name == "one" {
		return "", true, nil
	}
	return h.dirHost.VolumePath(ctx, name)
}

func (h *helperHost) StartSwapHelper(ctx context.Context, task string, mounts []state.Mount, shared bool) (string, error) {
	id, err := h.dirHost.StartSwapHelper(ctx, task, mounts, shared)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.tasks[id] = task
	h.started++
	return id, err
}

func (h *helperHost) Scratches(context.Context) (map[string]string, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.tasks), nil
}

func (h *helperHost) RemoveScratch(_ context.Context, id string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.tasks, id)
	h.helpers[id] = nil
	return nil
}

func (h *helperHost) Run(ctx context.Context, id string, c dump.Command) (int, error) {
	h.mu.Lock()
	stopped, removed := h.stopped[id], h.helpers[id] == nil
	h.mu.Unlock()
	switch {
	case removed:
		return 0, errors.New("no such container")
	case stopped:
		return 0, ErrNotRunning
	}
	return h.dirHost.Run(ctx, id, c)
}

func TestTheStepsOfASwapShareAHelper(t *testing.T) {
	for name, tc := range map[string]struct {
		// mishap happens to the helpers while the backup is unpacked.
		mishap  func(h *helperHost, id string)
		foreign bool
		started int
	}{
		"undisturbed": {started: 2},
		"stopped":     {started: 3, mishap: func(h *helperHost, id string) { h.stopped[id] = true }},
		"removed":     {started: 3, mishap: func(h *helperHost, id string) { delete(h.tasks, id); h.helpers[id] = nil }},
		"from inside": {started: 2, foreign: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o, k, dirs := withFiles(t)
			h := &helperHost{dirHost: dirs, tasks: map[string]string{}, stopped: map[string]bool{}, foreign: tc.foreign}
			k.Containers, k.storage = h, h
			var started int
			h.after = func(op volumetool.Op) error {
				h.mu.Lock()
				defer h.mu.Unlock()
				for id := range h.tasks {
					if op == volumetool.OpUnpack && tc.mishap != nil {
						tc.mishap(h, id)
					}
				}
				if op != volumetool.OpDiscard {
					started = h.started
				}
				return nil
			}
			result := o.order(k, exchange.TaskOrder{Kind: state.TaskRestore, Backup: o.backups["first"], Only: "one"})
			if got := h.texts()["one"]; result.Error != "" || got != "first" {
				t.Fatalf("the volume has %q: %s", got, result.Error)
			}
			if started != tc.started || len(h.tasks) > 0 {
				t.Errorf("started %d helpers, want %d; %d remain", started, tc.started, len(h.tasks))
			}
		})
	}
}
