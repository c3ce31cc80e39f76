package e2e_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/rig"
	"github.com/supervisord/supervisord/internal/testenv"
	"github.com/supervisord/supervisord/internal/wait"
	"github.com/supervisord/supervisord/supervisor/state"
	"github.com/supervisord/supervisord/test/internal/arrivals"
)

var (
	mishapBinary   = flag.String("mishaps.binary", "", "the supervisord binary to measure, instead of a build of this tree")
	mishapDuration = flag.Duration("mishaps.duration", 40*time.Second, "how long requests are counted; a deploy that takes longer extends it")
	mishapLead     = flag.Duration("mishaps.lead", 10*time.Second, "the duration of the load before the mishap")
)

// mishapSlow is the response time above which a successful request counts as hurt.
const mishapSlow = 2 * time.Second

// tunedHAProxy takes an instance out after five errors in a row. Checks are rare, because a sick
// instance passes them. The server timeout is below the clients', so that a hang counts as an error.
const tunedHAProxy = `global
    maxconn 2000
    stats socket %s level admin
fcgi-app php
    docroot /var/www/html
    index index.php
listen app
    mode http
    bind %s
    balance leastconn
    option redispatch 1
    timeout connect 1s
    timeout client 60s
    timeout server 4s
    server-template s 32 127.0.0.1:1 disabled check inter 30s observe layer7 error-limit 5 on-error mark-down %s
`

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
	tuning string
	// slots maps instance ID to its HAProxy server number, and enabled holds the IDs in service.
	slots   map[string]int
	enabled map[string]bool
}

func newMishapRig(b *testing.B, rate float64) *mishapRig {
	binary := *mishapBinary
	if binary == "" {
		binary, _ = build(b)
	}
	return &mishapRig{
		pathSite: pathSite{site: newSite(b, binary, "")}, b: b, slots: map[string]int{},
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

func (m *mishapRig) haproxySocket() string { return filepath.Join(m.Dir, "haproxy.sock") }

func (m *mishapRig) startHAProxy() (address string) {
	address = testenv.FreeAddress(m.b)
	options := m.tuning
	if m.fastCGI {
		options = "proto fcgi\n    use-fcgi-app php"
	}
	testenv.WriteFiles(m.b, m.Dir, map[string]string{"haproxy.cfg": fmt.Sprintf(tunedHAProxy, m.haproxySocket(), address, options)})
	cmd := exec.CommandContext(m.b.Context(), testenv.Tool(m.b, "haproxy"), "-f", filepath.Join(m.Dir, "haproxy.cfg"))
	cmd.Stderr = m.log
	cmd.SysProcAttr = demo.ChildProcess(syscall.SIGTERM)
	m.check(cmd.Start())
	m.b.Cleanup(func() { _ = cmd.Wait() }) // reports the kill
	m.eventually("wait for HAProxy", func() string {
		if err := m.tellHAProxy("set server app/s1 state maint"); err != nil {
			return err.Error()
		}
		return ""
	}, wait.Within(time.Minute))
	m.check(m.updateHAProxy())
	return address
}

// updateHAProxy puts the ready instances into service, and takes the others out.
func (m *mishapRig) updateHAProxy() error {
	all, err := m.Client.Instances(m.ctx)
	if err != nil {
		return err
	}
	ready := map[string]bool{}
	for _, i := range all.Instances {
		if i.Service != m.name || i.Phase != state.Ready {
			continue
		}
		ready[i.ID] = true
		if !m.enabled[i.ID] {
			err = errors.Join(err, m.enableServer(i.Instance))
		}
	}
	for id := range m.enabled {
		if !ready[id] {
			err = errors.Join(err, m.tellHAProxy(fmt.Sprintf("set server app/s%d state maint", m.slots[id])))
		}
	}
	m.enabled = ready
	return err
}

func (m *mishapRig) enableServer(i state.Instance) error {
	ips, err := rig.Docker(m.ctx, "inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}", i.Container)
	if err != nil {
		return err
	}
	if m.slots[i.ID] == 0 {
		m.slots[i.ID] = len(m.slots) + 1
	}
	ip, _, _ := strings.Cut(ips, " ")
	return m.tellHAProxy(fmt.Sprintf("set server app/s%d addr %s port %d; set server app/s%[1]d state ready", m.slots[i.ID], ip, m.port))
}

func (m *mishapRig) tellHAProxy(command string) error {
	conn, err := (&net.Dialer{}).DialContext(m.ctx, "unix", m.haproxySocket())
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := fmt.Fprintln(conn, command); err != nil {
		return err
	}
	out, err := io.ReadAll(conn)
	// A command that succeeds prints nothing, or what it has changed.
	if text := strings.TrimSpace(string(out)); text != "" && !strings.Contains(text, "change") {
		return fmt.Errorf("HAProxy: %s: %s", command, text)
	}
	return err
}
