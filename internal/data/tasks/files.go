package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/helper/volumetool"
	"github.com/supervisord/supervisord/internal/state"
)

// In the manifest of a backup of files, each volume or directory is a table. Table.Name is its
// target in the container, Table.Database its source, and Table.Rows its number of files.

// treeName returns the top-level directory of the nth table in an archive.
func treeName(n int, target string) string {
	return fmt.Sprintf("%d-%s", n+1, notInVolumeNames.ReplaceAllString(path.Base(target), "-"))
}

// describeContent summarizes what a backup contains.
func describeContent(c backup.Content) string {
	switch {
	case state.IsFilesEngine(c.Engine):
		return fmt.Sprintf("%s in %s", quantity(c.Rows(), "file"), quantity(int64(len(c.Tables)), "volume"))
	case c.Engine == state.EngineCommand:
		return "the output of the dump command"
	}
	return fmt.Sprintf("%s, %s", quantity(int64(len(c.Tables)), "table"), quantity(c.Rows(), "row"))
}

// backedUpStorage returns the mounts that a service's backups cover. It fails if x-backup
// selects nothing, or something that the service does not mount. In the latter case it also returns the other mounts.
func backedUpStorage(spec state.Spec, service string) ([]state.Mount, error) {
	s, places := spec.Services[service], spec.BackedUpStorage(service)
	if !s.Backup.SwapsStorage() {
		return nil, fmt.Errorf("%s has no x-backup key with the engine files, restic or command", service)
	}
	for n := range places {
		if s.Backup.OfFiles() {
			places[n].Subpath = ""
		}
	}
	for _, target := range s.Backup.Storage.Paths {
		if !slices.ContainsFunc(s.Container.Mounts, func(m state.Mount) bool { return path.Clean(m.Target) == target && m.Source != "" }) {
			return places, fmt.Errorf("%s has no lasting volume or directory at %s", service, target)
		}
	}
	if len(places) == 0 {
		return nil, fmt.Errorf("%s has no volume or directory that holds data", service)
	}
	return places, nil
}

// checkPresent fails if recorded storage within the places of a backup has vanished. The state
// shows that only after a service has failed to start.
func (h *hostTools) checkPresent(ctx context.Context, c state.Cluster, t state.Task, places []state.Mount) error {
	r := volumetool.Request{Op: volumetool.OpRequireFiles}
	var mounts []state.Mount
	for n, s := range c.StorageWithin(h.Host, places) {
		if s.Filled {
			r.Roots = append(r.Roots, volumetool.Root{Name: s.Mount().Place() + " of " + s.Service, Dir: path.Join(helperDir(n), s.Subpath)})
		}
		// A helper does not start if one of its mounts is absent. The backup mounts the places themselves.
		if s.Filled || !slices.ContainsFunc(places, s.Mount().Contains) {
			mounts = append(mounts, helperMount(s.Mount(), helperDir(n), true))
		}
	}
	if len(mounts) == 0 {
		return nil
	}
	if _, err := h.tool(ctx, t.ID, mounts, r); err != nil {
		return fmt.Errorf("check that the storage still has its data: %w", err)
	}
	return nil
}

// store implements storageFormat.
func (k filesFormat) store(ctx context.Context, c state.Cluster, w *work, job backup.Job, places []state.Mount) (m backup.Manifest, copies []backup.Copy, remark string, err error) {
	s := c.Spec.Services[w.task.Service]
	d := &filesDumper{places: places, request: volumetool.Request{Op: volumetool.OpPack}}
	mounts := []state.Mount{{Type: "volume", Target: captureDir}}
	for n, place := range places {
		d.request.Roots = append(d.request.Roots, volumetool.Root{Name: treeName(n, place.Target), Dir: helperDir(n)})
		mounts = append(mounts, helperMount(place, helperDir(n), true))
	}
	err = k.withHelper(ctx, w.task.ID, "", mounts, func(h helper) (err error) {
		d.helper = h
		if remark, err = d.prepare(ctx, w, s); err == nil {
			job.Dumper = d
			m, copies, err = job.Run(ctx)
		}
		return err
	})
	return m, copies, remark, err
}

// captureDir is where a helper container mounts the anonymous volume that holds a capture.
const captureDir = "/capture"

// filesDumper archives the volumes and directories that its helper container mounts.
type filesDumper struct {
	helper  helper
	places  []state.Mount
	request volumetool.Request
	notes   []string
	// live is set if the files may include a database although they are read while in use.
	live bool
}

// Extension implements backup.Dumper.
func (*filesDumper) Extension() string { return ".tar" }

// Dump implements backup.Dumper.
func (d *filesDumper) Dump(ctx context.Context, to io.Writer) (backup.Content, error) {
	began := time.Now()
	result, err := d.helper.tool(ctx, d.request, nil, to)
	if err == nil && d.live {
		err = d.checkUnwritten(ctx, began)
	}
	content := backup.Content{Engine: state.EngineFiles, Left: append(d.notes, result.Notes...)}
	for n, tree := range result.Trees {
		content.Tables = append(content.Tables, backup.Table{Database: d.places[n].Source, Name: d.places[n].Target, Rows: tree.Files, Sum: tree.Sum})
	}
	return content, err
}

// checkUnwritten fails if a database has changed during a live copy.
func (d *filesDumper) checkUnwritten(ctx context.Context, since time.Time) error {
	found, err := d.helper.tool(ctx, volumetool.Request{Op: volumetool.OpFindWritten, Roots: d.request.Roots, Since: since}, nil, nil)
	if err != nil || found.Database == "" {
		return err
	}
	return fmt.Errorf("the database %.200q changed while it was copied, so the copy may be damaged; set x-backup.consistency to pause", found.Database)
}

