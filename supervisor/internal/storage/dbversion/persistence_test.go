package dbversion

import (
	"errors"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/supervisor/state"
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
		{"--appendonly,yes,--save,", "", "CONFIG SET save"},
		{`sh,-c,redis-server --save '' --appendonly yes`, "", "CONFIG SET save"},
		{"", "--dbfilename,other.rdb", "move its files"},
		{"", "--dir,/data/redis", "move its files"},
		{"--appendonly,yes", "--appendonly,yes,--appendfilename,other.aof", "move its files"},

		{"--appendonly,yes", "", ""},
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
