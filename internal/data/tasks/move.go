package tasks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// Data manages the volumes and directories in which services store data on this
// host.
type Data interface {
	Copier
	// Prepare creates a service's volumes and makes its image available. used
	// names a volume or directory that already contains data, or is "" if all
	// are empty.
	Prepare(ctx context.Context, task string, spec state.Spec, service string) (used string, err error)
	// Clear empties a service's volumes. It does not touch directories and
	// returns them in left.
	Clear(ctx context.Context, spec state.Spec, service string) (left []string, err error)
	// End shuts down a scratch container cleanly, so that all its data is on
	// disk.
	End(ctx context.Context, id string) error
}

// Copier copies a service's data between hosts. The data can be copied while an
// instance is running, but is complete only after one more copy that follows
// the last instance's stop.
type Copier interface {
	// Sum returns an index of the data already on this host, so that Save can
	// skip it.
	Sum(ctx context.Context, task string, spec state.Spec, service string) (have []byte, err error)
	// Save writes the data that the other host lacks, in the format that Load
	// reads, or all data if have is empty. Load returns once the data is on disk.
	Save(ctx context.Context, task string, spec state.Spec, service string, have []byte, to io.Writer) error
	Load(ctx context.Context, task string, spec state.Spec, service string, from io.Reader) error
}

const (
	// copyAttempts is the number of copy attempts before the service restarts
	// on its old host, and copyRetryDelay is the pause between them. The other
	// daemon may have exited, or may not have seen yet that the service has
	// stopped.
	copyAttempts   = 10
	copyRetryDelay = time.Second
	// While the service is running, its data is copied repeatedly until sending
	// the changes takes at most shortCopy, or passes stop getting shorter.
	// maxPrecopies limits the number of passes.
	shortCopy    = 2 * time.Second
	maxPrecopies = 6
)

// mover brings the data of services to this host.
type mover struct{ *hostTools }

// move copies a service's data from the host that stores it. The service is
// stopped once only its most recent writes are missing.
func (m mover) move(ctx context.Context, w *work, cmd *state.FinishTask) error {
	spec, again, err := m.reserveData(ctx, w)
	if err != nil {
		return err
	}
	c := m.current(w.task.Service)
	var have []byte
	if !again {
		// The new storage is empty, so it needs no index. An older host rejects that, and repeatCopy then sends one.
		have = []byte{}
	}
	if _, vacant := state.Vacated(c, w.task.Service); !vacant {
		var last time.Duration
		if have, last, err = m.copyAhead(ctx, w, spec, have); err != nil {
			return err
		}
		m.announceMove(ctx, w, last)
	}
	w.progress.Enter("stop")
	if err := m.vacate(ctx, w.task); err != nil {
		return err
	}
	w.progress.Enter("copy")
	if err := m.repeatCopy(ctx, w, spec, have, false); err != nil {
		return err
	}
	cmd.Detail = fmt.Sprintf("%d bytes; %s keeps the old copy in %s", w.progress.Dumped.Load(), w.task.Source, places(sourceSpec(c.Spec, w.task), w.task.Service))
	if with := w.task.Transfer.With; len(with) > 0 {
		cmd.Detail += "; " + strings.Join(with, ", ") + " moved too"
	}
	for _, mount := range w.task.Transfer.Joined {
		cmd.Detail += fmt.Sprintf("; the files of %s from %s are in %s", mount.Place(), w.task.Source, w.task.CopyOf(mount).Place())
	}
	return nil
}

