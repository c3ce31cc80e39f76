package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/supervisord/supervisord/raftstore/pki"
	"github.com/supervisord/supervisord/supervisor/engine"
	"github.com/supervisord/supervisord/supervisor/listen"
	"github.com/supervisord/supervisord/supervisor/membership"
	"github.com/supervisord/supervisord/supervisor/replica"
)

// Options mirrors the released supervisor.Options, which documents the fields.
type Options struct {
	Config          string
	StateDir        string
	RunDir          string
	SocketGroup     string
	Overrides       []string
	Host            string
	Address         string
	PeerListen      string
	Labels          map[string]string
	HostGrace       time.Duration
	WAN             bool
	Listen          string
	Token           string
	RequireToken    bool
	AllowHosts      []string
	CombinedMetrics bool
	TLSCert, TLSKey string
	Docker          string
	ProjectSubnets  []string
	Nginx           NginxOptions
	Idle            func(idle bool)
	Version         string
	Log             *slog.Logger
	Getenv          func(string) string
	Environ         []string
}

// NginxOptions mirrors supervisor.NginxOptions.
type NginxOptions struct {
	Binary       string
	Conf         string
	Dir          string
	PIDFile      string
	ErrorLog     string
	AccessLog    string
	Listen       []string
	ListenTLS    []string
	Challenge    string
	Status       string
	AlwaysReload bool
}

// SocketName is the name of the Unix socket in RunDir.
const SocketName = "supervisord.sock"

// Socket returns the path of the API's Unix socket.
func (o Options) Socket() string { return filepath.Join(o.RunDir, SocketName) }

func (o Options) listeners(r *replica.Replica, member bool) listen.Options {
	l := listen.Options{
		Socket: o.Socket(), Address: o.Listen, TLSCert: o.TLSCert, TLSKey: o.TLSKey, Token: o.Token,
		Names: o.AllowHosts, Challenge: o.Nginx.Challenge, Now: r.Now, Log: o.Log,
		CombinedMetrics: o.CombinedMetrics, SocketGroup: o.SocketGroup, RequireToken: o.RequireToken,
	}
	if o.Listen != "" && !strings.HasPrefix(o.Listen, "localhost:") && loopback(o.Listen) != nil {
		l.Own = &listen.Own{Dir: o.StateDir, Host: o.Host, Now: r.Now, Authority: authorityOf(r), Member: member}
		l.Own.Changed = func() <-chan struct{} {
			_, changed := r.Current()
			return changed
		}
	}
	return l
}

// authorityOf returns a function that returns the cluster's CA.
func authorityOf(r *replica.Replica) func() pki.Authority {
	return func() pki.Authority {
		c, _ := r.Current()
		return pki.Authority{Cert: []byte(c.Authority.Cert), Key: []byte(c.Authority.Key)}
	}
}

// complete fills in the values recorded by init or join, and the host's
// defaults.
func (o *Options) complete(m *membership.Record) error {
	if m != nil {
		if o.Host != "" && o.Host != m.Host {
			return fmt.Errorf("host: %q: this host has joined its cluster as %q, and a host's name cannot change", o.Host, m.Host)
		}
		o.Host = m.Host
		o.Address = cmp.Or(o.Address, m.Address)
		o.PeerListen = cmp.Or(o.PeerListen, m.Advertise)
	}
	if o.Host == "" {
		name, err := os.Hostname()
		if err != nil {
			return fmt.Errorf("get the hostname (or pass --host): %w", err)
		}
		o.Host = name
	}
	o.Address = cmp.Or(o.Address, "127.0.0.1")
	return nil
}

// Validate returns all problems with the options.
func (o Options) Validate() error {
	var errs []error
	for _, p := range []struct{ name, value string }{
		{"config", o.Config}, {"state-dir", o.StateDir}, {"run-dir", o.RunDir},
		{"nginx-conf", o.Nginx.Conf}, {"nginx-dir", o.Nginx.Dir}, {"nginx-pid", o.Nginx.PIDFile},
		{"nginx-access-log", o.Nginx.AccessLog},
	} {
		if !filepath.IsAbs(p.value) {
			errs = append(errs, fmt.Errorf("%s: %q: expected an absolute path", p.name, p.value))
		}
	}
	if o.Host == "" || strings.ContainsAny(o.Host, " /\n") {
		errs = append(errs, fmt.Errorf("host: %q: must not contain spaces or slashes", o.Host))
	}
	ip := net.ParseIP(o.Address)
	switch {
	case ip == nil:
		errs = append(errs, fmt.Errorf("address: %q: expected an IP address of this host", o.Address))
	case ip.IsUnspecified():
		errs = append(errs, fmt.Errorf("address: %q: expected a single address of this host; publishing on all addresses would let clients bypass the firewall", o.Address))
	}
	if err := loopback(o.Nginx.Status); err != nil {
		errs = append(errs, fmt.Errorf("nginx-status: %q: %w", o.Nginx.Status, err))
	}
	if err := loopback(o.Nginx.Challenge); err != nil {
		errs = append(errs, fmt.Errorf("nginx-challenge: %q: %w", o.Nginx.Challenge, err))
	}
	if o.Listen != "" {
		if _, _, err := net.SplitHostPort(o.Listen); err != nil {
			errs = append(errs, fmt.Errorf("listen: %q: expected address:port: %w", o.Listen, err))
		}
	}
	if (o.TLSCert == "") != (o.TLSKey == "") {
		errs = append(errs, errors.New("tls-cert and tls-key must be set together"))
	}
	if o.PeerListen != "" {
		if _, _, err := net.SplitHostPort(o.PeerListen); err != nil {
			errs = append(errs, fmt.Errorf("peer-listen: %q: expected IP:port: %w", o.PeerListen, err))
		}
	}
	if _, err := engine.ParseSubnets(o.ProjectSubnets); err != nil {
		errs = append(errs, fmt.Errorf("project-subnets: %w", err))
	}
	if o.HostGrace < time.Second {
		errs = append(errs, fmt.Errorf("host-grace: %s: must be at least 1s", o.HostGrace))
	}
	if o.Log == nil || o.Getenv == nil {
		errs = append(errs, errors.New("log and getenv are required"))
	}
	return errors.Join(errs...)
}

func loopback(address string) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("expected a loopback address:port: %w", err)
	}
	if ip := net.ParseIP(host); ip == nil || !ip.IsLoopback() {
		return errors.New("expected a loopback address, such as 127.0.0.1:9371")
	}
	return nil
}
