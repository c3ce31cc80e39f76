package state_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func TestAPITokenNamesAreUniqueUntilTheyExpire(t *testing.T) {
	c := state.New()
	apply := func(after time.Duration, cmd state.Command) error {
		var errs []error
		c, errs = state.Apply(c, c.Index+1, state.Proposal{At: epoch.Add(after), Commands: []state.Command{cmd}, Corrections: c.Corrections})
		return errs[0]
	}
	ci := state.AddAPIToken{Name: "ci", Role: state.APIDeploy, Hash: "aa", TTL: time.Hour}
	if err := apply(0, ci); err != nil {
		t.Fatal(err)
	}
	for name, cmd := range map[string]state.Command{
		"the same name":   ci,
		"an unknown role": state.AddAPIToken{Name: "a", Role: "root", Hash: "bb", TTL: time.Hour},
		"a space":         state.AddAPIToken{Name: "a b", Role: state.APIRead, Hash: "bb", TTL: time.Hour},
		"no lifetime":     state.AddAPIToken{Name: "a", Role: state.APIRead, Hash: "bb"},
		"unknown token":   state.RevokeAPIToken{Name: "a"},
	} {
		if err := apply(time.Minute, cmd); !errors.Is(err, state.ErrRefused) {
			t.Errorf("%s: got %v, want a refusal", name, err)
		}
	}
	if err := apply(time.Hour, ci); err != nil {
		t.Errorf("replacing an expired token: %v", err)
	}
	if err := apply(time.Hour, state.CorrectTime{By: -240 * time.Hour}); err != nil {
		t.Fatal(err)
	}
	if token, _ := c.Access.Tokens.Get("ci"); token.Expires.Sub(c.Time) != time.Hour {
		t.Errorf("after the time was set back, the token is valid for %v, want 1h", token.Expires.Sub(c.Time))
	}
}

func TestOneIdentityCannotFlushTheAuditTrail(t *testing.T) {
	entries := []state.AuditEntry{{ID: "first", At: epoch, Who: "root"}}
	for n := range state.MaxAuditEntries + 10 {
		entries = append(entries, state.AuditEntry{ID: fmt.Sprint(n), At: epoch.Add(time.Duration(n+1) * time.Second), Who: "token ci"})
	}
	again := state.RecordAudit{Entries: entries[len(entries)-1:]}
	c, _ := state.Apply(state.New(), 1, state.Proposal{At: epoch, Commands: []state.Command{state.RecordAudit{Entries: entries}, again}})
	var ids []string
	for e := range c.Access.Audit.Values() {
		ids = append(ids, e.ID)
	}
	if len(ids) != state.MaxAuditEntries || ids[0] != "first" || ids[1] != "11" {
		t.Errorf("got %d entries that start with %v, want %d that start with [first 11]", len(ids), ids[:2], state.MaxAuditEntries)
	}
}