// copyAhead copies the data while the service is running. It returns an index
// of the copied data and the duration of the last pass, which estimates the
// time that the final copy will take.
func (m mover) copyAhead(ctx context.Context, w *work, spec state.Spec, have []byte) (_ []byte, took time.Duration, err error) {
	w.progress.Enter("copy")
	if m.Links != nil {
		m.Links(ctx)
	}
	var passes []pass
	for {
		began, sent := time.Now(), w.progress.Dumped.Load()
		if err := m.repeatCopy(ctx, w, spec, have, true); err != nil {
			return nil, 0, err
		}
		took = time.Since(began)
		passes = append(passes, pass{took, w.progress.Dumped.Load() - sent})
		if have, err = m.Data.Sum(ctx, w.task.ID, spec, w.task.Service); err != nil {
			return nil, 0, err
		}
		if caughtUp(passes) || len(have) > exchange.MaxIndexSize {
			return have, took, nil
		}
	}
}

// pass is one copy of a running service's data.
type pass struct {
	took  time.Duration
	bytes int64
}

// caughtUp reports whether another pass would not shorten the downtime. Every pass
// compares all data, so only the time for sending can shrink. It is estimated at
// the rate of the first pass.
func caughtUp(passes []pass) bool {
	n := len(passes)
	first, last := passes[0], passes[n-1]
	sending := first.took.Seconds() * float64(last.bytes) / float64(max(first.bytes, 1))
	return min(sending, last.took.Seconds()) <= shortCopy.Seconds() || n == maxPrecopies || (n > 1 && last.took > passes[n-2].took*3/4)
}

// announceMove records an event with the service's expected downtime: the
// duration of the last copy plus the time that its instance last took to start.
func (m mover) announceMove(ctx context.Context, w *work, last time.Duration) {
	t := w.task
	c, _ := m.Cluster.Current()
	start := time.Duration(0)
	for i := range c.Of(t.Service) {
		if i.Phase == state.Ready {
			start = i.PhaseAt.Sub(i.PlacedAt)
		}
	}
	e := state.Event{Kind: state.EventDataStops, Service: t.Service, Host: t.Host, From: t.Source, Duration: (last + start).Round(time.Second) + time.Second}
	w.away.Store(int64(e.Duration))
	if err := m.Cluster.Propose(ctx, state.Note{Event: e}); err != nil {
		m.Log.WarnContext(ctx, "cannot report that a service is stopping", "service", t.Service, "err", err)
	}
}

