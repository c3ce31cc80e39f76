package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// scenario is a project, the hosts that run it, and what happens to them. It is plain data,
// so that it can be printed, shrunk and written as a literal.
type scenario struct {
	// seed determines the delays of the engine, nginx and the network.
	seed    uint64
	hosts   []hostSize
	project composeKeys
	// rate is the initial number of requests per second to each site.
	rate  int
	steps []step
	// rebuilt makes the first revision restore the backups of a lost cluster.
	rebuilt bool
	// hurried skips most of the time for which a blocked release waits for its deadline.
	hurried bool
	// large makes each step of a backup or a restore take several seconds.
	large bool
	// repeats makes the operator repeat every destructive command, instead of half of them.
	repeats bool
	// pooled provides a cloud for x-supervisor.host_pool.
	pooled bool
}

// hostSize is the capacity of a host.
type hostSize struct {
	cpus float64
	// spareMiB is the memory beyond the host's part of what the first revision reserves. A
	// host that is short of memory therefore stays so when the project shrinks.
	spareMiB int64
}

// roomyHost returns the size of a host that is never short of anything.
func roomyHost() hostSize { return hostSize{cpus: 16, spareMiB: 16 << 10} }

// step is an operator's action or a fault.
type step struct {
	// after is the delay before the step. If settled is set, the delay starts once the cluster
	// has settled.
	after   time.Duration
	settled bool
	// during is the kind of operation that the step waits for before its delay, or "". host is then
	// atOperation, atPartner or atLeader.
	during string
	// background lets the next step start before this one has ended.
	background bool
	// action is a key of hooks.actions, and determines the meaning of the other fields.
	action  string
	service string
	host    int
	n       int
	lasts   time.Duration
	edit    composeKeys
	// project is the side project that the step concerns, or "".
	project string
}

// composeKeys is a compose file or an edit of one. It maps a dotted path to a value in YAML's
// flow style. In an edit, the empty value deletes the path and everything below it.
type composeKeys map[string]string

func (k composeKeys) of(service, key string) string { return k["services."+service+"."+key] }

func (k composeKeys) set(service, key, value string) { k["services."+service+"."+key] = value }

// services returns the sorted names of the services that have an image.
func (k composeKeys) services() (names []string) {
	for path, value := range k {
		if name, key := splitServicePath(path); key == "image" && value != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// has reports whether a service has any key that starts with prefix.
func (k composeKeys) has(service, prefix string) bool {
	for path := range k {
		if name, key := splitServicePath(path); name == service && strings.HasPrefix(key, prefix) {
			return true
		}
	}
	return false
}

// splitServicePath returns the service and the key of a path, or "" if it is not below services.
func splitServicePath(path string) (service, key string) {
	if rest, ok := strings.CutPrefix(path, "services."); ok {
		service, key, _ = strings.Cut(rest, ".")
	}
	return service, key
}

// without returns the keys that are not at or below a path.
func (k composeKeys) without(prefix string) composeKeys {
	rest := maps.Clone(k)
	maps.DeleteFunc(rest, func(path, _ string) bool { return strings.HasPrefix(path+".", prefix+".") })
	return rest
}

// with returns the file after an edit. It omits services without an image and the dependencies
// on them, so that an edit applies to any revision.
func (k composeKeys) with(edit composeKeys) composeKeys {
	next := composeKeys{}
	maps.Copy(next, k)
	for deleted, value := range edit {
		if value == "" {
			next = next.without(deleted)
		}
	}
	maps.Copy(next, edit)
	names := next.services()
	maps.DeleteFunc(next, func(path, value string) bool {
		name, key := splitServicePath(path)
		if rest, ok := strings.CutPrefix(key, "depends_on."); ok {
			if dependency, _, _ := strings.Cut(rest, "."); !slices.Contains(names, dependency) {
				return true
			}
		}
		return value == "" || (name != "" && !slices.Contains(names, name))
	})
	return next
}

// yaml renders the file. A service learns its health path from a variable, so that each
// version serves the path of its own revision.
func (k composeKeys) yaml() string {
	k = maps.Clone(k)
	for _, name := range k.services() {
		if path := k.of(name, "x-ingress.health.path"); path != "" {
			k.set(name, "environment.HEALTH_PATH", path)
		}
	}
	var paths [][]string
	for path := range k {
		paths = append(paths, strings.Split(path, "."))
	}
	slices.SortFunc(paths, slices.Compare)
	var b strings.Builder
	b.WriteString("name: sim")
	var previous []string
	for _, path := range paths {
		depth := 0
		for depth < len(previous)-1 && depth < len(path)-1 && previous[depth] == path[depth] {
			depth++
		}
		for ; depth < len(path); depth++ {
			fmt.Fprintf(&b, "\n%s%s:", strings.Repeat("  ", depth), path[depth])
		}
		b.WriteString(" " + k[strings.Join(path, ".")])
		previous = path
	}
	return b.String() + "\n"
}

// String lists the keys, with one line for each service.
func (k composeKeys) String() string {
	var b strings.Builder
	previous := "?"
	for _, path := range slices.Sorted(maps.Keys(k)) {
		name, key := splitServicePath(path)
		if name == "" {
			name, key = "top level", path
		}
		if name != previous {
			fmt.Fprintf(&b, "\n      %s:", name)
		}
		if previous = name; k[path] == "" {
			fmt.Fprintf(&b, " (remove %s)", strings.TrimPrefix(path, "services."))
		} else {
			fmt.Fprintf(&b, " %s=%s", key, k[path])
		}
	}
	return b.String()
}

func (st step) String() string {
	var b strings.Builder
	if st.settled {
		b.WriteString("once settled, ")
	}
	if st.during != "" {
		b.WriteString("during a " + st.during + ", ")
	}
	if st.background {
		b.WriteString("in the background, ")
	}
	if st.after > 0 {
		fmt.Fprintf(&b, "after %s, ", st.after)
	}
	b.WriteString(strings.TrimSpace(st.action + " " + st.service))
	if st.project != "" {
		b.WriteString(" in " + st.project)
	}
	if st.host != 0 {
		fmt.Fprintf(&b, " host=%d", st.host)
	}
	if st.n != 0 {
		fmt.Fprintf(&b, " n=%d", st.n)
	}
	if st.lasts != 0 {
		fmt.Fprintf(&b, " for %s", st.lasts)
	}
	return b.String() + st.edit.String()
}

func (sc scenario) String() string {
	var b strings.Builder
	for n, h := range sc.hosts {
		fmt.Fprintf(&b, "  host %d: %g CPUs, %d MiB spare\n", n, h.cpus, h.spareMiB)
	}
	fmt.Fprintf(&b, "  project, with %d requests/s:%s", sc.rate, sc.project)
	for n, st := range sc.steps {
		fmt.Fprintf(&b, "\n  %d. %s", n+1, st)
	}
	return b.String()
}
