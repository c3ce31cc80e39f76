package preflight

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// newcomers returns the services that may have data from before their first start, sorted by name. A side project
// is meant to start empty, and a rebuild restores backups.
func (r Revision) newcomers() (all []state.Service) {
	if r.Cluster.Scope() != "" || r.Cluster.Rebuild.Active() {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(r.Spec.Services)) {
		if s := r.Spec.Services[name]; r.Cluster.IsNew(name) && !s.Once() && !s.Global {
			all = append(all, s)
		}
	}
	return all
}

// projects returns the project's name, and the name that docker compose derives from the client's directory.
func (r Revision) projects() []string {
	derived := strings.TrimLeft(strings.Map(func(c rune) rune {
		if (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_' || c == '-' {
			return c
		}
		return -1
	}, strings.ToLower(path.Base(r.Dir))), "_-")
	if derived == "" || derived == r.Spec.Project || r.Spec.Project != r.defaultProject() {
		return []string{r.Spec.Project}
	}
	return []string{r.Spec.Project, derived}
}

// defaultProject returns the name of a project that sets none, or "" if that is unknown.
func (r Revision) defaultProject() string {
	if r.Spec.Inputs == nil {
		return ""
	}
	return path.Base(r.Spec.Inputs.Dir)
}

// underCompose returns the other storage that a mount means to docker compose in the client's directory.
func (r Revision) underCompose(m state.Mount) (all []state.Mount) {
	if r.Dir == "" || r.Spec.Inputs == nil {
		return nil
	}
	if key, isOwn := strings.CutPrefix(m.Source, r.Spec.Project+"_"); isOwn && m.Type == "volume" {
		for _, project := range r.projects()[1:] {
			all = append(all, state.Mount{Type: m.Type, Source: project + "_" + key, Target: m.Target})
		}
	}
	if rest, isRelative := strings.CutPrefix(path.Clean(m.Source)+"/", r.Spec.Inputs.Dir+"/"); isRelative && m.Type == "bind" {
		all = append(all, state.Mount{Type: m.Type, Source: path.Join(r.Dir, rest), Target: m.Target})
	}
	return all
}

// Abandoned is data that a service would start without.
type Abandoned struct {
	Service, Host string
	// Data is where the data is. Instead is what the service would mount there, and has no source if it is anonymous.
	Data, Instead state.Mount
	// Rival is another host that has files in the same storage, or "".
	Rival string
}

func (a Abandoned) String() string {
	instead := "an anonymous volume"
	switch {
	case a.Rival != "":
		return fmt.Sprintf("%s has data in %s on both %s and %s", a.Service, nameOf(a.Data), a.Rival, a.Host)
	case isSame(a.Data, a.Instead):
		return fmt.Sprintf("%s would start empty, because it may not run on %s, which has its data in %s", a.Service, a.Host, nameOf(a.Data))
	case a.Instead.Source != "":
		instead = a.Instead.Place()
	}
	return fmt.Sprintf("%s would start on %s, but docker compose has its data in %s on %s", a.Service, instead, nameOf(a.Data), a.Host)
}

// nameOf is like Mount.Place, but has the full name of an anonymous volume.
func nameOf(m state.Mount) string {
	if m.Type == "volume" {
		return "volume " + m.Source
	}
	return m.Place()
}

// Remedy returns what to write in the compose file to keep the data.
func (a Abandoned) Remedy() string {
	switch {
	case a.Rival != "":
		return fmt.Sprintf(`choose the host of %s with deploy.placement.constraints: ["node.hostname == %s"]`, a.Service, a.Host)
	case isSame(a.Data, a.Instead):
		return fmt.Sprintf("let %s run on %s, and move it later with supervisord data move %[1]s --to HOST", a.Service, a.Host)
	case a.Data.Type == "bind":
		return fmt.Sprintf("write %q in the volumes of %s", a.Data.Source+":"+a.Data.Target, a.Service)
	}
	return fmt.Sprintf("give %s a volume at %s with {external: true, name: %s}", a.Service, a.Data.Target, a.Data.Source)
}

func isSame(a, b state.Mount) bool {
	return a.Type == b.Type && path.Clean(a.Source) == path.Clean(b.Source)
}

func (f Findings) has(m state.Mount) bool {
	return slices.ContainsFunc(f.Filled, func(filled state.Mount) bool { return isSame(filled, m) })
}

func (f Findings) container(service string) (Container, bool) {
	at := slices.IndexFunc(f.Containers, func(c Container) bool { return c.Service == service })
	if at < 0 {
		return Container{}, false
	}
	return f.Containers[at], true
}

// Data returns the existing storage that the new services must start with, and the data that they would miss.
// found maps hosts to their responses.
func (r Revision) Data(found map[string]Findings) (imports []state.Storage, abandoned []Abandoned) {
	for _, s := range r.newcomers() {
		own := r.dataFor(s, found, imports)
		imports = append(imports, own...)
		if !slices.Contains(r.Confirmed, s.Name) {
			abandoned = append(abandoned, slices.Concat(r.abandonedBy(s, found, own), r.rivalsOf(s, found, own))...)
		}
	}
	return imports, abandoned
}