// moveReturned waits until the service is serving again and records an event
// with its downtime.
func (m mover) moveReturned(ctx context.Context, t state.Task) {
	for {
		c, changed := m.Cluster.Current()
		if home, _ := c.Homes.Get(t.Service); home.Host != m.Host || c.For(t.Service).Spec.Services[t.Service].Once() {
			return
		}
		for i := range c.Of(t.Service) {
			if i.Phase != state.Ready {
				continue
			}
			stopped := i.PhaseAt
			for e := range c.Events.Values() {
				if e.Kind == state.EventInstanceDraining && e.Service == t.Service && !e.At.Before(t.Began) {
					stopped = e.At
				}
			}
			e := state.Event{Kind: state.EventDataServes, Service: t.Service, Instance: i.Name, Host: t.Host, Duration: i.PhaseAt.Sub(stopped)}
			if err := m.Cluster.Propose(ctx, state.Note{Event: e}); err != nil {
				m.Log.WarnContext(ctx, "cannot report that a service is back", "service", t.Service, "err", err)
			}
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// repeatCopy retries the copy until the data has arrived completely. have is
// the index of the data already on this host, or nil if unknown.
func (m mover) repeatCopy(ctx context.Context, w *work, spec state.Spec, have []byte, ahead bool) (err error) {
	for attempt := 1; ; attempt++ {
		if have == nil {
			if have, err = m.Data.Sum(ctx, w.task.ID, spec, w.task.Service); err != nil {
				return err
			}
		}
		cut, err := m.copyData(ctx, w, spec, have, ahead)
		if err == nil || !cut || attempt == copyAttempts || ctx.Err() != nil {
			return err
		}
		m.Log.WarnContext(ctx, "the data transfer was incomplete, retrying", "service", w.task.Service, "attempt", attempt, "err", err)
		have = nil
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(copyRetryDelay):
		}
	}
}

func places(spec state.Spec, service string) string {
	return strings.Join(spec.PlacesOf(service), ", ")
}

// serviceSpec returns a spec that contains only one service and its data volumes.
func serviceSpec(spec state.Spec, service string) state.Spec {
	s := spec.Services[service]
	out := state.Spec{Services: map[string]state.Service{service: s}, Volumes: map[string]state.Volume{}}
	for _, m := range spec.DataOf(service) {
		declared := false
		for key, v := range spec.Volumes {
			if v.Name == m.Source && m.Type == "volume" {
				out.Volumes[key] = v
				declared = true
			}
		}
		if !declared && m.Type == "volume" && m.Source != "" && s.Project != "" {
			// Docker would create it without the label by which the project's removal finds it.
			out.Volumes[m.Source] = state.Volume{Name: m.Source}
		}
	}
	return out
}

// reserveData checks that this host has no data for the service, and writes a
// note that any data from now on belongs to the task. again reports that the
// note already existed, which means that the daemon was killed during the task.
func (m mover) reserveData(ctx context.Context, w *work) (spec state.Spec, again bool, err error) {
	t := w.task
	m.removeScratches(ctx, t.ID)
	note := filepath.Join(m.Notes, t.ID+noteSuffix)
	if spec, err := readNote(note); !errors.Is(err, os.ErrNotExist) {
		return spec, true, err
	}
	w.progress.Enter("prepare")
	c := m.current(t.Service)
	spec = m.recoverySpec(c, t)
	if err := m.prepareEmpty(ctx, t, spec); err != nil {
		return spec, false, err
	}
	if t.Kind == state.TaskMove {
		// The measured size may be an hour old.
		need := plan.StorageFootprint(c, t.Service, t.Transfer.Storage) / 4 * 3
		if err := diskspace.Check(m.disksOf(ctx, spec.DataOf(t.Service)), need); err != nil {
			return spec, false, err
		}
	}
	if err := writeNote(note, spec); err != nil {
		return spec, false, fmt.Errorf("record the incoming data of %s: %w", t.Service, err)
	}
	return spec, false, nil
}

// prepareEmpty creates the storage of a service on this host, and fails if it
// already contains data.
func (m mover) prepareEmpty(ctx context.Context, t state.Task, spec state.Spec) error {
	used, err := m.Data.Prepare(ctx, t.ID, spec, t.Service)
	if err == nil && used != "" {
		err = fmt.Errorf("%s already has data in %s, which was left unchanged: move or remove it, then try again", m.Host, used)
	}
	return err
}

func writeNote(path string, spec state.Spec) error {
	text, err := json.Marshal(spec)
	if err != nil {
		return err
	}
	// Without the note, a half copy that survives a power loss would look like someone else's data.
	return durable.WriteFile(path, text, 0o600)
}

// noteSuffix is the file name suffix of the notes that track data brought here
// by a task.
const noteSuffix = ".data"

func readNote(path string) (spec state.Spec, err error) {
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &spec)
	}
	if err != nil {
		return spec, fmt.Errorf("read a task record: %w", err)
	}
	return spec, nil
}

