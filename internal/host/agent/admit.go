package agent

import (
	"context"
	"slices"

	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/internal/state"
)

// After a boot, nginx starts with the routes and files that it had before, and fails /health until the router admits
// the host. The router waits only while another host has what this host lacks, so that not all hosts wait.

// admit lets /health pass. The next call retries after a failure.
func (r *router) admit(ctx context.Context) {
	var err error
	if r.Admit != nil {
		err = r.Admit()
	}
	if r.admitted = err == nil; err != nil {
		r.Log.WarnContext(ctx, "cannot let /health pass, retrying", "err", err)
	}
}

// upToDateElsewhere reports whether another permanent host has the current routes and files.
func upToDateElsewhere(c state.Cluster, host string) bool {
	return slices.ContainsFunc(c.PermanentHosts(), func(h state.Host) bool {
		return h.Name != host && !h.IsLost() && h.NginxError == "" && hasImageFiles(c, h.Files)
	})
}

// hasImageFiles reports whether a host's statuses cover every image_dir of the active revisions, except in previews.
// A side project's failed copy must not keep the main project's visitors away.
func hasImageFiles(c state.Cluster, statuses map[string]state.FilesStatus) bool {
	for name, s := range c.Services() {
		for _, f := range imagefiles.Entries(s) {
			status, known := statuses[imagefiles.CopyID(s, f)]
			if (!known && !c.InPreview(name)) || (status.Error != "" && c.For(name).Scope() == "") {
				return false
			}
		}
	}
	return true
}
