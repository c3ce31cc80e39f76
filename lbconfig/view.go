package lbconfig

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// listeners holds the settings common to all public servers.
type listeners struct {
	Listen            []string
	ListenTLS         []string // used if a site has certificates
	TrustedProxies    []string
	ProxyProtocol     bool
	HTTP2On           bool
	HTTP2Limits       bool
	MaxRequestHeaders int64
	// SetByLua is set if Lua can run before the other directives of a server.
	SetByLua bool
	// CacheZone is the cache for Ingress.Static.
	CacheZone string
	// ForCustomers is set in the servers for customers' domains.
	ForCustomers bool
}

// AllRequestHeaders returns the limit for all headers of a request, which have eight buffers over HTTP/1.
func (l listeners) AllRequestHeaders() int64 { return 8 * l.MaxRequestHeaders }

func listenersOf(c Config) listeners {
	l := listeners{
		Listen:            listenAddresses(c.Listen, c.IPv6),
		TrustedProxies:    networks(c.Frontend.TrustedProxies),
		ProxyProtocol:     c.Frontend.ProxyProtocol,
		HTTP2On:           c.HTTP2On,
		HTTP2Limits:       c.HTTP2Limits,
		SetByLua:          c.SetByLua && c.Instances != "",
		CacheZone:         c.Supplement.zone(),
		MaxRequestHeaders: c.Frontend.WithDefaults().MaxRequestHeaders,
	}
	if c.Fallback.Chain != "" {
		l.ListenTLS = listenAddresses(c.ListenTLS, c.IPv6)
	}
	return l
}

// commonView is the data for common.tmpl.
type commonView struct {
	listeners
	Generation uint64
	Status     string
	Instances  string
	KeepIdle   time.Duration
	Fallback   Certificate
	Challenge  string
	Wake       string
	Domains    string
	Supplement Supplement
	Types      []mediaType
	// Reserved holds the wildcards that the default servers have.
	Reserved []string
	Unfit    bool
	BootMark string
}

