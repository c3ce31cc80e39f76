package e2e_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/arrivals"
	"github.com/supervisord/supervisord/test/internal/haproxy"
)

var (
	mishapBinary   = flag.String("mishaps.binary", "", "the supervisord binary to measure, instead of a build of this tree")
	mishapDuration = flag.Duration("mishaps.duration", 40*time.Second, "how long requests are counted; a deploy that takes longer extends it")
	mishapLead     = flag.Duration("mishaps.lead", 10*time.Second, "the duration of the load before the mishap")
)

// mishapSlow is the response time above which a successful request counts as hurt.
const mishapSlow = 2 * time.Second

// mishapRig is a site with HAProxy in front of the same containers. HAProxy follows the ready
// instances, so it also benefits from supervisord's replacements and rollbacks.
type mishapRig struct {
	pathSite
	b       *testing.B
	traffic arrivals.Load
	// port and fastCGI describe how HAProxy reaches a container.
	port    int
	fastCGI bool
	// tuning ends the line of HAProxy's servers.
	tuning  string
	haproxy *haproxy.Proxy
}

func newMishapRig(b *testing.B, rate float64) *mishapRig {
	binary := *mishapBinary
	if binary == "" {
		binary, _ = build(b)
	}
	return &mishapRig{
		site: newSite(b, binary, ""), b: b,
		traffic: arrivals.Load{Schedule: arrivals.Schedule{{Rate: rate, For: time.Hour}}, Timeout: 5 * time.Second, Seed: rand.Uint64()},
	}
}

// measure sends the same requests through both proxies, causes the mishap, and reports the harm.
func (m *mishapRig) measure(mishap func()) {
	proxies := []measuredProxy{{"ours", m.Public}, {"haproxy", m.startHAProxy()}}
	for _, p := range proxies {
		m.eventually("wait for "+p.name, func() string { return m.probe(p.address, "/") })
	}
	m.event(state.EventReleaseHealthy, "")
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(m.ctx)
	defer stop()
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			if err := m.updateHAProxy(); err != nil {
				m.b.Error(err)
				return
			}
		}
	})
	results := make([]arrivals.Results, len(proxies))
	for n, p := range proxies {
		load := m.traffic
		load.Addresses = []string{p.address}
		running.Go(func() { results[n] = load.Run(ctx) })
	}
	time.Sleep(*mishapLead)
	start := time.Now()
	mishap()
	time.Sleep(max(time.Until(start.Add(*mishapDuration)), 2*time.Second))
	stop()
	running.Wait()
	m.b.ReportMetric(0, "ns/op")
	for n, p := range proxies {
		before, after := results[n].Split(start)
		m.b.ReportMetric(float64(len(after.Hurt(mishapSlow))), p.name+"-hurt")
		m.b.ReportMetric(float64(len(after)), p.name+"-requests")
		m.b.Logf("%s: %s (before the mishap: %s)", p.name, after.Summary(mishapSlow), before.Summary(mishapSlow))
	}
	m.logEvents(start)
}

func (m *mishapRig) logEvents(start time.Time) {
	events, err := m.Client.EventsAfter(m.ctx, 0, 1000)
	m.check(err)
	for _, e := range events.Events {
		if e.At.After(start) {
			m.b.Logf("%5.1fs %s", e.At.Sub(start).Seconds(), e.Message)
		}
	}
}

// probe sends one GET and returns why it failed, or "".
func (m *mishapRig) probe(address, path string) string {
	if status, err := m.traffic.Send(m.ctx, address, arrivals.Request{Path: path}); err != nil || status != http.StatusOK {
		return fmt.Sprintf("%s: status %d, error %v", path, status, err)
	}
	return ""
}

// fallSick makes one instance sick.
func (m *mishapRig) fallSick(query string) {
	if failure := m.probe(m.Public, "/fall-sick?"+query); failure != "" {
		m.b.Fatal(failure)
	}
}

// timeDeploy runs a deploy, and reports its duration and whether the release failed.
func (m *mishapRig) timeDeploy(stdin string, args ...string) {
	cmd := exec.CommandContext(m.ctx, m.Binary, append([]string{"deploy", "--socket", m.Socket()}, args...)...)
	cmd.Stdin = strings.NewReader(stdin)
	start := time.Now()
	out, err := cmd.CombinedOutput()
	if err != nil && !strings.Contains(string(out), "rolled back") {
		m.b.Errorf("deploy: %v\n%s", err, out)
	}
	m.b.ReportMetric(time.Since(start).Seconds(), "deploy-s")
	m.b.ReportMetric(float64(cmd.ProcessState.ExitCode()), "deploy-exit")
}

func (m *mishapRig) startHAProxy() (address string) {
	o := haproxy.Options{Address: testenv.FreeAddress(m.b), Servers: m.tuning, Log: m.log}
	if m.fastCGI {
		o.Servers = "proto fcgi\n    use-fcgi-app php"
	}
	m.haproxy = haproxy.Start(m.b, o)
	m.check(m.updateHAProxy())
	return o.Address
}

// updateHAProxy puts the ready instances into service, and takes the others out.
func (m *mishapRig) updateHAProxy() error {
	all, err := m.Client.Instances(m.ctx)
	if err != nil {
		return err
	}
	return m.haproxy.Follow(m.ctx, m.name, all.Instances, func(i state.Instance) (string, error) {
		ips, err := rig.Docker(m.ctx, "inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}", i.Container)
		ip, _, _ := strings.Cut(ips, " ")
		return net.JoinHostPort(ip, strconv.Itoa(m.port)), err
	})
}
