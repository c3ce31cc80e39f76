package lbconfig

import "time"

// Config is everything that the load balancer of one host serves.
type Config struct {
	// Generation is the number that the status server returns, which identifies
	// the active configuration.
	Generation uint64
	// Listen holds the addresses of the public servers in nginx syntax, such as
	// "80" or "127.0.0.1:8080".
	Listen []string
	// ListenTLS holds the TLS addresses in the same syntax. They are used only
	// if a site has certificates.
	ListenTLS []string
	// Status is the loopback address, such as "127.0.0.1:9371", of the server
	// for /generation, /status (stub_status) and /health.
	Status string
	// Instances is the path of a file from which nginx reads the servers of all
	// sites without a reload; see the function Instances. It requires the Lua
	// module. If it is "", the servers are written into the configuration.
	Instances string
	// SetByLua is set if the Lua module has the directive set_by_lua_block, which requires the module NDK.
	// It has no effect without Instances.
	SetByLua bool
	// Direct lists shorter routes to servers. It has no effect without Instances.
	Direct []DirectRoute
	// Texts is the directory for operator-supplied files, which is the same on
	// every host; see the function Texts. Empty selects the default for a
	// system nginx.
	Texts string
	// IPv6 is set if the host supports IPv6. A bare port then listens on both
	// address families.
	IPv6 bool
	// Frontend holds the client settings common to all sites.
	Frontend Frontend
	// KeepIdle is the minimum time that an idle client connection survives a
	// reload. 0 omits the directive, which requires nginx 1.27.4.
	KeepIdle time.Duration
	// HTTP2On enables HTTP/2 with the separate directive of nginx 1.25.1 and
	// later. Earlier versions support only a parameter of "listen".
	HTTP2On bool
	// HTTP2Limits is set for nginx before 1.19.7, which has separate limits for the headers of HTTP/2.
	HTTP2Limits bool
	// DefaultKeepalive is set if nginx reuses connections to every upstream by
	// default, as 1.29.7 and later do.
	DefaultKeepalive bool
	// Supplement holds the settings that nginx's main file lacks.
	Supplement Supplement
	// Challenge is the loopback address of the server for ACME challenges under
	// /.well-known/acme-challenge/, for every hostname. "" disables it.
	Challenge string
	// Wake is the loopback address that nginx notifies when it holds a request for a sleeping site, and
	// asks whether a site is full. It may be "".
	Wake string
	// Fallback is the certificate for TLS requests to a name without a site.
	Fallback Certificate
	// Reserved lists the domains in which a name without a site gets 404, even if a site has
	// a wider wildcard or AnyHost. A site for exactly that wildcard takes precedence.
	Reserved []string
	// Unfit makes /health of the default server fail, so that a load balancer leaves this host.
	Unfit bool
	// BootMark is a directory that a boot removes. /health of the default server fails while it is missing,
	// because the configuration may then be out of date. "" disables the check.
	BootMark string
	// Domains is the directory with the certificates of customers' domains; see Ingress.Domains.
	// If it or Instances is "", nginx serves no such domain.
	Domains string
	// FileServer is the Unix socket of the server for Site.Directories. If it is "", nginx serves only the
	// files that it can read itself.
	FileServer string
	Sites      []Site
}

// Site is the public-facing configuration of one service.
type Site struct {
	// Service names the site, its file and its upstream.
	Service string
	// Project is the side project with whose name and a dot Service starts, or "". A site
	// without a project wins any conflict.
	Project string
	Ingress Ingress
	// Servers may be empty, in which case the site responds with 503.
	Servers []Server
	// Leaving lists servers that get only requests for assets, because pages that
	// they have just served may still need those. See Server.Definition.
	Leaving []Server
	// Reserve lists servers that get requests only in place of one of Servers that is avoided, or that is
	// on trial and has yet to prove itself. It has no effect without Config.Instances.
	Reserve []Server
	// Unreachable lists servers that get only the requests that all others have refused. They matter if the
	// configuration outlives a partition, as in a reboot. It has no effect without Config.Instances.
	Unreachable []Server
	// Certificates holds exactly one certificate for each hostname if
	// Ingress.TLS is set.
	Certificates []Certificate
	// Closed makes the site respond to all requests with 503, regardless of its
	// servers.
	Closed bool
	Sleep  Sleep
	// Hidden lists paths that get 404 like Domains.Path, because servers of another
	// definition list the customers' domains there.
	Hidden []string
	// Plain lists lowercase hostnames of a site with TLS that serve HTTP instead of redirecting it.
	Plain []string
	// Release identifies what the servers run, with digits and "-". The cache serves a response only while
	// Release is the same. It is ReleaseChanging while the servers may run different releases.
	Release string
	// Directories maps the Path of an entry of Ingress.Files to its directory, if Config.FileServer can serve that.
	Directories map[string]Directory
}

