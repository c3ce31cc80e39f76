package nginx_test

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/decide/overload"
	"github.com/supervisord/supervisord/internal/ingress/callback"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var (
	firstWorkload = flag.Int("twin.first", 1, "the first seed of BenchmarkGeneratedTwins")
	workloadCount = flag.Int("twin.runs", 30, "the number of its workloads")
)

// workloadsAtOnce leaves idle CPU on two slow cores, of which one workload needs a sixth. Without idle CPU, both sides fail.
const workloadsAtOnce = 3

// BenchmarkGeneratedTwins sends generated workloads through the shipped configuration and through a plain nginx with
// least_conn, at the same moments. Each has its own instances. It prints the failed requests.
func BenchmarkGeneratedTwins(b *testing.B) {
	b.Setenv(testenv.TierVariable, string(testenv.TierFull))
	for from := 0; from < *workloadCount; from += workloadsAtOnce {
		b.Run(fmt.Sprint(*firstWorkload+from), func(b *testing.B) {
			var all []func()
			for n := from; n < min(from+workloadsAtOnce, *workloadCount); n++ {
				all = append(all, prepareTwins(b, *firstWorkload+n))
			}
			var running sync.WaitGroup
			for _, compare := range all {
				running.Go(compare)
			}
			running.Wait()
			b.ReportMetric(0, "ns/op")
		})
	}
}

// prepareTwins starts both sides of a workload, and returns the function that runs it.
func prepareTwins(b *testing.B, seed int) func() {
	w := newWorkload(seed)
	ours, plain := &twin{instances: startInstances(b, w)}, &twin{instances: startInstances(b, w)}
	daemons := newDaemons(w.hosts)
	for n := range w.hosts {
		p := startNginx(b)
		p.change = append(p.change, withLua)
		p.daemon = backend(b, "", daemons.limiters[fmt.Sprint(n)].Handler(nil).ServeHTTP)
		p.serve(site("a", ours.instances...))
		ours.hosts = append(ours.hosts, p.public)
		plain.hosts = append(plain.hosts, startPlainNginx(b, plain.instances))
	}
	return func() {
		var running sync.WaitGroup
		start := time.Now()
		for _, side := range []*twin{ours, plain} {
			side.sent, side.failed = map[string]int{}, map[string]int{}
			for n, p := range w.requests {
				running.Go(func() { side.run(b.Context(), start, n, p) })
			}
		}
		running.Wait()
		text := fmt.Sprintf("%d: %s; %.0f%% of the capacity", seed, w, 100*float64(ours.completed)/(eventTo-eventFrom)/w.capacity())
		for _, class := range slices.Sorted(maps.Keys(plain.sent)) {
			text += fmt.Sprintf("; %s: %d of %d failed, plain %d", class, ours.failed[class], ours.sent[class], plain.failed[class])
		}
		fmt.Println(text)
	}
}

// twin is one side of a comparison.
type twin struct {
	hosts, instances []string

	mu           sync.Mutex
	sent, failed map[string]int
	// completed counts the responses during the event.
	completed int
}

func (t *twin) run(ctx context.Context, start time.Time, n int, p planned) {
	time.Sleep(time.Until(start.Add(seconds(p.at))))
	address := t.instances[n%len(t.instances)]
	if p.host >= 0 {
		address = t.hosts[p.host]
	}
	for again := true; again; {
		ok := succeeds(ctx, address, p)
		at := time.Since(start).Seconds()
		t.mu.Lock()
		if t.sent[p.class]++; !ok {
			t.failed[p.class]++
		} else if at > eventFrom && at < eventTo {
			t.completed++
		}
		t.mu.Unlock()
		again = p.repeats && at < eventTo-10
	}
}

func succeeds(ctx context.Context, address string, p planned) bool {
	ctx, cancel := context.WithTimeout(ctx, seconds(p.patience))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+p.path, nil)
	if err != nil {
		return false
	}
	req.Host = "a.test"
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, p.client)}}
	resp, err := (&http.Transport{DisableKeepAlives: true, DialContext: dialer.DialContext}).RoundTrip(req)
	return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
}

// daemons is a cluster whose hosts are named by their index.
type daemons struct {
	cluster  state.Cluster
	limiters map[string]*callback.Limiter
}

func newDaemons(hosts int) *daemons {
	d := &daemons{cluster: state.New(), limiters: map[string]*callback.Limiter{}}
	d.cluster.Spec.Services = map[string]state.Service{"a": {Name: "a"}}
	for n := range hosts {
		name := fmt.Sprint(n)
		d.cluster.Hosts = d.cluster.Hosts.Put(name, state.Host{Name: name, Peer: name})
		d.limiters[name] = callback.NewLimiter(callback.LimiterOptions{Host: name, Cluster: d, Peers: d, Log: discard()})
	}
	return d
}

func (d *daemons) Current() (state.Cluster, <-chan struct{}) { return d.cluster, nil }

func (d *daemons) Limits(ctx context.Context, address string, q peer.LimitsQuery) (overload.Limits, error) {
	return d.limiters[address].Decide(ctx, q)
}

func startInstances(b *testing.B, w *workload) (addresses []string) {
	for range w.instances {
		address, workers := freeAddress(b), fmt.Sprint(w.workers)
		args := []string{"testdata/pool.js", address[len("127.0.0.1:"):], workers}
		if w.server == "gunicorn" {
			args = []string{"--bind", address, "--workers", workers, "--chdir", "testdata", "--graceful-timeout", "0", "pool:app"}
		}
		cmd := exec.Command(testenv.Tool(b, w.server), args...)
		cmd.Env = append(cmd.Environ(), "PYTHONDONTWRITEBYTECODE=1")
		serveUntilCleanup(b, cmd, address)
		addresses = append(addresses, address)
	}
	return addresses
}

func startPlainNginx(b *testing.B, instances []string) (address string) {
	dir, servers := b.TempDir(), ""
	address = freeAddress(b)
	for _, instance := range instances {
		servers += " server " + instance + ";"
	}
	const conf = `daemon off; pid %s/nginx.pid; events { worker_connections 16384; } worker_rlimit_nofile 16384;
http { access_log off; upstream a { least_conn;%s } server { listen %s; location / { proxy_pass http://a; } } }`
	testenv.WriteFiles(b, dir, map[string]string{"nginx.conf": fmt.Sprintf(conf, dir, servers, address)})
	serveUntilCleanup(b, exec.Command("nginx", "-e", dir+"/error.log", "-c", dir+"/nginx.conf"), address)
	return address
}

// serveUntilCleanup starts a server, and returns once it responds.
func serveUntilCleanup(b *testing.B, cmd *exec.Cmd, address string) {
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		// An error means that it has already exited, or names the signal.
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	})
	wait.Until(b, "the server responds", func(ctx context.Context) error {
		return wait.Expect(succeeds(ctx, address, planned{path: "/", patience: 5, client: 1}), "%s does not", cmd)
	})
}
