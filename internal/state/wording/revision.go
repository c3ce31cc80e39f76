package wording

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// Revision summarizes what a spec changes, as in "web: image acme/web:1.5, x-autoscale;
// removed cache; x-supervisor.notify". It names settings but, except for images and
// replica counts, never their values.
func Revision(old, now state.Spec) string {
	var parts, added, removed []string
	for _, name := range slices.Sorted(maps.Keys(now.Services)) {
		if before, was := old.Services[name]; !was {
			added = append(added, name)
		} else if changes := serviceChanges(before, now.Services[name]); len(changes) > 0 {
			parts = append(parts, name+": "+strings.Join(changes, ", "))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(old.Services)) {
		if _, is := now.Services[name]; !is {
			removed = append(removed, name)
		}
	}
	if len(added) > 0 {
		parts = append(parts, "added "+strings.Join(added, ", "))
	}
	if len(removed) > 0 {
		parts = append(parts, "removed "+strings.Join(removed, ", "))
	}
	parts = append(parts, changed(
		setting("networks", old.Networks, now.Networks), setting("volumes", old.Volumes, now.Volumes),
		setting("x-supervisor.nginx", old.Nginx, now.Nginx), setting("x-supervisor.tls", old.TLS, now.TLS),
		setting("x-supervisor.databases", old.Databases, now.Databases), setting("x-supervisor.backup", old.Backup, now.Backup),
		setting("x-supervisor.alerts", old.Alerts, now.Alerts), setting("x-supervisor.notify", old.Notify, now.Notify),
		setting("x-supervisor.status_page", old.StatusPage, now.StatusPage), setting("x-supervisor.public_address", old.PublicAddress, now.PublicAddress),
		setting("x-supervisor.maintenance", old.Maintenance, now.Maintenance), setting("x-supervisor.previews", old.Previews, now.Previews),
	)...)
	switch {
	case len(parts) > 0:
		return strings.Join(parts, "; ")
	case old.Hash == now.Hash:
		return "only comments or formatting"
	}
	return "other settings"
}

func serviceChanges(old, now state.Service) (all []string) {
	switch image := cmp.Or(now.Container.Named, now.Container.Image); {
	case image != cmp.Or(old.Container.Named, old.Container.Image):
		all = append(all, "image "+image)
	case now.Container.Image != old.Container.Image:
		all = append(all, "another build of "+image)
	case now.Container.Resources != old.Container.Resources:
		all = append(all, "resources")
	case now.Hash != old.Hash:
		all = append(all, "container settings")
	}
	if now.Autoscale == nil && old.Replicas != now.Replicas {
		all = append(all, count(now.Replicas, "replica", "replicas"))
	}
	scaling := cmp.Or(setting("x-autoscale", old.Autoscale, now.Autoscale), setting("x-autoscale", old.OwnMetric, now.OwnMetric), setting("x-autoscale", old.Parking, now.Parking),
		setting("x-autoscale", old.Idle, now.Idle))
	return append(all, changed(
		scaling, setting("x-ingress", old.Ingress, now.Ingress), setting("x-backup", old.Backup, now.Backup), setting("job settings", old.Job, now.Job),
		setting("depends_on", old.DependsOn, now.DependsOn), setting("placement", old.Placement, now.Placement), setting("update_config", old.Update, now.Update),
	)...)
}

// setting returns name if the values differ, and "" otherwise.
func setting[T any](name string, old, now T) string {
	if reflect.DeepEqual(old, now) {
		return ""
	}
	return name
}

func changed(names ...string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}