// vacate stops the services of a move and waits until none of their instances remain. A job
// that is running finishes first, so that the others are not down in the meantime.
func (m mover) vacate(ctx context.Context, t state.Task) error {
	for {
		c, changed := m.Cluster.Current()
		_, vacant := state.Vacated(c, t.Service)
		left := c.Remaining(t)
		if vacant && len(left) == 0 {
			return nil
		}
		running := func(i state.Instance) bool { return i.Role == state.RoleJob && i.Active() }
		if !vacant && !slices.ContainsFunc(left, running) {
			if err := m.Cluster.Propose(ctx, state.VacateService{Task: t.ID, Service: t.Service}); err != nil {
				return err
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

// counted counts the bytes read from a stream.
type counted struct {
	io.Reader
	*backup.Progress
}

// Read implements io.Reader.
func (r counted) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.Dumped.Add(int64(n))
	return n, err
}

// errUnwanted signals to a sender that the reader has stopped reading.
var errUnwanted = errors.New("the data could not be written")

// copyData loads the data that the other host has and this host lacks. cut
// reports that the transfer was incomplete, as opposed to a local write
// failure.
func (m mover) copyData(ctx context.Context, w *work, spec state.Spec, have []byte, ahead bool) (cut bool, err error) {
	t := w.task
	c, _ := m.Cluster.Current()
	if len(have) > exchange.MaxIndexSize {
		have = nil
	}
	h, ok := c.Hosts.Get(t.Source)
	if !ok || h.Peer == "" || m.Peers == nil {
		return false, fmt.Errorf("host %s cannot be reached from here", t.Source)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	from, to := io.Pipe()
	sent := make(chan error, 1)
	go func() {
		order := exchange.DataOrder{Task: t.ID, Service: t.Service, Revision: spec.Services[t.Service].Hash, Have: have, Ahead: ahead}
		err := m.Peers.Data(ctx, h.Peer, order, to)
		// A truncated stream must not look complete.
		sent <- errors.Join(err, to.CloseWithError(err))
	}()
	loaded := diskspace.Within(ctx, m.disksOf(ctx, spec.DataOf(t.Service)), 0, func(ctx context.Context) error {
		return m.Data.Load(ctx, t.ID, spec, t.Service, counted{from, w.progress})
	})
	if loaded == nil {
		// Only the rest of the stream shows whether the transfer was complete.
		_, loaded = io.Copy(io.Discard, from)
	}
	from.CloseWithError(errUnwanted)
	if err := <-sent; err != nil && !errors.Is(err, errUnwanted) && !errors.Is(loaded, syscall.ENOSPC) {
		return true, err
	}
	return false, loaded
}

// Sender sends the data of this host's services to the hosts that they are
// moving to, and its backups to the hosts that restore them.
type Sender struct{ *Runner }

// Send writes a service's data for the move task of the host identified by
// server. The service must have stopped, unless the order is for a copy ahead
// of the stop.
func (k Sender) Send(ctx context.Context, server string, o exchange.DataOrder, to io.Writer) error {
	late := time.NewTimer(copyRetryDelay)
	defer late.Stop()
	for {
		c, changed := k.Cluster.Current()
		err := k.permits(c, server, o)
		if err == nil {
			if o.Ahead && k.Links != nil {
				k.Links(ctx)
			}
			k.removeScratches(ctx, o.Task)
			t, _ := c.Tasks.Get(o.Service)
			return k.Data.Save(ctx, o.Task, sourceSpec(c.For(o.Service).Spec, t), o.Service, o.Have, to)
		}
		// This host may see the service's stop slightly later than the other
		// host does.
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-late.C:
			return err
		case <-changed:
		}
	}
}

// permits returns nil if the host identified by server may read the service's
// data, or an error that explains why not.
func (k Sender) permits(c state.Cluster, server string, o exchange.DataOrder) error {
	t, vacant := state.Vacated(c, o.Service)
	h, _ := c.HostOfServer(server)
	isTheMove := t.ID == o.Task && t.Kind == state.TaskMove && t.Source == k.Host && h.Name == t.Host
	switch {
	case (!vacant && !o.Ahead) || !isTheMove:
		return fmt.Errorf("no task moves the data of %s from %s to that host", o.Service, k.Host)
	case c.For(o.Service).Spec.Services[o.Service].Hash != o.Revision:
		return fmt.Errorf("the definition of %s has changed", o.Service)
	}
	if left := c.Remaining(t); len(left) > 0 && !o.Ahead {
		return fmt.Errorf("%s still exists", left[0].Name)
	}
	return nil
}