// captureAttempts is how often a capture is tried if files change although their writers are
// paused, as when an instance starts at that moment.
const captureAttempts = 3

// prepare captures the files if they need a pause, so that the upload does not extend the pause.
func (d *filesDumper) prepare(ctx context.Context, w *work, s state.Service) (remark string, err error) {
	r := d.request
	how := s.Backup.Storage.Consistency
	if how == "" && s.Database == nil {
		w.progress.Enter("scan")
		r.Op = volumetool.OpFindDatabase
		found, err := d.helper.tool(ctx, r, nil, nil)
		if err != nil || found.Database == "" {
			return "", err
		}
		remark = fmt.Sprintf(" because of the database %.200q", found.Database)
	}
	if d.live = how == state.ConsistencyLive; d.live {
		return "", nil
	}
	w.progress.Enter("copy")
	r.Op = volumetool.OpPrecopy
	r.Stage = captureDir
	precopy, err := d.helper.tool(ctx, r, nil, nil)
	if err != nil {
		return "", fmt.Errorf("copy the files ahead of the pause: %w", err)
	}
	w.progress.Enter("pause")
	r.Op = volumetool.OpCapture
	r.Precopied = precopy.Began
	d.request.Stage = captureDir
	var total time.Duration
	for attempt := 1; ; attempt++ {
		paused, err := d.capture(ctx, w.task, r, cmp.Or(s.Backup.Storage.MaxPause, state.DefaultMaxPause))
		switch total += paused; {
		case err == nil && total == 0:
			return "", nil
		case err == nil:
			return fmt.Sprintf("; paused for %s%s", total.Round(10*time.Millisecond), remark), nil
		case !errors.Is(err, volumetool.ErrChanged):
			return "", err
		case attempt == captureAttempts:
			return "", fmt.Errorf("%w: %s", err, foreignWriter)
		}
	}
}

// foreignWriter explains a change of files during a pause.
const foreignWriter = "its writer is not one of the cluster's containers on this host; stop the writer, or dump its data with engine command"

// checkPausable fails if an instance on another host writes to the storage.
func (h *hostTools) checkPausable(places []state.Mount) error {
	c, _ := h.Cluster.Current()
	for i := range c.Instances.Values() {
		s, _ := c.Service(i.Service)
		writes := slices.ContainsFunc(s.Container.Mounts, func(m state.Mount) bool { return !m.ReadOnly && slices.ContainsFunc(places, m.Overlaps) })
		if writes && i.Host != h.Host && i.Active() && !s.HasHome() && !s.Global {
			return fmt.Errorf("%s writes to the same storage from host %s and cannot be paused; dump its database with engine command, "+
				"or set x-backup.consistency to live if it has none", i.Name, i.Host)
		}
	}
	return nil
}

func errPauseEnded(limit time.Duration) error {
	return fmt.Errorf("the changed files could not be copied within %s, so the pause was ended; raise x-backup.max_pause", limit)
}

func (d *filesDumper) capture(ctx context.Context, t state.Task, r volumetool.Request, limit time.Duration) (time.Duration, error) {
	k := d.helper.tools
	if err := k.checkPausable(d.places); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithCancel(ctx)
	ready := make(chan struct{})
	paused := make(chan struct{})
	done := make(chan struct{})
	defer func() { cancel(); <-done }()
	var result volumetool.Result
	var failed error
	h := d.helper
	h.progress = sync.OnceFunc(func() { close(ready) })
	go func() {
		defer close(done)
		result, failed = h.tool(ctx, r, gate{paused, ctx.Done()}, nil)
	}()
	select {
	case <-ready:
	case <-done:
		return 0, failed
	case <-time.After(k.quietLimit()):
		// A command that has crashed is noticed only once its input has ended.
		return 0, errors.New("the volume helper did not start")
	}
	// Two backups may have writers in common, and the first to finish would unpause them.
	k.pausing.Lock()
	defer k.pausing.Unlock()
	return k.storage.WhilePaused(ctx, t.ID, d.places, limit, func(limited context.Context) error {
		close(paused)
		select {
		case <-done:
			d.notes = result.Notes
			return failed
		case <-limited.Done():
			return cmp.Or(ctx.Err(), errPauseEnded(limit))
		}
	})
}

// gate is an empty input that ends when open is closed, and fails when canceled is closed.
type gate struct{ open, canceled <-chan struct{} }

func (g gate) Read([]byte) (int, error) {
	select {
	case <-g.open:
		return 0, io.EOF
	case <-g.canceled:
		return 0, context.Canceled
	}
}

// extract unpacks the selected trees of an archive into empty storage and verifies them.
func (k filesFormat) extract(ctx context.Context, w *work, restored restoration, a archive, storage []state.Mount) error {
	into := restored.byTable(storage)
	r := volumetool.Request{Op: volumetool.OpUnpack}
	var mounts []state.Mount
	for n, table := range a.manifest.Content.Tables {
		root := volumetool.Root{Name: treeName(n, table.Name), Sum: table.Sum}
		if m, selected := into[n]; selected {
			root.Dir = helperDir(n)
			mounts = append(mounts, helperMount(m, helperDir(n), false))
		}
		r.Roots = append(r.Roots, root)
	}
	return k.withHelper(ctx, w.task.ID, "", mounts, func(h helper) error {
		w.progress.Enter("restore")
		return a.read(ctx, func(plain io.Reader) error {
			_, err := h.tool(ctx, r, plain, nil)
			return err
		})
	})
}
