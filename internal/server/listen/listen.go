// Package listen binds the addresses for the API and for ACME challenges, and
// serves the API on them. It is independent of the API's content.
package listen

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/netutil"
	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/auth"
)

// Options configures the listeners.
type Options struct {
	// Socket is the path of the API's Unix socket. Address is the API's
	// "IP:port", or empty for no TCP listener.
	Socket, Address string
	// SocketGroup is the name or ID of a group that may use Socket, or empty for none.
	SocketGroup string
	// TLSCert and TLSKey are the certificate files for Address. If they are
	// empty, Own issues the certificate, and if Own is also nil, TLS is
	// disabled.
	TLSCert, TLSKey string
	Own             *Own
	// Token and RequireToken set the fields of api.Options for Address.
	Token        string
	RequireToken bool
	// Names lists additional host names under which browsers and proxies may
	// reach Address.
	Names []string
	// Challenge is the "IP:port" to which nginx forwards ACME challenges.
	Challenge string
	// Now is the API's clock. The default is time.Now.
	Now func() time.Time
	Log *slog.Logger
}

// Listeners holds the bound sockets. They are bound before anything is served,
// so that a port conflict is detected first.
type Listeners struct {
	// Challenge receives ACME challenges. The code that serves it must close
	// it.
	Challenge net.Listener

	options Options
	unix    net.Listener
	tcp     net.Listener // nil if not configured
}

// maxChallengeConns limits the connections to the challenge port. All come from nginx,
// so further connections wait in the kernel's queue instead of being closed.
const maxChallengeConns = 128

// Open binds all addresses. If one fails, it binds none and the error names the
// address.
func Open(o Options) (*Listeners, error) {
	if err := os.MkdirAll(filepath.Dir(o.Socket), 0o755); err != nil {
		return nil, fmt.Errorf("run directory: %w", err)
	}
	l := &Listeners{options: o}
	var err error
	if l.unix, err = listenUnix(o.Socket); err != nil {
		return nil, err
	}
	if err := share(o.Socket, o.SocketGroup); err != nil {
		return nil, errors.Join(fmt.Errorf("API socket (--socket-group): %w", err), l.unix.Close())
	}
	l.unix = server.Bounded(l.unix)
	if l.Challenge, err = net.Listen("tcp", o.Challenge); err != nil {
		return nil, errors.Join(fmt.Errorf("ACME challenge address (--nginx-challenge): %w", err), l.unix.Close())
	}
	l.Challenge = netutil.LimitListener(l.Challenge, maxChallengeConns)
	if o.Address == "" {
		return l, nil
	}
	if l.tcp, err = net.Listen("tcp", o.Address); err != nil {
		return nil, errors.Join(fmt.Errorf("API address (--listen): %w", err), l.unix.Close(), l.Challenge.Close())
	}
	l.tcp = server.Bounded(l.tcp)
	var get func(*tls.ClientHelloInfo) (*tls.Certificate, error)
	switch {
	case o.TLSCert != "":
		cert := &certificateFile{cert: o.TLSCert, key: o.TLSKey}
		if _, err := cert.get(nil); err != nil {
			return nil, errors.Join(err, l.Close())
		}
		get = cert.get
	case o.Own != nil:
		get = o.Own.get
	default:
		return l, nil
	}
	l.tcp = tls.NewListener(l.tcp, &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: get})
	return l, nil
}

// listenUnix binds a socket accessible only to root. It replaces the stale
// socket of a killed daemon, and fails if a running daemon accepts connections
// on it.
func listenUnix(path string) (net.Listener, error) {
	if c, err := net.DialTimeout("unix", path, time.Second); err == nil {
		return nil, errors.Join(fmt.Errorf("%s is in use: another supervisord is running on this host", path), c.Close())
	}
	// Bind under a temporary name, set the mode and rename, so that the socket
	// is never accessible to others.
	aside := filepath.Join(filepath.Dir(path), ".new-"+filepath.Base(path))
	if err := os.Remove(aside); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("API socket: %w", err)
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: aside, Net: "unix"})
	if err != nil {
		return nil, fmt.Errorf("API socket: %w", err)
	}
	l.SetUnlinkOnClose(false)
	if err := errors.Join(os.Chmod(aside, 0o600), os.Rename(aside, path)); err != nil {
		return nil, errors.Join(fmt.Errorf("API socket: %w", err), l.Close())
	}
	return l, nil
}

