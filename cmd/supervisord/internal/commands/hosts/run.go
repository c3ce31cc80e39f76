package hosts

import (
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/cluster/idle"
	"github.com/supervisord/supervisord/supervisor"
)

// runFlags are the flags of the daemon.
type runFlags struct {
	options   supervisor.Options
	tokenFile string
	logLevel  string
	logFormat string
}

func (f *runFlags) register(fs *pflag.FlagSet) {
	o := &f.options
	*o = supervisor.DefaultOptions()
	fs.StringVar(&o.Config, "config", o.Config, "the compose file")
	fs.StringSliceVar(&o.Overrides, "override", nil, "additional compose files on this host, merged in order")
	fs.StringVar(&o.StateDir, "state-dir", o.StateDir, "directory of the replicated state")
	fs.StringVar(&o.RunDir, "run-dir", o.RunDir, "directory of the API's unix socket")
	fs.StringVar(&o.SocketGroup, "socket-group", "", "group whose members may use the API's unix socket, which is equivalent to root")
	fs.StringVar(&o.Host, "host", "", "name of this host in the cluster (default: set by init or join, or the hostname)")
	fs.StringVar(&o.Address, "address", "", "IP address that instances are published on (default: set by init or join, or 127.0.0.1)")
	fs.StringVar(&o.PeerListen, "peer-listen", "", "IP:port to listen on for other hosts (default: set by init or join)")
	fs.StringToStringVar(&o.Labels, "label", nil, "labels of this host for placement constraints, such as zone=east")
	fs.DurationVar(&o.HostGrace, "host-grace", o.HostGrace, "how long another host may be unreachable before its instances are replaced")
	fs.StringSliceVar(&o.ProjectSubnets, "project-subnets", o.ProjectSubnets, "IPv4 ranges from which each network of a side project gets a /24")
	fs.BoolVar(&o.WAN, "wan", false, "use longer timeouts for high-latency links between hosts; set it on every host")
	fs.StringVar(&o.Listen, "listen", o.Listen, "TCP address of the API and web UI; empty to disable")
	fs.StringSliceVar(&o.AllowHosts, "allow-host", nil, "additional hostnames for the API and web UI, for example behind a proxy; implies --require-token")
	fs.StringVar(&f.tokenFile, "token-file", "", "file containing a token with the admin role; must be readable only by its owner")
	fs.BoolVar(&o.RequireToken, "require-token", false, "require a token for the status and metrics from callers on this host too")
	fs.StringVar(&o.TLSCert, "tls-cert", "", "certificate chain file for the API's TCP address, reloaded when it changes (default: issued by the cluster CA if --listen is not loopback)")
	fs.StringVar(&o.TLSKey, "tls-key", "", "private key file for --tls-cert")
	fs.StringVar(&o.Docker, "docker-host", "", "address of the container engine (default: DOCKER_HOST, or the default socket)")
	fs.BoolVar(&o.Nginx.AlwaysReload, "nginx-reload", false, "reload nginx whenever instances change, even if it has the Lua module")
	fs.StringVar(&f.logLevel, "log-level", "info", "debug, info, warn or error")
	fs.StringVar(&f.logFormat, "log-format", "text", "text or json")
	registerNginx(fs, o)
}

func registerNginx(fs *pflag.FlagSet, o *supervisor.Options) {
	n := &o.Nginx
	fs.StringVar(&n.Binary, "nginx", n.Binary, "nginx binary")
	fs.StringVar(&n.Conf, "nginx-conf", n.Conf, "nginx's main configuration, which must include the generated sites")
	fs.StringVar(&n.Dir, "nginx-dir", n.Dir, "directory of the generated sites")
	fs.StringVar(&n.PIDFile, "nginx-pid", n.PIDFile, "PID file of the nginx master process")
	fs.StringVar(&n.AccessLog, "nginx-access-log", n.AccessLog, "nginx access log, used to measure error rates and latency")
	fs.StringVar(&n.ErrorLog, "nginx-error-log", n.ErrorLog, "nginx's error log, quoted when a reload fails")
	fs.StringSliceVar(&n.Listen, "nginx-listen", n.Listen, "public addresses for HTTP, unless the compose file sets them")
	fs.StringSliceVar(&n.ListenTLS, "nginx-listen-tls", n.ListenTLS, "public addresses for HTTPS, unless the compose file sets them")
	fs.StringVar(&n.Challenge, "nginx-challenge", n.Challenge, "loopback address that serves ACME challenges and the public status page; port 0 picks a free port")
	fs.StringVar(&n.Status, "nginx-status", n.Status, "loopback address of nginx's status server")
}

