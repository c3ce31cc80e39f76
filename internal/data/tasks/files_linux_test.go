package tasks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/helper/volumetool"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// dirHost is a host whose volumes are directories, and whose helper containers run the volume
// tool in this process.
type dirHost struct {
	Data
	idleContainers
	root    string
	mu      sync.Mutex
	helpers map[string][]state.Mount
	// after is called once an operation has run. An error takes the place of its outcome.
	after func(volumetool.Op) error
	// pause replaces the pause of containers.
	pause func(context.Context, func(context.Context) error) error
}

var _ storage = (*dirHost)(nil)

func (h *dirHost) dir(volume string) string { return filepath.Join(h.root, volume, "_data") }

func (h *dirHost) VolumePath(_ context.Context, name string) (string, bool, error) {
	if _, err := os.Stat(h.dir(name)); err != nil {
		return "", false, nil
	}
	return h.dir(name), true, nil
}

func (h *dirHost) CreateVolume(_ context.Context, v state.Volume, _ string) error {
	return os.MkdirAll(h.dir(v.Name), 0o755)
}

func (h *dirHost) RemoveVolume(_ context.Context, name string) error {
	return os.RemoveAll(filepath.Join(h.root, name))
}

func (*dirHost) RemoveTemporary(context.Context, string) error { return nil }
func (*dirHost) Wait(context.Context, string) (int, error)     { return 0, nil }

func (*dirHost) Users(context.Context, []state.Mount, bool) (writers, readers []string, err error) {
	return nil, nil, nil
}

func (h *dirHost) WhilePaused(ctx context.Context, _ string, _ []state.Mount, _ time.Duration, do func(context.Context) error) (time.Duration, error) {
	return time.Second, h.pause(ctx, do)
}

func (h *dirHost) Prepare(ctx context.Context, _ string, spec state.Spec, service string) (used string, err error) {
	for _, m := range spec.DataOf(service) {
		if entries, _ := os.ReadDir(h.dir(m.Source)); len(entries) > 0 {
			used = m.Place()
		}
		err = errors.Join(err, h.CreateVolume(ctx, state.Volume{Name: m.Source}, ""))
	}
	return used, err
}

func (*dirHost) Clear(context.Context, state.Spec, string) ([]string, error) { return nil, nil }

func (h *dirHost) StartSwapHelper(ctx context.Context, task string, mounts []state.Mount, _ bool) (string, error) {
	return h.StartHelper(ctx, task, "", mounts)
}

func (h *dirHost) StartHelper(_ context.Context, _, _ string, mounts []state.Mount) (string, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	id := fmt.Sprint(len(h.helpers))
	h.helpers[id] = mounts
	return id, nil
}

// translate replaces the paths of a helper container with those on the host, or the reverse.
func (h *dirHost) translate(id, text string, reverse bool) (string, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range h.helpers[id] {
		from, to := m.Target, m.Source
		if m.Source == "" {
			to = h.root + "-anonymous" + id
			if err := os.MkdirAll(to, 0o700); err != nil {
				return "", err
			}
		} else if m.Type == "volume" {
			to = h.dir(m.Source)
		}
		if reverse {
			from, to = to, from
		}
		text = strings.ReplaceAll(text, `"`+from, `"`+to)
	}
	return text, nil
}

type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func (h *dirHost) Run(ctx context.Context, id string, c dump.Command) (int, error) {
	var r volumetool.Request
	request, err := h.translate(id, c.Argv[2], false)
	if err := errors.Join(err, json.Unmarshal([]byte(request), &r)); err != nil {
		return 0, err
	}
	err = volumetool.Serve(ctx, request, c.Stdin, c.Stdout, writerFunc(func(p []byte) (int, error) {
		text, err := h.translate(id, string(p), true)
		_, failed := io.WriteString(c.Stderr, text)
		return len(p), errors.Join(err, failed)
	}))
	if err == nil && h.after != nil {
		err = h.after(r.Op)
	}
	return 0, err
}

