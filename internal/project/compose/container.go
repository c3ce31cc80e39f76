package compose

import (
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/format"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/go-units"

	"github.com/supervisord/supervisord/internal/state"
)

// container returns everything that Docker needs to create an instance of a
// service.
func (b *builder) container(p place, s types.ServiceConfig) state.Container {
	c := state.Container{
		Image:       s.Image,
		Command:     s.Command,
		Entrypoint:  s.Entrypoint,
		Environment: b.environment(p, s, b.env, b.files),
		User:        s.User,
		WorkingDir:  s.WorkingDir,
		ReadOnly:    s.ReadOnly,
		Init:        s.Init,
		Tmpfs:       tmpfsMounts(s.Tmpfs),
		CapAdd:      s.CapAdd,
		CapDrop:     s.CapDrop,
		SecurityOpt: securityOptions(b, p, s.SecurityOpt),
		Ulimits:     b.ulimits(p, s.Ulimits),
		StopSignal:  s.StopSignal,
		StopGrace:   defaultGrace,
		Labels:      s.Labels,
		ExtraHosts:  hosts(s.ExtraHosts),
		Ports:       ports(s.Ports),
		Expose:      s.Expose,
		Networks:    b.attachments(p, s),
		Healthcheck: healthcheck(s.HealthCheck),
		Resources:   b.limits(p, s),
		Settings:    b.settings(s),
		PostStart:   b.hooks(p.child("post_start"), s.PostStart),
		PreStop:     b.hooks(p.child("pre_stop"), s.PreStop),
	}
	if s.StopGracePeriod != nil {
		c.StopGrace = time.Duration(*s.StopGracePeriod)
	}
	if s.Logging != nil {
		c.Logging = &state.Logging{Driver: s.Logging.Driver, Options: s.Logging.Options}
	}
	for _, v := range b.volumesOf(p, s) {
		c.Mounts = append(c.Mounts, b.volumeMount(p, v))
		b.noteLocal(p, v)
	}
	objects{b, p, &c}.all(s)
	checkNamespaces(b, p, s)
	b.checkTargets(p, c)
	return c
}

func tmpfsMounts(list []string) map[string]string {
	var out map[string]string
	for _, item := range list {
		target, options, _ := strings.Cut(item, ":")
		put(&out, path.Clean(target), options)
	}
	return out
}

func (b *builder) ulimits(p place, limits map[string]*types.UlimitsConfig) []state.Ulimit {
	var out []state.Ulimit
	for _, name := range slices.Sorted(maps.Keys(limits)) {
		l := limits[name]
		u := state.Ulimit{Name: name, Soft: int64(l.Soft), Hard: int64(l.Hard)}
		if l.Single != 0 {
			u.Soft = int64(l.Single)
			u.Hard = int64(l.Single)
		}
		if u.Hard >= 0 && (u.Soft > u.Hard || u.Soft < 0) {
			b.path(p.child("ulimits", name), "soft exceeds hard", "a soft limit no higher than the hard limit")
		}
		out = append(out, u)
	}
	return out
}

func hosts(list types.HostsList) []string {
	var out []string
	for name, addresses := range list {
		for _, a := range addresses {
			out = append(out, name+":"+a)
		}
	}
	slices.Sort(out)
	return out
}

func ports(list []types.ServicePortConfig) []state.Port {
	var out []state.Port
	for _, p := range list {
		out = append(out, state.Port{HostIP: p.HostIP, Published: p.Published, Target: p.Target, Protocol: p.Protocol})
	}
	return out
}

func healthcheck(h *types.HealthCheckConfig) *state.Healthcheck {
	if h == nil {
		return nil
	}
	if h.Disable {
		return &state.Healthcheck{Test: []string{"NONE"}}
	}
	out := &state.Healthcheck{Test: h.Test}
	for _, d := range []struct {
		from *types.Duration
		into *time.Duration
	}{{h.Interval, &out.Interval}, {h.Timeout, &out.Timeout}, {h.StartPeriod, &out.StartPeriod}} {
		if d.from != nil {
			*d.into = time.Duration(*d.from)
		}
	}
	if h.Retries != nil {
		out.Retries = int(*h.Retries)
	}
	return out
}

