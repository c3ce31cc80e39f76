package supervisor

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/data/tasks"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/docker/enginetest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// alone creates a single-host cluster.
func alone(t *testing.T, h *testHost) *testHost {
	t.Helper()
	if _, err := membership.Init(t.Context(), membership.InitOptions{StateDir: h.dir, Host: h.name, Advertise: freeAddress(t), TokenTTL: time.Hour}); err != nil {
		t.Fatal(err)
	}
	h.start()
	eventually(t, "it leads", func() string { return h.sees(1, 1) })
	return h
}

// serverImage returns an image whose default command runs PostgreSQL, like the
// official image.
func serverImage(t *testing.T) string {
	t.Helper()
	name := enginetest.Name("postgres")
	build := exec.CommandContext(t.Context(), "docker", "build", "-q", "-t", name, "-")
	build.Stdin = strings.NewReader("FROM " + dbtest.Image(t) + "\nCMD [\"postgres\"]\n")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("docker build: %v\n%s", err, out)
	}
	t.Cleanup(func() { _ = exec.Command("docker", "rmi", name).Run() })
	return name
}

// text is a Dumper that writes a fixed text.
type text string

func (text) Extension() string { return ".sql" }

func (d text) Dump(_ context.Context, to io.Writer) (backup.Content, error) {
	_, err := io.WriteString(to, string(d))
	return backup.Content{Engine: "postgres"}, err
}

