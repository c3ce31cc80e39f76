package nginx

import (
	"context"
	"maps"
	"slices"

	"github.com/supervisord/supervisord/lbconfig"
)

// sideFiles returns the set of the files of side projects' sites.
func sideFiles(cfg lbconfig.Config) map[string]bool {
	files := map[string]bool{}
	for _, s := range cfg.Sites {
		if s.Project != "" {
			files[lbconfig.SiteFile(s.Service)] = true
		}
	}
	return files
}

// withoutSideSites moves the files of side projects from want to retry, and tests the rest. A file that
// nginx once accepted can break, for example if it includes a file that has been deleted. It
// returns cause if there are no such files.
func (r *round) withoutSideSites(ctx context.Context, retry map[string][]byte, cause error) error {
	side := sideFiles(r.cfg)
	if len(side) == 0 {
		return cause
	}
	for name := range side {
		if retry[name] == nil && r.services[name] != "" {
			retry[name] = r.want.files[name]
		}
		if err := r.set(name, nil); err != nil {
			return err
		}
	}
	return r.test(ctx, r.want.number)
}

// mainFirst returns the names of site files, sorted so that the main project wins any conflict.
func (r *round) mainFirst(files map[string][]byte) []string {
	var first, last []string
	side := sideFiles(r.cfg)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if side[name] {
			last = append(last, name)
		} else {
			first = append(first, name)
		}
	}
	return append(first, last...)
}
