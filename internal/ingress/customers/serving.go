package customers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// This file makes this host's nginx serve the domains of customers without a reload.
//
// The state determines the files, and the files determine what nginx serves. Each step compares
// before it writes, so it can be interrupted and repeated. lbconfig/templates/domains.lua is nginx's side.

const (
	// checkInterval is the interval at which nginx is compared with the files.
	checkInterval = 5 * time.Second
	retryDelay    = 500 * time.Millisecond
	// grace is how long a failure lasts before it is a problem. nginx may be about to reload.
	grace = 10 * time.Second
)

// Server maintains the domains of one host.
type Server struct {
	cluster follow.Lagging
	log     *slog.Logger
	store   store

	// The files were written for this version of the list and these hostnames of sites.
	// generation is the state.Cluster.Generation of hosts.
	version, generation uint64
	hosts               []string
	// unwritten is the error of the last update of the files.
	unwritten error
	updated   time.Time

	mu sync.Mutex
	// status is the address of nginx's status server, or "" if no site has domains.
	status, secret string
	// unconfigured is the error of the last call of Configure.
	unconfigured, failure error
	failingSince          time.Time
}

// NewServer returns a Server for the files in dir. open checks a certificate and returns its PEM key.
func NewServer(dir string, c follow.Lagging, open func(state.Domain) ([]byte, error), log *slog.Logger) *Server {
	return &Server{cluster: c, log: log, store: store{dir: dir, open: open}}
}

// Configure enables the domains in a configuration if a site of the main project has them.
func (s *Server) Configure(cfg lbconfig.Config) lbconfig.Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status = ""
	s.unconfigured = nil
	if !slices.ContainsFunc(cfg.Sites, func(s lbconfig.Site) bool { return s.Project == "" && s.Ingress.Domains != nil }) {
		return cfg
	}
	// nginx reads the secret when it loads the configuration.
	if s.secret, s.unconfigured = ensureSecret(s.store.dir, s.secret); s.secret != "" {
		s.status, cfg.Domains = cfg.Status, s.store.dir
	}
	return cfg
}

// Problem returns the reason why this host does not serve every domain, or "".
func (s *Server) Problem() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.unconfigured != nil:
		return s.unconfigured.Error()
	case s.failure != nil && time.Since(s.failingSince) >= grace:
		return s.failure.Error()
	}
	return ""
}

// Offline returns the reason why this host's nginx serves no domain although some have certificates, or "".
func (s *Server) Offline() string {
	s.mu.Lock()
	disabled := errors.Is(s.failure, errNoModule) || (s.unconfigured != nil && s.status == "")
	s.mu.Unlock()
	if c, _ := s.cluster.Current(); !disabled || c.ServedDomains() == 0 {
		return ""
	}
	return s.Problem()
}

// Run follows the state until ctx is canceled.
func (s *Server) Run(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for due := false; ; {
		c, changed := s.cluster.Current()
		if s.outdated(c) || due {
			timer.Reset(s.step(ctx, c))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
			due = false
		case <-timer.C:
			due = true
		}
	}
}

// outdated reports whether the state has just made the files outdated.
func (s *Server) outdated(c state.Cluster) bool {
	hosts := s.hosts
	if s.generation != c.Generation() {
		s.generation = c.Generation()
		hosts = hostsOf(c)
	}
	if s.version == c.DomainList.Version && (c.Domains.Len() == 0 || slices.Equal(hosts, s.hosts)) {
		s.hosts = hosts
		return false
	}
	s.version = c.DomainList.Version
	s.hosts = hosts
	s.store.current = false
	return true
}

// hostsOf returns the sorted hostnames of all sites. nginx prefers them to a customer's name
// only on the ports on which their sites listen.
func hostsOf(c state.Cluster) (hosts []string) {
	for _, service := range c.Services() {
		if service.Ingress != nil {
			hosts = append(hosts, service.Ingress.Hosts...)
		}
	}
	if p := c.Spec.StatusPage; p != nil {
		hosts = append(hosts, p.Host)
	}
	slices.Sort(hosts)
	return slices.DeleteFunc(hosts, func(h string) bool { return h == lbconfig.AnyHost })
}

// step updates the files and nginx, and returns the delay before the next step.
func (s *Server) step(ctx context.Context, c state.Cluster) time.Duration {
	// The host may have caught up since c was read.
	latest, connected := follow.State(s.cluster)
	connected = connected && latest.DomainList.Version == c.DomainList.Version

	err := s.store.load()
	retry := s.unwritten != nil && time.Since(s.updated) >= checkInterval
	if err == nil && connected && (!s.store.current || retry) {
		s.unwritten = s.store.update(ctx, c, s.hosts)
		s.updated = time.Now()
	}
	s.mu.Lock()
	status := s.status
	secret := s.secret
	s.mu.Unlock()
	if err == nil && status != "" {
		if err = s.store.push(ctx, status, secret); err != nil {
			err = fmt.Errorf("nginx does not serve the customers' domains: %w", err)
		}
	}
	s.record(ctx, errors.Join(err, s.unwritten))
	if err != nil || (!s.store.current && s.version != 0) {
		return retryDelay
	}
	return checkInterval
}

func (s *Server) record(ctx context.Context, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && s.failure == nil && ctx.Err() == nil {
		s.failingSince = time.Now()
		s.log.WarnContext(ctx, "cannot update the domains of customers, retrying", "err", err)
	}
	s.failure = err
}
