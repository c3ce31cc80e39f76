package state_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/state"
)

func TestBackupsShareOneNamespace(t *testing.T) {
	inside, outside := &state.Backup{Engine: "redis"}, &state.Backup{Engine: "postgres"}
	s := state.Spec{
		Services: map[string]state.Service{"cache": {Name: "cache", Backup: inside}, "web": {Name: "web"}},
		Databases: []state.Database{
			{Name: "cache", Backup: outside}, {Name: "billing", Backup: outside}, {Name: "web"}, {Name: "watched"},
		},
	}
	if diff := cmp.Diff([]string{"billing", "cache"}, s.BackedUp()); diff != "" {
		t.Errorf("backed up (-want +got):\n%s", diff)
	}
	for name, want := range map[string]*state.Backup{"cache": inside, "billing": outside, "web": nil, "watched": nil, "nobody": nil} {
		if got := s.BackupOf(name); got != want {
			t.Errorf("%s is backed up by %v, want %v", name, got, want)
		}
	}
	// The service takes precedence, because its backups existed first.
	if _, ok := s.ExternalDatabase("cache"); ok {
		t.Error("cache is outside")
	}
}
