package data

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestLatestSet(t *testing.T) {
	// Each word is a log entry, from the oldest to the newest. It has a letter for each store, and "!" if an operator has asked.
	for _, tc := range []struct{ name, entries, restored, want string }{
		{"the newest", "df df", "", "set-2"},
		{"one store is backed up more often", "df d d", "", "set-1"},
		{"different schedules", "df! d f", "", "each store has a later backup"},
		{"no set", "d f", "", "no intact set"},
		{"repeated after the schedule", "df df", "d-1", "set-1"},
		{"an operator has taken another", "df df!", "d-1", "set-2"},
	} {
		c := choice{Services: []api.BackupStatus{{Service: "d"}, {Service: "f"}}, JustRestored: strings.Fields(tc.restored)}
		entries := strings.Fields(tc.entries)
		for index := len(entries); index > 0; index-- {
			stores, isManual := strings.CutSuffix(entries[index-1], "!")
			set := api.BackupSet{ID: state.SetID("", uint64(index))}
			for store := range strings.SplitSeq(stores, "") {
				b := api.Backup{ID: fmt.Sprint(store, "-", index), Service: store, Copies: []string{"/backups"}, By: "schedule"}
				if isManual {
					b.By = "root"
				}
				c.Backups.Backups, set.Backups = append(c.Backups.Backups, b), append(set.Backups, api.Restore{Service: store, Backup: b.ID})
			}
			if len(stores) == 2 {
				c.Sets = append(c.Sets, set)
			}
		}
		if id, err := c.set(); !strings.Contains(fmt.Sprint(id, err), tc.want) {
			t.Errorf("%s: got %q and %v, want %q", tc.name, id, err, tc.want)
		}
	}
}

func TestOnlyAMissingIDSelectsTheProject(t *testing.T) {
	c := &cobra.Command{}
	c.Flags().String("at", "", "")
	if err := errors.Join(c.Flags().Set("at", "latest"), idUnlessAt(c, nil), idUnlessAt(c, []string{"db"})); err != nil {
		t.Error(err)
	}
	if err := idUnlessAt(c, []string{""}); err == nil {
		t.Error("an empty ID is accepted")
	}
}