// certificateFile is a certificate on disk that is renewed externally. It is
// reloaded when the file changes. If the new file is invalid, the last good
// certificate stays in use.
type certificateFile struct {
	cert, key string

	mu      sync.Mutex
	read    time.Time
	current *tls.Certificate
}

func (f *certificateFile) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	info, err := os.Stat(f.cert)
	if err == nil && (f.current == nil || !info.ModTime().Equal(f.read)) {
		var pair tls.Certificate
		if pair, err = f.load(); err == nil {
			f.current, f.read = &pair, info.ModTime()
		}
	}
	if f.current == nil {
		return nil, fmt.Errorf("certificate of the API (--tls-cert, --tls-key): %w", err)
	}
	return f.current, nil
}

func (f *certificateFile) load() (tls.Certificate, error) {
	chain, err := text.ReadFile(f.cert)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := text.ReadFile(f.key)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(chain, key)
}

// Close closes all listeners, ignoring those already closed.
func (l *Listeners) Close() error {
	errs := []error{ignoreClosed(l.unix.Close()), ignoreClosed(l.Challenge.Close())}
	if l.tcp != nil {
		errs = append(errs, ignoreClosed(l.tcp.Close()))
	}
	return errors.Join(errs...)
}

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// Addr returns the API's TCP address, or nil if there is none.
func (l *Listeners) Addr() net.Addr {
	if l.tcp == nil {
		return nil
	}
	return l.tcp.Addr()
}

// URL returns the URL of the web UI for a browser on this host, or on another
// host if the API listens on all addresses.
func (l *Listeners) URL() string {
	addr, ok := l.Addr().(*net.TCPAddr)
	if !ok {
		return ""
	}
	scheme := "http"
	host := addr.IP.String()
	if l.options.TLSCert != "" || l.options.Own != nil {
		scheme = "https"
	}
	if addr.IP.IsUnspecified() && l.options.Own != nil {
		host = l.options.Own.Host
	} else if addr.IP.IsUnspecified() {
		host = "localhost"
	}
	return fmt.Sprintf("%s://%s/", scheme, net.JoinHostPort(host, strconv.Itoa(addr.Port)))
}

// Serve serves the API on all listeners until ctx is canceled.
func (l *Listeners) Serve(ctx context.Context, b server.Backend) error {
	g, ctx := errgroup.WithContext(ctx)
	log := l.options.Log.With("part", "api")
	var signIns auth.SignInDesk
	trail := auth.NewTrail(b, log)
	one := func(on net.Listener, opts server.Options) {
		opts.Log, opts.Stopping, opts.SignIns, opts.Page, opts.Now = log, ctx.Done(), &signIns, l.URL(), l.options.Now
		g.Go(func() error {
			opts.Audit = trail
			h, err := server.Handler(b, opts)
			if err != nil {
				return fmt.Errorf("API on %s: %w", on.Addr(), err)
			}
			return server.Serve(ctx, on, h, log)
		})
	}
	names := make([]string, len(l.options.Names))
	for n, name := range l.options.Names {
		names[n] = strings.ToLower(name)
	}
	if own := l.options.Own; own != nil && l.options.TLSCert == "" {
		if _, err := own.get(nil); err != nil {
			return err
		}
		log.InfoContext(ctx, "the API is served over TLS; clients can verify it with this CA file", "ca", own.CAFile())
		g.Go(func() error {
			own.follow(ctx, log)
			return nil
		})
	}
	g.Go(func() error {
		trail.Run(ctx)
		return nil
	})
	one(l.unix, server.Options{Trusted: true, IdentifyUsers: true})
	if l.tcp != nil {
		one(l.tcp, server.Options{Token: l.options.Token, RequireToken: l.options.RequireToken, Hosts: names})
	}
	return g.Wait()
}
