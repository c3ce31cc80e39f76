// Package balance controls this host's nginx, which is either the host's nginx
// service or the container currently named in the compose file.
//
// It does not choose nginx's configuration; the agent derives that from the
// state.
package balance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// Options locates this host's nginx.
type Options struct {
	// Binary and PIDFile belong to the host's nginx service. ErrorLog is quoted
	// in errors, and requests are counted from AccessLog.
	Binary, PIDFile, ErrorLog, AccessLog string
	// Conf is the main configuration, which includes Dir/current/*.conf.
	Conf, Dir string
	// Status is the loopback address of the local status server.
	Status string
	// BootMark is as in lbconfig.Config. It does not apply to an nginx in a container, which cannot see it.
	BootMark string
	// AlwaysReload reloads nginx on every instance change, even if its Lua
	// module makes that unnecessary.
	AlwaysReload bool
	Cluster      follow.Cluster
	// Container returns the nginx in the named container.
	Container func(name string) nginx.Container
	// Complete adds the settings that an older revision has only in its compose file. It may be nil.
	Complete func(sites []lbconfig.Site, source string) []lbconfig.Site
	// Routes may be nil, in which case nginx uses only published addresses.
	Routes Routes
	Log    *slog.Logger
}

// Routes provides the direct routes to this host's instances.
type Routes interface {
	All(ctx context.Context, c state.Cluster) []lbconfig.DirectRoute
	// PublishedAt translates an address that nginx logged to the instance's published address.
	PublishedAt(address string, at time.Time) string
}

// Nginx is this host's nginx. It is safe for concurrent use.
type Nginx struct {
	Options

	mu        sync.Mutex
	container string
	applier   *nginx.Applier
}

// New returns an Nginx. It does not contact nginx.
func New(o Options) *Nginx { return &Nginx{Options: o} }

// Apply implements agent.LoadBalancer.
func (b *Nginx) Apply(ctx context.Context, cfg lbconfig.Config) (lbconfig.Outcome, error) {
	c, _ := b.Cluster.Current()
	if b.Complete != nil {
		cfg.Sites = b.Complete(cfg.Sites, c.Spec.Source)
	}
	if b.Routes != nil {
		cfg.Direct = b.Routes.All(ctx, c)
	}
	if c.Spec.Nginx.Container == "" {
		cfg.BootMark = b.BootMark
	}
	return b.currentApplier().Apply(ctx, cfg)
}

// Admit implements agent.Options.Admit.
func (b *Nginx) Admit() error {
	if b.BootMark == "" {
		return nil
	}
	return nginx.Admit(b.BootMark)
}

// Withdraw undoes Admit, so that /health fails.
func (b *Nginx) Withdraw() error {
	if b.BootMark == "" {
		return nil
	}
	return nginx.Withdraw(b.BootMark)
}

// OutdatedWorkers counts the old workers that may still send a request to the container
// with the given process, although it has left the configuration. A worker does so when a
// slow upload completes. With the Lua module, old workers use the current instances.
func (b *Nginx) OutdatedWorkers(pid int) int {
	if !b.currentApplier().Mode().Reloads {
		return 0
	}
	n, err := nginx.Host{PIDFile: b.PIDFile}.OldWorkersSince(pid)
	if err != nil {
		// nginx is stopped or runs in a container, or the instance has exited.
		b.Log.Debug("cannot count nginx's old workers", "err", err)
	}
	return n
}

func (b *Nginx) currentApplier() *nginx.Applier {
	c, _ := b.Cluster.Current()
	b.mu.Lock()
	defer b.mu.Unlock()
	if name := c.Spec.Nginx.Container; b.applier == nil || name != b.container {
		b.container, b.applier = name, b.open(name)
	}
	return b.applier
}

func (b *Nginx) open(container string) *nginx.Applier {
	var process nginx.Process = nginx.Host{Binary: b.Binary, PIDFile: b.PIDFile, Status: b.Status, Log: b.Log}
	o := nginx.Options{Root: b.Dir, Conf: b.Conf, IPv6: hasIPv6(net.Listen), Lua: !b.AlwaysReload}
	if container != "" {
		// The logs and the cache are inside the container.
		process = nginx.Contained{Container: b.Options.Container(container), Status: b.Status}
	} else {
		o.ErrorLog = b.ErrorLog
		o.AccessLog = b.AccessLog
		o.CacheDir = cacheDir
	}
	return nginx.NewApplier(o, process, b.Log)
}

// cacheDir holds cached responses unless nginx's main configuration sets a
// location. The daemon's systemd unit creates the parent directory.
const cacheDir = "/var/cache/nginx/supervisord"

// Uncounted returns the reason client requests are not counted, or "" if they
// are.
func (b *Nginx) Uncounted() string { return b.currentApplier().Mode().Uncounted }

// LacksGRPC returns the reason why nginx cannot serve gRPC, or "" if it can or its version is unknown.
func (b *Nginx) LacksGRPC(ctx context.Context) string {
	why, err := nginx.Host{Binary: b.Binary, Status: b.Status}.LacksGRPC(ctx)
	if err != nil {
		b.Log.WarnContext(ctx, "cannot check that nginx supports gRPC", "err", err)
	}
	return why
}

// Routing describes how instance changes reach nginx and why, and how many old
// workers remain from reloads.
func (b *Nginx) Routing() string {
	mode := b.currentApplier().Mode()
	text := "instances change without a reload"
	if mode.Reloads {
		text = "reloads when instances change: " + mode.Why
	}
	old, err := nginx.Host{PIDFile: b.PIDFile}.OldWorkers()
	if err == nil && old > 0 {
		text += fmt.Sprintf("; old workers still finishing requests: %d", old)
	}
	return text
}

// hasIPv6 reports whether this host can listen on IPv6 addresses. A shortage of files, memory or
// ports is no evidence against IPv6, and the applier handles an nginx that fails with it.
func hasIPv6(listen func(network, address string) (net.Listener, error)) bool {
	l, err := listen("tcp6", "[::]:0")
	if err != nil {
		shortages := []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.ENOBUFS, syscall.EADDRINUSE}
		return slices.ContainsFunc(shortages, func(shortage error) bool { return errors.Is(err, shortage) })
	}
	return l.Close() == nil
}
