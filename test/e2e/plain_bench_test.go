package e2e_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/arrivals"
)

// An event starts after eventStart of usual traffic, and lasts eventLength.
const eventStart, eventLength = 20 * time.Second, time.Minute

// twinnedSite is a site that runs twice: behind supervisord, and behind a plain nginx with least_conn.
type twinnedSite struct {
	name string
	// keys has the service's compose keys, except image and x-ingress.
	keys    string
	clients []clientKind
	// probes is the number of connections with which the capacity is measured first, or 0.
	probes int
}

// clientKind arrives at random, or keeps a number of connections busy during the event.
type clientKind struct {
	name     string
	patience time.Duration
	// path gets the time since the start of the event.
	path        func(time.Duration) string
	schedule    arrivals.Schedule
	connections int
}

func always(path string) func(time.Duration) string {
	return func(time.Duration) string { return path }
}

func arriving(name, path string, patience time.Duration, usual, event float64) clientKind {
	schedule := arrivals.Schedule{{Rate: usual, For: eventStart}, {Rate: event, For: eventLength}}
	return clientKind{name: name, patience: patience, path: always(path), schedule: schedule}
}

// waitingSites returns sites of three instances that only sleep. Their workers are a pool inside the application.
func waitingSites() []twinnedSite {
	const keys, s = `environment: {SHOP: "1", WORKERS: "4"}` + "\n    deploy: {replicas: 3}", time.Second
	pages := func(rate float64) clientKind { return arriving("pages", "/?wait=50ms", 5*s, rate, rate) }
	surge := arriving("patient", "/?work=104ms", 10*s, 60, 0)
	surge.schedule = arrivals.Schedule{{Rate: 60, For: eventStart}, {Rate: 148, For: 20 * s}, {Rate: 103, For: 40 * s}}
	slowing := arriving("pages", "", 10*s, 30, 90)
	slowing.path = func(since time.Duration) string {
		return fmt.Sprint("/?wait=", min(3*s, 80*time.Millisecond+max(0, since)*146/1000))
	}
	return []twinnedSite{
		{name: "feature", keys: keys, clients: []clientKind{pages(10), arriving("calls", "/ask?wait=4s", 15*s, 0.3, 25)}},
		{name: "polls", keys: keys, clients: []clientKind{pages(3), {name: "polls", patience: 25 * s, path: always("/poll?wait=20s"), connections: 300}}},
		{name: "canceled", keys: keys, clients: []clientKind{
			pages(3), arriving("patient", "/search?wait=2500ms", 15*s, 3, 3), arriving("canceled", "/search?wait=2500ms", 1800*time.Millisecond, 0, 25),
		}},
		{name: "dependency", keys: keys, clients: []clientKind{slowing}},
		{name: "impatient", keys: keys, clients: []clientKind{surge, arriving("impatient", "/?work=104ms", 2*s, 2, 2)}},
		{name: "loadtest", keys: keys, clients: []clientKind{{name: "test", patience: 2 * s, path: always("/?work=100ms"), connections: 200}}},
		{name: "crawler", keys: keys, clients: []clientKind{arriving("pages", "/?work=60ms", 5*s, 15, 15), arriving("crawler", "/archive/1?work=2s", 20*s, 0, 30)}},
	}
}

// busySites returns sites whose CPU limit allows about 20 requests per second, and that get 100.
func busySites(b *testing.B) (all []twinnedSite) {
	dir, err := filepath.Abs("testdata/runtimes")
	if err != nil {
		b.Fatal(err)
	}
	for _, app := range []struct{ name, args string }{
		{"node", "/burn/burn.js"},
		{"gunicorn", `--bind, ":4000", --workers, "2", --worker-tmp-dir, /dev/shm, --chdir, /burn, "burn:app"`},
	} {
		program, err := filepath.EvalSymlinks(testenv.Tool(b, app.name))
		if err != nil {
			b.Fatal(err)
		}
		keys := fmt.Sprintf(`entrypoint: [%s, %s]
    volumes: [%s, "%s:/burn:ro"]
    deploy: {replicas: 2, resources: {limits: {cpus: "0.2"}}}`, program, app.args, hostTools, dir)
		all = append(all, twinnedSite{app.name, keys, []clientKind{arriving("pages", "/", 5*time.Second, 8, 100)}, 6})
	}
	return all
}

// BenchmarkPlainTwin sends the same requests at the same moments to supervisord with its default settings and to a
// plain nginx. Each has its own instances. It prints the failed requests.
func BenchmarkPlainTwin(b *testing.B) {
	// Together, the sites would need more connections than nginx has by default.
	b.Run("healthy", func(b *testing.B) { compareTwins(b, waitingSites()[:4]) })
	b.Run("crowded", func(b *testing.B) { compareTwins(b, waitingSites()[4:]) })
	b.Run("busy", func(b *testing.B) { compareTwins(b, busySites(b)) })
}

