package certs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/ingress/customers"
	"github.com/supervisord/supervisord/internal/state"
)

// Cluster provides this host's view of the cluster.
type Cluster interface {
	follow.Writable
	follow.Lagging
	follow.Timed
}

// Log is the Raft log.
type Log interface {
	// WhileLeader runs f whenever this host becomes the leader. The context
	// passed to f is canceled when leadership is lost, and calls to f never
	// overlap.
	WhileLeader(ctx context.Context, f func(context.Context) error) error
}

// Peers calls other hosts by address.
type Peers interface {
	// Key returns a key that seals secrets in the state.
	Key(ctx context.Context, address, id string) ([]byte, error)
	// Rehearse places trial orders from another host.
	Rehearse(ctx context.Context, address string, names []string) (exchange.Rehearsal, error)
}

// CertifierOptions configures a Certifier.
type CertifierOptions struct {
	Host    string
	Cluster Cluster
	Log     Log
	// Peers is nil in a single-host cluster.
	Peers Peers
	// Keys has the keys that seal the state's secrets.
	Keys *seal.Ring
	// NginxDir holds nginx's configuration generations, which determine the
	// files still in use. The certificates are stored under it.
	NginxDir string
	// ListenTLS lists the TLS addresses to use if the compose file sets none.
	ListenTLS []string
	// Challenges is the listener to which nginx forwards ACME challenges. The
	// Certifier takes ownership of it.
	Challenges net.Listener
	// Pages handles all other requests on that listener. It may be nil.
	Pages  http.Handler
	Logger *slog.Logger
}

// Certifier manages certificates on one host. It responds to ACME challenges,
// writes the files that nginx reads, and orders certificates while the host is
// the leader.
type Certifier struct {
	host       string
	cluster    Cluster
	leadership Log
	peers      Peers
	keys       *keyring
	manager    *Manager
	// customers orders the certificates of the customers' domains.
	customers  *Manager
	files      *Files
	serving    *customers.Server
	root       string
	listen     []string
	challenges net.Listener
	pages      http.Handler
	log        *slog.Logger

	mu sync.Mutex
	// served maps host name to the certificate that this host serves for it.
	served map[string]served
	// problems maps host name to the reason its certificate from the state is
	// not served.
	problems map[string]string
}

// tlsDir is the subdirectory of nginx's directory that holds the certificates.
const tlsDir = "tls"

// NewCertifier returns a Certifier. The caller must Close it.
func NewCertifier(o CertifierOptions) *Certifier {
	k := &Certifier{
		host: o.Host, cluster: o.Cluster, leadership: o.Log, peers: o.Peers, keys: &keyring{o.Host, o.Cluster, o.Peers, o.Keys, o.Logger},
		files: NewFiles(filepath.Join(o.NginxDir, tlsDir)), root: o.NginxDir,
		listen: o.ListenTLS, challenges: o.Challenges, pages: o.Pages, log: o.Logger,
		served: map[string]served{}, problems: map[string]string{},
	}
	k.serving = customers.NewServer(filepath.Join(o.NginxDir, tlsDir, "domains"), o.Cluster, k.openDomain, o.Logger)
	k.manager = NewManager(Options{Store: replicated{k}, Challenge: o.Challenges.Addr().String(), Log: o.Logger})
	k.customers = NewManager(Options{Store: customerStore{replicated{k}}, Challenge: o.Challenges.Addr().String(), Log: o.Logger})
	return k
}

// Close releases the Certifier's resources.
func (k *Certifier) Close() error {
	k.manager.Close()
	k.customers.Close()
	if err := k.challenges.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
		return fmt.Errorf("ACME challenge address: %w", err)
	}
	return nil
}

// Run runs the Certifier until ctx is canceled.
func (k *Certifier) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return k.keys.watch(ctx) })
	g.Go(func() error { return k.serving.Run(ctx) })
	g.Go(func() error { return k.serve(ctx) })
	g.Go(func() error { return k.tidy(ctx) })
	g.Go(func() error { return k.leadership.WhileLeader(ctx, k.lead) })
	g.Go(func() error { return k.leadership.WhileLeader(ctx, k.leadDomains) })
	g.Go(func() error { return k.leadership.WhileLeader(ctx, k.leadRechecks) })
	return g.Wait()
}

