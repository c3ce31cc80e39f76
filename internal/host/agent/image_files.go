package agent

import (
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// ImageFiles provides this host's copies of the directories that nginx serves from images.
type ImageFiles interface {
	// Resolve sets the directory of each entry of files that has an ImageDir, if this host has the files. It also
	// returns the value for state.Host.Files once nginx has the configuration, or nil if that is not known yet.
	Resolve(c state.Cluster, cfg lbconfig.Config) (lbconfig.Config, map[string]state.FilesStatus)
	// Changed receives a value when Resolve would return something else.
	Changed() <-chan struct{}
}

// withImageFiles returns cfg with the directories of this host, and the statuses to report.
func (r *router) withImageFiles(c state.Cluster, cfg lbconfig.Config) (lbconfig.Config, map[string]state.FilesStatus) {
	var statuses map[string]state.FilesStatus
	if r.ImageFiles != nil {
		cfg, statuses = r.ImageFiles.Resolve(c, cfg)
	}
	if h, _ := c.Hosts.Get(r.Host); statuses == nil {
		statuses = h.Files
	}
	return cfg, statuses
}
