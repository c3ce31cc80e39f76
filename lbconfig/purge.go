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

// Matches reports whether p selects the response with the given nginx cache
// key. The template "cache" builds keys from the scheme, host and request URI.
func (p Purge) Matches(key string) bool {
	rest, ok := strings.CutPrefix(key, "https")
	if !ok {
		rest, ok = strings.CutPrefix(key, "http")
	}
	slash := strings.IndexByte(rest, '/')
	if !ok || slash < 0 {
		return false
	}
	return p.host(rest[:slash]) && p.path(rest[slash:])
}

// port matches a trailing port number.
var port = regexp.MustCompile(`:[0-9]+$`)

func (p Purge) host(authority string) bool {
	name := strings.ToLower(port.ReplaceAllString(authority, ""))
	for _, h := range p.Hosts {
		h = strings.ToLower(h)
		if h == "_" || h == name || strings.HasPrefix(h, "*.") && strings.HasSuffix(name, h[1:]) {
			return true
		}
	}
	return p.Domains[name]
}

func (p Purge) path(uri string) bool {
	path, _, _ := strings.Cut(uri, "?")
	path, want := decoded(path), decoded(p.Path)
	return want == "" || path == want || strings.HasSuffix(want, "/") && strings.HasPrefix(path, want)
}

// decoded returns the unescaped path, or path itself if it cannot be decoded.
func decoded(path string) string {
	if plain, err := url.PathUnescape(path); err == nil {
		return plain
	}
	return path
}
