package release

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/supervisor/exchange"
	"github.com/supervisord/supervisord/supervisor/state"
)

// checkRebuild returns an error if a deploy asks for a rebuild that is not possible. If one is in
// progress, checkRebuild changes its source, because an unchanged file commits nothing else.
func (r *Releases) checkRebuild(ctx context.Context, c state.Cluster, d exchange.Deploy) error {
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
			Hint: "to replace the data of a service, run supervisord backup list " + d.Restore.Location + ", and then supervisord backup restore",
		}
	}
	if c.Rebuild.Active() {
		return r.Cluster.Propose(ctx, r.rebuild(d)...)
	}
	return nil
}

// rebuild returns the commands that precede the revision of a deploy.
func (r *Releases) rebuild(d exchange.Deploy) []state.Command {
	if d.Restore == nil {
		return nil
	}
	return []state.Command{state.BeginRebuild{RebuildSource: *d.Restore, By: r.author(d)}}
}

// rebuildWarnings names the storage that a rebuild leaves empty.
func rebuildWarnings(spec state.Spec, d exchange.Deploy) (warnings []string) {
	if d.Restore == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		for _, place := range spec.Unprotected(name) {
			warnings = append(warnings, fmt.Sprintf("%s of %s is in no backup, so it is not restored", place, name))
		}
	}
	return warnings
}
