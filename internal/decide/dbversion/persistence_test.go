package dbversion

import (
	"errors"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

// redisWith returns a spec for a command whose arguments are separated by commas. A configuration file may follow a "|".
func redisWith(text string) state.Spec {
	command, config, stored := strings.Cut(text, "|")
	s := state.Service{Name: "cache", Hash: text, Replicas: 1, Stateful: true, Database: &state.Database{Engine: "redis"}}
	s.Container = state.Container{Image: "redis:7", Command: strings.Split(command, ","), Mounts: []state.Mount{
		{Type: "volume", Source: "cache", Target: "/data"}, {Type: "bind", Source: "/app/conf", Target: "/conf", ReadOnly: true},
	}}
	spec := state.Spec{Hash: text, Services: map[string]state.Service{"cache": s}}
	if stored {
		file := state.BundleFile{Name: "conf/redis.conf", Data: []byte(config)}
		spec.Inputs = &state.Inputs{Dir: "/app", Files: []state.InputFile{{BundleFile: file}}}
	}
	return spec
}

func TestChangesOfRedisPersistence(t *testing.T) {
	const convert = "CONFIG SET appendonly yes"
	for _, tc := range []struct{ from, to, step string }{
		{"", "redis-server,--appendonly,yes", convert},
		{"--appendonly,no", "--appendonly YES", convert},
		{"", `sh,-c,exec redis-server --appendonly "yes"`, convert},
		{"/conf/redis.conf|# appendonly yes", "/conf/redis.conf|appendonly yes\r\n", convert},
		{"/conf/redis.conf", "/conf/redis.conf,--appendonly,yes", convert},
		{"--appendonly,yes,--save,", "", "send SAVE"},
		{`sh,-c,redis-server --save '' --appendonly yes`, "", "send SAVE"},
		{"", "--dbfilename,other.rdb", "move its files"},
		{"", "--dir,/data/redis", "move its files"},
		{"--appendonly,yes", "--appendonly,yes,--appendfilename,other.aof", "move its files"},
		{"--appendonly,yes", "--appendonly,yes,--appenddirname,other", "move its files"},
		{"--appendonly,yes", "", "send SAVE"},
		{"", "sh,-c,redis-server --appendonly ${AOF:-yes}", convert},

		{"--appendonly,yes", "--appendonly,yes,--save,,--dbfilename,other.rdb", ""},
		{"--appendonly,yes", "/conf/redis.conf|appendonly yes", ""},
		{"/conf/redis.conf|appendonly yes", "--appendonly,yes", ""},
		{"/conf/redis.conf", "/conf/redis.conf|appendonly yes", ""},
		{"", "/conf/redis.conf,--appendonly,no|appendonly yes\ndir ./", ""},
		{"", "--save,60,1,--dir,/data/,--maxmemory,1gb", ""},
		{"--dir,/tmp", "--appendonly,yes", ""},
		{"--save,", "--appendonly,yes", ""},
	} {
		c := state.New()
		c.Spec = redisWith(tc.from)
		identify := func(k state.Container) Server { return Identify(k.Image, nil) }
		if err := Check(c, redisWith(tc.to), identify); err != nil {
			t.Errorf("from %q to %q without data: %v", tc.from, tc.to, err)
		}
		record := state.Storage{Service: "cache", Type: "volume", Source: "cache", Target: "/data", Served: true}
		c.Storage = c.Storage.Put(record.Key(), record)
		err := Check(c, redisWith(tc.to), identify)
		e, rejected := errors.AsType[*Error](err)
		if rejected != (tc.step != "") || (rejected && !strings.Contains(e.Hint(), tc.step)) {
			t.Errorf("from %q to %q: %v, want the step %q", tc.from, tc.to, err, tc.step)
		}
	}
}

func TestOnlyACacheMayTurnOffPersistence(t *testing.T) {
	for _, tc := range []struct{ from, to, step string }{
		{"", "--save,", "delete its snapshot"},
		{"--appendonly,yes", "/conf/redis.conf|save \"\"", "delete its snapshot"},
		{"--appendonly,yes", "--maxmemory-policy,allkeys-lru", "send SAVE"},
	} {
		c := state.New()
		c.Spec = redisWith(tc.from)
		record := state.Storage{Service: "cache", Type: "volume", Source: "cache", Target: "/data", Served: true}
		c.Storage = c.Storage.Put(record.Key(), record)
		next := redisWith(tc.to)
		if err := checkPersistence(c, next); err != nil {
			t.Errorf("from %q to %q: %v", tc.from, tc.to, err)
		}
		s := next.Services["cache"]
		s.Backup = &state.Backup{Engine: "redis"}
		next.Services["cache"] = s
		if e, rejected := errors.AsType[*Error](checkPersistence(c, next)); !rejected || !strings.Contains(e.Hint(), tc.step) {
			t.Errorf("from %q to %q with backups: %v, want the step %q", tc.from, tc.to, e, tc.step)
		}
	}
}

func TestPersistenceOutsideTheCommand(t *testing.T) {
	for name, k := range map[string]state.Container{
		"working_dir": {WorkingDir: "/data/redis"},
		"script":      {Command: []string{"sh", "-c", "redis-server $FLAGS"}, Environment: []string{"FLAGS=--appendonly yes"}},
		"Bitnami":     {Image: "bitnami/redis", Environment: []string{"REDIS_AOF_ENABLED=no"}},
		"Redis Stack": {Image: "redis/redis-stack-server", Environment: []string{"REDIS_ARGS=--appendonly yes"}},
		"Valkey":      {Image: "valkey/valkey", Environment: []string{"VALKEY_EXTRA_FLAGS=--appendonly yes"}},
		"include": {Command: []string{"/a.conf"}, Files: []state.File{
			{Path: "/a.conf", Text: "include /b.conf"}, {Path: "/b.conf", Text: "include /a.conf\nappendonly yes"},
		}},
	} {
		k.Mounts = []state.Mount{{Type: "volume", Source: "cache", Target: "/data"}}
		from := definition{service: state.Service{Container: state.Container{Image: k.Image, Mounts: k.Mounts}}}
		to := definition{service: state.Service{Container: k}}
		if reason, _ := lossOfKeys(comparePersistence(from, to, k.Mounts[0])); reason == "" {
			t.Errorf("%s: the change is accepted", name)
		}
	}
}

// No instance is ready in these releases, as is usual before an automatic rollback.
func TestRollbackAcrossAChangeOfPersistence(t *testing.T) {
	const snapshots, appends, nothing = "redis-server", "--appendonly,yes", "--save,"
	for name, tc := range map[string]struct {
		good, failed    string
		wrote, rejected bool
	}{
		"to an outdated append-only file": {appends, snapshots, true, true},
		"to an outdated snapshot":         {snapshots, appends, true, true},
		"to files that were moved away":   {snapshots, "--dir,/data/new", false, true},
		"from the first snapshot":         {nothing, snapshots, true, true},
		"before the first snapshot":       {nothing, snapshots, false, false},
		"from another setting":            {appends, appends + ",--maxmemory,1", true, false},
	} {
		c := state.New()
		good := redisWith(tc.good)
		c.Spec = redisWith(tc.failed)
		c.Releases = c.Releases.Put(state.ReleaseKey(1), state.Release{Revision: 1, Spec: good, State: state.ReleaseHealthy})
		c.Rollout = state.Rollout{Revision: 2, Good: 1, Services: []string{"cache"}}
		record := state.Storage{Service: "cache", Type: "volume", Source: "cache", Target: "/data", Served: true}
		record.Writer = good.Services["cache"].Writer()
		record.Writer.Index = 1
		record.Writer.Definition = tc.good
		if tc.wrote {
			record.Writer.Definition = tc.failed
		}
		c.Storage = c.Storage.Put(record.Key(), record)
		if err := checkPersistence(c, good); (err != nil) != tc.rejected {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestOldAppendOnlyFileIsRejected(t *testing.T) {
	const appends, nothing = "--appendonly,yes", "--save,"
	for name, tc := range map[string]struct {
		first, active, next string
		rejected            bool
	}{
		"back from a cache":    {appends, nothing, appends, true},
		"the first such file":  {nothing, nothing, appends, false},
		"the file is in use":   {appends, appends, appends + ",--maxmemory,1", false},
		"it remains a cache":   {appends, nothing, nothing + ",--maxmemory,1", false},
		"in another directory": {appends, nothing, appends + ",--dir,/data/new", false},
	} {
		c := state.New()
		c.Releases = c.Releases.Put(state.ReleaseKey(1), state.Release{Revision: 1, Spec: redisWith(tc.first), State: state.ReleaseHealthy})
		c.Spec = redisWith(tc.active)
		record := state.Storage{Service: "cache", Type: "volume", Source: "cache", Target: "/data", Served: true}
		c.Storage = c.Storage.Put(record.Key(), record)
		if err := checkPersistence(c, redisWith(tc.next)); (err != nil) != tc.rejected {
			t.Errorf("%s: %v", name, err)
		}
	}
}
