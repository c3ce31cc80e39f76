package dbversion

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// storeWith returns a spec with one server. Its secret file has the password "from-file".
func storeWith(image, volume, environment string) state.Spec {
	s := state.Service{Name: "db", Hash: volume + environment, Replicas: 1, Stateful: true}
	directory := map[string]string{
		"postgres": "/var/lib/postgresql/data", "mysql": "/var/lib/mysql", "mongo": "/data/db", "rabbitmq": "/var/lib/rabbitmq", "app": "/data",
	}[image]
	if image == "postgres" || image == "mysql" {
		s.Database = &state.Database{Engine: image}
	}
	s.Container = state.Container{
		Image: image, Environment: strings.Fields(environment), Mounts: []state.Mount{{Type: "volume", Source: volume, Target: directory}},
		Files: []state.File{{Path: "/run/secrets/db", Text: "from-file\n"}},
	}
	return state.Spec{Services: map[string]state.Service{"db": s}}
}

func running(spec state.Spec) state.Cluster {
	c := state.New()
	c.Spec = spec
	m := spec.Services["db"].Container.Mounts[0]
	record := state.Storage{Service: "db", Type: m.Type, Source: m.Source, Target: m.Target, Served: true}
	c.Storage = c.Storage.Put(record.Key(), record)
	c.Hosts = c.Hosts.Put("a", state.Host{Name: "a"})
	i := state.Instance{ID: state.InstanceID("db", 1, 1), Service: "db", Host: "a", Role: state.RoleServing, Phase: state.Ready, Container: "k"}
	c.Instances = c.Instances.Put(i.ID, i)
	return c
}

func TestChangedPasswordsAreTried(t *testing.T) {
	for _, tc := range []struct{ image, from, to, volume, tried string }{
		{"postgres", "POSTGRES_PASSWORD=first", "POSTGRES_PASSWORD=second", "data", "postgres:second"},
		{"postgres", "POSTGRES_PASSWORD=first", "POSTGRES_PASSWORD_FILE=/run/secrets/db", "data", "postgres:from-file"},
		{"postgres", "POSTGRES_PASSWORD=first", "POSTGRES_PASSWORD=first POSTGRES_USER=shop", "data", "shop:first"},
		{"mysql", "MYSQL_ROOT_PASSWORD=first", "MARIADB_ROOT_PASSWORD=second", "data", "root:second"},
		{"mysql", "MYSQL_ROOT_PASSWORD=first", "MYSQL_ROOT_PASSWORD=first MYSQL_USER=shop MYSQL_PASSWORD=second", "data", "shop:second"},
		{"mongo", "", "MONGO_INITDB_ROOT_USERNAME=boss MONGO_INITDB_ROOT_PASSWORD=second", "data", "boss:second"},
		{"rabbitmq", "RABBITMQ_DEFAULT_PASS=first", "RABBITMQ_DEFAULT_PASS=second", "data", "guest:second"},

		{"postgres", "POSTGRES_PASSWORD=first", "POSTGRES_PASSWORD=first TZ=UTC", "data", ""},
		{"postgres", "POSTGRES_PASSWORD=first", "POSTGRES_PASSWORD=second", "new", ""},
		{"postgres", "POSTGRES_PASSWORD=first", "", "data", ""},
		{"postgres", "POSTGRES_PASSWORD=from-file", "POSTGRES_PASSWORD_FILE=/run/secrets/db", "data", ""},
		{"mysql", "MYSQL_ROOT_PASSWORD=first", "MARIADB_ROOT_PASSWORD=first", "data", ""},
		{"mysql", "MYSQL_RANDOM_ROOT_PASSWORD=1", "MYSQL_RANDOM_ROOT_PASSWORD=1 MYSQL_ROOT_PASSWORD=second", "data", ""},
		{"app", "POSTGRES_PASSWORD=first", "POSTGRES_PASSWORD=second", "data", ""},
	} {
		for _, code := range []int{0, codeDenied} {
			tried := ""
			c := running(storeWith(tc.image, "data", tc.from))
			err := CheckPasswords(c, storeWith(tc.image, tc.volume, tc.to), func(_ string, argv []string, input string) (int, error) {
				if tried = argv[4] + ":" + input; strings.Contains(fmt.Sprint(argv), input) {
					t.Errorf("invariant: the arguments have the password: %q", argv)
				}
				return code, nil
			})
			e, rejected := errors.AsType[*Error](err)
			if tried != tc.tried || rejected != (tried != "" && code != 0) {
				t.Errorf("%+v with code %d: tried %q, error %v", tc, code, tried, err)
			}
			if _, password, _ := strings.Cut(tried, ":"); rejected && strings.Contains(e.Error()+e.Hint(), password) {
				t.Errorf("invariant: the message has the password: %v; %s", e, e.Hint())
			}
		}
	}
}

