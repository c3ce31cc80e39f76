package sim

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/data/witness"
	"github.com/supervisord/supervisord/internal/state"
)

// This file gives the modeled backups real, signed files in targets in memory, so that the real
// witness can compare them with the state. The files hold no data.

// targetModel holds the targets, and the backups that another copy of the state has written.
type targetModel struct {
	byName  map[string]*memoryTarget
	foreign map[string]foreignBackup
	// cloned is set once there has been another copy of the state.
	cloned bool
}

// foreignBackup is a backup that the cluster did not start.
type foreignBackup struct {
	service string
	// holds is set while the files are complete, and no operator has reconciled since they were started.
	holds bool
}

// memoryTarget is a bucket, or a directory of one host.
type memoryTarget struct {
	name  string
	model *dataModel
	mu    sync.Mutex
	files map[string][]byte
}

func (m *memoryTarget) String() string { return m.name }

func (m *memoryTarget) Open(_ context.Context, name string) (io.ReadCloser, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	data, exists := m.files[name]
	if !exists {
		return nil, fs.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(data)), nil
}

func (m *memoryTarget) Put(_ context.Context, name string, data []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.files[name] = data
	return nil
}

func (m *memoryTarget) Create(_ context.Context, name string) (backup.Upload, error) {
	return &memoryUpload{target: m, name: name}, nil
}

func (m *memoryTarget) Names(_ context.Context, dir, prefix string) (names []string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(m.files)) {
		if path.Dir(name) == dir && strings.HasPrefix(path.Base(name), prefix) {
			names = append(names, path.Base(name))
		}
	}
	return names, nil
}

func (m *memoryTarget) Remove(_ context.Context, name string) error {
	m.mu.Lock()
	delete(m.files, name)
	m.mu.Unlock()
	defer m.model.lock()()
	id, extension, _ := strings.Cut(path.Base(name), ".")
	if b, foreign := m.model.targets.foreign[id]; foreign && (b.holds || extension != "begun") {
		m.model.fail("witnessed", "%s is deleted, which another copy of the state has written", name)
	}
	return nil
}

type memoryUpload struct {
	target *memoryTarget
	name   string
	data   []byte
}

func (u *memoryUpload) Append(_ context.Context, part []byte) error {
	u.data = append(u.data, part...)
	return nil
}

func (u *memoryUpload) Commit(ctx context.Context) error { return u.target.Put(ctx, u.name, u.data) }
func (u *memoryUpload) Abort(context.Context) error      { return nil }

type emptyDump struct{}

func (emptyDump) Extension() string { return ".tar" }

func (emptyDump) Dump(_ context.Context, to io.Writer) (backup.Content, error) {
	_, err := io.WriteString(to, "dump")
	return backup.Content{}, err
}

func simSigner(context.Context) (backup.Signer, error) { return backup.NewSigner(make([]byte, 32)) }

// targetsOn returns the named targets as a host sees them.
func (d *dataModel) targetsOn(settings state.BackupSettings, host string, names ...string) (all []backup.Target) {
	defer d.lock()()
	for _, name := range names {
		key := settings.Store() + ":" + name
		if path.IsAbs(name) {
			key = host + ":" + name
		}
		if d.targets.byName[key] == nil {
			d.targets.byName[key] = &memoryTarget{name: name, model: d, files: map[string][]byte{}}
		}
		all = append(all, d.targets.byName[key])
	}
	return all
}

// writeHeld writes the files of a backup. They keep their note, as those of a base backup do.
func writeHeld(ctx context.Context, p backup.Place, id string, targets []backup.Target) error {
	signer, err := simSigner(ctx)
	if err == nil {
		job := backup.Job{Place: p, ID: id, Targets: targets, Dumper: emptyDump{}, Signer: signer, LowPriority: true, Hold: true, Now: time.Now}
		_, _, err = job.Run(ctx)
	}
	return err
}

func (r backupRunner) witness() witness.Witness {
	return witness.Witness{
		Host: r.name, Machine: r.name, Cluster: r.cluster, Signer: simSigner, Log: slog.New(slog.DiscardHandler),
		Target: func(settings state.BackupSettings, name string, _ int64) backup.Target {
			return r.model.targetsOn(settings, r.name, name)[0]
		},
	}
}

func (r backupRunner) watchTargets(ctx context.Context) error {
	r.witness().Watch(ctx)
	return ctx.Err()
}

// writeFiles mirrors the steps of Runner.backup that touch the targets.
func (r backupRunner) writeFiles(ctx context.Context, c state.Cluster, t state.Task) error {
	if err := r.witness().Claim(ctx, t.Service, t.Backup); err != nil {
		return err
	}
	p := backup.Place{Cluster: c.ID, Service: t.Service}
	targets := r.model.targetsOn(c.Spec.Backup, r.name, c.Spec.BackupOf(t.Service).To...)
	for _, target := range targets {
		// A backup does not fail with its sweep.
		_, _ = r.witness().Sweep(ctx, t.Service, target, p, func(id string) bool { _, known := c.FindBackup(id); return known })
	}
	return writeHeld(ctx, p, t.Backup, targets)
}

