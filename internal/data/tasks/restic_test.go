package tasks

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/state"
)

// fakeRestic has the same snapshots in every repository, and records what is forgotten where.
type fakeRestic struct {
	storage
	*scriptedContainers
	snapshots []resticSnapshot
	forgotten map[string][]string
}

// StartHelper returns the repository's directory as the container's ID.
func (*fakeRestic) StartHelper(_ context.Context, _, _ string, mounts []state.Mount) (string, error) {
	return mounts[len(mounts)-1].Source, nil
}

func (r *fakeRestic) Run(_ context.Context, dir string, c dump.Command) (int, error) {
	switch c.Argv[1] {
	case "snapshots":
		return 0, json.NewEncoder(c.Stdout).Encode(r.snapshots)
	case "forget":
		r.forgotten[dir] = c.Argv[2:]
	}
	return 0, nil
}

// withRestic makes the fixture's backup a restic backup, and returns the repositories.
func (f *restoreFixture) withRestic() (restic *fakeRestic, repositories []string) {
	f.t.Helper()
	restic = &fakeRestic{scriptedContainers: f.containers, snapshots: []resticSnapshot{{"expired", []string{f.backup}}}, forgotten: map[string][]string{}}
	f.runner.Containers, f.runner.storage = restic, restic
	f.runner.Secret = func(context.Context, string) ([]byte, error) { return []byte("secret"), nil }
	record, _ := f.c.FindBackup(f.backup)
	record.Engine = state.EngineRestic
	f.c.Backups = f.c.Backups.Put(state.BackupKey("db", f.backup), record)
	key, err := resticFormat{f.runner.hostTools}.resticKey(f.t.Context(), "db", nil)
	for _, dir := range f.dirs {
		dir = filepath.Join(dir, "c", "db", key.Repository)
		err = errors.Join(err, os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, "config"), nil, 0o600))
		repositories = append(repositories, dir)
	}
	if err != nil {
		f.t.Fatal(err)
	}
	return restic, repositories
}

func TestResticIsNotPrunedInAnUncheckedTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newSigningFixture(t)
		restic, repositories := f.withRestic()
		// Without the key, the witness cannot judge the unknown backup in the first target.
		f.runner.Signer = func(context.Context) (backup.Signer, error) { return backup.Signer{}, errors.New("no key") }
		if err := os.WriteFile(filepath.Join(f.dirs[0], "c", "db", state.BackupID("db", time.Now(), 99)+".json"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		cmd := f.prune(f.backup)
		if cmd.Error == "" || len(restic.forgotten) != 1 || !slices.Equal(restic.forgotten[repositories[1]], []string{"expired"}) {
			t.Errorf("the prune ended with %+v, and restic forgot %v", cmd, restic.forgotten)
		}
	})
}

func TestResticKeepsTheSnapshotOfAnUnknownBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newSigningFixture(t)
		restic, repositories := f.withRestic()
		interrupted := state.BackupID("db", time.Now(), 98)
		f.commit(state.ClaimBackup{Service: "db", ID: interrupted, Host: "a"})
		restic.snapshots = append(restic.snapshots, resticSnapshot{"interrupted", []string{interrupted}}, resticSnapshot{"unknown", []string{state.BackupID("db", time.Now(), 99)}})
		if cmd := f.prune(f.backup); cmd.Error != "" || !slices.Equal(restic.forgotten[repositories[0]], []string{"expired", "interrupted"}) {
			t.Errorf("the prune ended with %+v, and restic forgot %v", cmd, restic.forgotten)
		}
	})
}

// recordingRestic records how the last command was run.
type recordingRestic struct {
	storage
	*scriptedContainers
	mounts map[string]state.Mount
	env    []string
}

func (r *recordingRestic) StartHelper(_ context.Context, _, _ string, mounts []state.Mount) (string, error) {
	r.mounts = map[string]state.Mount{}
	for _, m := range mounts {
		r.mounts[m.Target] = m
	}
	return "helper", nil
}

func (r *recordingRestic) Run(_ context.Context, _ string, c dump.Command) (int, error) {
	r.env = c.Env
	return 0, nil
}

func TestResticReachesABucketAsTheDaemonDoes(t *testing.T) {
	f := newSigningFixture(t)
	bundle := filepath.Join(t.TempDir(), "private-ca.pem")
	if err := os.WriteFile(bundle, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	restic := &recordingRestic{scriptedContainers: f.containers}
	f.runner.Containers, f.runner.storage, f.runner.Cache = restic, restic, t.TempDir()
	f.runner.Getenv = func(name string) string {
		return map[string]string{
			"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "key", "https_proxy": "http://127.0.0.1:3128", "SSL_CERT_FILE": bundle,
		}[name]
	}
	for readOnly, cache := range map[bool]string{false: f.runner.Cache, true: ""} {
		at := repositoryAt{target: "s3://bucket/prod", readOnly: readOnly}
		err := resticFormat{f.runner.hostTools}.withRepository(t.Context(), state.Task{Service: "db"}, at, func(r repository) error {
			return r.run(t.Context(), nil, "snapshots")
		})
		if err != nil {
			t.Fatal(err)
		}
		authorities := restic.mounts["/host-authorities.pem"]
		if !slices.Contains(restic.env, "HTTPS_PROXY=http://127.0.0.1:3128") ||
			!slices.Contains(restic.env, "SSL_CERT_FILE="+authorities.Target) || authorities.Source != bundle {
			t.Errorf("restic runs with %q and %+v", restic.env, restic.mounts)
		}
		if got := restic.mounts["/cache"].Source; got != cache {
			t.Errorf("read-only: %t: the cache is %q, want %q", readOnly, got, cache)
		}
	}
}

func TestResticKeepsTheSnapshotOfAnAbsentBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newSigningFixture(t)
		restic, repositories := f.withRestic()
		absent := state.BackupRecord{ID: state.BackupID("db", time.Now(), 98), Service: "db", Absent: map[string]string{f.dirs[0]: ""}}
		f.c.Backups = f.c.Backups.Put(state.BackupKey("db", absent.ID), absent)
		restic.snapshots = append(restic.snapshots, resticSnapshot{"absent", []string{absent.ID}})
		if cmd := f.prune(f.backup); cmd.Error != "" || !slices.Equal(restic.forgotten[repositories[0]], []string{"expired"}) {
			t.Errorf("the prune ended with %+v, and restic forgot %v", cmd, restic.forgotten)
		}
	})
}