// dataFor returns the storage of a service on the host that it must start on, or nil if any host will do.
func (r Revision) dataFor(s state.Service, found map[string]Findings, earlier []state.Storage) (best []state.Storage) {
	groupHost := r.hostOfGroup(s, earlier)
	for h := range r.Cluster.Hosts.Values() {
		if !r.MayRun(s, h) || cmp.Or(groupHost, h.Name) != h.Name {
			continue
		}
		here := r.dataOn(s, h.Name, found[h.Name])
		if _, ranHere := found[h.Name].container(s.Name); ranHere && len(here) > 0 {
			return here
		}
		if len(here) > len(best) {
			best = here
		}
	}
	return best
}

// hostOfGroup returns the host that has the storage which a service shares with others, or "".
func (r Revision) hostOfGroup(s state.Service, imports []state.Storage) string {
	for _, name := range r.Spec.StorageGroupOf(s.Name) {
		if at := slices.IndexFunc(imports, func(v state.Storage) bool { return v.Service == name }); at >= 0 {
			return imports[at].Host
		}
		if home := r.Cluster.HomeOf(r.Cluster.Spec.Services[name]); home != "" {
			return home
		}
	}
	return ""
}

// dataOn returns the filled storage of a service on a host. Like docker compose, it gives the next container the
// anonymous volumes of the last.
func (r Revision) dataOn(s state.Service, host string, f Findings) (all []state.Storage) {
	last, _ := f.container(s.Name)
	add := func(m state.Mount, anonymous bool) {
		all = append(all, state.Storage{
			Project: r.Spec.Project, Service: s.Name, Host: host, Hostname: last.Hostname,
			Type: m.Type, Source: m.Source, Subpath: m.Subpath, Target: path.Clean(m.Target), Anonymous: anonymous,
		})
	}
	for _, m := range r.Cluster.NewStorage(r.Spec, s.Name) {
		if f.has(m) {
			add(m, false)
		}
	}
	for _, m := range last.Mounts {
		if m.IsAnonymous() && s.KeepsAnonymous(m.Target) && f.has(m) {
			add(m, true)
		}
	}
	return all
}

// abandonedBy returns the data that a service would lack with the imported storage.
func (r Revision) abandonedBy(s state.Service, found map[string]Findings, imported []state.Storage) (all []Abandoned) {
	mounts := r.Cluster.NewStorage(r.Spec, s.Name)
	for _, host := range slices.Sorted(maps.Keys(found)) {
		last, _ := found[host].container(s.Name)
		candidates := slices.Concat(last.Mounts, mounts)
		for _, m := range mounts {
			candidates = append(candidates, r.underCompose(m)...)
		}
		for _, data := range candidates {
			target := path.Clean(data.Target)
			at := slices.IndexFunc(mounts, func(m state.Mount) bool { return path.Clean(m.Target) == target })
			a := Abandoned{Service: s.Name, Host: host, Data: data}
			if at >= 0 {
				a.Instead = mounts[at]
			}
			// A mount that the file has dropped may have been source code for development.
			startsEmpty := (at >= 0 && !r.isSent(a.Instead)) || (at < 0 && data.IsAnonymous() && s.KeepsAnonymous(target))
			isImported := slices.ContainsFunc(imported, func(v state.Storage) bool { return v.Target == target })
			isListed := slices.ContainsFunc(all, func(other Abandoned) bool { return path.Clean(other.Data.Target) == target })
			if found[host].has(data) && startsEmpty && !isImported && !isListed {
				all = append(all, a)
			}
		}
	}
	return all
}

// rivalsOf returns the data that may be newer than the imported storage: what docker compose's container has used
// instead, and an equal copy of a volume or database on another host.
func (r Revision) rivalsOf(s state.Service, found map[string]Findings, imported []state.Storage) (all []Abandoned) {
	for _, own := range imported {
		last, ranHere := found[own.Host].container(s.Name)
		for _, m := range last.Mounts {
			// The project directory has only what an operator has copied there.
			isCopy := r.Spec.Inputs != nil && strings.HasPrefix(own.Source, r.Spec.Inputs.Dir+"/")
			if m.Target == own.Target && !isSame(m, own.Mount()) && found[own.Host].has(m) && !isCopy {
				all = append(all, Abandoned{Service: s.Name, Host: own.Host, Data: m, Instead: own.Mount()})
			}
		}
		for h := range r.Cluster.Hosts.Values() {
			_, ranThere := found[h.Name].container(s.Name)
			isEqual := h.Name != own.Host && r.MayRun(s, h) && found[h.Name].has(own.Mount()) && ranThere == ranHere
			if isEqual && (own.Type == "volume" || s.Database != nil) {
				all = append(all, Abandoned{Service: s.Name, Host: h.Name, Data: own.Mount(), Instead: own.Mount(), Rival: own.Host})
			}
		}
	}
	return all
}

// isSent reports whether the revision has the first content of a mounted file.
func (r Revision) isSent(m state.Mount) bool {
	if r.Spec.Inputs == nil {
		return false
	}
	_, stored := r.Spec.Inputs.File(strings.TrimPrefix(m.Source, r.Spec.Inputs.Dir+"/"))
	return stored
}
