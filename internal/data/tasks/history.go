package tasks

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// A cloned host writes its backups alongside the original's, with the same signature. Each of the
// two labels its backups once it has evidence of the other. A rebuild cannot tell a clone from a
// snapshot that has replaced the original, so it leaves the choice to the operator.

// historyKey is the key of that label. A new manifest field would look like damage to earlier versions.
const historyKey = "supervisord.history"

// historyLabels returns the labels for a new backup. They stay the same until a reconciliation.
func historyLabels(c state.Cluster) map[string]string {
	found := slices.DeleteFunc(slices.Collect(c.Ledgers.Values()), func(l state.Ledger) bool { return l.Found.IsZero() })
	if len(found) == 0 {
		return nil
	}
	first := slices.MinFunc(found, func(a, b state.Ledger) int { return a.Found.Compare(b.Found) })
	evidence := "found unknown backups"
	if first.Copied != "" {
		evidence = "was started on another machine"
	}
	return map[string]string{historyKey: "the state that " + evidence + " at " + first.Found.UTC().Format(time.RFC3339)}
}

// historyOf returns the label of a stored backup. usable is false if a restore would reject the manifest.
func (c catalog) historyOf(ctx context.Context, t store, p backup.Place, id string) (label string, usable bool, err error) {
	m, err := backup.ReadManifest(ctx, t, p, id)
	if gone(err) {
		return "", false, nil
	}
	return m.Content.Settings[historyKey], err == nil && (c.signedBy == "" || m.SignedBy(c.signedBy) == nil), err
}

// oneHistory returns how many of a service's newest backups, up to limit, are from the same copy
// of the state. It fails if the newest backup may be a clone's.
func (c catalog) oneHistory(ctx context.Context, s exchange.StoredService, limit int) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	t := c.stores.open(c.settings, strings.TrimSuffix(s.Location, "/"+s.Cluster+"/"+s.Service), 0)
	place := backup.Place{Cluster: s.Cluster, Service: s.Service}
	switch newest, _, err := c.historyOf(ctx, t, place, s.Backups[0]); {
	case err != nil:
		return 0, err
	case newest != "":
		return limit, c.checkUndisputed(ctx, t, place, s)
	}
	for n := 1; n < limit; n++ {
		// An unreadable older manifest must not prevent the restore of the newest backup.
		if label, _, err := c.historyOf(ctx, t, place, s.Backups[n]); err != nil || label != "" {
			return n, nil
		}
	}
	return limit, nil
}

// checkUndisputed fails unless all backups have the same label, as they do if a clone has its own target.
func (c catalog) checkUndisputed(ctx context.Context, t store, p backup.Place, s exchange.StoredService) error {
	var labels, choices []string
	for _, id := range s.Backups {
		label, usable, err := c.historyOf(ctx, t, p, id)
		if err != nil {
			return err
		}
		if !usable || slices.Contains(labels, label) {
			continue
		}
		if label == "" {
			choices = append(choices, id+" from a state that had no sign of a copy")
			break
		}
		labels = append(labels, label)
		choices = append(choices, id+" from "+label)
	}
	if len(choices) < 2 {
		return nil
	}
	return fmt.Errorf("a cloned or restored host has written to %s, whose newest backups are %s; stop the applications, "+
		"start %s empty, and restore one of them by location", s.Location, strings.Join(choices, ", and "), s.Service)
}
