package lead_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// size describes a cluster. rate is the number of requests per second and
// instance.
type size struct{ hosts, services, instances, rate int }

func (s size) String() string {
	return fmt.Sprintf("hosts=%d/services=%d/instances=%d/rate=%d", s.hosts, s.services, s.instances, s.rate)
}

// fleet is a steady cluster in which every service is autoscaled and every
// host's nginx sends requests to all instances. Its clock moves only when told.
type fleet struct {
	size
	cluster state.Cluster
	ids     []string
	now     atomic.Int64
	dice    *rand.Rand
}

func hostName(n int) string { return fmt.Sprintf("host%03d", n) }

func newFleet(tb testing.TB, s size) *fleet {
	f := &fleet{size: s, cluster: state.New(), dice: rand.New(rand.NewPCG(1, 2))}
	f.now.Store(time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC).UnixNano())
	apply := func(cmds ...state.Command) {
		var errs []error
		f.cluster, errs = state.Apply(f.cluster, f.cluster.Index+1, state.Proposal{At: f.Now(), Commands: cmds})
		if err := errors.Join(errs...); err != nil {
			tb.Fatal(err)
		}
	}
	apply(state.CreateCluster{ID: "c"})
	for n := range s.hosts {
		name := hostName(n)
		apply(state.RegisterHost{Name: name, Server: name, Address: name, Peer: name, CPUs: 64, Memory: 256 << 30, Format: state.Format})
	}
	each := s.instances / s.services
	spec := state.Spec{Hash: "v1", Services: map[string]state.Service{}}
	for n := range s.services {
		name, policy := fmt.Sprintf("web%03d", n), autoscale.Policy{Min: each, Max: 2 * each}.WithDefaults()
		spec.Services[name] = state.Service{
			Name: name, Hash: "v1", Replicas: each, Autoscale: &policy, Ingress: &lbconfig.Ingress{Hosts: []string{name + ".example.com"}, Port: 80},
			Container: state.Container{Image: "web", Resources: state.Resources{CPULimit: 1, MemoryLimit: 256 << 20}},
		}
	}
	apply(state.SetSpec{Spec: spec})
	for n := range s.instances {
		service, slot := fmt.Sprintf("web%03d", n/each), n%each+1
		apply(state.Place{Service: service, Slot: slot, Host: hostName(n % s.hosts), Revision: "v1"})
		id := state.InstanceID(service, slot, f.cluster.Index)
		apply(state.Observe{ID: id, Phase: state.Ready, Container: id})
		f.ids = append(f.ids, id)
	}
	f.pass(time.Hour)
	return f
}

func (f *fleet) Now() time.Time                            { return time.Unix(0, f.now.Load()).UTC() }
func (f *fleet) pass(d time.Duration)                      { f.now.Add(int64(d)) }
func (f *fleet) Current() (state.Cluster, <-chan struct{}) { return f.cluster, nil }
func (f *fleet) Leading() bool                             { return true }
func (f *fleet) NotLeader() error                          { return exchange.ErrNotLeader }
func (f *fleet) policy() autoscale.Policy                  { return *f.cluster.Spec.Services["web000"].Autoscale }

// Propose implements lead.Log. A steady cluster needs no commands.
func (f *fleet) Propose(_ context.Context, cmds ...state.Command) error {
	return fmt.Errorf("a steady cluster proposes %+v", cmds[0])
}

// reports returns one second of reports from all hosts. Each request arrives at
// a random host and takes about 30 ms.
func (f *fleet) reports(at time.Time) []exchange.Report {
	all := make([]exchange.Report, f.hosts)
	for n := range all {
		all[n] = exchange.Report{
			Host: hostName(n), At: at, Traffic: map[string]accesslog.Counts{}, InFlight: map[string]int{},
			Facts: problems.Facts{Use: problems.Use{CPU: f.dice.Float64() / 2, Memory: .3, Disk: .2}},
		}
	}
	for n, id := range f.ids {
		cpu, queued := .2+f.dice.Float64()/10, 0
		all[n%f.hosts].Samples = append(all[n%f.hosts].Samples, autoscale.Sample{
			Instance: id, At: at, Use: autoscale.Use{autoscale.CPU: cpu, autoscale.Memory: cpu / 2}, CPUCores: cpu, MemoryBytes: uint64(cpu * (128 << 20)), Queued: &queued,
		})
		for range f.rate {
			r := &all[f.dice.IntN(f.hosts)]
			took := time.Duration(30 * math.Exp(f.dice.NormFloat64()/2) * float64(time.Millisecond))
			counts := r.Traffic[id]
			counts.Add(accesslog.Attempt{Status: 200, Took: took, Client: f.dice.Uint32() >> 1})
			r.Traffic[id] = counts
			if f.dice.Float64() < took.Seconds() {
				r.InFlight[id]++
			}
		}
	}
	for _, r := range all {
		for id, counts := range r.Traffic {
			// An Observer omits the empty buckets at the end.
			_, last := counts.Quantile(1)
			counts.Buckets = counts.Buckets[:last+1]
			r.Traffic[id] = counts
		}
	}
	return all
}

// memory returns the frames of all services for the span before now. They
// describe one of the given number of equal parts of each service.
func (f *fleet) memory(span time.Duration, parts int) exchange.Memory {
	m := exchange.Memory{At: f.Now(), Frames: map[string][]autoscale.Frame{}}
	each := f.instances / f.services
	for name := range f.cluster.Spec.Services {
		for ago := span.Truncate(time.Second); ago > 0; ago -= time.Second {
			noise := float64(f.dice.IntN(1000)) / 1e4
			m.Frames[name] = append(m.Frames[name], autoscale.Frame{At: m.At.Add(-ago), Counted: max(1, each/parts), CPUs: 1, Use: autoscale.Use{
				autoscale.CPU: .2 + noise, autoscale.Memory: .1 + noise, autoscale.Requests: float64(each*f.rate)/float64(parts) + noise, autoscale.InFlight: 1,
				autoscale.LatencyP50: .03, autoscale.LatencyP95: .07 + noise, autoscale.LatencyP99: .1 + noise,
			}})
		}
	}
	return m
}

// transport implements http.RoundTripper with a function.
type transport func(*http.Request) (*http.Response, error)

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) { return t(r) }

func clientOf(t transport) *peer.Client { return peer.NewClient(&http.Client{Transport: t}) }

// handlerOf returns a handler for the calls that add adds.
func handlerOf(add func(*peer.Server)) http.Handler {
	s := peer.NewServer(slog.New(slog.DiscardHandler))
	add(s)
	return s.Handler(func(*http.Request) string { return "" })
}

// respond returns a handler's response without using a network.
func respond(h http.Handler, r *http.Request) *http.Response {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Result()
}

// request is an encoded call, so that the caller's work can be done before a
// measurement starts.
type request struct {
	*http.Request
	body []byte
}

// encoded returns the first request that call sends.
func encoded(call func(*peer.Client) error) (sent request, err error) {
	stop := errors.New("recorded")
	err = call(clientOf(func(r *http.Request) (*http.Response, error) {
		body, err := io.ReadAll(r.Body)
		sent = request{r, body}
		return nil, errors.Join(err, stop)
	}))
	if errors.Is(err, stop) {
		err = nil
	}
	return sent, err
}

// to sends the request to a handler and returns the bytes sent in both
// directions.
func (r request) to(h http.Handler) int {
	again := r.Clone(r.Context())
	again.Body = io.NopCloser(bytes.NewReader(r.body))
	w := httptest.NewRecorder()
	h.ServeHTTP(w, again)
	return len(r.body) + w.Body.Len()
}
