package dbversion

import (
	"errors"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestObstacle(t *testing.T) {
	// Each side is an image, followed by its variables.
	for _, tc := range []struct{ from, to, want string }{
		{"postgres:16.2", "postgres:16.1", ""},
		{"postgres:16.2", "postgres:16.1-alpine", "musl (Alpine) instead of glibc (Debian)"},
		{"postgres:16-alpine3.20", "docker.io/library/postgres:16@sha256:00", "glibc (Debian) instead of musl (Alpine)"},
		{"postgres:16-alpine", "postgres:16-alpine3.22", ""},
		{"postgres:16-bookworm", "postgres:16-trixie", ""},
		{"postgres:16-alpine", "registry.test:5000/postgres:16-bookworm", "C library"},
		{"postgres:16-alpine", "pgvector/pgvector:pg16", "C library"},
		{"postgres:16-alpine", "postgis/postgis:16-3.4-alpine", ""},
		{"postgres:16-alpine", "timescale/timescaledb:2.17.0-pg16", ""},
		{"postgres:16-alpine", "timescale/timescaledb-ha:pg16", "C library"},
		{"postgres:16-alpine", "db BITNAMI_APP_NAME=postgresql APP_VERSION=16.2.0", "C library"},
		{"db PG_MAJOR=16 DOCKER_PG_LLVM_DEPS=llvm19-dev", "db PG_MAJOR=16 PG_VERSION=16.4-1.pgdg120+1", "C library"},
		{"postgres:16 PG_MAJOR=16 DOCKER_PG_LLVM_DEPS=llvm19-dev", "postgres:16-alpine", ""},
		{"postgres:16-alpine", "postgres:16 PG_MAJOR=16", ""},
		{"postgres:16-alpine", "acme/postgres:16", ""},
		{"acme/postgres:16", "postgres:16-alpine", ""},
		{"redis:7.4-alpine", "redis:7.4-bookworm", ""},
		{"postgres:16", "postgres:17", "own file format"},
		{"postgres:17", "registry.test:5000/postgres:16@sha256:00", "own file format"},
		{"postgres:9.5", "postgres:9.6", "own file format"},
		{"postgres PG_MAJOR=17", "postgres PG_MAJOR=18", "own file format"},
		{"postgres:16", "acme/db:17 PG_MAJOR=16", ""},
		{"postgres:16", "postgis/postgis:16-3.4", ""},
		{"postgres:16", "pgvector/pgvector:0.8.0-pg17", "own file format"},
		{"postgres:16", "timescale/timescaledb:2.17.0-pg16", "C library"},
		{"postgres:16", "postgres:latest", ""},
		{"postgres:16", "postgres:123456789abc", ""},
		{"postgres:16", "db BITNAMI_APP_NAME=postgresql APP_VERSION=17.2.0", "own file format"},
		{"postgres:16", "mysql:8.4", "incompatible"},
		{"mysql:8.0", "mysql:8.4", ""},
		{"mysql:8.4", "mysql:8", ""},
		{"mysql:8 MYSQL_VERSION=8.4.3-1.el9", "mysql:8.0.40", "downgrades"},
		{"mysql:5.7", "mysql:8.4", "through MySQL 8.0"},
		{"mysql:8.0", "mysql:9", "through MySQL 8.4"},
		{"mysql:8.4", "mysql:9.7", ""},
		{"mysql:8.4", "mysql:26.7", "through MySQL 9.7"},
		{"mysql:9.6", "mysql MYSQL_VERSION=26.7.0-1.el9", "through MySQL 9.7"},
		{"mysql:9.7", "mysql:26.7", ""},
		{"mysql:26.10", "mysql:26.7", "downgrades"},
		{"mysql:5.7", "mariadb:10.11", ""},
		{"mysql:8.0", "mariadb:11.4", "incompatible"},
		{"mariadb:10.6", "mariadb:11.4", ""},
		{"mariadb MARIADB_VERSION=1:10.11.6+maria~ubu2204", "mariadb:10.6", "downgrades"},
		{"mongo:6.0", "mongo:7", ""},
		{"mongo:6", "mongo:8", "through MongoDB 7.0"},
		{"mongo MONGO_VERSION=8.0.4", "mongo:7.0", "downgrades"},
		{"redis:6.2", "redis:8", ""},
		{"redis:6.2", "redis:5.0", ""},
		{"redis:7", "redis:7.2", ""},
		{"redis:7 REDIS_VERSION=7.4.1", "redis:7.2", "snapshot format"},
		{"redis:8.8", "redis:8.6", "newer snapshot format"},
		{"redis:8 REDIS_VERSION=8.10.0", "redis:8 REDIS_VERSION=8.8.1", "newer snapshot format"},
		{"redis:8.4", "redis:8.0", ""},
		{"redis:8.10", "redis:8.12", ""},
		{"redis:8.12.1", "redis:8.12.0", ""},
		{"redis:8.12", "redis:8.10", "does not know"},
		{"redis:9", "redis:8", "does not know"},
		{"valkey/valkey:9.2", "valkey/valkey:9.1", "does not know"},
		{"redis:7.2", "valkey/valkey:8", ""},
		{"redis:7.4", "valkey/valkey:8.1", "snapshot format"},
		{"valkey/valkey:9.0", "redis:8.0", "snapshot format"},
		{"redis:7.4", "valkey/valkey:9.0", "snapshot format"},
		{"redis:7.2", "valkey/valkey:9.0", ""},
		{"valkey/valkey:8.1", "valkey/valkey:9", ""},
		{"valkey/valkey:9.1", "valkey/valkey:9.0", ""},
		{"valkey/valkey:9", "valkey/valkey:8", "snapshot format"},
		{"acme/postgres:1.2 PG_MAJOR=16", "acme/postgres:1.3", ""},
	} {
		from, to := strings.Fields(tc.from), strings.Fields(tc.to)
		got := obstacle(Identify(from[0], from[1:]), Identify(to[0], to[1:]))
		if (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) {
			t.Errorf("from %s to %s: %q, want %q", tc.from, tc.to, got, tc.want)
		}
	}
}

// database returns a spec with one service.
func database(name, image, volume string) state.Spec {
	s := state.Service{Name: name, Hash: image + volume, Replicas: 1, Stateful: true}
	s.Container = state.Container{Image: image, Mounts: []state.Mount{{Type: "volume", Source: volume, Target: "/var/lib/postgresql/data"}}}
	return state.Spec{Hash: name + s.Hash, Services: map[string]state.Service{name: s}}
}

func TestCheck(t *testing.T) {
	old, newer, moved := database("db", "postgres:15", "a"), database("db", "postgres:16", "a"), database("db", "postgres:16", "b")
	alpine := database("db", "postgres:15-alpine", "a")
	with := func(spec state.Spec, change func(*state.Service)) state.Spec {
		s := spec.Services["db"]
		change(&s)
		spec.Services = map[string]state.Service{"db": s}
		return spec
	}
	remounted := func(image, target string, env ...string) state.Spec {
		return with(database("db", image, "a"), func(s *state.Service) { s.Container.Mounts[0].Target, s.Container.Environment = target, env })
	}
	cache := func(image string, command ...string) state.Spec {
		return with(remounted(image, "/data"), func(s *state.Service) { s.Database, s.Container.Command = &state.Database{Engine: "redis"}, command })
	}
	unsaved := []string{"redis-server", "--save", ""}
	// withTool adds a service that mounts the database's volume too.
	withTool := func(spec state.Spec) state.Spec {
		spec.Services["tool"] = database("tool", "postgres:17", "a").Services["tool"]
		return spec
	}
	for name, tc := range map[string]struct {
		// healthy are the revisions so far. open follows them, and ready is set if it has a ready instance.
		healthy          []state.Spec
		open             *state.Spec
		ready, forgotten bool
		next             state.Spec
		rejected         bool
	}{
		"upgrade with another mount point": {healthy: []state.Spec{old}, next: remounted("postgres:16", "/pg", "PGDATA=/pg"), rejected: true},
		"upgrade to the layout of 18":      {healthy: []state.Spec{old}, next: remounted("postgres:18", "/var/lib/postgresql"), rejected: true},
		"upgrade within the layout of 18": {
			healthy: []state.Spec{remounted("postgres:18", "/var/lib/postgresql")}, next: remounted("postgres:19", "/var/lib/postgresql"), rejected: true,
		},
		"upgrade with a new directory":        {healthy: []state.Spec{old}, next: remounted("postgres:16", "/pg", "PGDATA=/pg/16")},
		"update alongside a tool":             {healthy: []state.Spec{withTool(database("db", "postgres:15", "a"))}, next: withTool(database("db", "postgres:15.1", "a"))},
		"downgrade of a cache":                {healthy: []state.Spec{cache("redis:7.4", unsaved...)}, next: cache("redis:7.2", unsaved...)},
		"downgrade of a cache with snapshots": {healthy: []state.Spec{cache("redis:7.4")}, next: cache("redis:7.2"), rejected: true},
		"downgrade of a cache with a log": {
			healthy: []state.Spec{cache("redis:7.4", "--save", "", "--appendonly", "yes")}, next: cache("redis:7.2"), rejected: true,
		},
		"upgrade":                           {healthy: []state.Spec{old}, next: newer, rejected: true},
		"another library":                   {healthy: []state.Spec{alpine}, next: old, rejected: true},
		"another library after a removal":   {healthy: []state.Spec{alpine, {}}, next: old, rejected: true},
		"another library with a new volume": {healthy: []state.Spec{alpine}, next: database("db", "postgres:15", "b")},
		"rollback to another library":       {healthy: []state.Spec{alpine}, open: &old, ready: true, next: alpine, rejected: true},
		"rollback of an unused library":     {healthy: []state.Spec{alpine}, open: &old, next: alpine},
		"upgrade with a new volume":         {healthy: []state.Spec{old}, next: moved},
		"upgrade of a renamed service":      {healthy: []state.Spec{old}, next: database("pg", "postgres:16", "a"), rejected: true},
		"upgrade after a removal":           {healthy: []state.Spec{old, {}}, next: newer, rejected: true},
		"upgrade without data":              {healthy: []state.Spec{old}, forgotten: true, next: newer},
		"rollback to the old volume":        {healthy: []state.Spec{old, moved}, next: old},
		"new image on the old volume":       {healthy: []state.Spec{old, moved}, next: newer, rejected: true},
		"rollback after a conversion":       {healthy: []state.Spec{old, newer}, next: old, rejected: true},
		"rollback before the first start":   {healthy: []state.Spec{old}, open: &newer, next: old},
		"rollback after the first start":    {healthy: []state.Spec{old}, open: &newer, ready: true, next: old, rejected: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := state.New()
			for _, spec := range tc.healthy {
				spec.Revision = c.Spec.Revision + 1
				c.Spec, c.Releases = spec, c.Releases.Put(state.ReleaseKey(spec.Revision), state.Release{Spec: spec, State: state.ReleaseHealthy})
				for service := range spec.Services {
					for _, m := range spec.DataOf(service) {
						record := state.Storage{Service: service, Type: m.Type, Source: m.Source, Target: m.Target, Served: !tc.forgotten}
						c.Storage = c.Storage.Put(record.Key(), record)
					}
				}
			}
			if tc.open != nil {
				c.Spec, c.Rollout = *tc.open, state.Rollout{Revision: 2, Services: []string{"db"}}
			}
			if tc.ready {
				c.Progress = c.Progress.Put("db", state.Progress{Stage: state.StageMonitoring})
			}
			err := Check(c, tc.next, func(k state.Container) Server { return Identify(k.Image, nil) })
			if _, rejected := errors.AsType[*Error](err); rejected != tc.rejected {
				t.Errorf("the error is %v, want one: %v", err, tc.rejected)
			}
		})
	}
}

func TestHintNamesTheMountPointOfPostgres18(t *testing.T) {
	for image, want := range map[string]bool{"postgres:17": false, "postgres:18": true} {
		e := Error{service: "db", from: Identify("postgres:16", nil), to: Identify(image, nil), storage: state.Mount{Target: "/var/lib/postgresql/data"}}
		if strings.Contains(e.Hint(), "at /var/lib/postgresql,") != want {
			t.Errorf("the hint for %s: %s", image, e.Hint())
		}
	}
}

func TestHintForAnotherLibraryDoesNotSuggestATrial(t *testing.T) {
	e := Error{service: "db", from: Identify("postgres:16-alpine", nil), to: Identify("postgres:16", nil)}
	hint := e.Hint()
	if !strings.Contains(hint, "based on Alpine") || !strings.Contains(hint, "backup restore") || strings.Contains(hint, "can open") {
		t.Errorf("the hint: %s", hint)
	}
}
