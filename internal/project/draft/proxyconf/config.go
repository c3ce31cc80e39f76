// Package proxyconf summarizes the configuration of a reverse proxy that runs as
// a service: where it sends requests, and which of its settings x-ingress can
// replace. It supports nginx, Caddy, Traefik's labels and nginx-proxy's
// variables.
//
// A setting that the package does not recognize is an obstacle, so that a
// translation never drops an access rule.
package proxyconf

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// NoLimit is the MaxBody of a proxy that accepts requests of any size.
const NoLimit = 1 << 40

// Config is the summary of a proxy's configuration.
type Config struct {
	Sites []Site
	// Upstreams lists every address that receives requests, including the
	// addresses of routes that have obstacles.
	Upstreams []Address
	// HTTP lists the Upstreams that the proxy resolves by name, and that get plain HTTP/1.1.
	HTTP []Address
	// TLS reports whether the proxy terminates TLS. Email is its ACME contact.
	TLS   bool
	Email string
	// MaxBody and ReadTimeout are the largest values of any route.
	MaxBody     int64
	ReadTimeout time.Duration
	// ByAddress lists the directives that depend on the address of the connection,
	// and would therefore misbehave behind another proxy.
	ByAddress []string
	// Obstacles lists the settings that Sites cannot express. Dropped lists the
	// settings that Sites omits because a site works without them.
	Obstacles, Dropped []string
}

// Site is a set of hostnames with the same routes.
type Site struct {
	Hosts  []string
	TLS    bool
	Routes []Route
	Files  []Files
	// Headers are added to responses.
	Headers map[string]string
}

// Address is a name on the project's networks. Port is 0 if it is unknown.
type Address struct {
	Host string
	Port int
}

// Route sends the requests below Path to an address. Path has no trailing slash,
// so the root is "".
type Route struct {
	Path string
	To   Address
	// Strip reports whether Path is removed from requests.
	Strip bool
}

// Files serves the requests below Path from a directory in the proxy's container.
type Files struct{ Path, Dir string }

func (c *Config) obstacle(format string, args ...any) {
	c.Obstacles = appendNew(c.Obstacles, fmt.Sprintf(format, args...))
}

func (c *Config) drop(setting string) { c.Dropped = appendNew(c.Dropped, setting) }

func appendNew[T comparable](list []T, item T) []T {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}

// address parses HOST[:PORT].
func address(text string, defaultPort int) Address {
	host, port, _ := strings.Cut(text, ":")
	if n, err := strconv.Atoi(port); err == nil {
		return Address{host, n}
	}
	return Address{host, defaultPort}
}

var domainForm = regexp.MustCompile(`^(\*\.)?([a-z0-9-]+\.)+[a-z0-9-]+$`)

// domains returns the names that can be public hostnames.
func domains(names []string) []string {
	var out []string
	for _, name := range names {
		name = strings.ToLower(name)
		if _, err := netip.ParseAddr(name); err != nil && domainForm.MatchString(name) {
			out = appendNew(out, name)
		}
	}
	return out
}

// among reports whether word is in a list of words separated by white space. A
// word that ends with "*" is a prefix.
func among(word, list string) bool {
	return slices.ContainsFunc(strings.Fields(list), func(w string) bool {
		prefix, wild := strings.CutSuffix(w, "*")
		return word == w || (wild && strings.HasPrefix(word, prefix))
	})
}
