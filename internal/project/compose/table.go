package compose

import (
	"maps"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// A table maps the keys of one mapping in a compose file to their rows. The parser, the reference,
// the allowlist of previews and the Kubernetes export all derive from these tables.
type table map[string]row

// A row defines one key.
type row struct {
	// read checks the value and its range. For an extension key, it also stores the value.
	read shape
	// previews lets previews and project tokens use the key, if they may use its parents. Set it only
	// if no value can affect a host or another project, or reject such values in restrictValues.
	previews bool
	// doc is the description in the reference, as Markdown. Standard keys and keys that only
	// group others have none.
	doc string
	// kubernetes is the optional advice for a key that the Kubernetes export does not convert.
	kubernetes string
}

// byController is the advice for the keys that each ingress controller configures differently.
const byController = "configure it in your ingress controller"

// anyName stands for the keys that the file's author chooses.
const anyName = "NAME"

// Key is a supported compose file key, or a docker compose key that is
// rejected.
type Key struct {
	// Path has NAME for a user-chosen name and [] for list items, as in
	// "services.NAME.x-ingress.static.[].path".
	Path string
	// Want describes the expected value. It is empty if the key has subkeys or
	// only docker compose validates it.
	Want string
	// Refused reports whether the key is rejected because it would have no
	// effect. In that case Want is the alternative, if any.
	Refused bool
	// Doc describes an extension key, as Markdown.
	Doc string
	// Previews reports whether previews and project tokens may use the key, if they may use its parents.
	Previews bool
	// Kubernetes is the advice for a key that the Kubernetes export does not convert. It may be empty.
	Kubernetes string
}

// Pattern returns Path without the marks of list items.
func (k Key) Pattern() string { return strings.ReplaceAll(k.Path, "[]", "") }

// Parent returns the pattern of the mapping that has the key, or "" for a top-level key.
func (k Key) Parent() string {
	pattern := k.Pattern()
	return pattern[:max(strings.LastIndex(pattern, "."), 0)]
}

// Name returns the key as it is written in its mapping.
func (k Key) Name() string { return k.Path[strings.LastIndex(k.Path, ".")+1:] }

// Keys returns all keys, derived from the validation tables.
func Keys() []Key {
	r := &report{keys: &keyList{want: map[string]string{}, refused: map[string]string{}}}
	probe := &value{kind: probeKind}
	r.root = probe
	topRules().describe(r, nil, probe)
	service := place{"services", "NAME"}
	serviceRules().describe(r, service, probe)
	readAutoscale(r, service.child("x-autoscale"), probe)
	readIngress(r, service.child("x-ingress"), probe, ownFiles{files: &files{seen: map[string]bool{}}})
	readDatabase(r, service.child("x-database"), probe, "", "")
	readDeploy(r, service.child("x-deploy"), probe, &state.Service{})
	readBackup(r, service.child("x-backup"), probe, "")
	readJobSchedule(r, service.child("x-schedule"), probe)
	supervisor := place{"x-supervisor"}
	readSupervisor(r, supervisor, probe)
	(&builder{report: r, files: &files{seen: map[string]bool{}}}).readTLS(supervisor.child("tls"), probe)
	readPublicAddress(r, supervisor.child("public_address"), probe)
	readHostPool(r, supervisor.child("host_pool"), probe)
	readMaintenance(r, supervisor.child("maintenance"), probe)
	readPreviews(r, supervisor.child("previews"), probe)
	readAlerts(r, supervisor.child("alerts"), probe)
	readNotify(r, supervisor.child("notify"), probe)
	readStatusPage(r, supervisor.child("status_page"), probe)
	readExternalBackup(r, supervisor.child("databases", "[]", "backup"), probe, &state.Database{})
	for i, k := range r.keys.all {
		if why, refused := r.keys.refused[k.Path]; refused {
			r.keys.all[i] = Key{Path: k.Path, Want: why, Refused: true}
		} else if !k.Refused {
			r.keys.all[i].Want = r.keys.of(k.Path)
		}
	}
	return r.keys.all
}

// keyList collects the self-descriptions of the shapes.
type keyList struct {
	all []Key
	// want maps each key to the longest description of its expected value.
	want map[string]string
	// refused maps known keys that are nevertheless rejected to the reason.
	refused map[string]string
}

func (l *keyList) wants(key, want string) {
	if len(want) > len(l.want[key]) {
		l.want[key] = want
	}
}

func (l *keyList) refuse(p place, why map[string]string) {
	for name, reason := range why {
		l.refused[p.child(name).String()] = reason
	}
}

// of returns the expected value of a key. For a list or a mapping with
// user-chosen keys, it describes the elements.
func (l *keyList) of(key string) string {
	if want := l.want[key]; want != "" {
		return want
	}
	if want := l.want[key+"[]"]; want != "" {
		return "a list; each item is " + want
	}
	if want := l.want[key+".NAME"]; want != "" {
		return "a mapping; each value is " + want
	}
	return ""
}

// describe lists the keys of a mapping and their expected values.
func (k rules) describe(r *report, p place, v *value) {
	for _, name := range slices.Sorted(maps.Keys(k.known)) {
		at, key := p.child(name), k.known[name]
		r.keys.all = append(r.keys.all, Key{Path: at.String(), Doc: key.doc, Previews: key.previews, Kubernetes: key.kubernetes})
		key.read(r, at, v)
	}
	for _, name := range slices.Sorted(maps.Keys(k.refused)) {
		r.keys.all = append(r.keys.all, Key{Path: p.child(name).String(), Want: k.refused[name], Refused: true})
	}
}

// describe records the expected value for all forms and lists the keys of the
// long form.
func (f forms) describe(r *report, p place, v *value) {
	r.keys.wants(p.String(), f.want)
	if f.mapping != nil {
		f.mapping(r, p, v)
	}
	if f.list != nil {
		f.list(r, p, v)
	}
}

// WalkKeys calls visit for each supported key that the project sets, with the key's path in the file.
// If visit returns false, WalkKeys skips the keys below that key. It omits disabled services.
func (p *Project) WalkKeys(visit func(at string, k Key) bool) {
	known, hasNames := map[string]Key{}, map[string]bool{}
	for _, k := range Keys() {
		known[k.Pattern()] = k
		if parent, ok := strings.CutSuffix(k.Parent(), "."+anyName); ok {
			hasNames[parent] = true
		}
	}
	var walk func(pattern string, at place, v *value)
	walk = func(pattern string, at place, v *value) {
		for _, item := range v.items {
			walk(pattern, at, item)
		}
		for _, name := range v.names {
			if _, enabled := p.Spec.Services[name]; pattern == "services" && !enabled {
				continue
			}
			k, supported := known[strings.TrimPrefix(pattern+"."+name, ".")]
			if hasNames[pattern] {
				walk(pattern+"."+anyName, at.child(name), v.fields[name])
			} else if supported && visit(strings.Join(at.child(name), "."), k) {
				walk(k.Pattern(), at.child(name), v.fields[name])
			}
		}
	}
	if p.root != nil {
		walk("", nil, p.root)
	}
}
