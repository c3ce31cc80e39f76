package adoption

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// Foreign describes a container that is not ours, for the purpose of adoption.
// It contains the values of environment variables, so it never leaves its host.
type Foreign struct {
	ID   string
	Name string
	// Project and Service are the docker compose labels. They are empty for a
	// plain container.
	Project, Service string
	// Cluster is the ID of another supervisord cluster that owns the container,
	// if any.
	Cluster string
	Running bool
	// Busy names the container's state if it is paused or restarting.
	Busy string
	// AutoRemove is set if Docker removes the container when it exits.
	AutoRemove bool
	// Restart is the restart policy in Docker's format.
	Restart string
	Image   string
	// Own holds the container's settings, and FromImage the image's, which Own
	// inherits unless they are overridden.
	Own, FromImage Settings
	Mounts         []state.Mount
	// Networks maps each network to the container's address. The host network
	// is "host" and has no address.
	Networks map[string]string
	Ports    []state.Port
	CPULimit float64
	Memory   int64
}

// Settings holds the settings that both images and containers have.
type Settings struct {
	Environment         []string
	Command, Entrypoint []string
	User, WorkingDir    string
}

// Judge reports how a container differs from the definition of the service that
// would adopt it, the address at which nginx can reach it, and what prevents
// adoption.
func Judge(c state.Cluster, h state.Host, s state.Service, f Foreign) state.Candidate {
	k := state.Candidate{Service: s.Name, Host: h.Name, Container: f.ID, Name: f.Name, Restart: f.Restart, Image: f.Image}
	k.Cannot = obstacle(c, h, s, f)
	if s.Ingress != nil {
		address, why := ingressAddress(h, c.Hosts.Len() > 1, s.Ingress.Port, f)
		k.Address, k.Cannot = address, cmp.Or(k.Cannot, why)
	}
	k.Differences = differences(s, f)
	return k
}

func obstacle(c state.Cluster, h state.Host, s state.Service, f Foreign) string {
	home := c.HomeOf(s)
	against, doesNotMeet := s.Placement.Against(h)
	switch {
	case f.Cluster != "":
		return "it belongs to supervisord's cluster " + f.Cluster
	case !f.Running:
		return "it is not running"
	case f.Busy != "":
		return "it is " + f.Busy
	case f.AutoRemove:
		return "it was started with docker run --rm, so the engine removes it when it exits"
	case home != "" && home != h.Name:
		return "the data of " + s.Name + " is on " + home
	case doesNotMeet:
		return "its host does not meet " + against.String()
	}
	if !s.Stateful {
		return ""
	}
	for _, m := range s.Container.Mounts {
		if m.ReadOnly || m.Type == "tmpfs" || m.Source == "" {
			continue
		}
		there, ok := mountAt(f.Mounts, m.Target)
		if !ok || there.Source != m.Source {
			// A replacement container would not have the same data.
			return fmt.Sprintf("its data at %s is %s, but the compose file specifies %s", m.Target, cmp.Or(there.Source, "its own"), m.Source)
		}
	}
	return ""
}

func mountAt(all []state.Mount, target string) (state.Mount, bool) {
	for _, m := range all {
		if m.Target == target {
			return m, true
		}
	}
	return state.Mount{}, false
}

// ingressAddress returns the address at which nginx can reach a container's
// port: the published port, or else the container's own address, which only its
// host can reach.
func ingressAddress(h state.Host, several bool, port int, f Foreign) (address, why string) {
	for _, p := range f.Ports {
		if int(p.Target) != port || cmp.Or(p.Protocol, "tcp") != "tcp" || p.Published == "" {
			continue
		}
		ip := net.ParseIP(p.HostIP)
		if ip == nil || ip.IsUnspecified() {
			return net.JoinHostPort(h.Address, p.Published), ""
		}
		if !several || !ip.IsLoopback() {
			return net.JoinHostPort(p.HostIP, p.Published), ""
		}
	}
	if _, shares := f.Networks["host"]; shares {
		return net.JoinHostPort(h.Address, strconv.Itoa(port)), ""
	}
	if several {
		return "", fmt.Sprintf("its port %d is not published on an address that nginx on other hosts can reach", port)
	}
	for _, name := range slices.Sorted(maps.Keys(f.Networks)) {
		if ip := f.Networks[name]; ip != "" {
			return net.JoinHostPort(ip, strconv.Itoa(port)), ""
		}
	}
	return "", fmt.Sprintf("its port %d is not published and it has no IP address", port)
}