// texts maps each volume, without the time in its name, to the content of its file.
func (h *dirHost) texts() map[string]string {
	all := map[string]string{}
	volumes, _ := os.ReadDir(h.root) // A host without volumes has no directory.
	for _, v := range volumes {
		text, _ := os.ReadFile(filepath.Join(h.dir(v.Name()), "file")) // An empty volume has no file.
		all[strings.TrimRight(v.Name(), "_-0123456789")] = string(text)
	}
	return all
}

func (o *outage) newDirHost(name string) (*Runner, *dirHost) {
	k, _ := o.newHost(name)
	h := &dirHost{root: filepath.Join(o.TempDir(), "volumes"), helpers: map[string][]state.Mount{}}
	h.pause = func(ctx context.Context, do func(context.Context) error) error { return do(ctx) }
	k.Data, k.Containers, k.storage = h, h, h
	return k, h
}

// withFiles adds a stopped service on host a with backups "first" and "second" of two volumes,
// whose files then contain "live".
func withFiles(t *testing.T) (*outage, *Runner, *dirHost) {
	o := newOutage(t)
	c, _ := o.Current()
	spec, b := c.Spec, *c.Spec.Services["db"].Backup
	b.Engine, b.Storage.Consistency = state.EngineFiles, state.ConsistencyPause
	spec.Hash, spec.Services = "2", maps.Clone(spec.Services)
	spec.Services["web"] = state.Service{Name: "web", Hash: "1", OneHost: true, Replicas: 1, Backup: &b, Container: state.Container{Mounts: []state.Mount{
		{Type: "volume", Source: "one", Target: "/one"}, {Type: "volume", Source: "two", Target: "/two"},
	}}}
	o.commit(state.SetSpec{Spec: spec, Base: spec.Revision}, state.Place{Service: "web", Slot: 1, Host: "a", Revision: "1"})
	c, _ = o.Current()
	for i := range c.Of("web") {
		o.commit(state.Drain{ID: i.ID}, state.Gone{ID: i.ID})
	}
	k, h := o.newDirHost("a")
	for _, text := range []string{"first", "second", "live"} {
		for _, volume := range []string{"one", "two"} {
			o.check(errors.Join(os.MkdirAll(h.dir(volume), 0o755), os.WriteFile(filepath.Join(h.dir(volume), "file"), []byte(text), 0o600)))
		}
		if text != "live" {
			result := o.order(k, exchange.TaskOrder{Kind: state.TaskBackup, Service: "web"})
			if o.backups[text] = result.Backup; result.Error != "" {
				t.Fatal(result.Error)
			}
		}
	}
	return o, k, h
}

func (o *outage) deleteArchive(text string) {
	all, err := o.objects.ListBucket("bucket", nil, gofakes3.ListBucketPage{})
	o.check(err)
	for _, object := range all.Contents {
		if strings.Contains(object.Key, o.backups[text]+".tar") {
			_, err := o.objects.DeleteObject("bucket", object.Key)
			o.check(err)
		}
	}
}

// settled cleans up as a running daemon would, and checks the volumes that remain.
func (o *outage) settled(runner *Runner, h *dirHost, want map[string]string) {
	o.Helper()
	c, _ := o.Current()
	runner.begin(o.Context(), c, &sync.WaitGroup{})
	runner.discardEnded(o.Context(), c)
	notes, err := fs.Glob(os.DirFS(runner.Notes), "*")
	if got := h.texts(); !maps.Equal(got, want) || len(notes) > 0 || err != nil {
		o.Errorf("volumes %q, want %q; notes %q (%v)", got, want, notes, err)
	}
}

func TestRestoreOfFilesSurvivesARestartAtAnyStep(t *testing.T) {
	for _, op := range []volumetool.Op{volumetool.OpStage, volumetool.OpUnpack, volumetool.OpSettle, volumetool.OpSwap, volumetool.OpConfirm} {
		t.Run(string(op), func(t *testing.T) {
			t.Parallel()
			o, k, h := withFiles(t)
			task, err := Orders{Runner: k}.BeginTask(t.Context(), exchange.TaskOrder{Kind: state.TaskRestore, Backup: o.backups["first"]})
			o.check(err)
			ctx, kill := context.WithCancel(t.Context())
			defer kill()
			h.after = func(done volumetool.Op) error {
				if done == op {
					kill()
				}
				return ctx.Err()
			}
			_ = k.Run(ctx) // It returns the context's error.
			if h.after = nil; op == volumetool.OpSwap {
				o.deleteArchive("first")
			}
			if result := o.finish(k, task.ID); result.Error != "" {
				t.Fatal(result.Error)
			}
			o.settled(k, h, map[string]string{"one": "first", "two": "first", "one_before": "live", "two_before": "live"})
		})
	}
}

