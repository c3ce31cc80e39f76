package draft

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/supervisord/supervisord/internal/state"
)

var migrates = regexp.MustCompile(`\bmigrat(e|ions?)\b|alembic upgrade|db upgrade|db:prepare|db push`)

// migratesByVariable matches the NAME=value pairs that turn on migrations at startup, such as RUN_MIGRATIONS=1.
var migratesByVariable = regexp.MustCompile(`(?i)^((RUN|AUTO)_(DB_)?MIGRAT(E|IONS?)|MIGRATE)(_ON_START(UP)?)?=(1|true|yes|on)$`)

// scale adds x-autoscale to a service, or notes what prevents it.
func (c *conversion) scale(s service) {
	c.done[s.Name] = true
	if s.Autoscale != nil {
		return
	}
	if why := c.single(s); why != "" {
		c.notef("%s runs as a single instance and each deploy interrupts it, because %s", s.Name, why)
		return
	}
	if s.Stateful {
		c.share(s)
	}
	if s.Container.Resources.CPULimit == 0 {
		c.set(quoted("1"), "services", s.Name, "deploy", "resources", "limits", "cpus")
		c.notef("each instance of %s can use one CPU: if it runs several processes or threads, raise deploy.resources.limits.cpus", s.Name)
	}
	least := max(s.Replicas, 1)
	most := max(4, 2*least)
	c.setOwn(with(with(mapping(), "min", scalar(strconv.Itoa(least))), "max", scalar(strconv.Itoa(most))), s, "x-autoscale")
	c.notef("%s scales between %d and %d instances with load: adjust x-autoscale", s.Name, least, most)
	c.scaled = append(c.scaled, s)
	if migrates.MatchString(s.command()) || slices.ContainsFunc(s.Container.Environment, migratesByVariable.MatchString) {
		c.notef("every instance of %s runs migrations when it starts: move them to a service that it depends on with condition: service_completed_successfully", s.Name)
	}
}

// sessionCookie is the value of x-ingress.sticky.cookie. Any name works, because nginx sets its own cookie.
const sessionCookie = "session"

func stickyNote(service string) string {
	return "each visitor stays with one instance of " + service + ": remove x-ingress.sticky if sessions are in a database or a cookie, so that load spreads evenly"
}

// bindClients keeps the sessions of the services that have become scalable, which may be in an instance's memory or files.
func (c *conversion) bindClients() {
	for _, s := range c.scaled {
		at := []string{"services", s.Name, "x-ingress"}
		switch in := c.get(at...); {
		case in == nil && s.Replicas <= 1:
			c.set(nil, "services", s.Name, "x-autoscale")
			c.Notes = slices.DeleteFunc(c.Notes, func(note string) bool { return strings.HasPrefix(note, s.Name+" scales between ") })
			c.notef("%s has one instance, because nothing would keep a visitor with the same instance: add x-autoscale if sessions are in a database or a cookie", s.Name)
		case in == nil:
			// The service has always had several instances.
		case lookup(in, "sticky") == nil && lookup(in, "balance") == nil:
			c.set(with(mapping(), "cookie", scalar(sessionCookie)), append(at, "sticky")...)
			c.note(stickyNote(s.Name))
		}
	}
}

// single returns why a service must have one instance, with the remedy, or "".
func (c *conversion) single(s service) string {
	var why []string
	if s.role == store {
		return "it is a data store"
	}
	if i := slices.IndexFunc(s.Container.Ports, func(p state.Port) bool { return p.Count() > 0 }); i >= 0 {
		why = append(why, "it publishes "+portText(s.Container.Ports[i])+": remove that port if clients do not need it")
	}
	if slices.ContainsFunc(s.Container.Networks, func(a state.Attachment) bool { return a.IPv4 != "" || a.IPv6 != "" || a.Network == "host" }) {
		why = append(why, "it has a fixed address or the host's network: remove that setting")
	}
	var private []string
	for _, m := range c.written(s) {
		if !c.sharable(s, m) {
			private = append(private, m.Target)
		}
	}
	if len(private) > 0 {
		why = append(why, "it can write to "+strings.Join(private, ", ")+": mount what it only reads with :ro, and set x-shared: host on what several instances can write to")
	}
	if len(s.anonymous) > 0 {
		why = append(why, keepsVolumes(s.anonymous))
	}
	return strings.Join(why, "; and because ")
}