// removeFiles mirrors Runner.prune, and reports whether the backups were removed.
func (r backupRunner) removeFiles(ctx context.Context, t state.Task) (removed bool, err error) {
	c, _ := r.cluster.Current()
	first, _ := c.FindBackup(t.Backups[0])
	targets := r.model.targetsOn(c.BackupSettingsOf(t.Service), r.name, first.Copies...)
	evidence := r.model.evidence(t.Service)
	unchecked, err := r.witness().Check(ctx, t.Service, targets)
	if errors.Is(err, witness.ErrUnreconciled) {
		return false, nil
	}
	if err = errors.Join(append(slices.Collect(maps.Values(unchecked)), err)...); err != nil {
		return false, err
	}
	if evidence != "" && evidence == r.model.evidence(t.Service) && slices.Contains(first.Copies, simBucket) {
		defer r.model.lock()()
		r.model.fail("witnessed", "%v are deleted, although the bucket has %s from another copy of the state", t.Backups, evidence)
		return false, nil
	}
	for _, target := range targets {
		for _, id := range t.Backups {
			err = errors.Join(err, backup.Remove(ctx, target, backup.Place{Cluster: c.ID, Service: t.Service}, id))
		}
	}
	return err == nil, err
}

// evidence returns a foreign backup that must stop the deletions of a service, or "".
func (d *dataModel) evidence(service string) string {
	defer d.lock()()
	for _, id := range slices.Sorted(maps.Keys(d.targets.foreign)) {
		if b := d.targets.foreign[id]; b.holds && b.service == service {
			return id
		}
	}
	return ""
}

// noteEvidence follows a command that changes a ledger.
func (d *dataModel) noteEvidence(before state.Cluster, cmd state.Command) {
	if d.cluster.Unreconciled() && !d.targets.cloned {
		d.fail("no-false-alarm", "there is no other copy of the state, but %+v has stopped all deletions", cmd)
	}
	if before.Unreconciled() && !d.cluster.Unreconciled() {
		for id, b := range d.targets.foreign {
			d.targets.foreign[id] = foreignBackup{service: b.service}
		}
	}
}

const simBucket = "s3://backups/sim"

// clone lets another copy of the state write a backup to the bucket. The cluster then takes
// st.n+1 backups, and the operator reconciles st.lasts later.
func (d *dataModel) clone(st step) {
	c := d.w.state()
	ledger, kept := c.Ledgers.Get(st.service)
	if !kept {
		return
	}
	// IDs have whole seconds, and the other copy is far ahead in its Raft log.
	id := state.BackupID(st.service, slices.MaxFunc([]time.Time{c.Time, ledger.Since}, time.Time.Compare).Add(time.Second), c.Index+1e6)
	unlock := d.lock()
	_, exists := d.targets.foreign[id]
	d.targets.cloned = true
	unlock()
	if exists {
		return
	}
	bucket := d.targetsOn(c.Spec.Backup, "", simBucket)
	err := writeHeld(context.Background(), backup.Place{Cluster: c.ID, Service: st.service}, id, bucket)
	d.w.tracef("another copy of the state writes %s: %v", id, err)
	unlock = d.lock()
	d.targets.foreign[id] = foreignBackup{st.service, err == nil && !d.cluster.Explains(st.service, id)}
	unlock()
	d.backUp(st)
	time.Sleep(st.lasts)
	if d.w.state().Unreconciled() {
		d.w.command(state.ReconcileBackups{By: operator})
	}
}

func drawClone(g *generator) {
	drawBackups(g)
	favor(g, cloneStep)
}

func cloneStep(g *generator) step {
	name := pickDataService(g, "x-backup.to")
	if name == "" {
		return step{}
	}
	return step{action: "clone", service: name, n: g.intn(3), lasts: g.between(0, 90*time.Second)}
}

func TestSimDataClone(t *testing.T) {
	db := withBackup(dataProject(map[string]string{"db": "[data:" + postgresDirectory + "]"}), "db", "{last: 1}")
	sc := inTurn(3, db, step{action: "backup", service: "db"}, step{action: "clone", service: "db", n: 2, lasts: time.Minute}, step{action: "backup", service: "db"})
	o := play(t, sc, func(string) bool { return true })
	for _, v := range o.violations {
		t.Errorf("%s%s", v, v.history())
	}
	if !o.reached["report_unknown_files"] || !o.reached["reconcile_backups"] {
		t.Errorf("the run has reached only %v", slices.Sorted(maps.Keys(o.reached)))
	}
}

func (*memoryTarget) Sent() int64 { return 0 }
