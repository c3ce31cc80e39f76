package supervisor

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
	// Schedules name time zones, which a host may lack.
	"runtime/debug"
	_ "time/tzdata"

	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/server/listen"
	"github.com/supervisord/supervisord/raftstore/pki"
	"github.com/supervisord/supervisord/systemd"
)

// Options holds the daemon's paths, addresses and names. DefaultOptions returns
// the values for a systemd service on a plain host.
type Options struct {
	// Config is the compose file. StateDir holds the Raft log and snapshots,
	// and RunDir the Unix socket.
	Config   string
	StateDir string
	RunDir   string
	// SocketGroup is the name or ID of a group that may use the Unix socket. If it is
	// empty, only the daemon's user may.
	SocketGroup string
	// Overrides lists additional compose files that are applied over Config, in
	// order.
	Overrides []string
	// Host is this host's name in the cluster. Address is the IP address on
	// which its instances are published, which all load balancers must be able
	// to reach. They default to the values recorded by init or join, or else to
	// the hostname and loopback.
	Host    string
	Address string
	// PeerListen is the "IP:port" to listen on for other hosts. It defaults to
	// the advertised address and is unused before init or join.
	PeerListen string
	// Labels are matched by placement constraints.
	Labels map[string]string
	// HostGrace is how long another host may be unreachable before its
	// instances are replaced.
	HostGrace time.Duration
	// WAN selects Raft timeouts for geographically distant hosts.
	WAN bool
	// Listen is the API's TCP address, or "" for none. Token, unless it is
	// "", has the admin role over TCP.
	Listen string
	Token  string
	// RequireToken denies anonymous TCP callers the status and the metrics too.
	RequireToken bool
	// AllowHosts lists additional hostnames that the API accepts, such as the
	// name under which a proxy serves it.
	AllowHosts []string
	// TLSCert and TLSKey are the certificate files for the API's TCP address,
	// or empty for plain HTTP.
	TLSCert, TLSKey string
	// Docker is the Docker daemon's address. If it is "", DOCKER_HOST or the
	// default socket is used.
	Docker string
	// ProjectSubnets lists the IPv4 ranges from which the networks of side projects get their
	// subnets. If it is empty, Docker chooses.
	ProjectSubnets []string
	Nginx          NginxOptions
	// Idle is called when the daemon becomes idle or busy. It may be nil.
	Idle func(idle bool)
	// Version is the version that the daemon reports. Hosts compare their states only if it is equal.
	Version string
	Log     *slog.Logger
	// Getenv reads the environment, for the compose file's variables and
	// systemd's notification socket.
	Getenv func(string) string
	// Environ is the same environment as "NAME=value".
	Environ []string
}

// NginxOptions locates this host's nginx.
type NginxOptions struct {
	Binary string
	// Conf is the main configuration file. It must include Dir/current/*.conf.
	Conf string
	Dir  string
	// PIDFile is the master's PID file. ErrorLog is quoted in errors.
	PIDFile  string
	ErrorLog string
	// AccessLog is read to track the instances' responses to clients. Lines
	// that are not in the format of our main configuration are ignored.
	AccessLog string
	// Listen holds the public addresses if the compose file specifies none.
	Listen []string
	// ListenTLS holds the TLS addresses if the compose file specifies none.
	ListenTLS []string
	// Challenge is the loopback address to which nginx forwards ACME
	// challenges. Port 0 selects any port.
	Challenge string
	// Status is the loopback address of the local status server.
	Status string
	// AlwaysReload reloads nginx for each instance change, even if it has the
	// Lua module.
	AlwaysReload bool
}

// DefaultOptions returns the paths and addresses of an installed daemon.
func DefaultOptions() Options {
	return Options{
		Config:   systemd.DefaultConfig,
		StateDir: "/var/lib/supervisord",
		RunDir:   "/run/supervisord",
		Listen:   "127.0.0.1:9370",

		HostGrace: plan.DefaultGrace,
		// Both are outside Docker's default pools. The second serves hosts that have a route to 10.0.0.0/8.
		ProjectSubnets: []string{"10.213.0.0/16", "172.16.0.0/16"},
		Nginx: NginxOptions{
			Binary:    "/usr/sbin/nginx",
			Conf:      "/etc/nginx/nginx.conf",
			Dir:       "/etc/nginx/supervisord.d",
			PIDFile:   "/run/nginx.pid",
			ErrorLog:  "/var/log/nginx/error.log",
			AccessLog: "/var/log/nginx/access.log",
			Listen:    []string{"80"},
			Status:    "127.0.0.1:9371",
			ListenTLS: []string{"443"},
			Challenge: "127.0.0.1:9372",
		},
		Version: moduleVersion(),
		Log:     slog.Default(),
		Getenv:  os.Getenv,
		Environ: os.Environ(),
	}
}

// SocketName is the name of the Unix socket in RunDir.
const SocketName = "supervisord.sock"

// Socket returns the path of the API's Unix socket.
func (o Options) Socket() string { return filepath.Join(o.RunDir, SocketName) }

func (o Options) listeners(r *replica.Replica, member bool) listen.Options {
	l := listen.Options{
		Socket: o.Socket(), Address: o.Listen, TLSCert: o.TLSCert, TLSKey: o.TLSKey, Token: o.Token,
		Names: o.AllowHosts, Challenge: o.Nginx.Challenge, Now: r.Now, Log: o.Log,
		SocketGroup: o.SocketGroup, RequireToken: o.RequireToken,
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
	if _, err := docker.ParseSubnets(o.ProjectSubnets); err != nil {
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

// moduleVersion returns the version of this module in a program that embeds the daemon, or "".
func moduleVersion() string {
	if build, ok := debug.ReadBuildInfo(); ok {
		for _, m := range build.Deps {
			if m.Path == "github.com/supervisord/supervisord" {
				return m.Version
			}
		}
	}
	return ""
}
