package docker

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/state"
)

func TestScratchContainerGetsConfigurationButNoData(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"my.conf", "conf.d/a.cnf", "data/PG_VERSION", "data/redis.conf", "data/dump.rdb", "keys/pw", "keys/other"} {
		file := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, nil, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	bind := func(source, target string) state.Mount {
		return state.Mount{Type: "bind", Source: filepath.Join(dir, source), Target: target}
	}
	readOnly := func(m state.Mount, mustExist bool) state.Mount {
		m.ReadOnly, m.MustExist = true, mustExist
		return m
	}
	empty := func(target string) state.Mount { return state.Mount{Type: "volume", Target: target} }
	spec := state.Container{
		Command:     []string{"redis-server", "/data/redis.conf", "--dbfilename", "/data/dump.rdb"},
		Environment: []string{"PASSWORD_FILE=/keys/pw"},
		Mounts: []state.Mount{
			bind("my.conf", "/my.conf"), bind("conf.d", "/etc/mysql/conf.d"), bind("data", "/data"), bind("data", "/etc/odd/data"), bind("keys", "/keys"),
			{Type: "volume", Source: "shop_db", Target: "/var/lib/mysql"}, bind("my.conf", "/docker-entrypoint-initdb.d/1.sql"),
		},
	}
	want := []state.Mount{
		readOnly(bind("my.conf", "/my.conf"), false), readOnly(bind("conf.d", "/etc/mysql/conf.d"), false),
		empty("/data"), readOnly(bind("data/redis.conf", "/data/redis.conf"), true), empty("/etc/odd/data"),
		empty("/keys"), readOnly(bind("keys/pw", "/keys/pw"), true), empty("/var/lib/mysql"),
	}
	if diff := cmp.Diff(want, scratchSpec(spec, false).Mounts); diff != "" {
		t.Errorf("mounts (-want +got):\n%s", diff)
	}
}