// coresOf converts docker compose's float32(0.1) to 0.1 rather than
// 0.10000000149.
func coresOf(n types.NanoCPUs) float64 {
	text := strconv.FormatFloat(float64(n), 'g', -1, 32)
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return float64(n)
	}
	return f
}

// attachments returns the networks that the service joins under its name.
// Networks on which Docker can publish ports come first, then the order is by
// name. The first is the container's main network.
func (b *builder) attachments(p place, s types.ServiceConfig) []state.Attachment {
	if s.NetworkMode != "" {
		if len(s.Networks) > 0 {
			b.path(p.child("network_mode"), "cannot be combined with networks", "only one of the two")
		}
		return []state.Attachment{{Network: s.NetworkMode}}
	}
	names := []string{s.Name}
	if s.ContainerName != "" {
		names = append(names, s.ContainerName)
	}
	keys := slices.Sorted(maps.Keys(s.Networks))
	slices.SortStableFunc(keys, func(a, c string) int {
		return compareBool(b.project.Networks[a].Internal, b.project.Networks[c].Internal)
	})
	var out []state.Attachment
	for _, key := range keys {
		network, ok := b.project.Networks[key]
		if !ok {
			if b.root.get("networks").get(key) == nil {
				b.path(b.listed(p.child("networks"), key), "network "+quote(key)+" is not defined in networks", "")
			}
			continue
		}
		a := state.Attachment{Network: network.Name, Aliases: slices.Clone(names)}
		if own := s.Networks[key]; own != nil {
			a.Aliases = append(a.Aliases, own.Aliases...)
			a.IPv4 = own.Ipv4Address
			a.IPv6 = own.Ipv6Address
		}
		slices.Sort(a.Aliases)
		a.Aliases = slices.Compact(a.Aliases)
		out = append(out, a)
	}
	return out
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

func (b *builder) volumeMount(p place, v types.ServiceVolumeConfig) state.Mount {
	m := state.Mount{Type: v.Type, Source: v.Source, Target: v.Target, ReadOnly: v.ReadOnly}
	if v.Bind != nil {
		m.Propagation = v.Bind.Propagation
		m.SELinux = v.Bind.SELinux
		m.MustExist = !bool(v.Bind.CreateHostPath)
	}
	if v.Volume != nil {
		m.NoCopy = v.Volume.NoCopy
		m.Subpath = v.Volume.Subpath
	}
	if v.Tmpfs != nil {
		m.TmpfsSize = int64(v.Tmpfs.Size)
		m.TmpfsMode = v.Tmpfs.Mode
	}
	if v.Type != types.VolumeTypeVolume || v.Source == "" {
		return m
	}
	volume, ok := b.project.Volumes[v.Source]
	if !ok {
		if b.root.get("volumes").get(v.Source) == nil {
			b.path(b.mountPath(p.child("volumes"), v), "volume "+quote(v.Source)+" is not defined in volumes",
				"a volume defined in this file, or a path that starts with ./ or /")
		}
		return m
	}
	m.Source = volume.Name
	return m
}

// mountPath returns the place of the volumes entry that defines a mount.
func (b *builder) mountPath(p place, v types.ServiceVolumeConfig) place {
	at := b.root.get(p[0]).get(p[1]).get(p[2])
	if at == nil {
		return p
	}
	if b.mountItems[at] == nil {
		put(&b.mountItems, at, mountIndex(at))
	}
	if i, ok := b.mountItems[at][v.Target]; ok {
		return p.child(index(i))
	}
	return p
}

// mountIndex maps each target of a volumes list to its first item.
func mountIndex(list *value) map[string]int {
	first := map[string]int{}
	for i, it := range slices.Backward(list.items) {
		if t := it.get("target"); t != nil {
			first[t.text] = i
		} else if short, err := format.ParseVolume(it.text); err == nil {
			first[short.Target] = i
		}
	}
	return first
}

// objects adds a service's secrets and configs to its container at the paths
// docker compose uses. Host files are mounted read-only, and inline values
// become files in the container.
type objects struct {
	*builder
	service place
	into    *state.Container
}

func (o objects) all(s types.ServiceConfig) {
	for _, ref := range s.Secrets {
		object, known := o.project.Secrets[ref.Source]
		o.add("secrets", "/run/secrets/", types.FileReferenceConfig(ref), object.File, known)
	}
	for _, ref := range s.Configs {
		object, known := o.project.Configs[ref.Source]
		o.add("configs", "/", types.FileReferenceConfig(ref), object.File, known)
	}
}

func (o objects) add(kind, dir string, ref types.FileReferenceConfig, file string, known bool) {
	at := o.listed(o.service.child(kind), ref.Source)
	target := ref.Target
	if target == "" {
		target = ref.Source
	}
	if !path.IsAbs(target) {
		target = dir + target
	}
	target = path.Clean(target)
	switch {
	case !known && o.root.get(kind).get(ref.Source) == nil:
		o.path(at, ""+quote(ref.Source)+" is not defined in "+kind, "")
	case !known:
	case file == "":
		o.write(at, kind, ref, target)
	default:
		o.mount(at, kind, ref, file, target)
	}
}

// mount adds a secret or config whose content is in a file.
func (o objects) mount(at place, kind string, ref types.FileReferenceConfig, file, target string) {
	o.into.Mounts = append(o.into.Mounts, state.Mount{
		Type: types.VolumeTypeBind, Source: file, Target: target, ReadOnly: true, MustExist: true,
	})
	o.usage.use(file, map[string]state.InputKind{"secrets": state.InputSecret, "configs": state.InputConfig}[kind])
	put(&o.usage.references, [2]string{o.service[1], target}, ref)
	local := isLocal(o.value(place{kind, ref.Source}))
	if local {
		put(&o.usage.local, path.Clean(file), true)
	}
	for _, name := range []string{"uid", "gid", "mode"} {
		v := o.value(at).get(name)
		if v == nil {
			continue
		}
		if local {
			o.warn(at.child(name), "has no effect: with x-local, the file keeps the owner and mode it has on the host")
		} else if _, err := strconv.ParseUint(v.text, 10, 31); err != nil && name != "mode" {
			o.warn(at.child(name), "has no effect: expected a numeric ID, because user names are defined only inside the image")
		}
	}
}

// write adds a file whose content is inline in the compose file or comes from a
// variable.
func (o objects) write(at place, kind string, ref types.FileReferenceConfig, target string) {
	f := state.File{Path: target, Mode: 0o444}
	object := place{kind, ref.Source}
	if content := o.value(object.child("content")); content != nil {
		f.Text = content.text
	} else if v := o.value(object.child("environment")); v != nil {
		text := v.given
		set := v.given != ""
		if !set {
			text, set = o.env.lookup(v.text)
		}
		o.usage.ask(v.text, set)
		if !set {
			o.path(object.child("environment"), "the variable "+quote(v.text)+" is not set", "a value for it in .env")
		}
		f.Text = text
	}
	for _, id := range []struct {
		key, text string
		into      *int
	}{{"uid", ref.UID, &f.UID}, {"gid", ref.GID, &f.GID}} {
		if id.text == "" {
			continue
		}
		n, err := strconv.ParseUint(id.text, 10, 31)
		if err != nil {
			o.path(at.child(id.key), quote(id.text), "a numeric ID, because user names are defined only inside the image")
		}
		*id.into = int(n)
	}
	if ref.Mode != nil {
		f.Mode = int64(*ref.Mode) & 0o7777
	}
	user, _, _ := strings.Cut(o.into.User, ":")
	readable := f.Mode&0o004 != 0 || ref.UID != "" || (ref.GID != "" && f.Mode&0o040 != 0)
	if !readable && user != "root" && user != "0" {
		o.warn(at.child("mode"), `only root can read the file: set uid to the ID of the container's user, or to "0" if that is root`)
	}
	const want = "file: the path of a file"
	if o.into.ReadOnly {
		o.path(at, "the engine cannot write files into a container with read_only: true", want)
	}
	for dir := range o.into.Tmpfs {
		if isIn(dir, target) {
			o.path(at, "the tmpfs at "+dir+" would hide it", want)
		}
	}
	o.into.Files = append(o.into.Files, f)
}

// isIn reports whether name is dir or is under it.
func isIn(dir, name string) bool {
	return name == dir || strings.HasPrefix(name, strings.TrimSuffix(dir, "/")+"/")
}

// checkTargets rejects two mounts with the same target.
func (b *builder) checkTargets(p place, c state.Container) {
	seen := map[string]bool{}
	for target := range c.Tmpfs {
		seen[target] = true
	}
	targets := make([]string, 0, len(c.Mounts)+len(c.Files))
	for _, m := range c.Mounts {
		targets = append(targets, path.Clean(m.Target))
	}
	for _, f := range c.Files {
		targets = append(targets, f.Path)
	}
	for _, target := range slices.Concat(targets, slices.Collect(maps.Keys(c.Tmpfs))) {
		if target == "/" {
			b.path(p.child("volumes"), "a mount at / would hide the image", "a directory below it")
		}
	}
	for _, target := range targets {
		if seen[target] {
			b.path(p.child("volumes"), "two mounts at "+quote(target), "one mount at each path")
		}
		seen[target] = true
	}
}

// limits returns a service's limits and reservations from deploy.resources and
// from compose's legacy keys. If both are set, they must agree.
func (b *builder) limits(p place, s types.ServiceConfig) state.Resources {
	var out state.Resources
	if s.Deploy != nil {
		if l := s.Deploy.Resources.Limits; l != nil {
			out.CPULimit = coresOf(l.NanoCPUs)
			out.MemoryLimit = int64(l.MemoryBytes)
			out.PidsLimit = l.Pids
		}
		if l := s.Deploy.Resources.Reservations; l != nil {
			out.CPUReservation = coresOf(l.NanoCPUs)
			out.MemoryReservation = int64(l.MemoryBytes)
		}
	}
	b.applyLegacyLimit(p.child("cpus"), &out.CPULimit, coresOf(types.NanoCPUs(s.CPUS)), "limits.cpus")
	b.applyLegacyLimit(p.child("mem_limit"), &out.MemoryLimit, int64(s.MemLimit), "limits.memory")
	b.applyLegacyLimit(p.child("mem_reservation"), &out.MemoryReservation, int64(s.MemReservation), "reservations.memory")
	b.applyLegacyLimit(p.child("pids_limit"), &out.PidsLimit, s.PidsLimit, "limits.pids")
	if s.CPUQuota > 0 {
		period := s.CPUPeriod
		if period == 0 {
			period = 100_000 // kernel default, in µs
		}
		b.applyLegacyLimit(p.child("cpu_quota"), &out.CPULimit, math.Round(float64(s.CPUQuota)/float64(period)*1000)/1000, "limits.cpus")
	}
	if out.CPULimit > 0 && out.CPULimit < minCores {
		b.path(p.child("cpu_quota"), fmt.Sprintf("gives %g cores", out.CPULimit), fmt.Sprintf("at least %g", minCores))
	}
	if swap := int64(s.MemSwapLimit); (swap > 0 && swap < out.MemoryLimit) || (swap > 0 && out.MemoryLimit == 0) {
		b.path(p.child("memswap_limit"), "this limit covers memory plus swap, but mem_limit is higher or not set", "a value no lower than mem_limit, or -1")
	}
	if out.MemoryLimit > 0 && out.MemoryLimit < minMemory {
		b.path(p.child("mem_limit"), units.BytesSize(float64(out.MemoryLimit)), "at least "+units.BytesSize(minMemory))
	}
	return out
}

// minCores is the smallest CPU limit that Docker accepts.
const minCores = 0.01

// applyLegacyLimit applies a limit set by a legacy key.
func (b *builder) applyLegacyLimit[N int64 | float64](p place, into *N, n N, other string) {
	if n == 0 {
		return
	}
	if *into != 0 && *into != n {
		b.path(p, fmt.Sprintf("differs from deploy.resources.%s", other), "only one of the two")
	}
	*into = n
}
