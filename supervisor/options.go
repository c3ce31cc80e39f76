package supervisor

import (
	"log/slog"
	"os"
	"time"

	"github.com/supervisord/supervisord/supervisor/internal/daemon"
	"github.com/supervisord/supervisord/supervisor/plan"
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
	// CombinedMetrics also serves the cluster's metrics on /metrics.
	CombinedMetrics bool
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
	// Version is the version that the daemon reports.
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
		Log:     slog.Default(),
		Getenv:  os.Getenv,
		Environ: os.Environ(),
	}
}

// SocketName is the name of the Unix socket in RunDir, "supervisord.sock".
const SocketName = daemon.SocketName

// Socket returns the path of the API's Unix socket.
func (o Options) Socket() string { return o.internal().Socket() }

// Validate returns all problems with the options.
func (o Options) Validate() error { return o.internal().Validate() }

func (o Options) internal() daemon.Options {
	return daemon.Options{
		Config:          o.Config,
		StateDir:        o.StateDir,
		RunDir:          o.RunDir,
		SocketGroup:     o.SocketGroup,
		Overrides:       o.Overrides,
		Host:            o.Host,
		Address:         o.Address,
		PeerListen:      o.PeerListen,
		Labels:          o.Labels,
		HostGrace:       o.HostGrace,
		WAN:             o.WAN,
		Listen:          o.Listen,
		Token:           o.Token,
		RequireToken:    o.RequireToken,
		AllowHosts:      o.AllowHosts,
		CombinedMetrics: o.CombinedMetrics,
		TLSCert:         o.TLSCert,
		TLSKey:          o.TLSKey,
		Docker:          o.Docker,
		ProjectSubnets:  o.ProjectSubnets,
		Nginx:           daemon.NginxOptions(o.Nginx),
		Idle:            o.Idle,
		Version:         o.Version,
		Log:             o.Log,
		Getenv:          o.Getenv,
		Environ:         o.Environ,
	}
}
