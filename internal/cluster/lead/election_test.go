package lead_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/lead"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/observe/telemetry"
)

// follower is a fleet as seen from a host that is not the leader.
type follower struct{ *fleet }

func (follower) Leading() bool         { return false }
func (f *fleet) LeaderAddress() string { return hostName(1) }

// serveRecall responds for any host of a fleet.
func (f *fleet) serveRecall(s *peer.Server) {
	peer.Recall.Serve(s, func(_ context.Context, q peer.RecallQuery) (exchange.Memory, error) {
		return f.memory(q.Span, f.hosts), nil
	})
}

// peers returns a client whose recalls all get the same response, which is
// encoded only once. The previous leader never responds.
func (f *fleet) peers() *peer.Client {
	var once sync.Once
	var header http.Header
	var body []byte
	var err error
	return clientOf(func(r *http.Request) (*http.Response, error) {
		if r.URL.Host == f.LeaderAddress() {
			<-r.Context().Done()
			return nil, r.Context().Err()
		}
		once.Do(func() {
			response := respond(handlerOf(f.serveRecall), r)
			header = response.Header
			body, err = io.ReadAll(response.Body)
		})
		return &http.Response{StatusCode: http.StatusOK, Header: header, Body: io.NopCloser(bytes.NewReader(body))}, err
	})
}

// successor returns a host that is about to be elected. If the previous leader's
// collector is not nil, the host has copied its frames 5 s ago.
func successor(tb testing.TB, f *fleet, previous *telemetry.Collector) leader {
	var standby *telemetry.Standby
	l := newLeader(f, lead.Options{Peers: f.peers(), Inherit: func() time.Duration { return standby.HandOver() }})
	frames := telemetry.NewStandby(telemetry.StandbyOptions{Cluster: f, Collector: previous})
	source := handlerOf(func(s *peer.Server) {
		peer.Frames.Serve(s, func(ctx context.Context, q peer.FramesQuery) (exchange.Memory, error) {
			return frames.After(ctx, q.Newest)
		})
	})
	standby = telemetry.NewStandby(telemetry.StandbyOptions{
		Cluster: follower{f}, Collector: l.collector, Electable: func() bool { return previous != nil }, Log: slog.New(slog.DiscardHandler),
		Fetch: clientOf(func(r *http.Request) (*http.Response, error) { return respond(source, r), nil }).Frames,
	})
	if err := standby.Update(tb.Context()); err != nil {
		tb.Fatal(err)
	}
	f.pass(5 * time.Second)
	return l
}

// experienced returns the collector of a leader that has a full history.
func experienced(f *fleet) *telemetry.Collector {
	k := telemetry.NewCollector(f.Now)
	k.Recalled(hostName(0), f.memory(f.policy().Span(), 1))
	return k
}

// history returns the frames of a service that the leader plans with, from
// before its leadership term.
func (l leader) history(f *fleet, service string) []autoscale.Frame {
	v, _ := l.collector.View(f.cluster)
	return slices.DeleteFunc(slices.Clone(v.Frames(service)), func(frame autoscale.Frame) bool { return frame.Counted == 0 })
}

func TestNewLeaderContinuesItsPredecessorsFrames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The copy takes several responses.
		f := newFleet(t, size{3, 30, 90, 20})
		previous, memory := telemetry.NewCollector(f.Now), f.memory(f.policy().Span(), 1)
		previous.Recalled(hostName(0), memory)
		want := memory.Frames["web029"]
		l := successor(t, f, previous)
		defer l.start(t)()
		synctest.Wait()
		got := l.history(f, "web029")
		if diff := cmp.Diff(want, got, cmp.Comparer(func(a, b float64) bool { return max(a-b, b-a) < .01 })); diff != "" {
			t.Fatalf("before any host has responded (-want +got):\n%s", diff)
		}
		// The previous leader's silence does not hold back the other hosts' frames.
		time.Sleep(time.Second)
		got = l.history(f, "web029")
		if len(got) != len(want)+5 {
			t.Fatalf("%d frames, want %d", len(got), len(want)+5)
		}
		for n := 1; n < len(got); n++ {
			if step := got[n].At.Sub(got[n-1].At); step < time.Second/2 || step > 3*time.Second/2 {
				t.Errorf("frame %d follows after %s", n, step)
			}
		}
	})
}

func TestRecallIsLimitedInALargeCluster(t *testing.T) {
	for _, tc := range []struct {
		size
		want time.Duration
	}{{size{3, 10, 30, 0}, 15 * time.Minute}, {size{100, 200, 200, 0}, 10 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			f, asked := newFleet(t, tc.size), make(spans, tc.hosts)
			defer newLeader(f, lead.Options{Peers: asked}).start(t)()
			if got := <-asked; got != tc.want {
				t.Errorf("%s: recalls %s, want %s", tc.size, got, tc.want)
			}
		})
	}
}

// spans implements lead.Peers and records the requested spans.
type spans chan time.Duration

func (s spans) Recall(_ context.Context, _ string, span time.Duration) (exchange.Memory, error) {
	s <- span
	return exchange.Memory{}, errors.New("unreachable")
}

// BenchmarkElection measures the CPU time that a new leader needs until it has
// planned with the frames of all responding hosts, and the seconds of history
// that it then has. With "copy", it has copied its predecessor's frames. With
// "cold", its daemon has just started.
func BenchmarkElection(b *testing.B) {
	for _, s := range sizes()[:4] {
		for _, kind := range []string{"copy", "cold"} {
			b.Run(s.String()+"/"+kind, func(b *testing.B) {
				f := newFleet(b, s)
				var cpu time.Duration
				var frames int
				for b.Loop() {
					var previous *telemetry.Collector
					if kind == "copy" {
						previous = experienced(f)
					}
					l := successor(b, f, previous)
					runtime.GC()
					before, stop := cpuTime(b), l.start(b)
					frames = l.awaitRecall(b, f)
					cpu += cpuTime(b) - before
					stop()
				}
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(cpu.Seconds()/float64(b.N), "CPU-s")
				b.ReportMetric(float64(frames), "s-of-history")
			})
		}
	}
}

// awaitRecall waits for a round that has the last frame of all responding
// hosts, and returns the number of frames.
func (l leader) awaitRecall(tb testing.TB, f *fleet) int {
	want := (f.hosts - 1) * max(1, f.instances/f.services/f.hosts)
	var all []autoscale.Frame
	wait.Until(tb, "a frame with the samples of all hosts", wait.True(func() bool {
		if l.LastRound().IsZero() {
			return false
		}
		all = l.history(f, "web000")
		return len(all) > 0 && all[len(all)-1].Counted == want && f.Now().Sub(all[len(all)-1].At) < 3*time.Second
	}), wait.Every(250*time.Millisecond))
	l.awaitRound(tb, 50*time.Millisecond)
	return len(all)
}
