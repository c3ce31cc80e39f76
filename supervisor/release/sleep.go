package release

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/supervisor/state"
)

var (
	// sqliteFile matches a variable that names a SQLite database on disk.
	sqliteFile = regexp.MustCompile(`^\w+=(sqlite3?:.*[^:]|[^=]*\.sqlite3?|(file:)?\.?/[^=]*\.db)$`)
	// searchImage matches the images of search engines, most of which declare no volume.
	searchImage = regexp.MustCompile(`(^|/)(elasticsearch|opensearch|meilisearch|typesense|solr|qdrant)(:|@|$)`)
)

// erasedBySleep warns about data that is lost when a service falls asleep, which removes its
// containers. Setup jobs do not run again on a wake.
func (r *Releases) erasedBySleep(ctx context.Context, spec state.Spec) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		s := spec.Services[name]
		if s.Once() || (r.project.Idle == 0 && s.Idle == 0 && spec.Services[s.SidecarOf()].Idle == 0) {
			continue
		}
		if what := r.volatileData(ctx, spec, s); what != "" {
			warnings = append(warnings, fmt.Sprintf("services.%s: sleep erases %s, and jobs do not run again when it wakes; "+
				"to keep the data, mount a volume there", name, what))
		}
	}
	return warnings
}

// volatileData describes the data that a service appears to store only in its container, or returns "".
func (r *Releases) volatileData(ctx context.Context, spec state.Spec, s state.Service) string {
	inMemory := slices.Collect(maps.Keys(s.Container.Tmpfs))
	mounts := false
	for _, m := range s.Container.Mounts {
		if m.Type == "tmpfs" || isTmpfsVolume(spec, m) {
			inMemory = append(inMemory, m.Target)
		} else if !m.ReadOnly {
			mounts = true
		}
	}
	inMemory = slices.DeleteFunc(inMemory, func(dir string) bool { return state.IsScratchPath(dir) || dir == "/dev/shm" })
	if len(inMemory) > 0 {
		slices.Sort(inMemory)
		return "its tmpfs at " + strings.Join(inMemory, " and ")
	}
	variable := slices.IndexFunc(s.Container.Environment, sqliteFile.MatchString)
	isStore := s.Database != nil || searchImage.MatchString(cmp.Or(s.Container.Named, s.Container.Image))
	if mounts || (variable < 0 && !isStore) || r.declaresVolumes(ctx, s) {
		return ""
	}
	if variable >= 0 {
		name, _, _ := strings.Cut(s.Container.Environment[variable], "=")
		return "the SQLite database in " + name
	}
	return "its data directory"
}

func isTmpfsVolume(spec state.Spec, m state.Mount) bool {
	for _, v := range spec.Volumes {
		if m.Type == "volume" && v.Name == m.Source {
			return v.Options["type"] == "tmpfs"
		}
	}
	return false
}

// declaresVolumes reports whether a service's image may declare volumes. discardedVolumes warns about
// those that are not kept, and about an image that cannot be checked.
func (r *Releases) declaresVolumes(ctx context.Context, s state.Service) bool {
	if r.ImageVolumes == nil {
		return false
	}
	targets, err := r.ImageVolumes(ctx, s.Container.Image)
	return err != nil || len(targets) > 0
}