func keepsVolumes(targets []string) string {
	return "it has an anonymous volume at " + strings.Join(targets, ", ") + ": mount a volume with x-shared: host there, or a tmpfs if the files are temporary"
}

// anonymousVolumes returns the value of service.anonymous.
func anonymousVolumes(s service, o Options) []string {
	targets := slices.Concat(o.declaredBy(s.Container.Image), o.declaredBy(s.built.from), s.built.volumes)
	for _, m := range s.Container.Mounts {
		targets = append(targets, m.Target)
	}
	slices.Sort(targets)
	single := state.Service{Container: s.Container}
	return slices.DeleteFunc(slices.Compact(targets), func(target string) bool { return !path.IsAbs(target) || !single.KeepsAnonymous(target) })
}

// written returns the mounts that make a service stateful.
func (c *conversion) written(s service) []state.Mount {
	return slices.DeleteFunc(slices.Clone(s.Container.Mounts), func(m state.Mount) bool {
		holdsNoData := m.ReadOnly || m.Source == "" || strings.HasSuffix(m.Source, "/docker.sock")
		return !s.Stateful || holdsNoData || (m.Type == "volume" && c.get("volumes", c.volumeKey(m), "x-shared") != nil)
	})
}

// sharedPath matches the directories that hold independent files, which the
// worker processes of one container already write concurrently.
var sharedPath = regexp.MustCompile(`(?i)/([\w-]*[_-])?(media|uploads?|uploaded|static|assets|logs?)[_-]?(files|root|data|volume)?/?$|^/var/log/`)

// sharable reports whether several instances can safely write to a mount.
func (c *conversion) sharable(s service, m state.Mount) bool {
	if !sharedPath.MatchString(m.Target) || (m.Type == "bind" && c.bindItem(s, m) < 0) {
		return false
	}
	return !slices.ContainsFunc(c.services, func(other service) bool {
		return other.role == store && slices.ContainsFunc(other.Container.Mounts, m.Overlaps)
	})
}

// volumeKey returns the key that defines the volume of a mount.
func (c *conversion) volumeKey(m state.Mount) string {
	volumes := c.src.Project.Spec.Volumes
	for _, key := range slices.Sorted(maps.Keys(volumes)) {
		if volumes[key].Name == m.Source {
			return key
		}
	}
	return ""
}

// bindItem returns the index of a mount in the service's own list of volumes, or
// -1. A short form must have no options.
func (c *conversion) bindItem(s service, m state.Mount) int {
	items := c.get("services", s.Name, "volumes")
	if items == nil {
		return -1
	}
	return slices.IndexFunc(items.Content, func(item *yaml.Node) bool {
		target := lookup(item, "target")
		return (target != nil && target.Value == m.Target) || strings.HasSuffix(strings.TrimRight(strings.TrimSuffix(item.Value, ":rw"), "/"), ":"+m.Target)
	})
}

// share sets x-shared on the mounts that a service writes to.
func (c *conversion) share(s service) {
	for _, m := range c.written(s) {
		c.notef("the instances of %s share %s and therefore run on one host: if they must not write there concurrently, remove x-shared and x-autoscale", s.Name, m.Target)
		if m.Type == "volume" {
			c.set(scalar("host"), "volumes", c.volumeKey(m), "x-shared")
			continue
		}
		i := c.bindItem(s, m)
		c.change(func(items *yaml.Node) *yaml.Node {
			item := items.Content[i]
			if item.Kind == yaml.ScalarNode {
				source := *item
				source.Value = item.Value[:strings.LastIndex(item.Value, ":"+m.Target)]
				source.Style = yaml.DoubleQuotedStyle
				source.LineComment = ""
				source.HeadComment = ""
				item = mapping()
				with(with(with(item, "type", scalar("bind")), "source", &source), "target", quoted(m.Target))
				with(item, "bind", with(mapping(), "create_host_path", scalar("true")))
			}
			items.Content[i] = changed(item, []string{"x-shared"}, func(*yaml.Node) *yaml.Node { return scalar("host") })
			return items
		}, "services", s.Name, "volumes")
	}
}
