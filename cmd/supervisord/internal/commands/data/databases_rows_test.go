package data

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestClientsBehindTheLocalProxyAreNamed(t *testing.T) {
	clients := []exchange.DatabaseClient{{Address: "172.18.0.3", ThisHost: true}, {Address: "10.0.0.7"}}
	rows := clientRows([]api.Database{{Name: "db", Host: "h1", Clients: clients}})
	if rows[1][1].Text != "instances on h1" || rows[2][1].Text != "10.0.0.7" {
		t.Errorf("got %+v", rows)
	}
}

func TestAFailedRestoreTestIsShown(t *testing.T) {
	b := api.Backup{TestError: "no space left"}
	if got := backupRows([]api.Backup{b}, time.Time{})[1][6].Text; got != "failed: no space left" {
		t.Errorf("the list has %q", got)
	}
	if got := progress.RestoreQuestion(b, ""); !strings.Contains(got, "its last restore test failed: no space left") {
		t.Errorf("the prompt is %q", got)
	}
}

func TestRowsOfPrimaryAndStandbyNameTheirInstances(t *testing.T) {
	all := []api.Database{{Name: "db", Instance: "db-1"}, {Name: "db", Instance: "db-2"}, {Name: "cache", Instance: "cache-1"}}
	for n := range all {
		all[n].Clients = []exchange.DatabaseClient{{Address: "127.0.0.1"}}
		all[n].SlowStatements = []exchange.SlowStatement{{PID: 7}}
	}
	for n, want := range []string{"db-1", "db-2", "cache"} {
		if client, statement := clientRows(all)[n+1][0].Text, statementRows(all)[n+1][0].Text; client != want || statement != want {
			t.Errorf("the rows name %s and %s, want %s", client, statement, want)
		}
	}
}