// serve responds to the ACME challenges that nginx forwards.
func (k *Certifier) serve(ctx context.Context) error {
	challenges := customers.WithChecks(k.manager, func() string { c, _ := k.cluster.Current(); return c.ID })
	server := &http.Server{
		Handler: withPages(challenges, k.pages), ReadHeaderTimeout: 5 * time.Second, MaxHeaderBytes: 64 << 10,
		ReadTimeout: 10 * time.Second, WriteTimeout: 30 * time.Second,
		ErrorLog: slog.NewLogLogger(k.log.Handler(), slog.LevelDebug),
	}
	// nginx uses one connection per request, and an idle one would occupy a slot of the listener.
	server.SetKeepAlivesEnabled(false)
	end := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer end()
	err := server.Serve(k.challenges)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return fmt.Errorf("serve ACME challenges: %w", err)
}

// withPages routes ACME challenges to challenges and all other requests to
// pages.
func withPages(challenges, pages http.Handler) http.Handler {
	if pages == nil {
		return challenges
	}
	mux := http.NewServeMux()
	mux.Handle("/.well-known/acme-challenge/", challenges)
	mux.Handle("/", pages)
	return mux
}

// settingsOf returns the CA settings of a spec.
func settingsOf(t state.TLS) Settings {
	s := Settings{CA: t.CA, Email: t.Email, Roots: t.Roots, Profile: t.Profile, EABKeyID: t.EABKeyID, EABKeyFile: t.EABKeyFile}
	if d := t.DNS; d != nil {
		s.DNS = &DNS{Exec: d.Exec, Cloudflare: d.Cloudflare, Route53: d.Route53, Wait: d.Wait}
		if u := d.RFC2136; u != nil {
			s.DNS.Server = u.Server
			s.DNS.Zone = u.Zone
			s.DNS.KeyName = u.KeyName
			s.DNS.Algorithm = u.Algorithm
			s.DNS.KeyFile = u.KeyFile
		}
	}
	return s
}

var (
	errNoTLS     = errors.New("the compose file has no x-supervisor.tls")
	errNoStaging = errors.New("this CA has no known staging directory; set x-supervisor.tls.staging")
)

// Rehearse places trial orders for names from this host. It uses the staging
// CA, so it stores nothing and does not count against the daily order limit.
func (k *Certifier) Rehearse(ctx context.Context, names []string) (exchange.Rehearsal, error) {
	c, _ := k.cluster.Current()
	switch {
	case c.Spec.TLS == nil:
		return nil, errNoTLS
	case c.Spec.TLS.Staging == "":
		return nil, errNoStaging
	}
	s := settingsOf(*c.Spec.TLS)
	s.CA = c.Spec.TLS.Staging
	out := exchange.Rehearsal{}
	for _, name := range names {
		out[name] = ""
		if err := k.manager.Rehearse(ctx, s, name); err != nil {
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			out[name] = err.Error()
		}
	}
	return out, nil
}

// tidyInterval is the interval between scans for old files.
const tidyInterval = time.Hour

// tidy periodically removes certificates that no nginx configuration refers to.
func (k *Certifier) tidy(ctx context.Context) error {
	tick := time.NewTicker(tidyInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		if err := k.clean(); err != nil {
			k.log.WarnContext(ctx, "cannot remove old certificates, retrying", "err", err)
		}
	}
}

// clean removes unused certificates. It checks every nginx generation on disk,
// not only the live one, because nginx may be rolled back.
func (k *Certifier) clean() error {
	if err := k.forgetRemoved(); err != nil {
		return err
	}
	texts, err := readAll(filepath.Join(k.root, "gen-*", "*.conf"))
	if err != nil {
		return err
	}
	k.mu.Lock()
	var wanted []string
	for _, s := range k.served {
		wanted = append(wanted, s.pair.Chain)
	}
	k.mu.Unlock()
	return k.files.Clean(func(chain string) bool {
		return slices.Contains(wanted, chain) || named(texts, filepath.Base(chain))
	})
}