// differences describes how the container differs from the compose file. It
// omits variable values and command lines, which may be secret.
func differences(s state.Service, f Foreign) []string {
	want := s.Container
	var all []string
	say := func(differs bool, format string, args ...any) {
		if differs {
			all = append(all, fmt.Sprintf(format, args...))
		}
	}
	named := cmp.Or(want.Named, want.Image)
	say(f.Image != named, "image %s, the file specifies %s", f.Image, named)
	all = append(all, variables(want.Environment, f)...)
	say(!slices.Equal(overridden(want.Command, f.FromImage.Command), f.Own.Command), "a different command")
	say(!slices.Equal(overridden(want.Entrypoint, f.FromImage.Entrypoint), f.Own.Entrypoint), "a different entrypoint")
	say(cmp.Or(want.User, f.FromImage.User) != f.Own.User, "user %q, the file specifies %q", f.Own.User, want.User)
	say(cmp.Or(want.WorkingDir, f.FromImage.WorkingDir) != f.Own.WorkingDir, "working directory %s", f.Own.WorkingDir)
	all = append(all, mountDifferences(want.Mounts, f.Mounts)...)
	all = append(all, setDifferences("network", networksOf(want), slices.Collect(maps.Keys(f.Networks)))...)
	all = append(all, setDifferences("published port", portsOf(want.Ports), portsOf(f.Ports))...)
	say(want.Resources.CPULimit != f.CPULimit, "%s, the file specifies %s", cpus(f.CPULimit), cpus(want.Resources.CPULimit))
	say(want.Resources.MemoryLimit != f.Memory, "%s of memory, the file specifies %s", mebibytes(f.Memory), mebibytes(want.Resources.MemoryLimit))
	return all
}

// overridden returns the file's value, or the image's if the file's is nil.
func overridden(file, image []string) []string {
	if file == nil {
		return image
	}
	return file
}

func cpus(n float64) string {
	if n == 0 {
		return "no CPU limit"
	}
	return strconv.FormatFloat(n, 'g', 3, 64) + " CPUs"
}

func mebibytes(n int64) string {
	if n == 0 {
		return "no limit"
	}
	return fmt.Sprintf("%d MiB", n>>20)
}

// variables names the environment variables that are missing, extra or
// different. Variables from the image count as present in both.
func variables(file []string, f Foreign) []string {
	want := environment(file)
	image := environment(f.FromImage.Environment)
	have := environment(f.Own.Environment)
	var missing, other, more []string
	for _, name := range slices.Sorted(maps.Keys(want)) {
		switch value, is := have[name]; {
		case !is:
			missing = append(missing, name)
		case value != want[name]:
			other = append(other, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(have)) {
		_, wanted := want[name]
		if value, fromImage := image[name]; !wanted && !(fromImage && value == have[name]) {
			more = append(more, name)
		}
	}
	var all []string
	for _, p := range []struct {
		word  string
		names []string
	}{{"without the variables", missing}, {"a different value for", other}, {"the file does not set", more}} {
		if len(p.names) > 0 {
			all = append(all, p.word+" "+strings.Join(p.names, ", "))
		}
	}
	return all
}

func environment(list []string) map[string]string {
	all := make(map[string]string, len(list))
	for _, text := range list {
		name, value, _ := strings.Cut(text, "=")
		all[name] = value
	}
	return all
}

func mountDifferences(want, have []state.Mount) []string {
	var all []string
	for _, m := range want {
		there, ok := mountAt(have, m.Target)
		switch {
		case m.Type == "tmpfs":
		case !ok:
			all = append(all, "nothing is mounted at "+m.Target)
		case m.Source != "" && m.Source != there.Source:
			all = append(all, fmt.Sprintf("%s is mounted at %s, the file specifies %s", there.Source, m.Target, m.Source))
		case m.ReadOnly != there.ReadOnly:
			all = append(all, fmt.Sprintf("the mount at %s is %s", m.Target, mode(there.ReadOnly)))
		}
	}
	for _, m := range have {
		if _, wanted := mountAt(want, m.Target); !wanted {
			all = append(all, fmt.Sprintf("the file does not mount %s at %s", cmp.Or(m.Source, "a volume"), m.Target))
		}
	}
	return all
}

func mode(readOnly bool) string {
	if readOnly {
		return "read-only"
	}
	return "writable"
}

func networksOf(c state.Container) []string {
	var names []string
	for _, n := range c.Networks {
		names = append(names, n.Network)
	}
	if len(names) == 0 {
		return []string{"bridge"}
	}
	return names
}

func portsOf(list []state.Port) []string {
	var all []string
	for _, p := range list {
		ip := p.HostIP
		if parsed := net.ParseIP(ip); parsed != nil && parsed.IsUnspecified() {
			ip = ""
		}
		text := fmt.Sprintf("%s→%d/%s", p.Published, p.Target, cmp.Or(p.Protocol, "tcp"))
		if ip != "" {
			text = ip + ":" + text
		}
		if !slices.Contains(all, text) {
			all = append(all, text)
		}
	}
	return all
}

func setDifferences(what string, want, have []string) []string {
	slices.Sort(want)
	slices.Sort(have)
	var all []string
	for _, w := range want {
		if _, found := slices.BinarySearch(have, w); !found {
			all = append(all, "without "+what+" "+w)
		}
	}
	for _, h := range have {
		if _, found := slices.BinarySearch(want, h); !found {
			all = append(all, what+" "+h+" is not in the file")
		}
	}
	return all
}
