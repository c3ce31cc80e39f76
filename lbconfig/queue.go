package lbconfig

import (
	"cmp"
	"regexp"
	"slices"
	"time"
)

// QueueOff is the value of Timeouts.Queue that sends every request to a server immediately.
const QueueOff time.Duration = -1

// SiteQueue is nginx's report on the requests that wait because a site is overloaded.
type SiteQueue struct {
	// Held is the number of waiting requests, and Seconds the wait of the oldest.
	Held    int     `json:"held"`
	Seconds float64 `json:"seconds"`
	// Served rises with each response of a server. Shed rises with each held request that is rejected or abandoned.
	Served uint64 `json:"served"`
	Shed   uint64 `json:"shed"`
}

// customBadGateway matches a directive that would get the 502 with which the balancer holds a request.
var customBadGateway = regexp.MustCompile(`\berror_page\b[^;]*\b502\b`)

// unrepeatable matches the directives with which a request cannot continue in another location. A subrequest
// would be repeated and would overwrite $supervisord_queue, and the rest of an unbuffered body would be lost.
var unrepeatable = regexp.MustCompile(`(?m)(?:^|[;{}])\s*(?:auth_request\s|mirror\s|\w+_request_buffering\s+["']?off)`)

// canResume reports whether the custom directives of a site's server block let a held request continue.
func (c Config) canResume(ingress Ingress) bool {
	if len(ingress.Paths) == 0 {
		return !unrepeatable.MatchString(ingress.Directives.Text)
	}
	hosts := hostsKey(Site{Ingress: ingress})
	return !slices.ContainsFunc(c.Sites, func(s Site) bool {
		text := s.Ingress.Directives.Text
		return text != "" && hostsKey(s) == hosts && unrepeatable.MatchString(text)
	})
}

// queueSeconds returns how long nginx may hold a request of an overloaded site, or 0 if nginx holds none.
// ingress must have its defaults.
func (c Config) queueSeconds(ingress Ingress) float64 {
	off := c.Instances == "" || ingress.Timeouts.Queue == QueueOff
	if off || ingress.Protocol == ProtocolGRPC || customBadGateway.MatchString(ingress.Directives.Text) || !c.canResume(ingress) {
		return 0
	}
	return cmp.Or(ingress.Timeouts.Queue, ingress.Timeouts.Read).Seconds()
}

// Holds reports whether the site has the locations in which requests wait.
func (v siteView) Holds() bool { return v.MaySleep || v.QueueSeconds > 0 }
