package commands

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

// drainWarnings returns what the switches away from some hosts would lose, in all projects. No hosts mean all hosts.
func drainWarnings(ctx context.Context, client *api.Client, hosts []string) string {
	client, err := cli.AllProjects(ctx, client)
	if err != nil {
		return uncheckedSwitch(err)
	}
	all, err := api.Data{Client: client}.Databases(ctx)
	if err != nil {
		return uncheckedSwitch(err)
	}
	all.Standbys = slices.DeleteFunc(all.Standbys, func(s api.Standby) bool { return len(hosts) > 0 && !slices.Contains(hosts, s.Primary) })
	for n, d := range all.Databases {
		// A drain leaves a primary with any other loss in place.
		all.Databases[n].SwitchLosses = nil
		for _, loss := range d.SwitchLosses {
			if loss.Kind == "pending_setting" {
				all.Databases[n].SwitchLosses = append(all.Databases[n].SwitchLosses, loss)
			}
		}
	}
	return describeLosses(all)
}

// switchWarnings returns what the selected switches would lose. Call it before they start, while the primaries still run.
func switchWarnings(ctx context.Context, client *api.Client, selected func(api.Standby) bool) string {
	all, err := api.Data{Client: client}.Databases(ctx)
	if err != nil {
		return uncheckedSwitch(err)
	}
	all.Standbys = slices.DeleteFunc(all.Standbys, func(s api.Standby) bool { return !selected(s) })
	return describeLosses(all)
}

func uncheckedSwitch(err error) string {
	return fmt.Sprintf("warning: cannot check what a switch would lose: %v\n", err)
}

// describeLosses returns a line for each kind of loss that a switch to one of the standbys would cause.
func describeLosses(all api.Databases) string {
	const shown = 10
	effects := []struct{ kind, text string }{
		{"unlogged_table", "empties these unlogged tables"},
		{"unlogged_sequence", "resets these unlogged sequences"},
		{"replication_slot", "drops these replication slots"},
		{"pending_setting", "uses the earlier values of these settings, unless the standby restarts first"},
	}
	var b strings.Builder
	for _, d := range all.Databases {
		if !slices.ContainsFunc(all.Standbys, func(s api.Standby) bool { return s.Service == d.Name && s.Host != "" }) {
			continue
		}
		byKind := map[string][]string{}
		for _, loss := range d.SwitchLosses {
			byKind[loss.Kind] = append(byKind[loss.Kind], console.Printable(loss.Name))
		}
		for _, effect := range effects {
			names := byKind[effect.kind]
			if len(names) > shown {
				names = append(names[:shown], "and more")
			}
			if len(names) > 0 {
				fmt.Fprintf(&b, "warning: a switch of %s %s: %s\n", d.Name, effect.text, strings.Join(names, ", "))
			}
		}
		if why := cmp.Or(d.Error, d.SwitchLossesError); why != "" {
			fmt.Fprintf(&b, "warning: cannot check %s for what a switch would lose: %s\n", d.Instance, console.Printable(why))
		}
	}
	return b.String()
}
