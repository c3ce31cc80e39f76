// Package fileserver serves the files that nginx cannot read: those in a directory that nginx's user cannot enter,
// and those on another host.
//
// nginx applies the site's access rules, and passes the request to a Unix socket that only its workers can reach.
// The server then acts like nginx in a container that mounts the directory. It follows no symbolic link, and serves
// only the files that the modes let nginx's user read.
package fileserver

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/net/netutil"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/decide/hostfiles"
	"github.com/supervisord/supervisord/lbconfig"
)

const (
	// maxConnections limits the requests in progress. nginx buffers the responses, so each is short.
	maxConnections = 512
	// headerTimeout is the timeout for a request's headers, and for the headers of another host's response.
	headerTimeout = 10 * time.Second
	// stallTimeout is the timeout for each write of a response.
	stallTimeout = 5 * time.Minute
	// retryInterval is the interval between the attempts to reach another host.
	retryInterval = 200 * time.Millisecond
	// shutdownTimeout is how long the requests in progress may delay the daemon's exit.
	shutdownTimeout = 5 * time.Second

	// userHeader passes the IDs of nginx's user to the host that has the files.
	userHeader = "X-Supervisord-User"
)

// Server is one host's file server.
type Server struct {
	Host    string
	Cluster follow.Cluster
	// Peers connects to the daemons of other hosts. It is nil in a cluster that no host can join.
	Peers http.RoundTripper
	// VolumePath returns the directory of a Docker volume, or "" if this host has none.
	VolumePath func(ctx context.Context, volume string) (string, error)
	// Types returns the media types by file extension.
	Types func() map[string]string
	Log   *slog.Logger
}

// Listen creates the socket. Only the daemon's user can enter its directory, until lbconfig/nginx admits the workers.
func Listen(socket string) (net.Listener, error) {
	// The parent is nginx's directory, which the workers must be able to enter.
	if err := os.MkdirAll(filepath.Dir(filepath.Dir(socket)), 0o755); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Dir(socket), 0o700); err != nil {
		return nil, err
	}
	if err := os.Remove(socket); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	l, err := net.Listen("unix", socket)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(socket, 0o666); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

type userKey struct{}

// Serve responds to nginx until ctx is canceled. It closes l.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	server := &http.Server{
		Handler: http.HandlerFunc(s.serveNginx), ReadHeaderTimeout: headerTimeout, IdleTimeout: headerTimeout,
		ErrorLog: slog.NewLogLogger(s.Log.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, userKey{}, c.RemoteAddr())
		},
	}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(netutil.LimitListener(identifying{l, s.Log}, maxConnections)) }()
	select {
	case err := <-failed:
		return fmt.Errorf("serve files: %w", err)
	case <-ctx.Done():
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if err := errors.Join(server.Shutdown(last), server.Close()); err != nil {
		s.Log.WarnContext(ctx, "interrupted the downloads of files", "err", err)
	}
	<-failed
	return ctx.Err()
}

func (s *Server) serveNginx(w http.ResponseWriter, r *http.Request) {
	reader, _ := r.Context().Value(userKey{}).(user)
	s.serve(w, r, r.URL.Path, reader, true)
}

// ServeHTTP responds to the requests that other hosts pass on.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var reader user
	if _, err := fmt.Sscanf(r.Header.Get(userHeader), "%d:%d", &reader.uid, &reader.gid); err != nil {
		http.Error(w, "the request names no user", http.StatusBadRequest)
		return
	}
	s.serve(w, r, strings.TrimPrefix(r.URL.Path, peer.PathFiles), reader, false)
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request, path string, reader user, mayForward bool) {
	w = stallLimited{w}
	service := r.Header.Get(lbconfig.FilesServiceHeader)
	c, _ := s.Cluster.Current()
	c = c.For(service)
	entry, found := hostfiles.Entry(c, service, r.Header.Get(lbconfig.FilesPathHeader))
	name, inEntry := strings.CutPrefix(path, entry.Path)
	if !found || !inEntry {
		respond(w, http.StatusNotFound)
		return
	}
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		respond(w, http.StatusMethodNotAllowed)
		return
	}
	place := hostfiles.Locate(c, entry.Dir)
	in := c.Spec.Services[service].Ingress
	fallsThrough := in != nil && in.IsGateway() && entry.Fallback == ""
	if place.IsOn(s.Host) {
		s.serveLocal(w, r, request{entry: entry, place: place, name: name, reader: reader, redirects: !fallsThrough})
		return
	}
	// Two hosts can disagree for a moment, and must not pass a request back and forth.
	h, live := c.LiveHost(place.Hosts[0])
	if !mayForward || s.Peers == nil || !live {
		respond(w, http.StatusServiceUnavailable)
		return
	}
	transport := s.Peers
	if !fallsThrough || filepath.Ext(name) != "" {
		transport = patient{transport}
	}
	s.forward(w, r, transport, h.Peer, reader)
}

// forward passes a request to the daemon at an address.
func (s *Server) forward(w http.ResponseWriter, r *http.Request, transport http.RoundTripper, address string, reader user) {
	proxy := httputil.ReverseProxy{
		Transport: transport, ErrorLog: slog.NewLogLogger(s.Log.Handler(), slog.LevelDebug),
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			s.Log.DebugContext(r.Context(), "cannot get a file from another host", "address", address, "err", err)
			respond(w, http.StatusServiceUnavailable)
		},
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL.Scheme, p.Out.URL.Host = "http", address
			p.Out.URL.Path, p.Out.URL.RawPath = peer.PathFiles+p.In.URL.Path, ""
			p.Out.Header.Set(userHeader, reader.String())
		},
	}
	proxy.ServeHTTP(w, r)
}

// patient repeats a request without a body while the other daemon restarts.
type patient struct{ http.RoundTripper }

func (p patient) RoundTrip(r *http.Request) (*http.Response, error) {
	for end := time.Now().Add(lbconfig.FileServerPatience); ; {
		response, err := p.RoundTripper.RoundTrip(r)
		if err == nil || time.Now().After(end) {
			return response, err
		}
		if err := ctxtime.Sleep(r.Context(), retryInterval); err != nil {
			return nil, err
		}
	}
}

// Transport limits a transport to other hosts, so that files cannot use up their connections.
func Transport(t *http.Transport) *http.Transport {
	t.MaxConnsPerHost, t.MaxIdleConnsPerHost, t.ResponseHeaderTimeout = maxConnections/4, maxConnections/16, headerTimeout
	return t
}

func respond(w http.ResponseWriter, status int) { http.Error(w, http.StatusText(status), status) }

// stallLimited ends a response whose receiver has stopped reading.
type stallLimited struct{ http.ResponseWriter }

func (w stallLimited) Write(p []byte) (int, error) {
	if err := http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now().Add(stallTimeout)); err != nil {
		return 0, err
	}
	return w.ResponseWriter.Write(p)
}
