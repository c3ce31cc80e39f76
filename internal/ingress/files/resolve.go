package files

import (
	"slices"

	"github.com/supervisord/supervisord/internal/decide/hostfiles"
	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// Changed implements agent.ImageFiles.
func (k *Copier) Changed() <-chan struct{} { return k.changed }

// Resolve implements agent.ImageFiles.
func (k *Copier) Resolve(c state.Cluster, cfg lbconfig.Config) (lbconfig.Config, map[string]state.FilesStatus) {
	// The statuses are read first, so that they never claim more than the configuration has.
	k.mu.Lock()
	statuses := k.statuses
	k.mu.Unlock()
	cfg.Sites, cfg.FileServer = slices.Clone(cfg.Sites), k.FileServer
	for n := range cfg.Sites {
		if site := &cfg.Sites[n]; len(site.Ingress.Files) > 0 {
			k.resolve(c.For(site.Service), site)
		}
	}
	return cfg, statuses
}

// resolve sets the directories of a site's files.
func (k *Copier) resolve(c state.Cluster, site *lbconfig.Site) {
	site.Ingress.Files = slices.Clone(site.Ingress.Files)
	for n := range site.Ingress.Files {
		f := &site.Ingress.Files[n]
		if f.ImageDir != "" {
			if f.Dir = k.Disk.Dir(imagefiles.SiteName(site.Service, f.Path)); f.Dir != "" {
				continue
			}
			// A directory of the host may have served the path before the release in progress.
			former, _ := hostfiles.Entry(c, site.Service, f.Path)
			f.Dir = former.Dir
		}
		if f.Dir == "" || k.FileServer == "" {
			continue
		}
		if site.Directories == nil {
			site.Directories = map[string]lbconfig.Directory{}
		}
		site.Directories[f.Path] = hostfiles.Locate(c, f.Dir).Directory(k.Host)
	}
}
