package lbconfig

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// WakePath is the path to which nginx posts at Config.Wake.
const WakePath = "/.supervisord/wake"

// Sleep configures a site that may scale to zero. It has no effect without Config.Instances.
// Only a change of Timeout to or from 0 needs a reload.
type Sleep struct {
	// Timeout is how long a request may be held. It is 0 for a site that never sleeps.
	Timeout time.Duration
	// Hold makes requests wait while the site has no server.
	Hold bool
	// Healthy makes nginx respond to the health path meanwhile with 200 instead of 503.
	Healthy bool
	// PerInstance makes held requests wait until a server has fewer requests in flight, so that some
	// are left for the servers that are still starting. 0 releases all of them to the first server.
	PerInstance int
}

// IdleIgnore selects GET and HEAD requests that neither wake a site nor keep it awake. While the site
// sleeps, nginx responds to them as it does to the health path.
type IdleIgnore struct {
	// Paths match exactly, or as a prefix if they end in "*". A browser's navigation still counts.
	Paths []string `json:"paths,omitempty"`
	// UserAgents match any part of the User-Agent header, regardless of case.
	UserAgents []string `json:"user_agents,omitempty"`
}

func (i *IdleIgnore) validate(p *problems) {
	if i == nil {
		return
	}
	const most, longest = 100, 256
	if len(i.Paths)+len(i.UserAgents) > most {
		p.add("idle_ignore", "has more than %d paths and user agents", most)
	}
	for _, path := range i.Paths {
		if !strings.HasPrefix(path, "/") || len(path) > longest || strings.ContainsAny(strings.TrimSuffix(path, "*"), "*?") {
			p.add("idle_ignore.paths", "%q is not a path such as /robots.txt or /feeds/*, without a query", path)
		}
	}
	for _, agent := range i.UserAgents {
		if strings.TrimSpace(agent) == "" || len(agent) > longest || strings.Contains(agent, "*") {
			p.add("idle_ignore.user_agents", "%q is not a part of a user agent, such as UptimeRobot, without wildcards", agent)
		}
	}
}

// SiteActivity is the status server's report on a site that may sleep.
type SiteActivity struct {
	// Requests rises with every request that needs a server, except for requests to the health path
	// and those of Ingress.IdleIgnore.
	Requests uint64 `json:"requests"`
	// Open is the number of requests in flight to the servers, including requests to the health path.
	Open int `json:"open"`
	// Waiting reports whether a request is being held, or has given up before the site was woken.
	Waiting bool `json:"waiting"`
	// Held is the number of requests that are being held.
	Held int `json:"held,omitempty"`
	// Conflict reports that nginx cannot hold the site's requests, because it might have to
	// replace the operator's access_by_lua handler.
	Conflict bool `json:"conflict"`
}

func (c Config) validateWake(p *problems) {
	ap, err := netip.ParseAddrPort(c.Wake)
	if c.Wake != "" && (err != nil || !ap.Addr().IsLoopback() || ap.Addr().Zone() != "") {
		p.add("wake", "%q is not a loopback address with a port", c.Wake)
	}
}

// sleepEntry returns the name under which the instance list has a site's sleep settings.
func (c Config) sleepEntry(s Site) string {
	mode := "awake"
	switch {
	case !c.canHold(s):
		mode = "conflict"
	case s.Sleep.Hold && s.Sleep.Healthy:
		mode = "healthy"
	case s.Sleep.Hold:
		mode = "unhealthy"
	}
	var path, query string
	if s.Ingress.Health.Path != "/" && s.Ingress.checksOwnPort() {
		path, query, _ = strings.Cut(s.Ingress.Health.Path, "?")
	}
	return fmt.Sprintf("_sleep.%s.%d.%x.%x.%s", mode, s.Sleep.Timeout.Milliseconds(), decoded(path), query, s.Service)
}

// sleepRules returns the names under which the instance list has a site's further sleep settings.
func sleepRules(s Site) (names []string) {
	add := func(kind, value string) { names = append(names, fmt.Sprintf("_rule.%s.%x.%s", kind, value, s.Service)) }
	if s.Sleep.PerInstance > 0 {
		add("limit", strconv.Itoa(s.Sleep.PerInstance))
	}
	if ignore := s.Ingress.IdleIgnore; ignore != nil {
		for _, path := range ignore.Paths {
			if prefix, ok := strings.CutSuffix(path, "*"); ok {
				add("prefix", decoded(prefix))
			} else {
				add("path", decoded(path))
			}
		}
		for _, agent := range ignore.UserAgents {
			add("agent", agent)
		}
	}
	return names
}

var (
	// customPass matches a directive that sends requests to a service.
	customPass    = regexp.MustCompile(`\b(?:proxy|grpc|fastcgi|uwsgi)_pass\s+["']?(?:\w+://)?service_([\w.-]+)`)
	customInclude = regexp.MustCompile(`(?m)^[^#\n]*\binclude\s+([^\s;]+)`)
)

// canHold reports whether a site may sleep and nginx can hold all of its requests. gRPC and
// custom locations need an access handler, of which a location has only one.
func (c Config) canHold(s Site) bool {
	if s.Sleep.Timeout <= 0 {
		return false
	}
	if s.Ingress.Protocol == ProtocolGRPC && c.maySetAccessHandler(s) {
		return false
	}
	for n := range c.Sites {
		text := c.Sites[n].Ingress.Directives.Text
		if passesTo(text, s.Service) && (c.Supplement.AccessHandler || maySet(text, "access_by_lua")) {
			return false
		}
	}
	return true
}

// maySetAccessHandler reports whether a site's locations may inherit the operator's access_by_lua handler.
func (c Config) maySetAccessHandler(s Site) bool {
	setsIt := func(other Site) bool {
		return maySet(other.Ingress.Directives.Text, "access_by_lua") && hostsKey(other) == hostsKey(s)
	}
	return c.Supplement.AccessHandler || slices.ContainsFunc(c.Sites, setsIt)
}

func passesTo(directives, service string) bool {
	isService := func(match []string) bool { return match[1] == service }
	return strings.Contains(directives, service) &&
		slices.ContainsFunc(customPass.FindAllStringSubmatch(directives, -1), isService)
}

// maySet reports whether custom directives may set a handler. It assumes the worst of included files,
// other than nginx's lists of parameters.
func maySet(directives, handler string) bool {
	unknown := func(match []string) bool { return !strings.HasSuffix(match[1], "_params") }
	return strings.Contains(directives, handler) ||
		slices.ContainsFunc(customInclude.FindAllStringSubmatch(directives, -1), unknown)
}

// holdInPlace returns the directive that holds a location's requests in the access phase.
func holdInPlace(service string) string {
	return `access_by_lua_block { package.loaded.supervisord_sleep.hold_in_place("` + service + `") }`
}

// directivesOf returns a site's custom directives, in which the locations that use a service
// that may sleep hold their requests. Line numbers do not change.
func (c Config) directivesOf(s Site) Text {
	t := s.Ingress.Directives
	if c.Instances == "" || t.Text == "" {
		return t
	}
	t.Text = customPass.ReplaceAllStringFunc(t.Text, func(pass string) string {
		service := customPass.FindStringSubmatch(pass)[1]
		if slices.ContainsFunc(c.Sites, func(to Site) bool { return to.Service == service && c.canHold(to) }) {
			return holdInPlace(service) + " " + pass
		}
		return pass
	})
	return t
}

// Unanswered returns the location that handles nginx's first 502 for a request.
func (v siteView) Unanswered() string {
	if v.Holds() {
		return "@hold" + v.Suffix
	}
	return "@second_502" + v.Suffix
}
