package lbconfig

import (
	"net/url"
	"regexp"
	"strings"
)

// Purge selects cached responses by hostname and path. An empty Path selects
// all, and a Path that ends with a slash selects everything below it.
type Purge struct {
	Hosts []string `json:"hosts"`
	Path  string   `json:"path,omitempty"`
	// Domains is a set of further hostnames in lowercase, which may be large.
	Domains map[string]bool `json:"domains,omitempty"`
}

// Matches reports whether p selects the response with the given nginx cache key.
func (p Purge) Matches(key string) bool {
	// The template "cache" starts a key with "site", the service, the scheme, the host and the request URI.
	fields := strings.Split(key, " ")
	return fields[0] == "site" && len(fields) >= 5 && p.host(fields[3]) && p.path(fields[4])
}

// port matches a trailing port number.
var port = regexp.MustCompile(`:[0-9]+$`)

func (p Purge) host(authority string) bool {
	name := strings.ToLower(port.ReplaceAllString(authority, ""))
	for _, h := range p.Hosts {
		h = strings.ToLower(h)
		if h == "_" || h == name || (strings.HasPrefix(h, "*.") && strings.HasSuffix(name, h[1:])) {
			return true
		}
	}
	return p.Domains[name]
}

func (p Purge) path(uri string) bool {
	path, _, _ := strings.Cut(uri, "?")
	path, want := decoded(path), decoded(p.Path)
	return want == "" || path == want || (strings.HasSuffix(want, "/") && strings.HasPrefix(path, want))
}

// decoded returns the unescaped path, or path itself if it cannot be decoded.
func decoded(path string) string {
	if plain, err := url.PathUnescape(path); err == nil {
		return plain
	}
	return path
}
