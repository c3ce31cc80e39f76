package health

import (
	"context"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/observe/probe"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// interval is the time between reports. It is short so that problems are
	// detected quickly.
	interval = 3 * time.Second
	// keptEvery is the interval between retained reports while nothing changes.
	// maxReports is the number retained, which covers at least an hour.
	keptEvery  = 10 * time.Second
	maxReports = int(time.Hour / keptEvery)
	// retryInterval is the interval while something is unhealthy.
	retryInterval = 2 * time.Second
)

// Options configures what a Reporter checks.
type Options struct {
	// Host is this host's name.
	Host string
	// HasImage reports whether Docker has an image. If it is nil, images are
	// not checked.
	HasImage func(ctx context.Context, image string) (bool, error)
	// MissingJobImages maps each image that a scheduled job lacks to a description. It may be nil.
	MissingJobImages func() map[string]string
	Cluster          follow.Timed
	// Address returns the published address and the container IP of an instance
	// on this host. It returns false if the instance has no container.
	Address func(instance string) (address, ip string, ok bool)
	Machine func(context.Context) (exchange.Machine, error)
	Engine  func(context.Context) error
	Probe   func(context.Context, probe.Check) error
	Raft    func() exchange.Raft
	// Certificates returns the status of the certificates for the compose
	// file's host names. It returns false if there are none.
	Certificates func() (status, detail string, ok bool)
	// DomainsOffline returns the reason why nginx serves none of the customers' domains, or "". It may be nil.
	DomainsOffline func() string
	// Nginx is the address of nginx's local status server.
	Nginx string
	// Routing describes how instance changes reach nginx.
	Routing func() string
	// Uncounted returns the reason client requests are not counted, or "" if
	// they are.
	Uncounted func() string
	// LimitReached returns the limit that recently made nginx refuse requests,
	// or "" if there is none.
	LimitReached func(now time.Time) (string, error)
	// UntrustedProxy returns the address of a proxy that sends most requests and is not
	// trusted, or "". It may be nil.
	UntrustedProxy func(now time.Time) (string, error)
	// Unfiltered returns the reason why the published ports accept clients other than members. It may be nil.
	Unfiltered func() error
	// Netfilter is the directory /proc/sys/net/netfilter. It may be nil.
	Netfilter fs.FS
	// EarlyHints returns the services whose status 103 nginx cannot pass on. It may be nil.
	EarlyHints func(now time.Time) ([]string, error)
	// LimitsExceeded maps services to the key of a limit that their requests have recently exceeded. It may be nil.
	LimitsExceeded func(now time.Time) (map[string]string, error)
	// DropsLargePackets tests the network path to another daemon. It is nil if
	// there are no other hosts.
	DropsLargePackets func(ctx context.Context, address string) bool
	// WhyUnfit returns why this host cannot serve what the other hosts can, or "". It may be nil.
	WhyUnfit func() string
	// RecoveryFailures maps each service that this host could not recover to the
	// reason. It may be nil.
	RecoveryFailures func() map[string]string
	// Removed reports whether this host was removed from the cluster while it was
	// unreachable. It may be nil.
	Removed func() bool
}

// Reporter periodically checks everything that this host depends on.
type Reporter struct {
	Options
	images    images
	elections elections
	paths     paths

	mu      sync.Mutex
	reports []exchange.HealthReport
	last    exchange.Machine
}

// NewReporter returns a Reporter. Call Run to start it.
func NewReporter(o Options) *Reporter { return &Reporter{Options: o} }

// Run produces reports until ctx is canceled.
func (p *Reporter) Run(ctx context.Context) error {
	var testing sync.WaitGroup
	defer testing.Wait()
	if p.DropsLargePackets != nil {
		testing.Go(func() { p.paths.run(ctx, p.Options) })
	}
	// Check more often while something is unhealthy, so that recovery shows
	// quickly. The same applies at startup, when little is running yet.
	t := time.NewTimer(retryInterval)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.C:
		}
		r := p.runChecks(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		p.mu.Lock()
		p.reports = keep(p.reports, r)
		p.mu.Unlock()
		if t.Reset(ctxtime.UntilTick(time.Now(), interval)); r.Overall != exchange.Healthy {
			t.Reset(retryInterval)
		}
	}
}

// keep appends a report to the retained reports. While nothing changes, it
// replaces the last report, so that the first and the newest report of each
// state are retained.
func keep(all []exchange.HealthReport, r exchange.HealthReport) []exchange.HealthReport {
	if n := len(all); n > 1 && same(all[n-1], r) && same(all[n-2], r) && all[n-1].At.Sub(all[n-2].At) < keptEvery {
		all = all[:n-1]
	}
	all = append(all, r)
	if over := len(all) - maxReports; over > 0 {
		all = slices.Delete(all, 0, over)
	}
	return all
}

// same reports whether two reports have the same components with the same
// statuses.
func same(a, b exchange.HealthReport) bool {
	return slices.EqualFunc(a.Components, b.Components, func(a, b exchange.Component) bool {
		return a.Name == b.Name && a.Status == b.Status
	})
}

// Reports returns the recent reports, oldest first.
func (p *Reporter) Reports() []exchange.HealthReport {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.reports)
}

// MachineUse returns the host's latest resource usage.
func (p *Reporter) MachineUse() exchange.Machine {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last
}