func TestPasswordIsTriedOnceTheServerIsReady(t *testing.T) {
	for phase, want := range map[state.Phase]bool{state.Ready: true, state.Starting: false} {
		c := running(storeWith("postgres", "data", "POSTGRES_PASSWORD=first"))
		for record := range c.Storage.Values() {
			record.Served = false
			c.Storage = c.Storage.Put(record.Key(), record)
		}
		for i := range c.Instances.Values() {
			i.Phase = phase
			c.Instances = c.Instances.Put(i.ID, i)
		}
		denies := func(string, []string, string) (int, error) { return codeDenied, nil }
		if err := CheckPasswords(c, storeWith("postgres", "data", "POSTGRES_PASSWORD=second"), denies); (err != nil) != want {
			t.Errorf("%s: got %v, want a rejection: %t", phase, err, want)
		}
	}
}

// The running server has other data, so it cannot confirm the password.
func TestPasswordIsNotTriedForStorageThatNeverServed(t *testing.T) {
	c := state.New()
	apply := func(cmds ...state.Command) {
		t.Helper()
		var errs []error
		c, errs = state.Apply(c, c.Index+1, state.Proposal{At: time.Unix(int64(c.Index), 0), Commands: cmds})
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	deploy := func(spec state.Spec, reaches state.Phase) {
		t.Helper()
		db := spec.Services["db"]
		spec.Hash = db.Hash
		apply(state.SetSpec{Spec: spec, Base: c.Spec.Revision, Confirm: &state.Confirmation{Storage: []string{"db"}}})
		for i := range c.Instances.Values() {
			apply(state.Fail{ID: i.ID, Blameless: true}, state.Gone{ID: i.ID})
		}
		apply(state.Place{Service: "db", Slot: 1, Host: "a", Revision: c.Spec.Services["db"].Hash})
		id := state.InstanceID("db", 1, c.Index)
		apply(state.Observe{ID: id, Phase: reaches, Container: id}, state.RecordStorage{ID: id, Mounts: db.Container.Mounts})
	}
	first, second := storeWith("postgres", "old", "POSTGRES_PASSWORD=first"), storeWith("postgres", "new", "POSTGRES_PASSWORD=second")
	apply(state.RegisterHost{Name: "a", Server: "a", Format: state.Format})
	deploy(first, state.Ready)
	deploy(second, state.Starting)
	deploy(first, state.Ready)
	if c.Storage.Len() != 2 || c.Working("db") != 1 {
		t.Fatalf("want two volumes and a working server: %+v", slices.Collect(c.Storage.Values()))
	}
	denies := func(string, []string, string) (int, error) { return codeDenied, nil }
	if err := CheckPasswords(c, second, denies); err != nil {
		t.Errorf("the second attempt is rejected: %v", err)
	}
}

func TestUncheckedPasswordPassesOnlyInRollback(t *testing.T) {
	c := running(storeWith("postgres", "data", "POSTGRES_PASSWORD=first"))
	next := storeWith("postgres", "data", "POSTGRES_PASSWORD=second")
	exits := func(code int) Try { return func(string, []string, string) (int, error) { return code, nil } }
	if err := CheckPasswords(c, next, exits(1)); err == nil || !strings.Contains(err.Error(), "cannot be checked") {
		t.Errorf("a deploy: %v", err)
	}
	c.Releases = c.Releases.Put(state.ReleaseKey(1), state.Release{Revision: 1, Spec: next, State: state.ReleaseHealthy})
	if err := CheckPasswords(c, next, exits(1)); err != nil {
		t.Errorf("a rollback of a server that is down: %v", err)
	}
	if CheckPasswords(c, next, exits(codeDenied)) == nil {
		t.Error("a rollback to a password that no longer works is accepted")
	}
}

// The login script runs here, with a client that accepts only shop and its first password.
func TestPasswordFilesOutsideTheRevision(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	write("psql", `#!/bin/sh
case "$PGPASSWORD $*" in "first "*"-U shop "*) exit;; esac; echo password authentication failed; exit 2`)
	write("user", "shop")
	try := func(_ string, argv []string, input string) (int, error) {
		cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
		cmd.Env, cmd.Stdin = []string{"PATH=" + dir + ":/usr/bin:/bin"}, strings.NewReader(input)
		if err := cmd.Run(); cmd.ProcessState == nil {
			return 0, err
		}
		return cmd.ProcessState.ExitCode(), nil
	}
	mounting := func(source string) state.Spec {
		spec := storeWith("postgres", "data", "POSTGRES_USER_FILE="+dir+"/user POSTGRES_PASSWORD_FILE="+dir+"/password")
		s := spec.Services["db"]
		s.Hash += source
		s.Container.Mounts = append(s.Container.Mounts, state.Mount{Type: "bind", Source: source, Target: dir, ReadOnly: true})
		spec.Services["db"] = s
		return spec
	}
	c := running(mounting("/etc/shop"))
	for password, want := range map[string]string{"first": "<nil>", "second": "rejects the password", "": "<nil>"} {
		write("password", password)
		if err := CheckPasswordFiles(c, c.Spec, try); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("with %q in the file: got %v, want %s", password, err, want)
		}
		if err := CheckPasswords(c, c.Spec, try); err != nil {
			t.Errorf("with %q in the file, a rollback is blocked: %v", password, err)
		}
	}
	if err := CheckPasswords(c, mounting("/etc/other"), try); !strings.Contains(fmt.Sprint(err), "under secrets") {
		t.Errorf("another file: %v", err)
	}
}
