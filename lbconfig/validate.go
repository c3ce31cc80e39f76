package lbconfig

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// FieldError describes one problem with one field. Validate joins them with
// errors.Join.
type FieldError struct {
	// Service is the site with the problem. It is "" in errors from
	// Ingress.Validate and for problems outside any site.
	Service string
	// Field is the path within the site, or within the Config if Service is "",
	// using the compose file's key names: "hosts[1]", "static[0].path".
	Field string
	// Problem describes what is wrong and what was expected.
	Problem string
}

func (e *FieldError) Error() string {
	if e.Service == "" {
		return e.Field + ": " + e.Problem
	}
	return fmt.Sprintf("service %q: %s: %s", e.Service, e.Field, e.Problem)
}

// FieldErrors returns, in order, the FieldErrors in an error from Validate or
// Render.
func FieldErrors(err error) []*FieldError {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		var all []*FieldError
		for _, e := range joined.Unwrap() {
			all = append(all, FieldErrors(e)...)
		}
		return all
	}
	if one, ok := errors.AsType[*FieldError](err); ok {
		return []*FieldError{one}
	}
	return nil
}

// problems collects the FieldErrors of one service.
type problems struct {
	service string
	errs    []error
}

func (p *problems) add(field, format string, args ...any) {
	p.errs = append(p.errs, &FieldError{Service: p.service, Field: field, Problem: fmt.Sprintf(format, args...)})
}

var nameForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,62}$`)

// isName reports whether a service or an instance of the site may have a name. The project does
// not count toward its length.
func (s Site) isName(name string) bool {
	if local, ok := strings.CutPrefix(name, s.Project+"."); ok && nameForm.MatchString(s.Project) {
		name = local
	}
	return nameForm.MatchString(name)
}

// Validate checks the Config and returns nil or joined *FieldErrors. If two
// sites claim the same hostname, or their names differ only in case, the error
// is attributed to the site that sorts later by project and service.
func (c Config) Validate() error {
	var errs []error
	p := problems{}
	c.validateListeners(&p)
	c.Frontend.validate(&p)
	if c.Instances != "" && !isPath(c.Instances) {
		p.add("instances", notPath, c.Instances)
	}
	if c.Texts != "" && !isPath(c.Texts) {
		p.add("texts", notPath, c.Texts)
	}
	if c.Domains != "" && !isPath(c.Domains) {
		p.add("domains", notPath, c.Domains)
	}
	if c.FileServer != "" && !isPath(c.FileServer) {
		p.add("file_server", notPath, c.FileServer)
	}
	if c.BootMark != "" && !isPath(c.BootMark) {
		p.add("boot_mark", notPath, c.BootMark)
	}
	c.Supplement.validate(&p)
	c.validateTLS(&p)
	c.validateWake(&p)
	for i, domain := range c.Reserved {
		if err := hostname(strings.ToLower(domain)); err != nil {
			p.add(index("reserved", i), "%q: %v", domain, err)
		}
	}
	errs = append(errs, p.errs...)
	names := map[string]string{}
	hosts := map[string]string{}
	sites := sortedSites(c.Sites)
	slices.SortStableFunc(sites, func(a, b Site) int { return cmp.Compare(a.Project, b.Project) })
	for _, site := range sites {
		p := problems{service: site.Service}
		if !site.isName(site.Service) {
			p.add("service", `%q is not a service name: expected at most 63 letters, digits, "_", "." and "-", `+
				"starting with a letter or digit", site.Service)
		}
		// nginx compares upstream names case-insensitively.
		if other, taken := names[strings.ToLower(site.Service)]; taken {
			p.add("service", "the name is taken by service %q; names are case-insensitive", other)
		}
		names[strings.ToLower(site.Service)] = site.Service
		for i, h := range site.Ingress.Hosts {
			h = strings.ToLower(h)
			if len(site.Ingress.Paths) > 0 {
				continue
			}
			if other, taken := hosts[h]; taken && other != site.Service {
				p.add(index("hosts", i), "%q is already a hostname of service %q", h, other)
				continue
			}
			hosts[h] = site.Service
		}
		site.Ingress.validate(&p)
		validateServers(site, "servers", site.Servers, &p)
		validateServers(site, "leaving", site.Leaving, &p)
		validateServers(site, "reserve", site.Reserve, &p)
		validateServers(site, "unreachable", site.Unreachable, &p)
		site.validateCertificates(&p)
		site.validateDirectories(&p)
		if !releaseForm.MatchString(site.Release) {
			p.add("release", `%q is not a release: expected digits and "-"`, site.Release)
		}
		for i, hidden := range site.Hidden {
			validateDomainsPath(index("hidden", i), hidden, &p)
		}
		errs = append(errs, p.errs...)
	}
	return errors.Join(slices.Concat(errs, c.validateParts(), validateCallAddresses(sites))...)
}

func (c Config) validateListeners(p *problems) {
	if len(c.Listen) == 0 {
		p.add("listen", "no address: expected at least one, such as \"80\"")
	}
	seen := map[string]bool{}
	for i, l := range c.Listen {
		addr, err := parseListen(l)
		switch {
		case err != nil:
			p.add(index("listen", i), "%q: %v", l, err)
		case seen[addr]:
			p.add(index("listen", i), "%q is listed twice", l)
		}
		seen[addr] = true
	}
	status, err := netip.ParseAddrPort(c.Status)
	switch {
	case err != nil || !status.Addr().IsLoopback() || status.Port() == 0:
		p.add("status", "%q is not a loopback address with a port, such as \"127.0.0.1:9371\"", c.Status)
	case status.Addr().Zone() != "":
		p.add("status", "%q: an address with a zone is not supported", c.Status)
	case seen[status.String()]:
		p.add("status", "%q is also a public address", c.Status)
	}
}

// parseListen accepts "80", "*:80", "192.0.2.1:80" and "[2001:db8::1]:80", and
// returns the address in nginx syntax.
func parseListen(s string) (string, error) {
	want := errors.New(`expected a port, or an IP address and a port such as "127.0.0.1:8080" or "[::]:80"`)
	port, isPort := strings.CutPrefix(s, "*:")
	if isPort || !strings.Contains(s, ":") {
		n, err := strconv.ParseUint(port, 10, 16)
		if err != nil || n == 0 {
			return "", want
		}
		return strconv.FormatUint(n, 10), nil
	}
	ap, err := netip.ParseAddrPort(s)
	if err != nil || ap.Port() == 0 || ap.Addr().Zone() != "" {
		return "", want
	}
	return ap.String(), nil
}

const maxWeight = 10_000

func validateServers(site Site, field string, servers []Server, p *problems) {
	for i, s := range servers {
		at := index(field, i)
		if s.Instance != "" && !site.isName(s.Instance) {
			p.add(at+".instance", "%q is not an instance name", s.Instance)
		}
		ap, err := netip.ParseAddrPort(s.Address)
		if err != nil || ap.Port() == 0 || ap.Addr().Zone() != "" {
			p.add(at+".address", "%q is not \"IP:port\"", s.Address)
		}
		if s.Weight < 0 || s.Weight > maxWeight {
			p.add(at+".weight", "%d is not between 0 and %d", s.Weight, maxWeight)
		}
	}
}

// Validate checks the Ingress in isolation and returns nil or joined
// *FieldErrors. Zero values that select a default are valid.
func (i Ingress) Validate() error {
	var p problems
	i.validate(&p)
	return errors.Join(p.errs...)
}

func (i Ingress) validate(p *problems) {
	if !i.IsOnlyInternal() {
		validateHosts(i.Hosts, p)
	}
	i.validateInternal(p)
	outOfRange := i.Port < 0 || i.Port > 65535
	missing := i.Port == 0 && (!i.Rooted() || i.IsGateway())
	if outOfRange || missing {
		p.add("port", "%d is not a port: expected the container's port, 1 to 65535", i.Port)
	}
	i.validateDomains(p)
	i.validateHealth(p)
	i.validateBalance(p)
	i.validateRate(p)
	if i.CORS != nil {
		i.CORS.validate(p)
	}
	if i.MaxBody < 0 || i.MaxBody > 1<<40 {
		p.add("max_body", "%d is not between 0 and 1 TiB", i.MaxBody)
	}
	if i.Retry != "" && i.Retry != RetryIdempotent {
		p.add("retry", "%q is not %s", i.Retry, RetryIdempotent)
	}
	validateHeaders("max_response_headers", i.MaxResponseHeaders, p)
	// The kernel stops connecting after about 75s, regardless of nginx's
	// setting.
	within(p, "timeouts.connect", i.Timeouts.Connect, time.Millisecond, 75*time.Second)
	within(p, "timeouts.read", i.Timeouts.Read, time.Millisecond, 24*time.Hour)
	within(p, "timeouts.send", i.Timeouts.Send, time.Millisecond, 24*time.Hour)
	within(p, "timeouts.websocket", i.Timeouts.WebSocket, time.Second, 7*24*time.Hour)
	if i.Timeouts.Queue != QueueOff {
		within(p, "timeouts.queue", i.Timeouts.Queue, time.Millisecond, 24*time.Hour)
	}
	i.validateStatic(p)
	switch limit := i.ZoneLimit; {
	case limit == nil:
	case *limit < 0 || *limit > MaxZoneLimit:
		p.add("zone_limit", "%d is not between 0 and %d", *limit, MaxZoneLimit)
	case *limit > 0 && i.BindsClients():
		p.add("zone_limit", "cannot be combined with sticky or ip_hash: a client must reach the same instance from every zone")
	}
	within(p, "slow_start", i.SlowStart, 100*time.Millisecond, time.Hour)
	if i.SlowStart != 0 && (i.StickyCookie != "" || i.Balance == BalanceIPHash) {
		p.add("slow_start", "cannot be combined with sticky or ip_hash: each step would move clients to other instances")
	}
	i.IdleIgnore.validate(p)
	i.validateTLS(p)
	i.validateAccess(p)
	i.validatePaths(p)
	i.validateOwn(p)
	i.validateProtocol(p)
	i.validateFastCGI(p)
}

var cookieForm = regexp.MustCompile(`^[A-Za-z0-9_]{1,64}$`)

func (i Ingress) validateBalance(p *problems) {
	methods := []string{BalanceLeastConn, BalanceRoundRobin, BalanceIPHash, BalanceRandom}
	if i.Balance != "" && !slices.Contains(methods, i.Balance) {
		p.add("balance", "%q is not one of %s", i.Balance, strings.Join(methods, ", "))
	}
	if i.StickyCookie == "" {
		return
	}
	if !cookieForm.MatchString(i.StickyCookie) {
		p.add("sticky_cookie", "%q is not a name that nginx can look up: at most 64 letters, digits and \"_\"", i.StickyCookie)
	}
	if i.Balance != "" {
		p.add("sticky_cookie", "cannot be combined with balance: the cookie selects the instance")
	}
}

func (i Ingress) validateRate(p *problems) {
	if i.RateLimit == nil {
		return
	}
	// The negated form also rejects NaN.
	if r := i.RateLimit.PerSecond; !(r >= 1.0/60 && r <= 1e6) {
		p.add("rate_limit.per_second", "%v is not between 1/60 and 1000000", r)
	}
	if b := i.RateLimit.Burst; b < 0 || b > 1e6 {
		p.add("rate_limit.burst", "%d is not between 0 and 1000000", b)
	}
}

// within rejects a duration outside [low, high]. It accepts 0, which selects
// the default.
func within(p *problems, field string, d, low, high time.Duration) {
	if d != 0 && (d < low || d > high) {
		p.add(field, "%v is not between %v and %v", d, low, high)
	}
}

func index(field string, i int) string { return field + "[" + strconv.Itoa(i) + "]" }

func sortedSites(sites []Site) []Site {
	return slices.SortedStableFunc(slices.Values(sites), func(a, b Site) int { return cmp.Compare(a.Service, b.Service) })
}

// longForm is a pattern with a maximum length in bytes. A repeat count in the
// pattern itself would be compiled into that many copies and use almost a
// megabyte in every process.
type longForm struct {
	most    int
	pattern *regexp.Regexp
}

func formUpTo(most int, pattern string) longForm { return longForm{most, regexp.MustCompile(pattern)} }

// MatchString reports whether s is short enough and matches the pattern.
func (f longForm) MatchString(s string) bool { return len(s) <= f.most && f.pattern.MatchString(s) }