// runChecks produces one report. The checks run concurrently, because each may take
// its full timeout.
func (p *Reporter) runChecks(ctx context.Context) exchange.HealthReport {
	checks := append([]check{
		{"system", p.system},
		{"engine", func(ctx context.Context) (string, string) { return answer(p.Engine(ctx), "responds") }},
		{"nginx", p.nginx},
		{"raft", p.quorum},
	}, p.databases()...)
	checks = append(checks, p.nginxLimits()...)
	checks = append(checks, p.fitness()...)
	checks = append(checks, p.untrustedProxy()...)
	checks = append(checks, p.earlyHints()...)
	checks = append(checks, p.limitsExceeded()...)
	checks = append(checks, p.domains()...)
	checks = append(checks, p.portFilter()...)
	checks = append(checks, p.connectionTable()...)
	if status, detail, ok := p.Certificates(); ok {
		checks = append(checks, check{"certificates", func(context.Context) (string, string) { return status, detail }})
	}
	c, _ := p.Cluster.Current()
	p.images.look(ctx, c, p.Host, p.HasImage)
	checks = append(checks, p.images.checks(p.MissingJobImages)...)
	checks = append(checks, p.paths.checks(c)...)
	checks = append(checks, p.recoveryChecks()...)
	r := exchange.HealthReport{At: p.Cluster.Now(), Components: make([]exchange.Component, len(checks))}
	var wg sync.WaitGroup
	for n, c := range checks {
		wg.Go(func() {
			start := time.Now()
			ctx, cancel := context.WithTimeout(ctx, DefaultTimeout)
			defer cancel()
			status, detail := c.run(ctx)
			r.Components[n] = exchange.Component{Name: c.name, Status: status, Detail: detail,
				Milliseconds: float64(time.Since(start).Microseconds()) / 1000}
		})
	}
	wg.Wait()
	r.Overall = overall(c, r.Components)
	return r
}

// check is the check of one component. Its run function returns the status and
// a human-readable detail.
type check struct {
	name string
	run  func(context.Context) (status, detail string)
}

func answer(err error, well string) (status, detail string) {
	if err != nil {
		return exchange.Unhealthy, err.Error()
	}
	return exchange.Healthy, well
}

func (p *Reporter) system(ctx context.Context) (status, detail string) {
	m, err := p.Machine(ctx)
	if err != nil {
		return exchange.Degraded, err.Error()
	}
	p.mu.Lock()
	p.last = m
	p.mu.Unlock()
	// Package problems decides whether usage is too high, which takes more than
	// one sample.
	use := m.Use()
	return exchange.Healthy, fmt.Sprintf("cpu %.0f%%, memory %.0f%%, disk %.0f%%, load %.2f", 100*use.CPU, 100*use.Memory, 100*use.Disk, m.Load1)
}

func (p *Reporter) nginx(ctx context.Context) (status, detail string) {
	err := p.Probe(ctx, probe.Check{Kind: probe.HTTP, Address: p.Nginx, Path: "/health", Timeout: DefaultTimeout})
	if err != nil {
		return exchange.Unhealthy, err.Error()
	}
	c, _ := p.Cluster.Current()
	for h := range c.Hosts.Values() {
		if len(h.RejectedSites) > 0 {
			return exchange.Degraded, fmt.Sprintf("responding; rejected sites: %d, their previous configuration stays active; %s", len(h.RejectedSites), p.Routing())
		}
	}
	if why := p.Uncounted(); why != "" {
		return exchange.Degraded, why
	}
	return exchange.Healthy, "responds; " + p.Routing()
}

// nginxLimits is a separate check, because an nginx at its limit may or may not
// respond to a probe. It never makes the host unhealthy, because an upstream
// load balancer would then overload the other hosts.
func (p *Reporter) nginxLimits() []check {
	switch limit, err := p.LimitReached(time.Now()); {
	case err != nil:
		return []check{{"nginx_log", func(context.Context) (string, string) {
			return exchange.Healthy, "limits are not checked: " + err.Error()
		}}}
	case limit != "":
		return []check{{"nginx_full", func(context.Context) (string, string) { return exchange.Degraded, limit }}}
	}
	return nil
}

func (p *Reporter) quorum(context.Context) (status, detail string) {
	r := p.Raft()
	if r.Leader == "" {
		return exchange.Unhealthy, "no leader is known"
	}
	if n := p.elections.note(time.Now(), r.Term); n >= tooManyElections && r.IsLeader {
		return exchange.Degraded, fmt.Sprintf("the hosts have elected a leader %d times in %.0f minutes: they are overloaded, or the network between them is "+
			"slow; run all of them with --wan to tolerate this", n, electionWindow.Minutes())
	}
	return exchange.Healthy, fmt.Sprintf("%s is the leader in term %d", r.Leader, r.Term)
}

// databases returns the checks for this host's database services and for
// external databases.
func (p *Reporter) databases() []check {
	c, _ := p.Cluster.Current()
	var checks []check
	for _, d := range c.Spec.Databases {
		checks = append(checks, check{"database:" + d.Name, func(ctx context.Context) (string, string) {
			return answer(p.Probe(ctx, probe.Check{Kind: probe.Kind(d.Engine), Address: d.Address, Timeout: DefaultTimeout}), "accepts connections")
		}})
	}
	for i := range c.Instances.Values() {
		s, _ := c.ServiceOf(i)
		if s.Database == nil || i.Host != p.Host || !i.Active() {
			continue
		}
		checks = append(checks, check{"database:" + i.Name, func(ctx context.Context) (string, string) {
			return p.database(ctx, s, i)
		}})
	}
	return checks
}

func (p *Reporter) database(ctx context.Context, s state.Service, i state.Instance) (status, detail string) {
	if address, ip, ok := p.Address(i.ID); ok {
		if at, ok := CheckOf(s, address, ip); ok {
			return answer(p.Probe(ctx, at), "accepts connections")
		}
	}
	return exchange.Unhealthy, fmt.Sprintf("%s is %s and has no address yet", i.Name, i.Phase)
}
