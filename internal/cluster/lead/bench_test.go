package lead_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/lead"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/observe/health"
	"github.com/supervisord/supervisord/internal/observe/history"
	"github.com/supervisord/supervisord/internal/observe/telemetry"
)

// sizes returns the measured clusters. In the last, almost every nginx reaches
// every instance each second, which is the most that reports can hold.
func sizes() []size {
	return []size{{3, 10, 40, 20}, {30, 10, 400, 20}, {30, 200, 400, 20}, {100, 200, 4000, 20}, {100, 200, 4000, 200}}
}

// cpuTime returns the CPU time that this process has used, including garbage
// collection.
func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// leader is a fleet's leader, wired as in the daemon.
type leader struct {
	*lead.Leader
	collector *telemetry.Collector
	handler   http.Handler
}

func newLeader(f *fleet, o lead.Options) leader {
	l := leader{collector: telemetry.NewCollector(f.Now)}
	o.Host, o.Cluster, o.Log, o.Telemetry = hostName(0), f, f, l.collector
	o.Grace, o.Logger = plan.DefaultGrace, slog.New(slog.DiscardHandler)
	l.Leader = lead.New(o)
	endpoint := lead.Endpoint{Place: f, Leader: l.Leader, Reported: func(r exchange.Report) {
		l.collector.Report(r)
		l.Wake()
	}}
	l.handler = handlerOf(func(s *peer.Server) {
		s.ServeReports(endpoint.Report)
		s.ServeRounds(endpoint.Round)
	})
	return l
}

// start leads until the returned function is called.
func (l leader) start(tb testing.TB) (stop func()) {
	ctx, cancel := context.WithCancel(tb.Context())
	done := make(chan error)
	go func() { done <- l.Lead(ctx) }()
	return func() {
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			tb.Error(err)
		}
	}
}

// BenchmarkLeader measures the leader's CPU usage in a steady cluster, without
// TLS and Raft. One iteration is one second at true pace: the hosts' reports
// arrive 1 ms apart, every follower fetches the round as if it were scraped,
// and the leader plans, records its decisions and looks for problems.
func BenchmarkLeader(b *testing.B) {
	for _, s := range sizes() {
		b.Run(s.String(), func(b *testing.B) {
			f := newFleet(b, s)
			l := newLeader(f, lead.Options{Journal: history.NewTape(b.TempDir())})
			defer l.start(b)()
			l.warmUp(b, f)
			var cpu time.Duration
			var sent int
			for b.Loop() {
				f.pass(time.Second)
				calls := f.calls(b)
				before := cpuTime(b)
				sent += l.second(f, calls)
				cpu += cpuTime(b) - before
			}
			l.check(b, f)
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(100*cpu.Seconds()/float64(b.N), "%core")
			b.ReportMetric(float64(sent)/1e6/float64(b.N), "MB/s")
		})
	}
}

// warmUp fills the leader's frames and traffic windows.
func (l leader) warmUp(tb testing.TB, f *fleet) {
	wait.Until(tb, "the first round", wait.True(func() bool { return !l.LastRound().IsZero() }))
	l.collector.Recalled(hostName(0), f.memory(f.policy().Span(), 1))
	for range plan.TrafficWindow / time.Second {
		f.pass(time.Second)
		for _, r := range f.reports(f.Now()) {
			l.collector.Report(r)
		}
	}
	l.awaitRound(tb, 10*time.Millisecond)
	time.Sleep(time.Second)
	runtime.GC()
}

// awaitRound wakes the leader at an interval until it has completed another round.
func (l leader) awaitRound(tb testing.TB, every time.Duration) {
	since := time.Now()
	wait.Until(tb, "another round", wait.True(func() bool {
		if !l.LastRound().Before(since) {
			return true
		}
		l.Wake()
		return false
	}), wait.Every(every))
}

// calls returns each host's report and fetch of the current second.
func (f *fleet) calls(b *testing.B) (all [][2]request) {
	for _, r := range f.reports(f.Now()) {
		report, err := encoded(func(c *peer.Client) error { return c.Report(b.Context(), "leader", r) })
		fetch, err2 := encoded(func(c *peer.Client) error { _, err := c.Round(b.Context(), "leader"); return err })
		if err := errors.Join(err, err2); err != nil {
			b.Fatal(err)
		}
		all = append(all, [2]request{report, fetch})
	}
	return all
}

// second does the leader's work of one second and returns the bytes exchanged.
func (l leader) second(f *fleet, calls [][2]request) (sent int) {
	start := time.Now()
	for n, c := range calls {
		time.Sleep(time.Until(start.Add(time.Duration(n) * time.Millisecond)))
		sent += c[0].to(l.handler) + c[1].to(l.handler)
	}
	problems.Find(health.Symptoms{Host: hostName(0), Connected: true, Round: l.Round()}.View(f.cluster, f.Now()))
	time.Sleep(time.Until(start.Add(time.Second)))
	return sent
}

// check fails if the leader has not been doing the work that was measured.
func (l leader) check(b *testing.B, f *fleet) {
	v, _ := l.collector.View(f.cluster)
	frames, round := v.Frames("web000"), l.Round()
	newest := frames[len(frames)-1]
	if len(round.Samples) != f.instances || len(round.Decisions) != f.services || len(v.Traffic) != f.instances ||
		len(frames) < int(f.policy().Span()/time.Second) || newest.Blind || newest.Counted != f.instances/f.services || f.Now().Sub(newest.At) > time.Second {
		b.Fatalf("%d samples, %d decisions, traffic of %d instances, %d frames, the newest %+v", len(round.Samples), len(round.Decisions), len(v.Traffic), len(frames), newest)
	}
}
