// Package hostfiles decides where the files are for an entry of x-ingress.files that has a dir.
//
// If a service writes to the directory, only that service's host has the files. nginx also cannot enter every
// directory, such as Docker's. Package fileserver serves the files in both cases.
package hostfiles

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// A directory in a volume has this form in a spec, wherever Docker stores the volume.
const volumePrefix, volumeSuffix = "/var/lib/docker/volumes/", "/_data"

// Place is the location of an entry's files.
type Place struct {
	// Volume is the name of the Docker volume that has the files, or "".
	Volume string
	// Base is the entry's directory, or a parent in which containers write. Below is the rest of the entry's
	// directory. Containers control the symbolic links in that part, so none may be followed.
	Base, Below string
	// Hosts lists the hosts that have the files. It is empty if each host has its own.
	Hosts []string
}

// IsOn reports whether a host serves the files from its own disk.
func (p Place) IsOn(host string) bool { return len(p.Hosts) == 0 || slices.Contains(p.Hosts, host) }

// Directory returns nginx's view of the place on a host.
func (p Place) Directory(host string) lbconfig.Directory {
	d := lbconfig.Directory{Base: p.Base, Remote: !p.IsOn(host), Private: p.Volume != ""}
	if p.Volume == "" {
		// nginx has no privileges, so it may follow the links that lead to the directory.
		d.Base = path.Join(p.Base, p.Below)
	}
	return d
}

// directoryOf returns the host's directory that a mount shows, or "".
func directoryOf(spec state.Spec, m state.Mount) string {
	switch {
	case m.Source == "" || m.Type == "tmpfs" || m.Copy.ID != "" || state.IsSystemPath(m):
		return ""
	case m.Type == "bind":
		return path.Clean(m.Source)
	}
	for _, v := range spec.Volumes {
		if v.Name == m.Source && v.Options["type"] == "none" && v.Options["device"] != "" {
			return path.Clean(v.Options["device"])
		}
	}
	return volumePrefix + m.Source + volumeSuffix
}

func contains(dir, name string) bool { return dir != "" && strings.HasPrefix(name+"/", dir+"/") }

// Holds reports whether a mount has some or all of the files in a host's directory.
func Holds(spec state.Spec, m state.Mount, dir string) bool {
	mounted := directoryOf(spec, m)
	return mounted != "" && (contains(mounted, dir) || contains(dir, mounted))
}

// Locate returns the place of an entry's directory. c is the view of the site's project.
func Locate(c state.Cluster, dir string) Place {
	p := Place{Base: dir}
	if rest, inDocker := strings.CutPrefix(dir, volumePrefix); inDocker {
		name, _, _ := strings.Cut(rest, "/")
		if root := volumePrefix + name + volumeSuffix; contains(root, dir) {
			p.Volume, p.Base = name, root
		}
	}
	var writers, readers []string
	for _, name := range slices.Sorted(maps.Keys(c.Spec.Services)) {
		s := c.Spec.Services[name]
		holds := func(m state.Mount) bool { return Holds(c.Spec, m, dir) }
		for _, m := range s.Container.Mounts {
			if mounted := directoryOf(c.Spec, m); p.Volume == "" && !m.ReadOnly && contains(mounted, p.Base) {
				p.Base = mounted
			}
		}
		// A writable file says nothing about the directory around it.
		holdsData := func(m state.Mount) bool { return holds(m) && !slices.Contains(s.MountedFiles, m.Source) }
		if slices.ContainsFunc(c.Spec.WrittenBy(name), holdsData) && c.HostFor(s) != "" {
			writers = append(writers, c.HostFor(s))
		} else if p.Volume != "" && slices.ContainsFunc(s.Container.Mounts, holds) {
			readers = append(readers, hostsOf(c, name)...)
		}
	}
	p.Below = strings.Trim(strings.TrimPrefix(dir, p.Base), "/")
	if p.Hosts = writers; len(writers) == 0 {
		// Docker creates a volume only on the hosts that run a container with it.
		p.Hosts = slices.Compact(slices.Sorted(slices.Values(readers)))
	}
	return p
}

func hostsOf(c state.Cluster, service string) (hosts []string) {
	for i := range c.Replicas(service) {
		if _, live := c.LiveHost(i.Host); i.Phase == state.Ready && live {
			hosts = append(hosts, i.Host)
		}
	}
	return hosts
}

// Entry returns the entry of a site's files for a path, if that has a dir. While a release replaces the dir with
// an image_dir, nginx needs the entry of the last good revision. c is the view of the site's project.
func Entry(c state.Cluster, service, path string) (lbconfig.Files, bool) {
	good, _ := c.Releases.Get(state.ReleaseKey(c.Rollout.Good))
	for _, spec := range []state.Spec{c.Spec, good.Spec} {
		if in := spec.Services[service].Ingress; in != nil {
			if at := slices.IndexFunc(in.Files, func(f lbconfig.Files) bool { return f.Path == path && f.Dir != "" }); at >= 0 {
				return in.Files[at], true
			}
		}
	}
	return lbconfig.Files{}, false
}
