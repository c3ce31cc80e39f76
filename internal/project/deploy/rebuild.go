package deploy

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// checkRebuild returns an error if a deploy asks for a rebuild that is not possible.
func checkRebuild(c state.Cluster, d exchange.Deploy) error {
	if d.Restore == nil {
		return nil
	}
	if err := sink.CheckLocation(d.Restore.Location); err != nil {
		return &exchange.Error{Status: http.StatusBadRequest, Message: err.Error()}
	}
	if d.Canary > 0 {
		return &exchange.Error{Status: http.StatusBadRequest, Message: "a canary cannot restore backups"}
	}
	if err := c.CanRebuild(); err != nil {
		return &exchange.Error{
			Status: http.StatusConflict, Message: err.Error(),
			Hint: "to replace the data of a service, run supervisord backup list " + d.Restore.Location + ", and then supervisord backup restore ID",
		}
	}
	return nil
}

// rebuild returns the commands that precede the revision of a deploy. If a rebuild is in
// progress, they change its source.
func (r *Releases) rebuild(d exchange.Deploy) []state.Command {
	if d.Restore == nil {
		return nil
	}
	return []state.Command{state.BeginRebuild{RebuildSource: *d.Restore, By: r.author(d)}}
}

// checkRestorable returns an error if a rebuild would start a database empty although it has backups.
func checkRestorable(spec state.Spec, d exchange.Deploy) error {
	for _, name := range spec.BackedUp() {
		s, isService := spec.Services[name]
		dumped := isService && !s.Backup.SwapsStorage()
		if d.Restore != nil && dumped && len(spec.DatabaseStorage(name)) == 0 && len(sharedStorage(spec, name)) == 0 {
			return &exchange.Error{
				Status: http.StatusConflict, Message: name + " cannot be restored before it starts, because the compose file gives its data no volume",
				Hint: "mount a named volume where the server stores its data",
			}
		}
	}
	return nil
}

// sharedStorage returns the writable storage of a service that belongs to no single host.
func sharedStorage(spec state.Spec, service string) []state.Mount {
	s := spec.Services[service]
	return slices.DeleteFunc(slices.Clone(s.Container.Mounts), func(m state.Mount) bool {
		local := slices.ContainsFunc(spec.DataOf(service), m.Overlaps) && !slices.Contains(s.SharedMounts, m.Source)
		return local || m.ReadOnly || m.Source == "" || m.Type == "tmpfs" || strings.HasSuffix(m.Source, "/docker.sock")
	})
}

// rebuildWarnings names the data that a rebuild does not restore.
func rebuildWarnings(spec state.Spec, d exchange.Deploy) (warnings []string) {
	if d.Restore == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		for _, place := range spec.Unprotected(name) {
			warnings = append(warnings, fmt.Sprintf("%s of %s is in no backup, so it is not restored", place, name))
		}
	}
	const advice = "is not restored; if it was lost too, use supervisord backup restore ID"
	for _, name := range spec.BackedUp() {
		shared := sharedStorage(spec, name)
		for _, m := range shared {
			warnings = append(warnings, fmt.Sprintf("%s of %s is shared by all hosts and %s", m.Place(), name, advice))
		}
		if len(shared) == 0 && !spec.Services[name].RestoresData() {
			warnings = append(warnings, fmt.Sprintf("the data of %s belongs to no host and %s", name, advice))
		}
	}
	return warnings
}