// forge replaces a backup with a different, self-consistent one.
func (s *shop) forge(t *testing.T, h *testHost, id string) string {
	t.Helper()
	dir := filepath.Join(s.to, h.state().ID, "shop")
	// The daemon removes its note after it has recorded the backup, and the forgery's note has the same name.
	eventually(t, "the release of "+id, func() string {
		_, err := os.Stat(filepath.Join(dir, id+".begun"))
		return unless(errors.Is(err, os.ErrNotExist), "its note is still there")
	})
	// The original is restored when the calling test ends.
	manifest, err := os.ReadFile(filepath.Join(dir, id+".json"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(os.WriteFile(filepath.Join(dir, id+".json"), manifest, 0o600), os.Remove(filepath.Join(dir, id+".sql.zst"))); err != nil {
			t.Error(err)
		}
	})
	_, _, err = backup.Job{
		Cluster: h.state().ID, Service: "shop", ID: id, Now: time.Now,
		Dumper: text("\\! touch /tmp/forged\n"), Targets: []backup.Target{sink.NewDir(s.to)},
	}.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func TestExternalDatabaseBackupAndRestore(t *testing.T) {
	testenv.CI(t)
	s := newShop(t, 20_000)
	containers, err := docker.Dial(t.Context(), docker.Options{Cluster: enginetest.Name("cluster"), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = containers.Close() })
	db := &s.spec.Databases[0]
	db.Login.Image, db.Backup.Verify = serverImage(t), "@every 24h"
	h := alone(t, s.keptBy(newTestHost(t, "a"), databaseContainers{containers}))
	propose(t, h, state.SetSpec{Spec: s.spec, Host: "a"})
	orders := tasks.Orders{Runner: h.node.Tasks}
	order := func(o exchange.TaskOrder) state.TaskResult {
		t.Helper()
		o.By = "ops"
		task, err := orders.BeginWhenFree(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		return s.result(h, task)
	}
	rows := func(database string) string {
		return s.db.Must("SELECT count(*) FROM sales;", "psql", "-X", "-A", "-t", "-d", database)
	}
	all := strconv.FormatInt(s.rows, 10)

	first := s.result(h, s.arm(h))
	if first.Error != "" {
		t.Fatal(first.Error)
	}
	// The first backup gets a restore test immediately.
	eventually(t, "the drill in a container", func() string {
		return h.hasEvent(state.EventRestoreTestPassed, fmt.Sprintf("%s passed its restore test: 1 table with %s rows", first.Backup, all))
	})
	if left, err := containers.Scratches(t.Context()); err != nil || len(left) > 0 {
		t.Errorf("containers of the drill are left: %v, %v", left, err)
	}
	if r, _ := h.state().FindBackup(first.Backup); !r.Restorable() || r.By != "schedule" || r.Host != "a" {
		t.Errorf("the record %+v", r)
	}

	t.Run("in the place of the one in use", func(t *testing.T) {
		s.db.Must("DELETE FROM sales WHERE id > 10;", "psql", "-d", "shop")
		if r := order(exchange.TaskOrder{Kind: state.TaskRestore, Backup: first.Backup}); r.Error != "" || !strings.Contains(r.Detail, "the previous database is kept as") {
			t.Errorf("%q: %s", r.Detail, r.Error)
		}
		if got := rows("shop"); got != all {
			t.Errorf("%s rows, want %s", got, all)
		}
		// The previous database is preserved under another name.
		if old := s.db.Must("SELECT datname FROM pg_database WHERE datname LIKE 'shop\\_before\\_%';", "psql", "-X", "-A", "-t", "-d", "shop"); rows(old) != "10" {
			t.Errorf("%q has %s rows, want those of before", old, rows(old))
		}
	})
	t.Run("beside it", func(t *testing.T) {
		if r := order(exchange.TaskOrder{Kind: state.TaskRestore, Backup: first.Backup, To: "database:beside"}); r.Error != "" || rows("beside") != all {
			t.Errorf("%s rows, want %s: %s", rows("beside"), all, r.Error)
		}
	})
	t.Run("to a file", func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "shop.tar")
		r := order(exchange.TaskOrder{Kind: state.TaskRestore, Backup: first.Backup, To: "file:" + path})
		// Follow the steps in docs/data/databases.md. The dump is compressed if
		// the database image has zstd.
		text, err := exec.CommandContext(t.Context(), "sh", "-c", `tar -xOf "$0" --wildcards 'databases/shop.dump.*' | if tar -tf "$0" | grep -q 'dump\.zst'; then zstd -d; else cat; fi`, path).Output()
		if err != nil || bytes.Count(text, []byte("\n")) < int(s.rows) {
			t.Errorf("%d bytes: %v, %s", len(text), err, r.Error)
		}
		if r := order(exchange.TaskOrder{Kind: state.TaskRestore, Backup: first.Backup, To: "file:" + path}); !strings.Contains(r.Error, "already exists") {
			t.Errorf("over a file that is there: %q", r.Error)
		}
	})
	t.Run("replaced by somebody who can write to the target", func(t *testing.T) {
		taken := order(exchange.TaskOrder{Kind: state.TaskBackup, Service: "shop"})
		forged := s.forge(t, h, taken.Backup)
		for _, kind := range []state.TaskKind{state.TaskRestoreTest, state.TaskRestore} {
			r := order(exchange.TaskOrder{Kind: kind, Backup: taken.Backup, Trust: kind == state.TaskRestore})
			if !strings.Contains(r.Error, "or was replaced") {
				t.Errorf("%s: error %q", kind, r.Error)
			}
		}
		if got := rows("shop"); got != all {
			t.Errorf("%s rows after it was refused, want %s", got, all)
		}
		// An operator may trust a backup that the cluster has no record of.
		from := filepath.Join(s.to, h.state().ID, "shop")
		signer, err := backup.NewSigner(make([]byte, 32))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := orders.BeginTask(t.Context(), exchange.TaskOrder{Kind: state.TaskRestore, Service: "shop", Backup: forged, By: "ops", From: from}); err == nil {
			t.Error("a backup that the cluster does not know is restored without trust")
		}
		trusted := state.RestoreOptions{Trust: true, From: from, SignedBy: signer.String()}
		if r := order(exchange.TaskOrder{Kind: state.TaskRestore, Service: "shop", Backup: forged, RestoreOptions: trusted}); !strings.Contains(r.Error, "not signed with this key") {
			t.Errorf("one that somebody else has made: error %q", r.Error)
		}
		if r := order(exchange.TaskOrder{Kind: state.TaskRestore, Service: "shop", Backup: first.Backup, To: "database:trusted", RestoreOptions: trusted}); r.Error != "" || rows("trusted") != all {
			t.Errorf("one of ours: error %q", r.Error)
		}
	})
	eventually(t, "no restore is noted as begun", func() string {
		left, err := filepath.Glob(filepath.Join(h.dir, "tasks", "*"))
		return unless(err == nil && len(left) == 0, fmt.Sprint(left, err))
	})
	t.Run("without its password", func(t *testing.T) {
		hidden := db.Login.Credentials + ".away"
		fails := func(want string) {
			t.Helper()
			if r := order(exchange.TaskOrder{Kind: state.TaskBackup, Service: "shop"}); !strings.Contains(r.Error, want) {
				t.Errorf("error %q, want %q", r.Error, want)
			}
			if why := h.hasEvent(state.EventBackupFailed, want); why != "" {
				t.Error(why)
			}
			if there, known, err := s.stored(h.state()); err != nil || !slices.Equal(there, known) {
				t.Errorf("there %q, known %q: %v", there, known, err)
			}
		}
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		must(os.Chmod(db.Login.Credentials, 0o644))
		fails("is readable by other users (mode 0644); run chmod 600")
		must(os.Rename(db.Login.Credentials, hidden))
		fails("no such file")
		must(os.WriteFile(db.Login.Credentials, []byte("*:*:*:boss:another\n"), 0o600))
		fails("password authentication failed")
		must(os.Rename(hidden, db.Login.Credentials))
		must(os.Chmod(db.Login.Credentials, 0o600))
		if r := order(exchange.TaskOrder{Kind: state.TaskBackup, Service: "shop"}); r.Error != "" {
			t.Error(r.Error)
		}
	})
	t.Run("with an image that runs no database", func(t *testing.T) {
		c := h.state()
		db.Login.Image, s.spec.Hash = dbtest.Image(t), "2" // this image needs an explicit command
		propose(t, h, state.SetSpec{Spec: s.spec, Base: c.Spec.Revision, Host: "a"})
		if r := order(exchange.TaskOrder{Kind: state.TaskRestoreTest, Backup: first.Backup}); !strings.Contains(r.Error, "exited before its database was ready") || !strings.Contains(r.Error, "exit code 0") {
			t.Errorf("error %q", r.Error)
		}
	})
	t.Run("without an image", func(t *testing.T) {
		c := h.state()
		db.Login.Image, s.spec.Hash = "", "3"
		propose(t, h, state.SetSpec{Spec: s.spec, Base: c.Spec.Revision, Host: "a"})
		const want = "set verify_image"
		if _, err := orders.BeginTask(t.Context(), exchange.TaskOrder{Kind: state.TaskRestoreTest, Backup: first.Backup, By: "ops"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("a drill on demand: %v, want %q", err, want)
		}
		// A scheduled restore test detects the problem on its host.
		propose(t, h, state.BeginTask{Kind: state.TaskRestoreTest, Service: "shop", Backup: first.Backup, Host: "a", By: "schedule"})
		eventually(t, "a drill that is due", func() string { return h.hasEvent(state.EventRestoreTestFailed, want) })
		if r, _ := h.state().FindBackup(first.Backup); r.Damaged != "" {
			t.Errorf("the backup is no worse for it: %q", r.Damaged)
		}
	})
	var snapshot bytes.Buffer
	if _, err := h.state().WriteTo(&snapshot); err != nil || bytes.Contains(snapshot.Bytes(), []byte("a $ecret")) {
		t.Errorf("the password is in the state: %v", err)
	}
}