// complete fills in the host-dependent options and reads the token.
func (f *runFlags) complete(e cli.Env) error {
	o := &f.options
	o.Version = e.ReadVersion().Version
	o.Environ = e.Environ
	o.Getenv = func(name string) string {
		value, _ := e.Lookup(name)
		return value
	}
	if f.tokenFile != "" {
		info, err := os.Stat(f.tokenFile)
		if err != nil {
			return fmt.Errorf("--token-file: %w", err)
		}
		if info.Mode().Perm()&0o077 != 0 {
			return fmt.Errorf("--token-file: %s is readable by other users (mode %04o): run chmod 600 on it", f.tokenFile, info.Mode().Perm())
		}
		token, err := text.ReadFile(f.tokenFile)
		if err != nil {
			return fmt.Errorf("--token-file: %w", err)
		}
		if o.Token = strings.TrimSpace(string(token)); len(o.Token) < 16 {
			return fmt.Errorf("--token-file: the token in %s is too short: it must have at least 16 characters", f.tokenFile)
		}
		if strings.ContainsAny(o.Token, "\r\n") {
			return fmt.Errorf("--token-file: %s has several lines: it must contain only the token, without comments", f.tokenFile)
		}
	}
	var level slog.Level
	if err := level.UnmarshalText([]byte(f.logLevel)); err != nil {
		return fmt.Errorf("--log-level: %q: expected debug, info, warn or error", f.logLevel)
	}
	opts := &slog.HandlerOptions{Level: level}
	switch f.logFormat {
	case "text":
		o.Log = slog.New(slog.NewTextHandler(e.Err, opts))
	case "json":
		o.Log = slog.New(slog.NewJSONHandler(e.Err, opts))
	default:
		return fmt.Errorf("--log-format: %q: expected text or json", f.logFormat)
	}
	o.Idle = idle.Process{FixedProcessors: o.Getenv("GOMAXPROCS") != ""}.Set
	return nil
}

// Run returns the run command.
func Run(e cli.Env) *cobra.Command {
	f := &runFlags{}
	c := &cobra.Command{
		Use:   "run",
		Short: "Run the daemon on this host",
		Long: `run starts the daemon, normally under systemd. On SIGTERM or SIGINT, the daemon
exits and leaves containers and nginx running. It resumes managing them the next
time it starts.`,
		Example: `  supervisord run
  supervisord run --listen 10.0.0.11:9370`,
		Args: cli.Want(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.complete(e); err != nil {
				return cli.Usage(err)
			}
			// Catch SIGHUP from a systemd reload, which would otherwise
			// terminate the daemon.
			hup := make(chan os.Signal, 1)
			signal.Notify(hup, syscall.SIGHUP)
			defer signal.Stop(hup)
			return supervisor.Run(cmd.Context(), f.options)
		},
	}
	cli.Settings(c.Flags(), f.register)
	cli.GroupFlags(c, "Cluster flags", "host", "address", "peer-listen", "label", "host-grace", "wan")
	cli.GroupFlags(c, "API and web UI flags",
		"listen", "allow-host", "require-token", "token-file", "tls-cert", "tls-key", "run-dir", "socket-group")
	cli.GroupFlags(c, "nginx flags", "nginx", "nginx-conf", "nginx-dir", "nginx-pid", "nginx-access-log", "nginx-error-log", "nginx-reload")
	cli.GroupFlags(c, "nginx address flags", "nginx-listen", "nginx-listen-tls", "nginx-challenge", "nginx-status")
	return c
}
