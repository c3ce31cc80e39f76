package state_test

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func namedVolume(name, target string) state.Mount {
	return state.Mount{Type: "volume", Source: name, Target: target}
}

func hostDirectory(source, target string) state.Mount {
	return state.Mount{Type: "bind", Source: source, Target: target}
}

// uploadsSpec has a service whose uploads are backed up, two that share them, and one that does not.
func uploadsSpec() state.Spec {
	service := func(name string, oneHost bool, mounts ...state.Mount) state.Service {
		return state.Service{Name: name, Hash: "1", Replicas: 1, OneHost: oneHost, Container: state.Container{Mounts: mounts}}
	}
	web := service("web", true, namedVolume("uploads", "/uploads"))
	web.Backup = &state.Backup{Engine: state.EngineFiles, To: []string{"s3://bucket"}, Storage: state.StorageBackup{Consistency: state.ConsistencyPause}}
	return state.Spec{Hash: "1", Project: "shop", Services: map[string]state.Service{
		"web": web, "worker": service("worker", true, namedVolume("uploads", "/in")), "other": service("other", false),
		"cdn": service("cdn", false, state.Mount{Type: "volume", Source: "uploads", Target: "/srv", ReadOnly: true}),
	}}
}

// swapping returns a cluster in which a restore of web has vacated the uploads, and its Raft log.
func swapping(t *testing.T) (*log, []byte) {
	t.Helper()
	l := &log{Cluster: state.New(), now: epoch}
	var entries bytes.Buffer
	commit := func(cmds ...state.Command) {
		t.Helper()
		applied := errors.Join(l.apply(cmds...)...)
		entry, err := state.Encode(state.Proposal{At: l.now, Commands: cmds})
		if err := errors.Join(applied, err); err != nil {
			t.Fatal(err)
		}
		entries.Write(append(entry, '\n'))
	}
	commit(state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 8},
		state.RegisterHost{Name: "b", Address: "127.0.0.2", CPUs: 2, Memory: 4 << 30, Format: 8})
	commit(state.SetSpec{Spec: uploadsSpec()})
	commit(state.Place{Service: "web", Slot: 1, Host: "a", Revision: "1"}, state.Place{Service: "worker", Slot: 1, Host: "a", Revision: "1"})
	commit(state.BeginTask{Kind: state.TaskBackup, Service: "web", Host: "a", By: "test"})
	taken, _ := l.Tasks.Get("web")
	commit(state.FinishTask{ID: taken.ID, Service: "web", Record: &state.BackupRecord{Engine: state.EngineFiles, Copies: []string{"s3://bucket"}}})
	commit(state.BeginTask{Kind: state.TaskRestore, Service: "web", Host: "a", Backup: taken.Backup, By: "test"})
	commit(state.VacateStorage{Task: "web.6", Service: "web", Storage: []state.Mount{namedVolume("uploads", "/uploads")}})
	return l, entries.Bytes()
}

func TestSwapKeepsEveryUserOfTheStorageStopped(t *testing.T) {
	l, entries := swapping(t)
	if _, err := os.Stat("testdata/v8-swaps.log"); *writeOldLog && err != nil {
		snapshot := []byte(indented(t, bytesOf(t, l.Cluster)) + "\n")
		t.Fatal("wrote the fixture:", os.WriteFile("testdata/v8-swaps.log", entries, 0o644), os.WriteFile("testdata/v8-swaps.state.json", snapshot, 0o644))
	}
	placeable := func() (names []string) {
		for _, name := range []string{"cdn", "other", "web", "worker"} {
			if l.apply(state.Place{Service: name, Slot: int(l.index), Host: "a", Revision: "1"})[0] == nil {
				names = append(names, name)
			}
		}
		return names
	}
	if got := placeable(); !slices.Equal(got, []string{"other"}) {
		t.Errorf("during the swap, %v can be placed", got)
	}
	l.apply(state.FinishTask{ID: "web.6", Service: "web"})
	if got := placeable(); len(got) != 4 {
		t.Errorf("after the swap, only %v can be placed", got)
	}
	if err := l.apply(state.VacateStorage{Task: "web.6", Service: "web", Storage: []state.Mount{namedVolume("uploads", "/")}})[0]; !errors.Is(err, state.ErrRefused) {
		t.Errorf("a finished task vacated storage: %v", err)
	}
}

func TestUnprotectedStorageIsNamed(t *testing.T) {
	spec := uploadsSpec()
	change := func(name string, do func(*state.Service)) {
		s := spec.Services[name]
		do(&s)
		spec.Services[name] = s
	}
	want := func(service string, exposure state.Exposure, places ...string) {
		t.Helper()
		if got, named := spec.ExposureOf(service), spec.Unprotected(service); got != exposure || !slices.Equal(named, places) {
			t.Errorf("%s: %q %q, want %q %q", service, got, named, exposure, places)
		}
	}
	want("web", "")
	want("worker", "")
	spec.Services["web"].Backup.To = []string{"/backups"}
	want("worker", state.ExposureLocalBackup)
	change("web", func(s *state.Service) {
		s.Container.Mounts = append(s.Container.Mounts, hostDirectory("/srv/a/b", "/b"), hostDirectory("/srv/a", "/a"), namedVolume("tmp", "/tmp"), namedVolume("uploads", "/again"))
	})
	if got := spec.BackedUpStorage("web"); !slices.Equal(got, []state.Mount{namedVolume("uploads", "/uploads"), hostDirectory("/srv/a", "/a")}) {
		t.Errorf("backed up: %v", got)
	}
	spec.Services["web"].Backup.Storage.Paths = []string{"/a"}
	want("web", state.ExposurePartialBackup, "volume uploads")
	want("worker", state.ExposureNoBackup, "volume uploads")
}
