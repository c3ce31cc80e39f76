package compose

import (
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// maxMachines is the upper limit of host_pool.max.
const maxMachines = 100

// readHostPool reads x-supervisor.host_pool:
//
//	max: 6
//	hetzner: {token_file: hetzner.token, server_types: [cx33], locations: [fsn1, nbg1], network: shop}
//
// For any other provider, exec replaces hetzner.
func readHostPool(r *report, p place, v *value) *state.HostPool {
	if v == nil {
		return nil
	}
	pool := &state.HostPool{JoinWithin: 10 * time.Minute, RemoveAfter: 10 * time.Minute}
	if v.get("hetzner") != nil {
		pool.Billing = time.Hour
	}
	count := func(r *report, p place, v *value) int { return int(readInt(r, p, v, 0, maxMachines)) }
	rules{closed: true, known: table{
		"min": {read: into(&pool.Min, count), doc: "minimum number of machines (default: 0)"},
		"max": {
			read: into(&pool.Max, count),
			doc:  "maximum number of machines, not counting the permanent hosts; 0 empties the pool (required)",
		},
		"labels": {
			read: poolLabels(&pool.Labels, hostLabelRule),
			doc:  "labels of the pool's hosts, for placement constraints",
		},
		"join_within": {
			read: durationBetween(&pool.JoinWithin, time.Minute, time.Hour, "1m to 1h"),
			doc:  "timeout for a new machine to join, after which it is deleted (default: 10m)",
		},
		"remove_after": {
			read: durationBetween(&pool.RemoveAfter, 30*time.Second, 24*time.Hour, "30s to 24h"),
			doc:  "time for which the load must fit on the other hosts before a host is removed (default: 10m)",
		},
		"billing": {
			read: durationBetween(&pool.Billing, 0, 24*time.Hour, "0s to 24h"),
			doc: "period that the provider bills in full; " +
				"a host stays until its period is almost over (default: 1h with hetzner, otherwise 0s)",
		},
		"exec":    {read: readCommand(&pool.Exec), doc: "program that creates, deletes and lists machines, instead of hetzner"},
		"hetzner": {read: into(&pool.Hetzner, readHetzner)},
	}}.check(r, p, v)
	if v.kind != mapKind {
		return nil
	}
	if v.get("max") == nil {
		r.path(p.child("max"), "missing", "the maximum number of machines to pay for")
	}
	if !r.isBad(p.child("max")) && pool.Min > pool.Max {
		r.path(p.child("min"), fmt.Sprintf("%d is greater than max", pool.Min), fmt.Sprintf("at most %d", pool.Max))
	}
	if (v.get("exec") == nil) == (v.get("hetzner") == nil) {
		r.path(p, "exactly one provider is required", "hetzner or exec")
	}
	return pool
}

// advisePoolStorage rejects the only data that can be on a pool host, which a global service writes, unless
// the service selects the pool by its labels.
func (b *builder) advisePoolStorage(spec state.Spec) {
	if spec.HostPool == nil {
		return
	}
	for _, name := range b.serviceNames() {
		s := spec.Services[name]
		isUnaware := s.Eligible(state.Host{Name: "pool", Labels: spec.HostPool.Labels}) && s.Eligible(state.Host{Name: "pool"})
		if s.Global && len(spec.DataOf(name)) > 0 && isUnaware {
			b.path(place{"services", name, "volumes"}, "this global service would also run on pool hosts, where its data is deleted with the machine",
				"tmpfs for scratch data, or host_pool.labels: {pool: \"true\"} and the placement constraint node.labels.pool != true")
		}
	}
}

// advisePoolDependencies warns of the services that could use the pool, except that they depend on their host.
func (b *builder) advisePoolDependencies(spec state.Spec) {
	if spec.HostPool == nil {
		return
	}
	c := state.New()
	c.Spec = spec
	for _, name := range b.serviceNames() {
		s := spec.Services[name]
		what := spec.HostDependency(s, spec.HostPool)
		switch p := (place{"services", name}); {
		case what == "" || c.NeedsPermanentHost(s) || !s.Eligible(state.Host{Name: "pool", Labels: spec.HostPool.Labels}):
		case s.Global:
			b.warn(p, "this global service also runs on pool hosts, although it uses "+what+
				"; to keep it off them, set host_pool.labels and a placement constraint")
		default:
			b.warn(p, "stays on the permanent hosts because it uses "+what+
				"; to confirm that, or to run it on the pool, set host_pool.labels and a placement constraint")
		}
	}
}

// adviseZones warns of locations that no one network spans. It ignores the locations that it does not know.
func adviseZones(r *report, p place, locations []string) {
	zones := map[string]string{
		"fsn1": "eu-central", "nbg1": "eu-central", "hel1": "eu-central", "ash": "us-east", "hil": "us-west", "sin": "ap-southeast",
	}
	known := slices.DeleteFunc(slices.Clone(locations), func(name string) bool { return zones[name] == "" })
	if n := slices.IndexFunc(known, func(name string) bool { return zones[name] != zones[known[0]] }); n > 0 {
		r.warn(p, fmt.Sprintf("%s is in the zone %s and %s is in %s, but a network spans only one zone; "+
			"remove the locations outside the network's zone", known[0], zones[known[0]], known[n], zones[known[n]]))
	}
}

// durationBetween returns the shape of a duration in a range, which span describes.
func durationBetween(at *time.Duration, least, most time.Duration, span string) shape {
	want := "a duration from " + span
	return func(r *report, p place, v *value) {
		if !isScalar(r, p, v, want) {
			return
		}
		d, err := parseDuration(v.text)
		if err != nil || d < least || d > most {
			r.at(p, v, v.written(), want)
		}
		*at = d
	}
}

func readHetzner(r *report, p place, v *value) *state.Hetzner {
	h := &state.Hetzner{Image: "debian-13"}
	rules{closed: true, known: table{
		"token_file": {
			read: into(&h.TokenFile, readKeyFile),
			doc:  "file with a Hetzner Cloud API token that can read and write (required)",
		},
		"endpoint": {read: into(&h.Endpoint, readProviderURL), doc: "URL of the API (default: Hetzner's)"},
		"server_types": {
			read: resourceNames(&h.ServerTypes, readCatalogName),
			doc:  "server types in order of preference; each is tried in every location (required)",
		},
		"locations": {read: resourceNames(&h.Locations, readCatalogName), doc: "locations in order of preference (required)"},
		"image": {
			read: into(&h.Image, readCatalogName),
			doc:  "Debian or Ubuntu image, or the ID of a snapshot (default: debian-13)",
		},
		"network": {read: into(&h.Network, readResourceName), doc: "private network of the permanent hosts (required)"},
		"firewalls": {
			read: resourceNames(&h.Firewalls, readResourceName),
			doc:  "firewalls for the servers' public interfaces (default: one that blocks all inbound traffic)",
		},
		"ssh_keys": {
			read: resourceNames(&h.SSHKeys, readResourceName),
			doc:  "SSH keys for root; without one, Hetzner sets a root password",
		},
		"labels": {read: poolLabels(&h.Labels, serverLabelRule), doc: "labels of the servers at Hetzner"},
	}}.check(r, p, v)
	if v.kind != mapKind {
		return nil
	}
	for _, required := range []struct{ key, want string }{
		{"token_file", "a file with an API token that can read and write"},
		{"server_types", "a list such as [cx33, cpx32]"},
		{"locations", "a list such as [fsn1, nbg1]"},
		{"network", "the private network of the permanent hosts"},
	} {
		if field := v.get(required.key); field == nil || (field.text == "" && len(field.items) == 0) {
			r.path(p.child(required.key), "missing", required.want)
		}
	}
	adviseZones(r, p.child("locations"), h.Locations)
	// A new host runs the leader's binary, so a fallback to another architecture could never join.
	isARM := func(serverType string) bool { return strings.HasPrefix(serverType, "cax") }
	isX86 := func(serverType string) bool { return strings.HasPrefix(serverType, "c") && !isARM(serverType) }
	if slices.ContainsFunc(h.ServerTypes, isARM) && slices.ContainsFunc(h.ServerTypes, isX86) {
		r.path(p.child("server_types"), "mixes Arm and x86 types", "types with the architecture of the permanent hosts")
	}
	return h
}

// resourceNames returns the shape of a name or a list of names. It omits duplicates.
func resourceNames(at *[]string, read func(*report, place, *value) string) shape {
	add := func(r *report, p place, v *value) {
		if name := read(r, p, v); !slices.Contains(*at, name) {
			*at = append(*at, name)
		}
	}
	return forms{scalar: add, list: each(add), want: "a name or ID, or a list of them"}.check
}

// readResourceName reads the name or ID of a resource that the operator has created at a provider.
func readResourceName(r *report, p place, v *value) string {
	const want = "a name or ID"
	if isScalar(r, p, v, want) && strings.TrimSpace(v.text) == "" {
		r.at(p, v, v.written()+" is empty", want)
	}
	return v.text
}

// readCatalogName reads a server type, location or image. Hetzner's price list has the names in
// uppercase, and its API in lowercase.
func readCatalogName(r *report, p place, v *value) string {
	name := readResourceName(r, p, v)
	if !r.isBad(p) && !labelPattern.MatchString(name) {
		r.at(p, v, v.written(), "a name or ID")
	}
	return strings.ToLower(name)
}

// readProviderURL reads the URL that receives the provider's token.
func readProviderURL(r *report, p place, v *value) string {
	const want = "an https URL, or an http URL with a loopback address"
	if !isScalar(r, p, v, want) {
		return ""
	}
	u, err := url.Parse(v.text)
	valid := err == nil && u.Hostname() != "" && u.User == nil && !strings.ContainsAny(v.text, "?# ")
	if !valid || (u.Scheme != "https" && (u.Scheme != "http" || !net.ParseIP(u.Hostname()).IsLoopback())) {
		r.at(p, v, v.written(), want)
	}
	return v.text
}

// poolLabels returns the shape of labels in either of docker compose's forms. rule returns what is
// expected instead of an invalid label, or "".
func poolLabels(at *map[string]string, rule func(name, text string) string) shape {
	return func(r *report, p place, v *value) {
		labels(r, p, v)
		add := func(p place, name, text string) {
			if want := rule(name, text); want != "" {
				r.path(p, "invalid label", want)
			}
			put(at, name, text)
		}
		for _, name := range v.names {
			field := v.get(name)
			if field.kind != scalarKind {
				field = &value{}
			}
			add(p.child(name), name, field.text)
		}
		for i, item := range v.items {
			name, text, _ := strings.Cut(item.text, "=")
			add(p.child(index(i)), name, text)
		}
	}
}

// maxLabel is the maximum length of a label's value, and of its name without a prefix.
const maxLabel = 63

func hostLabelRule(name, text string) string {
	valid := boundedPattern{maxLabel, labelPattern}.MatchString
	switch {
	case name == state.LabelPublicIPv4 || name == state.LabelPublicIPv6:
		return "another name, because pool hosts do not get the public address"
	case !valid(name) || !valid(text):
		return "a name and a value of 1 to 63 letters and digits, with . _ - or / between them"
	}
	return ""
}

func serverLabelRule(name, text string) string {
	const maxPrefix = 253
	valid := func(s string) bool {
		return len(s) <= maxLabel && labelPattern.MatchString(s) && !strings.Contains(s, "/")
	}
	if strings.HasPrefix(name, "supervisord-") || strings.HasPrefix(name, "hetzner.cloud/") {
		return "a name without the reserved prefixes supervisord- and hetzner.cloud/"
	}
	if prefix, rest, found := strings.Cut(name, "/"); found && len(prefix) <= maxPrefix && labelPattern.MatchString(prefix) {
		name = rest
	}
	if !valid(name) || (text != "" && !valid(text)) {
		return "a name and a value of at most 63 letters and digits, with . _ or - between them"
	}
	return ""
}