func compareTwins(b *testing.B, sites []twinnedSite) {
	m := newMishapRig(b, 0)
	m.useAllCores()
	file := "services:\n"
	for _, site := range sites {
		// The daemon must not replace the instances behind the plain nginx.
		for name, checks := range map[string]string{site.name: "", site.name + "-twin": ", every: 1h"} {
			const service = "  %s:\n    image: %s\n    %s\n    x-ingress: {hosts: [%[1]s.test], port: 4000, health: {path: /health%[4]s}}\n"
			file += fmt.Sprintf(service, name, buildApp(b), site.keys, checks)
		}
	}
	m.check(m.WriteCompose(file))
	m.check(m.Start(m.ctx))
	m.event(state.EventReleaseHealthy, "")
	plain := m.startPlainNginx(sites)
	for _, site := range sites {
		if site.probes > 0 {
			m.printCapacity(site, plain)
		}
	}
	start, seed := time.Now(), rand.Uint64()
	var printing sync.Mutex
	var running sync.WaitGroup
	for _, site := range sites {
		for n, kind := range site.clients {
			running.Go(func() {
				load := arrivals.Load{Host: site.name + ".test", Schedule: kind.schedule, Timeout: kind.patience, Seed: seed + uint64(n)}
				twin := make(chan arrivals.Results, 1)
				go func() { twin <- m.send(load, kind, plain, start) }()
				ours, theirs := m.send(load, kind, m.Public, start), <-twin
				printing.Lock()
				defer printing.Unlock()
				fmt.Printf("%-10s %-9s supervisord: %s; plain: %s\n", site.name, kind.name, outcome(ours, start), outcome(theirs, start))
			})
		}
	}
	time.Sleep(eventStart + eventLength/2)
	status, _ := m.command("", "status") // it fails if there are problems
	for line := range strings.Lines(status) {
		if strings.Contains(line, "overloaded") {
			fmt.Print(line)
		}
	}
	running.Wait()
	b.ReportMetric(0, "ns/op")
}

// printCapacity prints the requests per second that a site's twin completes for a few busy connections.
func (m *mishapRig) printCapacity(site twinnedSite, plain string) {
	const length = 8 * time.Second
	load := arrivals.Load{Host: site.name + ".test", Timeout: length}
	var completed atomic.Int64
	var running sync.WaitGroup
	start := time.Now()
	for range site.probes {
		running.Go(func() {
			for time.Since(start) < length {
				if status, err := load.Send(m.ctx, plain, arrivals.Request{Path: "/"}); err == nil && status == http.StatusOK {
					completed.Add(1)
				}
			}
		})
	}
	running.Wait()
	fmt.Printf("%-10s has a capacity of %.1f/s\n", site.name, float64(completed.Load())/time.Since(start).Seconds())
}

// outcome describes the requests from the start of the event on.
func outcome(all arrivals.Results, start time.Time) string {
	_, during := all.Split(start.Add(eventStart))
	completed, _ := during.Split(start.Add(eventStart + eventLength))
	rate := float64(len(completed)-len(completed.Hurt(time.Hour))) / eventLength.Seconds()
	return fmt.Sprintf("%.1f/s completed, %s", rate, during.Summary(time.Hour))
}

// send sends one kind of client's requests to an address.
func (m *mishapRig) send(load arrivals.Load, kind clientKind, address string, start time.Time) (all arrivals.Results) {
	load.Addresses = []string{address}
	load.Next = func(*rand.Rand) arrivals.Request {
		return arrivals.Request{Path: kind.path(time.Since(start) - eventStart)}
	}
	if kind.connections == 0 {
		return load.Run(m.ctx)
	}
	const rampUp = 4 * time.Second
	var mu sync.Mutex
	var running sync.WaitGroup
	for n := range kind.connections {
		running.Go(func() {
			time.Sleep(time.Until(start.Add(eventStart + rampUp*time.Duration(n)/time.Duration(kind.connections))))
			for time.Since(start) < eventStart+eventLength-kind.patience {
				r := arrivals.Result{Start: time.Now()}
				r.Status, r.Err = load.Send(m.ctx, address, load.Next(nil))
				r.Duration = time.Since(r.Start)
				mu.Lock()
				all = append(all, r)
				mu.Unlock()
			}
		})
	}
	running.Wait()
	return all
}

// startPlainNginx serves each site's hostname from the containers of its twin.
func (m *mishapRig) startPlainNginx(sites []twinnedSite) (address string) {
	address = testenv.FreeAddress(m.b)
	conf := fmt.Sprintf("daemon off; error_log stderr crit; pid %s/plain.pid; events { worker_connections 16384; }\nhttp {\naccess_log off;\n", m.Dir)
	for _, site := range sites {
		conf += fmt.Sprintf("upstream %s { least_conn;", site.name)
		for _, i := range m.instances() {
			if i.Service == site.name+"-twin" {
				conf += m.docker("inspect", "-f", " server {{range .NetworkSettings.Networks}}{{.IPAddress}}:4000{{end}};", i.Name)
			}
		}
		conf += fmt.Sprintf("}\nserver { listen %s; server_name %s.test; location / { proxy_pass http://%[2]s; } }\n", address, site.name)
	}
	testenv.WriteFiles(m.b, m.Dir, map[string]string{"plain.conf": conf + "}\n"})
	m.spawn(exec.Command(testenv.Tool(m.b, "nginx"), "-e", "stderr", "-c", filepath.Join(m.Dir, "plain.conf")))
	m.traffic.Host = sites[0].name + ".test"
	m.eventually("wait for the plain nginx", func() string { return m.probe(address, "/health") })
	return address
}
