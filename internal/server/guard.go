package server

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/supervisor/api"
)

// guard rejects requests that are addressed to another server or come from a
// web page of another origin. It also responds to requests that match no route.
func (s *server) guard(mux *http.ServeMux) http.Handler {
	cross := http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set(exchange.ProjectsHeader, "1")
		if err := setWriteDeadline(w); err != nil {
			s.fail(w, r, fmt.Errorf("set response deadline: %w", err))
			return
		}
		if !s.Trusted && !s.allowsHost(r.Host) {
			s.fail(w, r, &api.Error{
				Status:  http.StatusMisdirectedRequest,
				Message: "the Host header is not an allowed name for this server",
				Hint:    "use its IP address, localhost or the name of a cluster host, or allow this name with --allow-host",
			})
			return
		}
		if cross.Check(r) != nil {
			s.fail(w, r, &api.Error{
				Status:  http.StatusForbidden,
				Message: "cross-origin requests cannot make changes",
				Hint:    "use the command line on the host, or a client other than a browser",
			})
			return
		}
		if _, pattern := mux.Handler(r); pattern == "" {
			s.serveNoRoute(mux, w, r)
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// allowsHost reports whether a Host header refers to this server: by IP address,
// by the name of a cluster host, or by a name that the operator allows. A
// malicious page can make a browser resolve the page's own name to a loopback
// address, but cannot make the browser send a different name.
func (s *server) allowsHost(host string) bool {
	name := host
	if h, _, err := net.SplitHostPort(host); err == nil {
		name = h
	}
	name = strings.TrimSuffix(strings.ToLower(name), ".")
	if name == "localhost" || slices.Contains(s.Hosts, name) || net.ParseIP(strings.Trim(name, "[]")) != nil {
		return true
	}
	c, _ := s.backend.Current()
	for h := range c.Hosts.Values() {
		if strings.EqualFold(h.Name, name) {
			return true
		}
	}
	return false
}

// serveNoRoute responds with a JSON error where the mux would use plain text: for an
// unknown path or an unsupported method.
func (s *server) serveNoRoute(mux *http.ServeMux, w http.ResponseWriter, r *http.Request) {
	recorded := headers{header: http.Header{}}
	mux.ServeHTTP(&recorded, r)
	if recorded.status == http.StatusMethodNotAllowed {
		allow := recorded.header.Get("Allow")
		w.Header().Set("Allow", allow)
		s.fail(w, r, &api.Error{Status: recorded.status, Message: r.Method + " is not allowed here", Hint: "possible: " + allow})
		return
	}
	s.fail(w, r, &api.Error{Status: http.StatusNotFound, Message: "no such endpoint: " + r.URL.Path})
}

// headers is a ResponseWriter that records the status and headers and discards
// the body.
type headers struct {
	header http.Header
	status int
}

func (h *headers) Header() http.Header         { return h.header }
func (h *headers) WriteHeader(status int)      { h.status = status }
func (h *headers) Write(p []byte) (int, error) { return len(p), nil }

// requireTLS returns an error if a secret sent over the request's connection could
// be read in transit.
func requireTLS(r *http.Request, trusted bool) error {
	if trusted || r.TLS != nil || local(r.RemoteAddr) {
		return nil
	}
	return &api.Error{
		Status:  http.StatusForbidden,
		Message: "this request requires TLS to protect the token in transit",
		Hint:    "use https, or the command line as root on the host",
	}
}

// addressOf returns a caller's address without the port.
func addressOf(remote string) string {
	if host, _, err := net.SplitHostPort(remote); err == nil {
		return host
	}
	return remote
}

// local reports whether a caller is on this host.
func local(remote string) bool {
	ip := net.ParseIP(addressOf(remote))
	return ip != nil && ip.IsLoopback()
}

// requiresToken reports whether a request needs a token even for the status. Only callers on this host do not.
func (s *server) requiresToken(r *http.Request) bool {
	if s.Trusted {
		return s.RequireToken
	}
	// Hosts shows that there is a proxy, which may pass on any Host header and add no header of its own.
	return s.RequireToken || len(s.Hosts) > 0 || !local(r.RemoteAddr) || isProxied(r)
}

// isProxied reports whether a request from a loopback address shows signs of a proxy. By default, nginx sends
// none of the headers, but uses HTTP/1.0.
func isProxied(r *http.Request) bool {
	host := strings.Trim(addressOf(r.Host), "[]")
	isNamedLocal := strings.EqualFold(strings.TrimSuffix(host, "."), "localhost") || local(host)
	forwarding := []string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-IP"}
	return !isNamedLocal || !r.ProtoAtLeast(1, 1) || slices.ContainsFunc(forwarding, func(name string) bool { return r.Header.Get(name) != "" })
}

// equal compares two strings in constant time, even if their lengths differ.
func equal(a, b string) bool {
	x := sha256.Sum256([]byte(a))
	y := sha256.Sum256([]byte(b))
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}
