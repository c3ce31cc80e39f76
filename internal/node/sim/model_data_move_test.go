package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/data/tasks"
	"github.com/supervisord/supervisord/internal/state"
)

// This file lets the real tasks.Runner move the modeled storage between hosts.

// moveCluster hides the modeled tasks from the Runner.
type moveCluster struct{ *replica.Cluster }

// Current implements tasks.Cluster.
func (m moveCluster) Current() (state.Cluster, <-chan struct{}) {
	c, changed := m.Cluster.Current()
	for t := range c.Tasks.Values() {
		if modeled(t) {
			t.Host = ""
			c.Tasks = c.Tasks.Put(t.Service, t)
		}
	}
	return c, changed
}

// movePeers limits the time of a transfer of data.
type movePeers struct{ simPeers }

// Data implements tasks.Peers.
func (p movePeers) Data(ctx context.Context, address string, o exchange.DataOrder, to io.Writer) error {
	// The real connection has keepalives, so it does not hang if the link is cut.
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	return p.Client.Data(ctx, address, o, to)
}

// noScratches is the tasks.Containers of a Runner that never reads a backup.
type noScratches struct{}

func (noScratches) Run(context.Context, string, dump.Command) (int, error) {
	return 0, errors.ErrUnsupported
}

func (noScratches) StartScratch(context.Context, tasks.Scratch) (string, error) {
	return "", errors.ErrUnsupported
}

func (noScratches) RemoveScratch(context.Context, string) error { return errors.ErrUnsupported }

func (noScratches) Scratches(context.Context) (map[string]string, error) { return nil, nil }

// moveData mirrors docker.Data. Its helper containers mount the service's data, so Docker creates
// whatever is missing of it and not recorded.
type moveData struct{ *dataHost }

// Prepare implements tasks.Data.
func (h moveData) Prepare(_ context.Context, task string, spec state.Spec, service string) (used string, err error) {
	defer h.model.lock()()
	used = h.firstUsed(spec.DataOf(service))
	if _, prepared := h.occupied[task]; !prepared {
		h.occupied[task] = used
	}
	return used, nil
}

// firstUsed creates storage, and names the first place that already has data.
func (h *dataHost) firstUsed(places []state.Mount) string {
	h.mount(places)
	for _, m := range places {
		if h.contents(m).count() > 0 {
			return m.Place()
		}
	}
	return ""
}

// Clear implements tasks.Data.
func (h moveData) Clear(_ context.Context, spec state.Spec, service string) (left []string, err error) {
	defer h.model.lock()()
	home, _ := h.model.cluster.Homes.Get(service)
	source, _ := h.model.cluster.Hosts.Get(home.Host)
	for _, m := range spec.DataOf(service) {
		if copied := h.contents(m); m.Type == "volume" && copied.count() > 0 && source.IsLost() {
			h.model.fail("last-copy-kept",
				"%s deletes its copy of %s, although %s is lost", h.name, h.model.describe(copied), source.Name)
		}
	}
	return h.clear(spec.DataOf(service)), nil
}

// clear empties the volumes among places, and returns the directories.
func (h *dataHost) clear(places []state.Mount) (left []string) {
	for _, m := range places {
		if m.Type == "volume" {
			h.local.replace(pathOf(m), fileTree{"": {}})
		} else {
			left = append(left, m.Place())
		}
	}
	return left
}

// End implements tasks.Data.
func (moveData) End(context.Context, string) error { return errors.ErrUnsupported }

// Sum implements tasks.Copier. Every copy is complete, so there is nothing to summarize.
func (moveData) Sum(context.Context, string, state.Spec, string) ([]byte, error) {
	return []byte{}, nil
}

// Save implements tasks.Copier. The stream has only an index into dataModel.copies.
func (h moveData) Save(ctx context.Context, _ string, spec state.Spec, service string, _ []byte, to io.Writer) error {
	unlock := h.model.lock()
	if slices.ContainsFunc(spec.DataOf(service), h.lacksRecorded) {
		unlock()
		return errors.New("recorded storage is missing")
	}
	h.mount(spec.DataOf(service))
	trees := map[string]fileTree{}
	for _, m := range spec.DataOf(service) {
		trees[m.Target] = h.diskOf(pathOf(m)).copyOf(pathOf(m))
	}
	index := len(h.model.copies)
	h.model.copies = append(h.model.copies, trees)
	unlock()
	if err := ctxtime.Sleep(ctx, h.model.sizeDelay()+h.sim.dice.Between("copy/"+service, 100*time.Millisecond, 4*time.Second)); err != nil {
		return err
	}
	_, err := fmt.Fprintln(to, index)
	return err
}

// Load implements tasks.Copier.
func (h moveData) Load(_ context.Context, task string, spec state.Spec, service string, from io.Reader) error {
	var index int
	if _, err := fmt.Fscanln(from, &index); err != nil {
		return err
	}
	defer h.model.lock()()
	if used := h.occupied[task]; used != "" {
		h.model.fail("last-copy-kept", "a move overwrites the data in %s on %s", used, h.name)
	}
	for _, m := range spec.DataOf(service) {
		if err := h.checkSpace(); err != nil {
			return err
		}
		h.diskOf(pathOf(m)).replace(pathOf(m), h.model.copies[index][m.Target])
	}
	return nil
}

func (noScratches) ScratchLog(context.Context, string) (string, error) {
	return "", errors.ErrUnsupported
}
