package kubernetes

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/docker/go-units"

	"github.com/supervisord/supervisord/internal/state"
)

// storage holds the volumes and mounts of a pod.
type storage struct {
	volumes, mounts []Object
	// shared lists the claims that other pods may use at the same time, although
	// only one node can attach them.
	shared []string
	names  names
}

// mount mounts a volume, and adds the volume if it is new. owner identifies the
// volume, and wanted is its preferred name.
func (st *storage) mount(owner, wanted string, volume, mount Object) {
	known := len(st.names)
	name := st.names.of(owner, wanted)
	if len(st.names) > known {
		st.volumes = append(st.volumes, append(obj("name", name), volume...))
	}
	st.mounts = append(st.mounts, append(obj("name", name), mount...))
}

// claimLabel returns the label of the pods that share a claim.
func claimLabel(claim string) string { return "supervisord/claim-" + claim }

func (s *service) storage() *storage {
	st := &storage{names: names{}}
	c := s.Container
	var files []Object
	var targets []state.File
	for _, m := range c.Mounts {
		if isSecretFile(m) {
			targets = append(targets, state.File{Path: m.Target, Text: s.Options.Files[m.Source], Mode: 0o444})
		} else {
			s.mount(st, m)
		}
	}
	for _, target := range slices.Sorted(maps.Keys(c.Tmpfs)) {
		s.memory(st, s.text("tmpfs", target), s.tmpfsSize(c.Tmpfs[target]))
	}
	if _, own := c.Tmpfs["/dev/shm"]; c.Settings.SharedMemory > 0 && !own {
		s.memory(st, "/dev/shm", c.Settings.SharedMemory)
	}
	var mounts []Object
	for _, f := range slices.Concat(targets, c.Files) {
		target := s.text("configs", s.text("secrets", f.Path))
		key := s.secretEntry(path.Base(target), f.Text)
		files = append(files, obj("key", key, "path", key, "mode", f.Mode&0o777))
		mounts = append(mounts, obj("mountPath", target, "subPath", key, "readOnly", true))
	}
	for _, m := range mounts {
		st.mount("secret", "secret", obj("secret", obj("secretName", s.name, "items", files)), m)
	}
	if s.Stateful && len(c.Mounts) == len(targets) {
		s.note("volumes", "the service is stateful but mounts no volume, so its pod loses its data; add a volume and export again")
	}
	return st
}

func (s *service) memory(st *storage, target string, size int64) {
	st.mount("tmpfs "+target, target, obj("emptyDir", obj("medium", "Memory", "sizeLimit", bytesOf(size))), obj("mountPath", target))
}

// tmpfsSize returns the size in a tmpfs's mount options, or 0.
func (s *service) tmpfsSize(options string) (size int64) {
	for option := range strings.SplitSeq(options, ",") {
		if n, err := units.RAMInBytes(strings.TrimPrefix(option, "size=")); err == nil {
			size = n
		} else if option != "" && option != "rw" && option != "mode=1777" {
			s.note("tmpfs", "an emptyDir has no mount options other than its size")
		}
	}
	return size
}

func (s *service) mount(st *storage, m state.Mount) {
	target := s.text("volumes", m.Target)
	propagation := map[string]string{"rslave": "HostToContainer", "slave": "HostToContainer", "rshared": "Bidirectional", "shared": "Bidirectional"}[m.Propagation]
	if propagation == "Bidirectional" && !s.Container.Settings.Privileged {
		s.note("volumes", "shared propagation requires privileged, so mounts propagate only from the node")
		propagation = "HostToContainer"
	}
	mount := obj("mountPath", target, "subPath", s.text("volumes", m.Subpath), "readOnly", m.ReadOnly, "mountPropagation", propagation)
	switch {
	case m.Type == "tmpfs":
		s.memory(st, target, m.TmpfsSize)
	case m.Source == "" && !s.Stateful:
		s.note("volumes", "an anonymous volume becomes an emptyDir, which starts empty and is deleted with its pod")
		st.mount("anonymous "+target, target, obj("emptyDir", always{Object{}}), mount)
	case m.Type == "bind" && !s.holdsData(m.Source):
		s.note("volumes", "a bind mount becomes a hostPath, which must exist on every node; consider a ConfigMap or Secret")
		source := s.text("volumes", m.Source)
		st.mount("host "+m.Source, path.Base(source), obj("hostPath", obj("path", source)), mount)
	default:
		claim, exclusive := s.claim(m)
		if exclusive && (!s.statefulSet() || s.users(m.Source) > 1) && !slices.Contains(st.shared, claim) {
			st.shared = append(st.shared, claim)
		}
		st.mount("claim "+claim, claim, obj("persistentVolumeClaim", obj("claimName", claim)), mount)
	}
}

// holdsData reports whether a host path is a directory in which a service stores
// its data.
func (c *converter) holdsData(source string) bool {
	if c.IsFile != nil && c.IsFile(source) {
		return false
	}
	for name, s := range c.Spec.Services {
		if (s.Stateful || s.OneHost) && slices.ContainsFunc(c.Spec.DataOf(name), func(m state.Mount) bool { return m.Source == source }) {
			return true
		}
	}
	return false
}

// users returns the number of services that mount a volume or directory.
func (c *converter) users(source string) (n int) {
	for _, s := range c.Spec.Services {
		if source != "" && slices.ContainsFunc(s.Container.Mounts, func(m state.Mount) bool { return m.Source == source }) {
			n++
		}
	}
	return n
}

// claim returns the name of a mount's PersistentVolumeClaim, which is added if it
// is new. exclusive reports whether only one node can attach it.
func (s *service) claim(m state.Mount) (name string, exclusive bool) {
	key := "services." + s.Name + ".volumes"
	wanted := s.name + "-" + path.Base(s.text("volumes", m.Target))
	var volume state.Volume
	for _, k := range slices.Sorted(maps.Keys(s.Spec.Volumes)) {
		if v := s.Spec.Volumes[k]; m.Type == "volume" && v.Name == m.Source {
			key = "volumes." + k
			wanted = k
			volume = v
		}
	}
	exclusive = !slices.Contains([]string{"nfs", "nfs4", "cifs"}, volume.Options["type"])
	if !exclusive || (volume.Driver != "" && volume.Driver != "local") || len(volume.Options) > 0 {
		s.converter.note(key, "the driver and its options are not converted; bind the claim to an equivalent PersistentVolume")
	}
	owner := cmp.Or(m.Source, s.Name+" "+m.Target)
	for name, other := range s.claims {
		if other == owner {
			return name, exclusive
		}
	}
	name = s.claims.of(owner, wanted)
	s.converter.note(key, "the claim %s starts empty; check its size and copy the data", name)
	s.add("v1", "PersistentVolumeClaim", obj("name", name), obj("spec", obj(
		"accessModes", []string{cmp.Or(when(exclusive, "ReadWriteOnce"), "ReadWriteMany")}, "resources", obj("requests", obj("storage", s.StorageSize)),
	)))
	return name, exclusive
}
