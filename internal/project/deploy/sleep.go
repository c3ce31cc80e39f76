package deploy

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

var (
	// sqliteFile matches a variable that names a SQLite database on disk.
	sqliteFile = regexp.MustCompile(`^\w+=(sqlite3?:.*[^:]|[^=]*\.sqlite3?|(file:)?\.?/[^=]*\.db)$`)
	// searchImage matches the images of search engines, most of which declare no volume.
	searchImage = regexp.MustCompile(`(^|/)(elasticsearch|opensearch|meilisearch|typesense|solr|qdrant)(:|@|$)`)
)

// sleeps reports whether a service of a project may fall asleep, which removes its containers.
func sleeps(p state.Project, spec state.Spec, s state.Service) bool {
	return !s.Once() && (p.Idle > 0 || s.Idle > 0 || spec.Services[s.SidecarOf()].Idle > 0)
}

// erasedBySleep warns about each tmpfs that a setup job may have filled. Jobs do not run again on a wake.
func (r *Releases) erasedBySleep(spec state.Spec) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		if s := spec.Services[name]; sleeps(r.project, spec, s) && len(inMemory(spec, s)) > 0 {
			warnings = append(warnings, fmt.Sprintf("services.%s: sleep erases its tmpfs at %s, and jobs do not run again when it wakes; "+
				"to keep the data, mount a volume there", name, strings.Join(inMemory(spec, s), " and ")))
		}
	}
	return warnings
}

// inMemory returns the sorted paths of the tmpfs mounts that may hold a service's data.
func inMemory(spec state.Spec, s state.Service) []string {
	dirs := slices.Collect(maps.Keys(s.Container.Tmpfs))
	for _, m := range s.Container.Mounts {
		if m.Type == "tmpfs" || isTmpfsVolume(spec, m) {
			dirs = append(dirs, m.Target)
		}
	}
	slices.Sort(dirs)
	return slices.DeleteFunc(dirs, func(dir string) bool { return state.IsScratchPath(dir) || dir == "/dev/shm" })
}

// dataInContainer describes the data that a service appears to store outside any mount, or returns "".
func dataInContainer(spec state.Spec, s state.Service) string {
	isWritable := func(m state.Mount) bool { return !m.ReadOnly && m.Type != "tmpfs" && !isTmpfsVolume(spec, m) }
	if len(inMemory(spec, s)) > 0 || slices.ContainsFunc(s.Container.Mounts, isWritable) {
		return ""
	}
	if at := slices.IndexFunc(s.Container.Environment, sqliteFile.MatchString); at >= 0 {
		name, _, _ := strings.Cut(s.Container.Environment[at], "=")
		return "the SQLite database in " + name
	}
	if s.Database != nil || searchImage.MatchString(cmp.Or(s.Container.Named, s.Container.Image)) {
		return "its data directory"
	}
	return ""
}

func isTmpfsVolume(spec state.Spec, m state.Mount) bool {
	for _, v := range spec.Volumes {
		if m.Type == "volume" && v.Name == m.Source {
			return v.Options["type"] == "tmpfs"
		}
	}
	return false
}
