package state_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestLimitsAreAddedWhereTheServerStarts(t *testing.T) {
	limits := state.ServerLimits{Connections: 1, Workers: 2, Locks: 3, Prepared: 4, Senders: 5}
	const options = " -c max_connections=1 -c max_worker_processes=2 -c max_locks_per_transaction=3" +
		" -c max_prepared_transactions=4 -c max_wal_senders=5"
	for text, where := range map[string]string{
		"docker-entrypoint.sh,postgres":                                         "arguments",
		"docker-entrypoint.sh,-c,max_connections=9":                             "arguments",
		"/usr/bin/postgres,-c,cluster_name=my postgres":                         "arguments",
		`sh,-c,exec docker-entrypoint.sh "$@",sh,postgres,-c,fsync=on`:          "arguments",
		"docker-entrypoint.sh,bash,-ec,prepare; exec postgres -c fsync=on\n":    "script",
		"sh,-c,exec docker-entrypoint.sh postgres \\\n -N 9 \\\n -c fsync=on\n": "script",
		"sh,-c,postgres -c fsync=on | tee log":                                  "",
		"sh,-c,chown postgres /data && /start":                                  "",
		"su,postgres,-c,postgres -D /data":                                      "",
		"gosu,postgres,/start":                                                  "",
	} {
		argv := strings.Split(text, ",")
		want := slices.Clone(argv)
		switch last := len(want) - 1; where {
		case "arguments":
			want = append(want, strings.Fields(options)...)
		case "script":
			want[last] = strings.TrimSpace(want[last]) + options
		}
		if got := limits.AddTo(argv); !slices.Equal(got, want) {
			t.Errorf("%q: got %q", argv, got)
		}
	}
}
