//go:build hosts

package hosts_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// maintainedKeys extends pairFile with a site, a service that cannot move, a floating IP and an update
// command. The argument is the address of the test's server.
const maintainedKeys = `  backend:
    image: ` + image + `
    stop_grace_period: 5s
    deploy: {replicas: 3}
    x-ingress: {hosts: [_], port: 4000, drain: 5s, health: {path: /admin/monitoring/health, timeout: 10s}}
  uploads:
    image: ` + image + `
    volumes: ["plain:/data"]
x-supervisor:
  backup:
    s3: {endpoint: "http://%[1]s", credentials_file: /etc/supervisord/s3}
  public_address: {exec: [/bin/sh, -c, 'curl -fsS http://%[1]s/holder/$$2', sh]}
  maintenance: {exec: [/bin/sh, -c, 'date >>/var/log/updates; sh /etc/update']}
`

// maintainedScene is a cluster whose hosts come back after a reboot, and whose clients follow a floating IP.
type maintainedScene struct {
	*pairScene
	// holder is the address of the host with the floating IP.
	holder *atomic.Pointer[string]
	// staysOff keeps the next host that stops from returning.
	staysOff *atomic.Bool
}

func startMaintained(t *testing.T) *maintainedScene {
	m := &maintainedScene{holder: new(atomic.Pointer[string]), staysOff: new(atomic.Bool)}
	m.pairScene = startPairWith(t, func(p *pairScene) string {
		p.loadBackend()
		p.onAll(func(ctx context.Context, h *hosts.Host) error { return h.Write(ctx, "/etc/update", "") })
		server := p.bucketBehind(func(bucket http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if ip, moves := strings.CutPrefix(r.URL.Path, "/holder/"); moves {
					m.holder.Store(&ip)
				} else {
					bucket.ServeHTTP(w, r)
				}
			})
		})
		return strings.NewReplacer(
			"{engine: postgres, verify: never, to: [/var/backups/supervisord]}", `{continuous: true, verify: never, to: ["s3://shop"]}`,
			"    x-database: {standby", "    command: [postgres, -c, max_wal_size=48MB, -c, min_wal_size=32MB]\n    x-database: {standby",
		).Replace(pairFile) + fmt.Sprintf(maintainedKeys, server)
	})
	ctx, cancel := context.WithCancel(t.Context())
	var watchers sync.WaitGroup
	t.Cleanup(func() { cancel(); watchers.Wait() })
	for _, h := range m.Hosts {
		watchers.Go(func() {
			for h.AwaitStop(ctx) == nil && !m.staysOff.Load() {
				// A real reboot outlasts the grace period of a lost host.
				time.Sleep(12 * time.Second)
				if err := h.PowerOn(ctx); err != nil && ctx.Err() == nil {
					t.Logf("%s: %v", h.Name, err)
				}
			}
		})
	}
	m.settle()
	m.awaitArchive(m.Hosts[0], func(b api.ContinuousBackup) bool { return b.OffHost && b.Streaming && !b.LastBaseBackup.IsZero() })
	return m
}

// in returns the same cluster for a subtest.
func (m *maintainedScene) in(t *testing.T) *maintainedScene {
	part := *m
	part.pairScene = &pairScene{scene: &scene{T: t, Fleet: m.Fleet, dir: m.dir}, file: m.file}
	return &part
}

// clients sends requests to the floating IP until the returned function is called, which fails the test if any was lost.
func (m *maintainedScene) clients() (end func()) {
	ctx, cancel := context.WithCancel(m.Context())
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	var sent, lost atomic.Int64
	var running sync.WaitGroup
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
				sent.Add(1)
				if err := fetch(context.WithoutCancel(ctx), client, method, "http://"+*m.holder.Load()+"/"); err != nil && lost.Add(1) <= 10 {
					m.Errorf("%s: %v", time.Now().UTC().Format(time.TimeOnly), err)
				}
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
		m.Logf("RESULT %d of %d requests failed", lost.Load(), sent.Load())
	}
}

func fetch(ctx context.Context, client *http.Client, method, url string) error {
	r, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return err
	}
	response, err := client.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if _, err = io.Copy(io.Discard, response.Body); err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s", method, url, response.Status)
	}
	return err
}

// events returns the events since a time, from any host that is up.
func (m *maintainedScene) events(since time.Time) (all []state.Event) {
	m.Helper()
	m.poll("the events", func() (why string) {
		for _, h := range m.Hosts {
			out, err := h.Exec(m.Context(), "supervisord", "events", "--limit", "1000", "--json")
			if err != nil {
				why = err.Error()
				continue
			}
			for line := range strings.Lines(out) {
				var e state.Event
				if m.must(json.Unmarshal([]byte(line), &e)); !e.At.Before(since) {
					all = append(all, e)
				}
			}
			return ""
		}
		return why
	})
	return all
}

func ofKind(all []state.Event, kinds ...state.EventKind) []state.Event {
	return slices.DeleteFunc(slices.Clone(all), func(e state.Event) bool { return !slices.Contains(kinds, e.Kind) })
}

// round starts a round with one command, and returns the event that ends it.
func (m *maintainedScene) round() (end state.Event) {
	m.Helper()
	start := time.Now()
	m.poll("the round starts", func() string {
		out, err := m.Hosts[0].Exec(m.Context(), "supervisord", "hosts", "maintain", "--detach")
		if err != nil {
			return err.Error()
		}
		m.Log(out)
		return ""
	})
	m.eventually("the round ends", time.Hour, func() string {
		time.Sleep(5 * time.Second)
		ended := ofKind(m.events(start), state.EventMaintenanceFinished, state.EventMaintenanceStopped)
		if len(ended) == 0 {
			return "it is in progress"
		}
		end = ended[0]
		return ""
	})
	return end
}

// footprint identifies each host's copy of the database and lists its volumes. used is the size of
// its volumes and of its WAL spool in MiB, without the database's own WAL.
func (m *maintainedScene) footprint() (copies string, used int) {
	for _, h := range m.Hosts {
		const script = `cd /var/lib/docker/volumes; stat -c '%n %i %w' *_db/_data/global/pg_control 2>/dev/null; ls -d *_*/`
		copies += h.Name + ": " + m.exec(h, "sh", "-c", script)
		var size int
		_, err := fmt.Sscan(m.exec(h, "sh", "-c", "du -smc --exclude=pg_wal /var/lib/docker/volumes /var/lib/supervisord | tail -n 1"), &size)
		m.must(err)
		used += size
	}
	return copies, used
}

// writeGaps returns the longest time around each switch in which no host had a row acknowledged.
func (m *maintainedScene) writeGaps(switches []state.Event) (gaps []time.Duration) {
	var times []time.Time
	for _, h := range m.Hosts {
		for _, s := range m.acknowledged(h) {
			if s.durable {
				times = append(times, s.at)
			}
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	for _, e := range switches {
		var gap time.Duration
		for k := 1; k < len(times); k++ {
			if times[k].Sub(e.At).Abs() < 15*time.Second {
				gap = max(gap, times[k].Sub(times[k-1]))
			}
		}
		gaps = append(gaps, gap)
	}
	return gaps
}