// Server is one backend of a site.
type Server struct {
	// Instance is the instance name, for readability.
	Instance string
	// Address is "IP:port".
	Address string
	// Weight is the share of traffic relative to the other servers. 0 means 1.
	Weight int
	// Canary marks a server that gets exactly its weighted share of requests,
	// however busy the others are. Without Config.Instances, nginx does the
	// balancing and the share is approximate.
	Canary bool
	// Near marks a server in this host's zone, which is preferred up to
	// Ingress.ZoneLimit. It has no effect without Config.Instances.
	Near bool
	// Joining marks a server of a sticky site that other hosts may lack. It gets only the clients
	// that are bound to it, unless all servers are joining. It has no effect without Config.Instances.
	Joining bool
	// Trial marks a server of a release or canary that has no verdict yet. It is avoided after fewer
	// failures, and its concurrent requests grow with its good responses. It has no effect without Config.Instances.
	Trial bool
	// Definition identifies what the server runs. If the servers of a site differ in
	// it, a GET or HEAD of a script, style sheet, font or image that gets a 404 is
	// retried on a server of each other definition.
	Definition string
}

// Ingress is the operator's configuration of a site: the value of x-ingress in
// the compose file. It is part of the replicated state, so fields may only be
// added, and their zero value must preserve the existing behavior.
type Ingress struct {
	// Hosts lists the server names. "_" matches any name. It may be empty if Internal is set.
	Hosts []string `json:"hosts"`
	// Port is the container's port.
	Port   int    `json:"port"`
	Health Health `json:"health,omitzero"`
	// Balance is BalanceLeastConn (the default), BalanceRoundRobin,
	// BalanceIPHash or BalanceRandom.
	Balance string `json:"balance,omitempty"`
	// StickyCookie makes nginx bind each client to a server with a cookie of its own.
	// It is the name of the application's session cookie, whose hash selects the server
	// of a client that is not bound.
	StickyCookie string     `json:"sticky_cookie,omitempty"`
	RateLimit    *RateLimit `json:"rate_limit,omitempty"`
	CORS         *CORS      `json:"cors,omitempty"`
	// Retry is RetryIdempotent or empty. If it is empty, a request that an
	// instance has received is retried only if it is a GET or HEAD.
	Retry string `json:"retry,omitempty"`
	// MaxBody is the maximum request body size in bytes. 0 means nginx's
	// default of 1 MiB.
	MaxBody int64 `json:"max_body,omitzero"`
	// MaxResponseHeaders is the maximum size of the response headers in bytes.
	// 0 means 64 KiB.
	MaxResponseHeaders int64 `json:"max_response_headers,omitzero"`

	Timeouts Timeouts `json:"timeouts,omitzero"`
	// SlowStart is the time over which a new instance ramps up to its full
	// share of requests. 0 disables it.
	SlowStart time.Duration `json:"slow_start,omitzero"`
	// Static lists the path prefixes whose responses nginx may cache.
	Static []Static `json:"static,omitempty"`
	// TLS is TLSAuto, TLSManual, or empty for a site without TLS.
	TLS string `json:"tls,omitempty"`
	// HSTS instructs browsers to use only TLS. nil disables it.
	HSTS *HSTS `json:"hsts,omitempty"`
	// Protocol is ProtocolGRPC, ProtocolFastCGI, ProtocolUWSGI, or empty for
	// HTTP and WebSocket.
	Protocol string `json:"protocol,omitempty"`
	// FastCGI selects the scripts of a site with ProtocolFastCGI.
	FastCGI FastCGI `json:"fastcgi,omitzero"`
	// BufferResponses makes nginx read a response as fast as the instance sends
	// it, so that a slow client does not occupy the instance. Streamed responses
	// are then delayed.
	BufferResponses bool `json:"buffer_responses,omitempty"`
	// StreamResponses disables buffering. If neither field is set, an nginx with the
	// Lua module buffers only downloads.
	StreamResponses bool `json:"stream_responses,omitempty"`
	// ZoneLimit is the number of requests in flight at which a near server is full.
	// Once all near servers are, requests also go to the others. 0 disables the
	// preference, and nil means DefaultZoneLimit.
	ZoneLimit *int `json:"zone_limit,omitempty"`
	// IdleIgnore selects requests that do not count as activity of a site that may sleep. It may be nil.
	IdleIgnore *IdleIgnore `json:"idle_ignore,omitempty"`
	// Domains is nil if the site has only the names in Hosts.
	Domains *Domains `json:"domains,omitempty"`
	// Internal is nil if the calls of other containers bypass nginx.
	Internal *Internal `json:"internal,omitempty"`
	Access
	Part
	Own
}

