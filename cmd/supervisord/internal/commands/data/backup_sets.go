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

// idUnlessAt requires an ID, which --at makes optional.
func idUnlessAt(c *cobra.Command, args []string) error {
	if len(args) == 0 && !c.Flags().Changed("at") {
		return cli.Usage(errors.New("expected ID, or --at latest for the whole project"))
	}
	return cli.AtMostOne("ID")(c, args)
}

// backupAt returns the ID of the set, the backup or the point that --at names. service is empty for the whole project.
func backupAt(ctx context.Context, client *api.Client, service, at string) (string, error) {
	p, err := pointAt(service, at)
	if err != nil {
		return "", err
	}
	all, err := client.Backups(ctx, "")
	if err != nil {
		return "", err
	}
	isInTime := func(began time.Time) bool { return p.At.IsZero() || !began.After(p.At) }
	stores := slices.DeleteFunc(slices.Clone(all.Services), func(s api.BackupStatus) bool { return s.Engine == "" })
	if service == "" && len(stores) != 1 {
		if n := slices.IndexFunc(all.Sets, func(s state.BackupSet) bool { return isInTime(s.Began) && !s.Damaged }); n >= 0 {
			return all.Sets[n].ID, nil
		}
		return "", &api.Error{
			Status: http.StatusNotFound, Message: "no intact set has all stores for --at " + at,
			Hint: "name a service; for future sets, run supervisord backup now, or give the stores one schedule",
		}
	} else if service == "" {
		p.Service = stores[0].Service
	}
	if !slices.ContainsFunc(all.Services, func(s api.BackupStatus) bool { return s.Service == p.Service && s.Continuous == nil }) {
		return p.ID(), nil
	}
	for _, b := range all.Backups {
		if b.Service == p.Service && isInTime(b.Began) && !b.Unavailable() && b.Damaged == "" {
			return b.ID, nil
		}
	}
	return "", &api.Error{
		Status: http.StatusNotFound, Message: fmt.Sprintf("%s has no intact backup for --at %s", p.Service, at),
		Hint: "run supervisord backup list " + p.Service,
	}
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

func storesIn(set state.BackupSet) string {
	var names []string
	for _, b := range set.Backups {
		names = append(names, b.Service)
	}
	return strings.Join(names, ", ")
}

func setRows(all []state.BackupSet, now time.Time) [][]console.Cell {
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