// reservedNames returns the sorted wildcards of Config.Reserved that no site has.
func reservedNames(c Config) (names []string) {
	for _, domain := range c.Reserved {
		name := "*." + strings.ToLower(domain)
		hasName := func(s Site) bool { return slices.Contains(serverNames(s.Ingress.Hosts), name) }
		if !slices.ContainsFunc(c.Sites, hasName) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// siteView is the data for site.tmpl. All of it has been validated.
type siteView struct {
	listeners
	Service string
	// ID is the service name, encoded for use in nginx variable names.
	ID      string
	Names   []string
	Balance string
	Cookie  string
	Zone    int // upstream shared memory in KiB
	Servers []Server
	// Next gives the server to retry on after each server fails to accept a
	// request. It is empty if there is only one server and none is leaving.
	Next       []next
	Idempotent bool // RetryIdempotent
	// Dynamic is set if nginx reads the servers from Config.Instances.
	Dynamic            bool
	MaxResponseHeaders int64
	Rate               string
	Burst              int
	CORS               *corsView
	MaxBody            int64
	Timeouts           Timeouts
	Locations          []location
	Static             []Static // indexed by location.Static
	// For a site with TLS: one server block per certificate, the port to
	// redirect plain requests to, and the HSTS header.
	Secure    []secureServer
	Redirect  string
	HSTS      string
	Challenge string
	// Redirected and Plain divide the Names of a site with TLS by what their HTTP requests get.
	Redirected, Plain []string
	// Release is Site.Release.
	Release string
	// Fallback is the same certificate as in the common file.
	Fallback Certificate
	Access   accessView
	// AllowsByVariable is set if the generated locations compare Access.Allow with the client's
	// variable. Under the PROXY protocol, the directive "allow" would see a CDN's address.
	AllowsByVariable bool
	// Within is the site that this site is a part of. Below lists the parts of
	// this site.
	Within string
	Below  []siteView
	// For a part: its paths, and the suffix of its location names.
	Part
	Suffix string
	// Outer reports which access rules the enclosing site may have.
	Outer struct{ Allows, Authenticates bool }
	// Inherits is set if the locations inherit all settings except timeouts
	// from the enclosing server block.
	Inherits bool
	// GRPC is set if the instances serve gRPC.
	GRPC bool
	// CGI is nil unless the instances speak FastCGI or uwsgi.
	CGI *cgiView
	// SingleUse is set if nginx would reuse connections that the instances close.
	SingleUse bool
	// Buffer is Ingress.BufferResponses.
	Buffer bool
	// BufferDownloads is set if the headers of each response decide whether it is buffered.
	BufferDownloads bool
	// Observes is set if the server block reports the headers of each response to the balancer.
	Observes bool
	// QueueSeconds is how long a request may wait while the site is overloaded, or 0.
	QueueSeconds float64
	// Closed makes all requests get a 503.
	Closed bool
	// MaySleep is set if requests can wait for a server.
	MaySleep bool
	// WaitsInPlace is set if those requests wait before their body is read, because it could not be sent again.
	WaitsInPlace bool
	ownView
	// Repeat is set in the view for retrying a request that an instance did not
	// receive.
	Repeat bool
	// RetriesMissing is set if nginx retries a 404 while the upstream has a try left.
	// The Lua balancer grants such tries only for assets.
	RetriesMissing bool
	// Assets is nil if the site has one definition or is Dynamic.
	Assets *assetsView
	// Sticky is nil unless Cookie is set.
	Sticky *stickyView
	// Hidden has Site.Hidden and Domains.Path. Customers is the view for the customers' domains, or nil.
	Hidden    []hiddenPath
	Customers *siteView
	// Calls is nil unless the site serves calls. ForCalls is set in that view.
	Calls    *callsView
	ForCalls bool
}

type corsView struct {
	Any         bool
	Origins     []string
	Methods     string
	Headers     string
	Credentials bool
	MaxAge      int64 // seconds
}

// location is one location block. Static is the index of its cache rule, or -1
// if it has none.
type location struct {
	Modifier, Path string
	Static         int
	MaxAge         time.Duration
}

func viewOf(site Site, l listeners, c Config) siteView {
	ingress := site.Ingress.WithDefaults()
	v := siteView{
		listeners:          l,
		Service:            site.Service,
		ID:                 identifier(site.Service),
		Names:              serverNames(ingress.Hosts),
		Balance:            ingress.Balance,
		Cookie:             ingress.StickyCookie,
		Zone:               zoneSize(len(site.Servers)),
		Servers:            sortedServers(site.Servers),
		MaxBody:            ingress.MaxBody,
		Timeouts:           ingress.Timeouts,
		Idempotent:         ingress.Retry == RetryIdempotent,
		MaxResponseHeaders: ingress.MaxResponseHeaders,
		Access:             viewOfAccess(ingress.Access, c),
		Part:               ingress.Part,
		GRPC:               ingress.Protocol == ProtocolGRPC,
		CGI:                viewOfCGI(ingress),
		SingleUse:          c.DefaultKeepalive && ingress.Protocol == ProtocolFastCGI,
		Buffer:             ingress.BufferResponses,
		Closed:             site.Closed,
		Release:            site.Release,
	}
	v.ownView = viewOfOwn(site, v.ID, c)
	v.Calls = viewOfCalls(site, l, c)
	if v.Dynamic = c.Instances != ""; !v.Dynamic {
		v.Next = ring(v.Servers, sortedServers(site.Leaving))
		v.Assets = viewOfAssets(site)
	}
	v.Sticky = viewOfSticky(site, v.Dynamic)
	v.MaySleep = v.Dynamic && c.canHold(site)
	streamsBodies := c.hasDirective(ingress, unbufferedBody) && !c.maySetAccessHandler(site)
	v.WaitsInPlace = v.MaySleep && (v.GRPC || streamsBodies)
	v.RetriesMissing = v.Dynamic && !v.GRPC
	// A location has only one header filter, so a custom filter takes precedence.
	customFilter := strings.Contains(ingress.Directives.Text, "header_filter_by_lua")
	v.BufferDownloads = v.Dynamic && !v.GRPC && !v.Buffer && !ingress.StreamResponses && !customFilter
	v.QueueSeconds = c.queueSeconds(ingress)
	v.Observes = v.Dynamic && !c.hasCustomFilter(site)
	// A custom "satisfy" combines a password only with the directive "allow".
	customRule := strings.Contains(ingress.Directives.Text, "satisfy")
	v.AllowsByVariable = l.ProxyProtocol && len(v.Access.Allow) > 0 && !customRule
	if r := ingress.RateLimit; r != nil {
		v.Rate = rate(r.PerSecond)
		v.Burst = r.Burst
	}
	if c := ingress.CORS; c != nil {
		v.CORS = viewOfCORS(*c)
	}
	rules := slices.SortedFunc(slices.Values(ingress.Static), func(a, b Static) int { return cmp.Compare(a.Path, b.Path) })
	v.Static = rules
	v.Locations = locations(rules, v.Rooted())
	return v
}

// serverNames returns the sorted hostnames. "_" becomes a regular expression
// that matches any name, because nginx tries regular expressions after all
// exact and wildcard names. The site thus need not be the default server, and
// its file can be added or removed without changing the common file.
func serverNames(hosts []string) []string {
	var names []string
	for _, h := range hosts {
		if h == AnyHost {
			names = append(names, "", "~.")
			continue
		}
		names = append(names, strings.ToLower(h))
	}
	slices.Sort(names)
	return names
}

// sortedServers normalizes the servers and sorts them by name.
func sortedServers(servers []Server) []Server {
	var all []Server
	for _, s := range servers {
		if ap, err := netip.ParseAddrPort(s.Address); err == nil {
			s.Address = ap.String()
		}
		s.Weight = max(s.Weight, 1)
		all = append(all, s)
	}
	slices.SortStableFunc(all, func(a, b Server) int {
		return cmp.Or(cmp.Compare(a.Instance, b.Instance), cmp.Compare(a.Address, b.Address))
	})
	return all
}

// next maps a server's address to that of the following server.
type next struct{ After, Address string }

// ring links the servers in a circle. The leaving servers lead into it, and nothing leads
// to them.
func ring(servers, leaving []Server) []next {
	if len(servers) == 0 {
		return nil
	}
	var all []next
	for n, s := range servers {
		if to := servers[(n+1)%len(servers)].Address; to != s.Address {
			all = append(all, next{After: s.Address, Address: to})
		}
	}
	for n, s := range leaving {
		// nginx rejects a map that has a key twice.
		isOnly := len(servers) == 1 && s.Address == servers[0].Address
		if !isOnly && !slices.ContainsFunc(all, func(known next) bool { return known.After == s.Address }) {
			all = append(all, next{After: s.Address, Address: servers[n%len(servers)].Address})
		}
	}
	return all
}

// zoneSize returns a generous zone size in KiB, in steps of 64. A server needs
// less than 1 KiB.
func zoneSize(servers int) int { return 64 * (2 + servers/32) }

// rate formats a request rate for nginx, which accepts only whole numbers per
// second or per minute.
func rate(perSecond float64) string {
	if perSecond == math.Trunc(perSecond) {
		return strconv.FormatInt(int64(perSecond), 10) + "r/s"
	}
	return strconv.FormatInt(int64(math.Round(perSecond*60)), 10) + "r/m"
}

func viewOfCORS(c CORS) *corsView {
	v := &corsView{
		Methods:     strings.Join(c.Methods, ", "),
		Headers:     strings.Join(c.Headers, ", "),
		Credentials: c.Credentials,
		MaxAge:      int64(c.MaxAge / time.Second),
	}
	for _, o := range c.Origins {
		if o == "*" {
			v.Any = true
			continue
		}
		v.Origins = append(v.Origins, strings.ToLower(o))
	}
	slices.Sort(v.Origins)
	return v
}

// locations returns the location blocks for the rules, sorted by path. A rule
// for "/assets" covers "/assets" and everything below it, but not
// "/assets-old". A rule for "/assets/" covers only what is below, and "/assets"
// gets a separate block, because nginx would otherwise redirect it.
func locations(rules []Static, rooted bool) []location {
	var all []location
	root := location{Path: "/", Static: -1}
	for n, s := range rules {
		base := strings.TrimSuffix(s.Path, "/")
		if base == "" {
			root.Static = n
			root.MaxAge = s.MaxAge
			continue
		}
		exact := location{Modifier: "= ", Path: base, Static: -1}
		if s.Path == base {
			exact.Static = n
			exact.MaxAge = s.MaxAge
		}
		all = append(all, exact, location{Modifier: "^~ ", Path: base + "/", Static: n, MaxAge: s.MaxAge})
	}
	if rooted {
		return all // files serve "/"
	}
	return append([]location{root}, all...)
}

// identifier encodes a name as letters, digits and "_". Different names give
// different results.
func identifier(name string) string {
	var b strings.Builder
	for i := range len(name) {
		c := name[i]
		if (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') {
			b.WriteByte(c)
			continue
		}
		b.WriteString("_" + strconv.FormatUint(uint64(c), 16))
	}
	return b.String()
}

// locationView is a location together with its site.
type locationView struct {
	Site     siteView
	Location location
}

func in(s siteView, l location) locationView { return locationView{s, l} }

// filesIn is a Files entry together with its site.
type filesIn struct {
	Site  siteView
	Files filesView
}

func of(s siteView, f filesView) filesIn { return filesIn{s, f} }

// Again returns the name of the variable that holds the address to retry on
// after nginx generates a 502 or 504. The variable is empty if the request must
// not be retried.
func (v siteView) Again(status int) string {
	if status == 502 && v.Idempotent {
		return "repeat_" + v.ID
	}
	return "next_" + v.ID
}

// BusyBuffers returns the smallest busy buffer size that nginx accepts, given
// the header buffer.
func (v siteView) BusyBuffers() int64 { return max(v.MaxResponseHeaders, 32<<10) }

// Serves reports whether the site has servers or may get some without a reload.
func (v siteView) Serves() bool { return !v.Closed && (v.Dynamic || len(v.Servers) > 0) }

// Pass returns the directive that sends a request to an upstream.
func (v siteView) Pass(to string) string {
	if v.GRPC {
		return "grpc_pass grpc://" + to
	}
	if v.CGI != nil {
		return v.CGI.Module + "_pass " + to
	}
	if v.StripPrefix {
		return "proxy_pass http://" + to + "$rest_" + v.ID
	}
	return "proxy_pass http://" + to
}

// Sockets returns the view for WebSockets that have a separate timeout.
func (v siteView) Sockets() siteView {
	v.Inherits = v.Suffix == ""
	v.Suffix += "_websocket"
	v.Timeouts.Read, v.Timeouts.Send = v.Timeouts.WebSocket, v.Timeouts.WebSocket
	v.Timeouts.WebSocket = 0
	v.QueueSeconds = 0
	return v
}

// Pick returns the arguments for the Lua balancer: the method and, for a sticky
// site, the application's cookie and nginx's own.
func (v siteView) Pick() string {
	if v.Cookie != "" {
		return `"sticky", ngx.var.cookie_` + v.Cookie + ", ngx.var.cookie_supervisord_" + v.Sticky.Tag
	}
	if v.ProxyProtocol && v.Balance == BalanceIPHash {
		return `"hash", ngx.var.supervisord_client`
	}
	return `"` + v.Balance + `"`
}

// Rule returns the location's cache rule, which must exist.
func (l locationView) Rule() Static { return l.Site.Static[l.Location.Static] }

// Personal returns the nginx variables of which at least one is nonempty if a
// response may be specific to one user.
func (s Static) Personal() string {
	if s.IgnoreCookies {
		return "$http_authorization$supervisord_tokens$supervisord_odd_path"
	}
	return "$supervisord_cookies$http_authorization$supervisord_tokens$supervisord_odd_path"
}
