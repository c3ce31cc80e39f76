package lbconfig

import (
	"cmp"
	"regexp"
	"slices"
	"time"
)

// QueueOff is the value of Timeouts.Queue that sends every request to a server immediately.
const QueueOff time.Duration = -1

// LimitsPath is the path at Config.Wake at which nginx reports a site's requests and gets its limits.
const LimitsPath = "/.supervisord/limits"

// SiteQueue is nginx's report on the requests that wait because a site is overloaded.
type SiteQueue struct {
	// Held is the number of waiting requests, and Seconds the wait of the oldest.
	Held    int     `json:"held"`
	Seconds float64 `json:"seconds"`
	// Served rises with each response of a server. Shed rises with each held request that is rejected or abandoned.
	Served uint64 `json:"served"`
	Shed   uint64 `json:"shed"`
	// Cause names the traffic that waits for the sake of the other requests, or is "" if all requests wait alike.
	// It is "client ADDRESS" or "route METHOD PATH", whose path may hold a secret.
	Cause string `json:"cause,omitempty"`
}

// customBadGateway matches a directive that would get the 502 with which the balancer holds a request.
var customBadGateway = regexp.MustCompile(`\berror_page\b[^;]*\b502\b`)

// A held request continues in another location, which these directives prevent.
var (
	// A subrequest would be repeated, and would overwrite $supervisord_queue.
	subrequest = regexp.MustCompile(`(?m)(?:^|[;{}])\s*(?:auth_request|mirror)\s`)
	// The rest of an unbuffered body would be lost.
	unbufferedBody = regexp.MustCompile(`(?m)(?:^|[;{}])\s*\w+_request_buffering\s+["']?(?i:off)`)
)

// hasDirective reports whether a site's server block has or inherits an operator's directive.
func (c Config) hasDirective(ingress Ingress, directive *regexp.Regexp) bool {
	if directive.MatchString(c.Supplement.Inherited) {
		return true
	}
	if len(ingress.Paths) == 0 {
		return directive.MatchString(ingress.Directives.Text)
	}
	hosts := hostsKey(Site{Ingress: ingress})
	return slices.ContainsFunc(c.Sites, func(s Site) bool {
		text := s.Ingress.Directives.Text
		return text != "" && hostsKey(s) == hosts && directive.MatchString(text)
	})
}

// queueSeconds returns how long nginx may hold a request of an overloaded site, or 0 if nginx holds none.
// ingress must have its defaults.
func (c Config) queueSeconds(ingress Ingress) float64 {
	off := c.Instances == "" || ingress.Timeouts.Queue == QueueOff
	if off || ingress.Protocol == ProtocolGRPC || customBadGateway.MatchString(ingress.Directives.Text) {
		return 0
	}
	if c.hasDirective(ingress, subrequest) || c.hasDirective(ingress, unbufferedBody) {
		return 0
	}
	return cmp.Or(ingress.Timeouts.Queue, ingress.Timeouts.Read).Seconds()
}

// Holds reports whether the site has the locations in which requests wait.
func (v siteView) Holds() bool { return v.MaySleep || v.QueueSeconds > 0 }
