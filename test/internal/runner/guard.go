package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/distribution/reference"
)

// A guard stands between the tests and Docker. It rejects and records each request that would make
// Docker contact a registry outside this machine.
type guard struct {
	// socket is the path on which the guard listens.
	socket string
	// running describes the tests that could have sent a request.
	running func() string
	server  http.Server
	served  chan error
	proxy   httputil.ReverseProxy

	mu       sync.Mutex
	offenses []error
}

// startGuard starts a guard for the engine that listens on a Unix socket.
func startGuard(engine string, running func() string) (*guard, error) {
	// Use /tmp regardless of TMPDIR, because a socket path is limited to 108 bytes.
	dir, err := os.MkdirTemp("/tmp", "supervisord-guard-")
	if err != nil {
		return nil, err
	}
	g := &guard{socket: filepath.Join(dir, "docker.sock"), running: running, served: make(chan error, 1)}
	listener, err := net.Listen("unix", g.socket)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	g.proxy = httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "docker" },
		Transport: &http.Transport{DisableCompression: true, MaxIdleConnsPerHost: 16, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", engine)
		}},
		FlushInterval: -1,
		ModifyResponse: func(r *http.Response) error {
			if strings.HasSuffix(r.Request.URL.Path, "/build") {
				r.Body = buildOutput{r.Body, g}
			}
			return nil
		},
		// Tests cancel requests all the time. The client gets the error as a broken connection.
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
		ErrorLog:     log.New(io.Discard, "", 0),
	}
	g.server.Handler = g
	go func() { g.served <- g.server.Serve(listener) }()
	return g, nil
}

func (g *guard) close() error {
	err := g.server.Close()
	if served := <-g.served; !errors.Is(served, http.ErrServerClosed) {
		err = errors.Join(err, served)
	}
	return errors.Join(err, os.RemoveAll(filepath.Dir(g.socket)))
}

func (g *guard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if image := remoteImage(r); image != "" && isOutside(image) {
		http.Error(w, g.record(r.Method+" "+r.URL.Path+" of "+image).Error(), http.StatusInternalServerError)
		return
	}
	// Docker responds while it still receives an image or a build context.
	if err := http.NewResponseController(w).EnableFullDuplex(); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	g.proxy.ServeHTTP(w, r)
}

func (g *guard) record(what string) error {
	err := fmt.Errorf("a test used a registry outside this machine; name the image under a loopback registry: %s, during %s", what, g.running())
	g.mu.Lock()
	defer g.mu.Unlock()
	g.offenses = append(g.offenses, err)
	return err
}

// take returns the offenses since the last call.
func (g *guard) take() (offenses []error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	offenses, g.offenses = g.offenses, nil
	return offenses
}

// remoteImage returns the image for which a request of Docker's API contacts a registry, or "".
func remoteImage(r *http.Request) string {
	if strings.HasSuffix(r.URL.Path, "/images/create") {
		return r.URL.Query().Get("fromImage")
	}
	if image, ok := strings.CutSuffix(r.URL.Path, "/push"); ok {
		_, image, _ = strings.Cut(image, "/images/")
		return image
	}
	if before, image, ok := strings.Cut(r.URL.Path, "/distribution/"); ok && strings.Count(before, "/") <= 1 {
		return strings.TrimSuffix(image, "/json")
	}
	return ""
}

// isOutside reports whether an image's registry is on another machine. Docker rejects an invalid name
// without contacting a registry.
func isOutside(image string) bool {
	name, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return false
	}
	host := reference.Domain(name)
	if bare, _, err := net.SplitHostPort(host); err == nil {
		host = bare
	}
	ip, err := netip.ParseAddr(host)
	return host != "localhost" && (err != nil || !ip.IsLoopback())
}

// buildOutput watches a build for a base image from Docker Hub, which the request does not show.
type buildOutput struct {
	io.ReadCloser
	guard *guard
}

func (b buildOutput) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	for line := range strings.Lines(string(p[:n])) {
		if strings.Contains(line, "registry-1.docker.io") || strings.Contains(line, "Pulling from library/") {
			return 0, b.guard.record("a build printed " + strings.TrimSpace(line))
		}
	}
	return n, err
}
