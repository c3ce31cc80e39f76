package data

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// idUnlessAt requires an ID, which --at makes optional. An empty one, as from an unset variable, must not select the whole project.
func idUnlessAt(c *cobra.Command, args []string) error {
	if slices.Contains(args, "") {
		return cli.Usage(errors.New("the ID is empty"))
	}
	if len(args) == 0 && !c.Flags().Changed("at") {
		return cli.Usage(errors.New("expected ID, or --at latest for the whole project"))
	}
	return cli.AtMostOne("ID")(c, args)
}

// choice selects among the backups of a project for --at.
type choice struct {
	api.Backups
	// until is zero for the latest time, and flag is the value of --at.
	until time.Time
	flag  string
}

// backupAt returns the ID of the set, the backup or the point that --at names. service is empty for the whole
// project. Unless again is set, a repeated restore gets the same ID, even if the schedule has taken a backup since.
func backupAt(ctx context.Context, client *api.Client, service, at string, again bool) (string, error) {
	p, err := pointAt(service, at)
	if err != nil {
		return "", err
	}
	all, err := client.Backups(ctx, "")
	if err != nil {
		return "", err
	}
	if again {
		all.JustRestored = nil
	}
	c := choice{all, p.At, at}
	// An external Redis cannot be restored in place.
	stores := slices.DeleteFunc(slices.Clone(all.Services), func(s api.BackupStatus) bool { return s.Engine == "" || (s.External && s.Engine == "redis") })
	if service == "" && len(stores) != 1 {
		return c.set()
	} else if service == "" {
		p.Service = stores[0].Service
	}
	if !c.isDumped(p.Service) {
		return p.ID(), nil
	}
	if intact := c.intact(p.Service); len(intact) > 0 {
		return intact[c.newest(intact)].ID, nil
	}
	return "", &api.Error{
		Status: http.StatusNotFound, Message: fmt.Sprintf("%s has no intact backup for --at %s", p.Service, at),
		Hint: "run supervisord backup list " + p.Service,
	}
}

func (c choice) isDumped(service string) bool {
	return slices.ContainsFunc(c.Services, func(s api.BackupStatus) bool { return s.Service == service && s.Continuous == nil })
}

func (c choice) isLate(began time.Time) bool { return !c.until.IsZero() && began.After(c.until) }

// intact returns the eligible backups of a service, newest first.
func (c choice) intact(service string) []api.Backup {
	return slices.DeleteFunc(slices.Clone(c.Backups.Backups), func(b api.Backup) bool {
		return b.Service != service || c.isLate(b.Began) || b.Unavailable() || b.Damaged != ""
	})
}

// newest returns 0, or the index of a backup that was just restored and has only scheduled successors.
func (c choice) newest(newestFirst []api.Backup) int {
	for n, b := range newestFirst {
		if slices.Contains(c.JustRestored, b.ID) {
			return n
		}
		if b.By != "schedule" {
			break
		}
	}
	return 0
}

// set returns the ID of the newest intact set, unless all of its stores have later backups.
func (c choice) set() (string, error) {
	const oneSchedule = "for future sets, give the stores one schedule"
	sets := slices.DeleteFunc(slices.Clone(c.Sets), func(s api.BackupSet) bool { return c.isLate(s.Began) || s.Damaged })
	if len(sets) == 0 {
		return "", &api.Error{Status: http.StatusNotFound, Message: "no intact set has all stores for --at " + c.flag, Hint: "name a service; " + oneSchedule}
	}
	// One backup stands for each set.
	byID, leads := map[string]api.Backup{}, make([]api.Backup, len(sets))
	for _, b := range c.Backups.Backups {
		byID[b.ID] = b
	}
	for n, set := range sets {
		for _, part := range set.Backups {
			if b, isRecorded := byID[part.Backup]; isRecorded && !slices.Contains(c.JustRestored, leads[n].ID) {
				leads[n] = b
			}
		}
	}
	at := c.newest(leads)
	if set := sets[at]; !slices.Contains(c.JustRestored, leads[at].ID) && c.isOutdated(set) {
		return "", &api.Error{
			Status: http.StatusConflict, Message: fmt.Sprintf("the newest set is from %s, and each store has a later backup", console.Stamp(set.Began)),
			Hint: "name a service to restore its newest backup, or name " + set.ID + "; " + oneSchedule,
		}
	}
	return sets[at].ID, nil
}

// isOutdated reports whether each store has a later backup than the one in a set.
func (c choice) isOutdated(set api.BackupSet) (hasLater bool) {
	for _, part := range set.Backups {
		intact := c.intact(part.Service)
		isLater := len(intact) > 0 && state.BackupIndex(intact[0].ID) > state.BackupIndex(set.ID)
		if !isLater && c.isDumped(part.Service) {
			return false
		}
		hasLater = hasLater || (isLater && c.isDumped(part.Service))
	}
	return hasLater
}

// setToRestore is backupToRestore for a set.
func setToRestore(ctx context.Context, client *api.Client, name string) (id, question string, err error) {
	all, err := client.Backups(ctx, "")
	if err != nil {
		return "", "", err
	}
	for _, set := range all.Sets {
		if set.ID == name || set.ID == state.Qualify(client.Project(), name) {
			return set.ID, fmt.Sprintf("%s has the data of %s as of %s.\n"+
				"The restore replaces all of it, and briefly stops every service except the databases.\n"+
				"Later writes will no longer be in use. They are kept aside, except in Redis.", set.ID, storesIn(set), console.Stamp(set.Began)), nil
		}
	}
	return "", "", &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("set %q not found or incomplete", name), Hint: "supervisord backup list shows all sets"}
}

func storesIn(set api.BackupSet) string {
	var names []string
	for _, b := range set.Backups {
		names = append(names, b.Service)
	}
	return strings.Join(names, ", ")
}

func setRows(all []api.BackupSet, now time.Time) [][]console.Cell {
	rows := [][]console.Cell{console.Cells("SET", "AGE", "SIZE", "SPREAD", "VERIFIED", "STORES")}
	for _, set := range all {
		verified := console.Cell{Text: "not yet", As: console.Faint}
		if set.Damaged {
			verified = console.Cell{Text: "damaged", As: console.Bad}
		} else if set.Verified {
			verified = console.Cell{Text: "yes", As: console.Good}
		}
		row := console.Cells(set.ID, console.Age(now.Sub(set.Began)), console.Bytes(set.Size), state.Brief(set.Spread))
		rows = append(rows, append(row, verified, console.Cell{Text: storesIn(set)}))
	}
	return rows
}
