package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestVoterThatTheQuorumNeedsCannotBeRemoved(t *testing.T) {
	// Host a is removed. A host in capitals votes, and one with an exclamation mark is lost.
	for hosts, rejected := range map[string]bool{
		"A B C!": true, "A B C D! E!": true, "A B C! d": true,
		"A B C": false, "A! B C": false, "A! B C D E!": false, "A B C D E!": false, "a B C D!": false, "A b": false, "A b!": false,
	} {
		v := view{Cluster: state.New()}
		for word := range strings.FieldsSeq(hosts) {
			h := state.Host{Name: strings.ToLower(word[:1]), Server: word, Format: state.Format}
			if strings.HasSuffix(word, "!") {
				h.Lost = time.Unix(1, 0)
			}
			v.Hosts = v.Hosts.Put(h.Name, h)
			v.local.Members = append(v.local.Members, api.Member{Server: h.Server, Voter: word[:1] != h.Name})
		}
		if err := v.checkQuorumWithout("a"); (err != nil) != rejected {
			t.Errorf("%s: got %v, want a rejection: %t", hosts, err, rejected)
		}
	}
}

func TestHostWithTheOnlyBackupsCannotBeRemoved(t *testing.T) {
	on := func(host, target string) state.BackupRecord {
		return state.BackupRecord{Host: host, Copies: []string{target}}
	}
	const dir, bucket = "/var/backups/supervisord", "s3://backups"
	damaged := on("b", dir)
	damaged.Damaged = "it is truncated"
	// Host a is removed.
	for name, tc := range map[string]struct {
		backups    []state.BackupRecord
		home, lost string
		rejected   bool
	}{
		"after a move":             {backups: []state.BackupRecord{on("a", dir)}, home: "b", rejected: true},
		"the other is damaged":     {backups: []state.BackupRecord{on("a", dir), damaged}, home: "b", rejected: true},
		"the other is lost":        {backups: []state.BackupRecord{on("a", dir), on("c", dir)}, home: "b", lost: "c", rejected: true},
		"backed up since":          {backups: []state.BackupRecord{on("a", dir), on("b", dir)}, home: "b"},
		"in a bucket":              {backups: []state.BackupRecord{on("a", bucket)}, home: "b"},
		"no backup":                {home: "b"},
		"the host is lost":         {backups: []state.BackupRecord{on("a", dir)}, home: "b", lost: "a"},
		"the data must move first": {backups: []state.BackupRecord{on("a", dir)}, home: "a"},
	} {
		v := view{Cluster: state.New()}
		v.Spec = state.Spec{Revision: 1, Services: map[string]state.Service{"db": {Name: "db", Backup: &state.Backup{}}}}
		v.Homes = v.Homes.Put("db", state.Home{Service: "db", Host: tc.home})
		for _, host := range []string{"a", "b", "c"} {
			h := state.Host{Name: host, Format: state.Format}
			if host == tc.lost {
				h.Lost = time.Unix(1, 0)
			}
			v.Hosts = v.Hosts.Put(host, h)
		}
		for n, b := range tc.backups {
			b.ID, b.Service = fmt.Sprint("db-", n), "db"
			v.Backups = v.Backups.Put(state.BackupKey(b.Service, b.ID), b)
		}
		if err := v.checkBackupsWithout("a"); (err != nil) != tc.rejected {
			t.Errorf("%s: got %v, want a rejection: %t", name, err, tc.rejected)
		}
	}
}
