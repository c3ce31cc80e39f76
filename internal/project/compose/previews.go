package compose

import (
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

const defaultExpire = 72 * time.Hour

var projectPattern = regexp.MustCompile(`^[a-z0-9*-]{1,40}$`)

// readPreviews reads x-supervisor.previews:
//
//	names: "pr-*"
//	domain: preview.example.com
//	expire: 3d
//	idle: 15m
//	share: [SENTRY_DSN]
//	allow: [cap_add, /srv/fixtures]
func readPreviews(r *report, p place, v *value) *state.Previews {
	if v == nil {
		return nil
	}
	d := &state.Previews{Expire: defaultExpire}
	rules{closed: true, known: table{
		"names": {
			read: into(&d.Names, readPreviewNames), previews: true,
			doc: "names of the side projects that are previews of this project",
		},
		"domain": {
			read: into(&d.Domain, readPreviewDomain), previews: true,
			doc: "domain that has the hostnames of all previews",
		},
		"expire": {
			read: into(&d.Expire, readDuration), previews: true,
			doc: "lifetime of a preview after its last deploy (default: 3d)",
		},
		"idle": {
			read: into(&d.Idle, readPreviewIdle), previews: true,
			doc: "time without requests after which a preview sleeps (default: never)",
		},
		"share": {
			read: into(&d.Share, readOptionalStrings), previews: true,
			doc: "variables and files of this project whose values a preview may have too",
		},
		"allow": {
			read: into(&d.Allow, readOptionalStrings), previews: true,
			doc: "keys and host paths that a preview may use in addition to the allowlist",
		},
	}}.check(r, p, v)
	if v.kind != mapKind {
		return d
	}
	for _, key := range []string{"names", "domain"} {
		if v.get(key) == nil {
			r.path(p.child(key), "missing", `both names and domain, such as {names: "pr-*", domain: preview.example.com}`)
		}
	}
	if d.Expire == 0 {
		r.path(p.child("expire"), "a preview always expires", "a duration such as 3d")
	}
	if d.Idle != 0 && d.Idle < state.MinIdle {
		r.path(p.child("idle"), "too short", "0, or a duration of at least "+state.MinIdle.String())
	}
	if len(d.Allow) > 0 {
		newAllowlist(r).checkGrants(p.child("allow"), d.Allow)
	}
	return d
}

func readPreviewIdle(r *report, p place, v *value) time.Duration {
	if v.text == "never" {
		return 0
	}
	return readDuration(r, p, v)
}

// readOptionalStrings is readStrings for a list that may be empty.
func readOptionalStrings(r *report, p place, v *value) []string {
	if v.kind == listKind && len(v.items) == 0 {
		return nil
	}
	return readStrings(r, p, v)
}

// readPreviewNames reads one string of patterns, or a list of them.
func readPreviewNames(r *report, p place, v *value) string {
	if len(v.items) == 0 {
		return readNamePatterns(r, p, v)
	}
	var patterns []string
	each(func(r *report, p place, v *value) { patterns = append(patterns, readNamePatterns(r, p, v)) })(r, p, v)
	return strings.Join(patterns, ",")
}

func readNamePatterns(r *report, p place, v *value) string {
	const want = `comma-separated project names in lowercase, in which * matches any text, such as "pr-*"`
	if !isScalar(r, p, v, want) {
		return ""
	}
	patterns := strings.Split(v.text, ",")
	for n := range patterns {
		if patterns[n] = strings.TrimSpace(patterns[n]); !projectPattern.MatchString(patterns[n]) {
			r.at(p, v, v.written(), want)
		}
	}
	return strings.Join(patterns, ",")
}

func readPreviewDomain(r *report, p place, v *value) string {
	const want = "a domain such as preview.example.com"
	if !isScalar(r, p, v, want) {
		return ""
	}
	domain := strings.TrimSuffix(strings.TrimPrefix(strings.ToLower(v.text), "*."), ".")
	// Every preview's hostname must be valid too.
	longest := lbconfig.Ingress{Hosts: []string{strings.Repeat("a", maxLabel) + "." + domain}, Port: 80}
	if !exactHostname.MatchString(longest.Hosts[0]) || longest.WithDefaults().Validate() != nil {
		r.at(p, v, v.written(), want)
	}
	return domain
}

// checkPreviewDomain rejects a site that would serve the names of removed previews.
func (b *builder) checkPreviewDomain(spec state.Spec) {
	for name, s := range spec.Services {
		covers := func(host string) bool { return strings.EqualFold(host, "*."+spec.Previews.Domain) }
		if spec.Previews != nil && s.Ingress != nil && slices.ContainsFunc(s.Ingress.Hosts, covers) {
			b.path(place{"services", name, "x-ingress", "hosts"}, "this wildcard is the domain of the previews",
				"a separate x-supervisor.previews.domain, such as preview.example.com")
		}
	}
}

// moveHostnames moves the hostnames of a declared preview into its domain.
func (p *parser) moveHostnames() {
	var sites []*lbconfig.Ingress
	var hosts []string
	for _, name := range p.root.get("services").names {
		if in := p.spec.Services[name].Ingress; in != nil {
			sites = append(sites, in)
			for _, host := range in.Hosts {
				hosts = append(hosts, strings.ToLower(host))
			}
		}
	}
	moved := previewHostnames(p.side.Name, p.side.Declared.Domain, hosts)
	move := func(host string) string { return cmp.Or(moved[strings.ToLower(host)], host) }
	for _, in := range sites {
		in.Hosts = slices.Clone(in.Hosts)
		for n, host := range in.Hosts {
			in.Hosts[n] = move(host)
		}
		in.Canonical, in.Health.Host = move(in.Canonical), move(in.Health.Host)
	}
}

// previewHostnames maps each hostname to one that is directly below the domain, so that one wildcard record
// and certificate cover all previews. The first of the names with the fewest labels becomes PROJECT.DOMAIN,
// and the others become LABEL-PROJECT.DOMAIN. A name that has one of these forms stays.
func previewHostnames(project, domain string, hosts []string) map[string]string {
	moved := map[string]string{}
	own := project + "." + domain
	for _, host := range hosts {
		if label, found := strings.CutSuffix(host, "-"+own); host == own || (found && !strings.Contains(label, ".")) {
			moved[host] = host
		}
	}
	rank := func(host string) int {
		if !exactHostname.MatchString(host) {
			return maxLabel
		}
		return strings.Count(host, ".")
	}
	slices.SortStableFunc(hosts, func(a, b string) int { return rank(a) - rank(b) })
	for _, host := range hosts {
		label, _, _ := strings.Cut(host, ".")
		label = cmp.Or(strings.Trim(label[:min(len(label), maxLabel-len(project)-len("-99-"))], "*_-"), "any")
		taken := slices.Collect(maps.Values(moved))
		for n, name := 1, own; moved[host] == ""; n++ {
			switch {
			case !slices.Contains(taken, name):
				moved[host] = name
			case n == 1:
				name = label + "-" + own
			default:
				name = label + "-" + strconv.Itoa(n) + "-" + own
			}
		}
	}
	return moved
}

// grantsPath reports whether the preview's declaration allows a host path.
func (p *parser) grantsPath(name string) bool {
	if p.side.Declared == nil {
		return false
	}
	for dir := path.Clean(name); ; dir = path.Dir(dir) {
		for _, grant := range p.side.Declared.Allow {
			if matches, err := path.Match(absolute(p.dir, grant), dir); matches && err == nil && isPathGrant(grant) {
				return true
			}
		}
		if dir == path.Dir(dir) {
			return false
		}
	}
}

func isPathGrant(grant string) bool { return path.IsAbs(grant) || strings.HasPrefix(grant, "./") }