// The default and the maximum of Ingress.ZoneLimit.
const (
	DefaultZoneLimit = 4
	MaxZoneLimit     = 1_000_000
)

// Balance methods.
const (
	BalanceLeastConn  = "least_conn"
	BalanceRoundRobin = "round_robin"
	BalanceIPHash     = "ip_hash"
	BalanceRandom     = "random"
)

// ProtocolGRPC is for instances that serve gRPC without TLS.
const ProtocolGRPC = "grpc"

// BindsClients reports whether each client is always sent to the same instance.
func (i Ingress) BindsClients() bool { return i.StickyCookie != "" || i.Balance == BalanceIPHash }

// RetryIdempotent retries a request once on another instance if the first
// closed the connection without a response and the method is idempotent (RFC
// 9110, 9.2.2). A request that crashes its instance then crashes two.
const RetryIdempotent = "idempotent"

// Health configures the health check of a site's instances.
type Health struct {
	// Type is HealthHTTP, HealthTCP or HealthGRPC. It defaults to HealthHTTP if
	// Path is set, and to HealthTCP otherwise. A FastCGI or uwsgi port is checked
	// in its protocol by default.
	Type string `json:"type,omitempty"`
	// Port is the container port to check. 0 means the port of the Ingress.
	Port int `json:"port,omitempty"`

	// Path is requested with Method (GET by default), Headers and the Host
	// header Host. Host defaults to the first exact hostname of the Ingress,
	// because many applications reject other names.
	Path    string            `json:"path,omitempty"`
	Method  string            `json:"method,omitempty"`
	Host    string            `json:"host,omitempty"`
	Headers map[string]string `json:"headers,omitempty"`
	// Status lists the passing status codes, such as "200-399" (the default) or
	// "200,204". Body is a text that the response must contain.
	Status string `json:"status,omitempty"`
	Body   string `json:"body,omitempty"`
	// Service is the gRPC service to check. Empty means the server as a whole.
	Service string `json:"service,omitempty"`

	// Every is the steady-state interval. The default is 30s.
	Every time.Duration `json:"every,omitzero"`
	// Timeout is the timeout for one check. The default is 5s.
	Timeout time.Duration `json:"timeout,omitzero"`
	// Fall is the number of consecutive failed checks that make an instance
	// unhealthy (default 3). Rise is the number of passed checks that make it
	// healthy again (default 2).
	Fall int `json:"fall,omitempty"`
	Rise int `json:"rise,omitempty"`
	// IgnoreErrors prevents errors in client responses from affecting an
	// instance's health.
	IgnoreErrors bool `json:"ignore_errors,omitempty"`
}

// Health check types.
const (
	HealthHTTP = "http"
	HealthTCP  = "tcp"
	HealthGRPC = "grpc"
)

// RateLimit limits the request rate per client address.
type RateLimit struct {
	// PerSecond is the sustained rate. Fractions down to 1/60 are allowed.
	PerSecond float64 `json:"per_second"`
	// Burst is the number of requests above the rate that are served
	// immediately. The rest get 429.
	Burst int `json:"burst"`
}

// CORS holds the cross-origin rules of a site.
type CORS struct {
	// Origins lists exact origins such as "https://app.example.com". A single
	// "*" matches any origin and cannot be combined with Credentials.
	Origins     []string      `json:"origins"`
	Methods     []string      `json:"methods,omitempty"`
	Headers     []string      `json:"headers,omitempty"`
	Credentials bool          `json:"credentials,omitempty"`
	MaxAge      time.Duration `json:"max_age,omitzero"`
}

// Timeouts holds the timeouts between nginx and an instance. The defaults are
// 2s for Connect and 60s for Read and Send, or an hour for gRPC.
type Timeouts struct {
	Connect time.Duration `json:"connect,omitzero"`
	Read    time.Duration `json:"read,omitzero"`
	Send    time.Duration `json:"send,omitzero"`
	// WebSocket is the idle timeout for WebSockets. It defaults to Read.
	WebSocket time.Duration `json:"websocket,omitzero"`
	// Queue is how long a request may wait in nginx while the site is overloaded, or QueueOff. It defaults to Read.
	Queue time.Duration `json:"queue,omitzero"`
}

// Static is a path prefix whose responses are cached by nginx and by clients.
//
// A request with an application's cookie bypasses the cache, because its response may be
// specific to that user. So do requests with Authorization, responses with
// Set-Cookie, and paths that an application may interpret differently from
// nginx.
type Static struct {
	Path   string        `json:"path"`
	MaxAge time.Duration `json:"max_age"`
	// IgnoreCookies declares that responses do not depend on the request's
	// cookies.
	IgnoreCookies bool `json:"ignore_cookies,omitempty"`
}
