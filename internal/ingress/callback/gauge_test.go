package callback

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/observe/sample"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// cluster has the hosts a, b and c. The site web has one instance on b, and two on c.
type cluster struct {
	c      state.Cluster
	gauges map[string]*Gauge
	// found maps instance ID to its saturation. Other instances cannot be measured.
	found map[string]sample.Saturation
	// hung is a host that does not respond.
	hung string
}

func newCluster() *cluster {
	k := &cluster{c: state.New(), gauges: map[string]*Gauge{}, found: map[string]sample.Saturation{"web-1": {}, "web-2": {}, "web-3": {}}}
	policy := &autoscale.Policy{}
	policy.Bands[autoscale.InFlight] = autoscale.UpTo(4)
	k.c.Spec.Services = map[string]state.Service{"web": {Name: "web", Autoscale: policy, Ingress: &lbconfig.Ingress{}}}
	for _, name := range []string{"a", "b", "c"} {
		k.c.Hosts = k.c.Hosts.Put(name, state.Host{Name: name, Peer: name, Format: state.Format})
		k.gauges[name] = NewGauge(GaugeOptions{Host: name, Cluster: k, Peers: k, Measure: k.measure, Log: slog.New(slog.DiscardHandler)})
	}
	for id, host := range map[string]string{"web-1": "b", "web-2": "c", "web-3": "c"} {
		k.c.Instances = k.c.Instances.Put(id, state.Instance{ID: id, Service: "web", Host: host, Phase: state.Ready})
	}
	return k
}

func (k *cluster) Current() (state.Cluster, <-chan struct{}) { return k.c, nil }

func (k *cluster) Gauge(ctx context.Context, address string, q peer.GaugeQuery) (peer.GaugeReading, error) {
	if address == k.hung {
		<-ctx.Done()
		return peer.GaugeReading{}, ctx.Err()
	}
	return k.gauges[address].Read(ctx, q)
}

func (k *cluster) measure(_ context.Context, instance string) (sample.Saturation, error) {
	s, ok := k.found[instance]
	if !ok {
		return s, errors.New("it has exited")
	}
	return s, nil
}

// ask returns the status and the body of a host's response to nginx.
func (k *cluster) ask(host, query string) string {
	r := httptest.NewRequest(http.MethodPost, lbconfig.GaugePath+"?"+query, nil)
	r.Host = ""
	w := httptest.NewRecorder()
	k.gauges[host].Handler(nil).ServeHTTP(w, r)
	return fmt.Sprint(w.Code, " ", w.Body)
}

const idle = "service=web&open=0&responses=0&work=0&offered=0"

func TestSiteIsFullIfMostInstancesAre(t *testing.T) {
	queued, busy := sample.Saturation{Queued: true}, sample.Saturation{ShortOfCPU: true}
	for name, tc := range map[string]struct {
		found      map[string]sample.Saturation
		hung, want string
	}{
		"one frozen instance":   {found: map[string]sample.Saturation{"web-1": queued, "web-2": {}, "web-3": {}}, want: "200 full=no"},
		"accept queues":         {found: map[string]sample.Saturation{"web-1": queued, "web-2": queued, "web-3": {}}, want: "200 full=queue"},
		"a queue and a CPU":     {found: map[string]sample.Saturation{"web-1": queued, "web-2": busy, "web-3": {}}, want: "200 full=cpu"},
		"one cannot be read":    {found: map[string]sample.Saturation{"web-1": {}, "web-2": busy}, want: "200 full=cpu"},
		"a host does not reply": {found: map[string]sample.Saturation{"web-1": queued}, hung: "c", want: "200 full=queue"},
		"none can be read":      {want: "503"},
	} {
		synctest.Test(t, func(t *testing.T) {
			k := newCluster()
			k.found, k.hung = tc.found, tc.hung
			if got := k.ask("a", idle); !strings.HasPrefix(got, tc.want) {
				t.Errorf("%s: got %q, want %q", name, got, tc.want)
			}
		})
	}
}

func TestRecentLoadsOfAllHostsAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster()
		k.ask("a", "service=web&open=0&responses=30&work=9&offered=18")
		for _, want := range []string{"responses=40.000 busy=1.000 offered=2.000", "responses=10.000 busy=0.250 offered=0.500"} {
			if got := k.ask("b", "service=web&open=0&responses=10&work=3&offered=6"); got != "200 full=no "+want+"\n" {
				t.Errorf("got %q, want %q", got, want)
			}
			time.Sleep(2 * loadMaxAge)
		}
	})
}

func TestQueueOfOtherCallersIsNoEvidence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster()
		for _, step := range []struct {
			what string
			// waiting is per instance, and the open requests are per host.
			waiting, openOnA, openOnB int
			want                      string
		}{
			{"the clients have left", 0, 0, 0, "queue"},
			{"health checks", 1, 0, 0, "queue"},
			{"another host's requests", 20, 2, 70, "queue"},
			{"a queue that has grown since the hosts have counted", 30, 30, 30, "queue"},
			{"a batch job", 8, 2, 2, "no"},
			{"a batch job and the released visitors", 20, 20, 20, "no"},
			{"only visitors", 10, 20, 20, "queue"},
		} {
			for id := range k.found {
				k.found[id] = sample.Saturation{Queued: true, Waiting: step.waiting}
			}
			const query = "service=web&responses=0&work=0&offered=0&open="
			k.ask("b", fmt.Sprint(query, step.openOnB))
			if got := k.ask("a", fmt.Sprint(query, step.openOnA)); !strings.HasPrefix(got, "200 full="+step.want) {
				t.Errorf("%s: got %q, want %s", step.what, got, step.want)
			}
			time.Sleep(200 * time.Millisecond)
		}
	})
}

func TestBadQueriesAreRejected(t *testing.T) {
	k := newCluster()
	for _, query := range []string{"", "service=other&responses=0&work=0&offered=0", "service=web&open=0&responses=NaN&work=0&offered=0", "service=web"} {
		if got := k.ask("a", query); !strings.HasPrefix(got, "400") {
			t.Errorf("%q: got %q", query, got)
		}
	}
	fromClient := httptest.NewRecorder()
	k.gauges["a"].Handler(nil).ServeHTTP(fromClient, httptest.NewRequest(http.MethodPost, lbconfig.GaugePath+"?"+idle, nil))
	if fromClient.Code != http.StatusNotFound {
		t.Errorf("a request that nginx has forwarded gets %d", fromClient.Code)
	}
}