func TestRestoreOfFiles(t *testing.T) {
	untouched := map[string]string{"one": "live", "two": "live"}
	for name, tc := range map[string]struct {
		to, only, failure string
		prepare           func(*outage, *dirHost)
		want              map[string]string
	}{
		"one volume":        {only: "/two", want: map[string]string{"one": "live", "two": "first", "two_before": "live"}},
		"beside":            {only: "one", to: "volume:copy", want: map[string]string{"one": "live", "two": "live", "copy": "first"}},
		"over a volume":     {only: "one", to: "volume:two", failure: "already exists", want: untouched},
		"an unknown volume": {only: "three", failure: "the backup contains /one, /two", want: untouched},
		"a missing archive": {prepare: func(o *outage, _ *dirHost) { o.deleteArchive("first") }, failure: "does not exist", want: untouched},
		"a lost volume": {
			prepare: func(o *outage, h *dirHost) { o.check(h.RemoveVolume(o.Context(), "one")) },
			want:    map[string]string{"one": "first", "two": "first", "two_before": "live"},
		},
		"a mount that leads elsewhere": {
			only: "one", failure: "does not get the restored data", want: map[string]string{"one": "", "two": "live", "one_before": "live"},
			prepare: func(_ *outage, h *dirHost) {
				h.after = func(op volumetool.Op) (err error) {
					if op == volumetool.OpSwap {
						err = errors.Join(os.Rename(h.dir("one"), h.root+"-moved"), os.Mkdir(h.dir("one"), 0o755))
					}
					return err
				}
			},
		},
		"staged data that is pruned": {failure: "the previous data is still in place", want: untouched, prepare: func(_ *outage, h *dirHost) {
			h.after = func(op volumetool.Op) (err error) {
				if staged, _ := filepath.Glob(filepath.Join(h.root, "two_*")); op == volumetool.OpSettle {
					err = os.RemoveAll(staged[0])
				}
				return err
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o, k, h := withFiles(t)
			if tc.prepare != nil {
				tc.prepare(o, h)
			}
			result := o.order(k, exchange.TaskOrder{Kind: state.TaskRestore, Backup: o.backups["first"], To: tc.to, Only: tc.only})
			if result.Error == "" != (tc.failure == "") || !strings.Contains(result.Error, tc.failure) {
				t.Errorf("error %q, want %q", result.Error, tc.failure)
			}
			o.settled(k, h, tc.want)
		})
	}
}

// The task belongs to the service of the backup, so it does not keep the other service from moving.
func TestRestoreFailsIfTheOtherServiceHasMoved(t *testing.T) {
	for op, want := range map[volumetool.Op]map[string]string{
		volumetool.OpUnpack: {"one": "live", "two": "live", "copy": ""},
		volumetool.OpSwap:   {"one": "live", "two": "live", "copy": "first", "copy_before": ""},
	} {
		t.Run(string(op), func(t *testing.T) {
			t.Parallel()
			o, k, h := withFiles(t)
			c, _ := o.Current()
			spec, other := c.Spec, c.Spec.Services["web"]
			other.Name, other.Container.Mounts = "copy", []state.Mount{{Type: "volume", Source: "copy", Target: "/one"}}
			spec.Hash, spec.Services = "3", maps.Clone(spec.Services)
			spec.Services["copy"] = other
			o.commit(state.SetSpec{Spec: spec, Base: spec.Revision}, state.Place{Service: "copy", Slot: 1, Host: "a", Revision: "1"})
			c, _ = o.Current()
			for i := range c.Of("copy") {
				o.commit(state.Drain{ID: i.ID}, state.Gone{ID: i.ID})
			}
			// The state rejects such a move only once all hosts are upgraded.
			o.commit(state.RegisterHost{Name: "b", Server: "b", Peer: "b:1", Format: stateformat.Avoidance - 1})
			o.check(os.MkdirAll(h.dir("copy"), 0o755))
			h.after = func(done volumetool.Op) error {
				if done != op {
					return nil
				}
				err := o.Propose(t.Context(), state.BeginTask{Kind: state.TaskMove, Service: "copy", Host: "b"})
				c, _ := o.Current()
				move, _ := c.Tasks.Get("copy")
				err = errors.Join(err, o.Propose(t.Context(),
					state.VacateService{Task: move.ID, Service: "copy"}, state.FinishTask{ID: move.ID, Service: "copy"}))
				if err != nil {
					t.Errorf("move the service: %v", err)
				}
				return nil
			}
			order := exchange.TaskOrder{Kind: state.TaskRestore, Backup: o.backups["first"], To: "service:copy",
				Only: "one"}
			if result := o.order(k, order); !strings.Contains(result.Error, "the data of copy has moved to b") {
				t.Errorf("error %q, detail %q", result.Error, result.Detail)
			}
			o.settled(k, h, want)
		})
	}
}

func TestRecoveryOfFiles(t *testing.T) {
	for want, missing := range map[string][]string{"second": nil, "first": {"second"}, "": {"first", "second"}} {
		t.Run("gets "+want, func(t *testing.T) {
			t.Parallel()
			o, _, _ := withFiles(t)
			for _, text := range missing {
				o.deleteArchive(text)
			}
			o.commit(state.LoseHost{Name: "a"})
			k, h := o.newDirHost("b")
			result := o.order(k, exchange.TaskOrder{Kind: state.TaskRecover, Service: "web", To: "b"})
			c, _ := o.Current()
			if home, _ := c.Homes.Get("web"); home.Host == "b" != (want != "") || (want != "" && result.Backup != o.backups[want]) {
				t.Errorf("web is on %s: %+v", home.Host, result)
			}
			o.settled(k, h, map[string]string{"one": want, "two": want})
		})
	}
}

func TestPauseThatReachesItsLimitFailsTheBackup(t *testing.T) {
	o, k, h := withFiles(t)
	expired, expire := context.WithCancel(t.Context())
	over := make(chan struct{})
	h.after = func(op volumetool.Op) error {
		if op == volumetool.OpCapture {
			expire()
			<-over
		}
		return nil
	}
	h.pause = func(_ context.Context, do func(context.Context) error) error {
		defer close(over)
		return do(expired)
	}
	if result := o.order(k, exchange.TaskOrder{Kind: state.TaskBackup, Service: "web"}); !strings.Contains(result.Error, "raise x-backup.max_pause") {
		t.Errorf("the result: %+v", result)
	}
}

func TestBackupOfFilesFailsOnAnEmptyMountPoint(t *testing.T) {
	o, k, h := withFiles(t)
	c, _ := o.Current()
	spec := c.Spec
	spec.Hash = "3"
	spec.Services = maps.Clone(spec.Services)
	mounts := []state.Mount{{Type: "volume", Source: "two", Target: "/data"}}
	spec.Services["cache"] = state.Service{
		Name: "cache", Hash: "1", Stateful: true, Replicas: 1, Database: &state.Database{Engine: "redis"}, Container: state.Container{Mounts: mounts},
	}
	o.commit(state.SetSpec{Spec: spec, Base: spec.Revision}, state.Place{Service: "cache", Slot: 1, Host: "a", Revision: "1"})
	c, _ = o.Current()
	for i := range c.Of("cache") {
		o.commit(state.Observe{ID: i.ID, Phase: state.Ready, Container: "cache"},
			state.RecordStorage{ID: i.ID, Mounts: mounts, Checked: true, Filled: []string{"/data"}})
	}
	backUp := exchange.TaskOrder{Kind: state.TaskBackup, Service: "web"}
	if result := o.order(k, backUp); result.Error != "" {
		t.Fatal(result.Error)
	}
	o.check(os.Remove(filepath.Join(h.dir("two"), "file")))
	if result := o.order(k, backUp); !strings.Contains(result.Error, "two of cache is empty") {
		t.Errorf("the result: %+v", result)
	}
}
