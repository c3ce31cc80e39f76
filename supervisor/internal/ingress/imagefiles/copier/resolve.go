package copier

import (
	"slices"

	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/supervisor/internal/ingress/imagefiles"
	"github.com/supervisord/supervisord/supervisor/state"
)

// Changed implements agent.ImageFiles.
func (k *Copier) Changed() <-chan struct{} { return k.changed }

// Resolve implements agent.ImageFiles.
func (k *Copier) Resolve(c state.Cluster, cfg lbconfig.Config) (lbconfig.Config, map[string]state.FilesStatus) {
	// The statuses are read first, so that they never claim more than the configuration has.
	k.mu.Lock()
	statuses := k.statuses
	k.mu.Unlock()
	cfg.Sites = slices.Clone(cfg.Sites)
	for n, site := range cfg.Sites {
		files := slices.Clone(site.Ingress.Files)
		for at, f := range files {
			if f.ImageDir == "" {
				continue
			}
			if files[at].Dir = k.Disk.Dir(imagefiles.SiteName(site.Service, f.Path)); files[at].Dir == "" {
				files[at].Dir = formerDir(c.For(site.Service), site.Service, f.Path)
			}
		}
		cfg.Sites[n].Ingress.Files = files
	}
	return cfg, statuses
}

// formerDir returns the host's directory that served a path before the release in progress, or "".
func formerDir(c state.Cluster, service, path string) string {
	good, _ := c.Releases.Get(state.ReleaseKey(c.Rollout.Good))
	if in := good.Spec.Services[service].Ingress; in != nil {
		for _, f := range in.Files {
			if f.Path == path {
				return f.Dir
			}
		}
	}
	return ""
}
