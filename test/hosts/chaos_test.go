//go:build hosts

package hosts_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

var (
	chaosFor  = flag.Duration("chaos.duration", 0, "for how long faults happen at random; without it the test is skipped")
	chaosSeed = flag.Uint64("chaos.seed", uint64(time.Now().Unix()), "decides which faults happen, and when")
)

// clocksJump reports whether clocktest works on this machine.
const clocksJump = runtime.GOARCH == "amd64"

// TestChaos injects random, overlapping faults into three hosts that run a
// shop, while customers buy and an operator runs commands. Afterward the
// cluster must recover, and no confirmed sale, backup or deploy may be lost.
func TestChaos(t *testing.T) {
	testenv.Full(t)
	testenv.OnRequest(t, *chaosFor > 0, "-chaos.duration")
	t.Logf("-chaos.seed=%d", *chaosSeed)
	begin := start
	if clocksJump {
		begin = startWithClocks
	}
	s := begin(t)
	form(s)
	text := strings.ReplaceAll(s.open(), `to: ["s3://shop"]`, `to: ["s3://shop"], keep: {last: 1000}`)
	s.deploy(s.Hosts[0], text)
	r, o := &sales{}, &operator{scene: s, text: text}
	ctx, end := context.WithTimeout(t.Context(), *chaosFor)
	defer end()
	r.served(s, s.Hosts, func() {
		var all sync.WaitGroup
		for n, h := range s.Hosts {
			all.Go(func() { s.injectFaults(ctx, h, rand.New(rand.NewPCG(*chaosSeed, uint64(n)))) })
		}
		all.Go(func() { o.work(ctx, rand.New(rand.NewPCG(*chaosSeed, uint64(len(s.Hosts))))) })
		all.Wait()
		took := s.eventually("all is right again", 5*time.Minute, o.divergence)
		s.Logf("all was right %s after the last fault", took.Round(100*time.Millisecond))
	})
	s.Logf("of %d requests %d failed, the slowest took %s; the operator did %v", r.all, len(r.failed), r.slowest.Round(time.Millisecond), o.done)
	// No fault lasts longer than 20 seconds, but those of the three hosts can follow each other.
	if 2*len(r.failed) > r.all || r.outage > 3*time.Minute {
		s.Errorf("invariant: %d of %d requests failed, and none succeeded for %s", len(r.failed), r.all, r.outage.Round(time.Second))
	}
	r.during(s, "after the last fault", s.Hosts, func() { time.Sleep(10 * time.Second) })
	r.complete(s)
	o.agreed()
	o.kept()
}

// mishap is a host fault that lasts until its function returns.
type mishap struct {
	name string
	run  func(context.Context, *hosts.Host, time.Duration) error
}

// mishaps returns all faults that can be injected into a host.
func mishaps() []mishap {
	lasting := func(begin, end func(*hosts.Host, context.Context) error) func(context.Context, *hosts.Host, time.Duration) error {
		return func(ctx context.Context, h *hosts.Host, lasts time.Duration) error {
			if err := begin(h, ctx); err != nil {
				return err
			}
			time.Sleep(lasts)
			return end(h, ctx)
		}
	}
	script := func(text string) func(*hosts.Host, context.Context) error {
		return func(h *hosts.Host, ctx context.Context) error {
			// systemd stops restarting a service that has been started too
			// often.
			_, err := h.Exec(ctx, "sh", "-ec", "systemctl reset-failed\n"+text)
			return err
		}
	}
	all := []mishap{
		{"its power fails", lasting((*hosts.Host).Kill, (*hosts.Host).PowerOn)},
		{"it is cut off", lasting((*hosts.Host).CutOff, (*hosts.Host).Heal)},
		{"its daemon is killed", lasting((*hosts.Host).KillDaemon, script(""))},
		{"its daemon is stopped", lasting(script("systemctl stop supervisord"), script("systemctl start supervisord"))},
		{"a container is killed", lasting(script("docker kill $(docker ps -q --filter label=io.supervisord.instance | shuf -n 1) || true"), script(""))},
		{"its relays are killed", lasting(script("docker kill $(docker ps -q --filter label=io.supervisord.relay) || true"), script(""))},
	}
	if clocksJump {
		all = append(all,
			mishap{"its clock is an hour ahead", lasting(script(setClock(time.Hour)), script(setClock(0)))},
			mishap{"its clock is an hour behind", lasting(script(setClock(-time.Hour)), script(setClock(0)))})
	}
	for _, f := range faults {
		all = append(all, mishap{f.name, lasting(script(f.begin), script(f.end))})
	}
	return all
}

// injectFaults injects faults into a host one after another, with pauses.
func (s *scene) injectFaults(ctx context.Context, h *hosts.Host, r *rand.Rand) {
	own := context.WithoutCancel(ctx)
	all := mishaps()
	for n := 0; ; n++ {
		if n%len(all) == 0 {
			r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		}
		pause, lasts := time.Duration(r.Int64N(int64(20*time.Second))), time.Duration(r.Int64N(int64(20*time.Second)))
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		m := all[n%len(all)]
		s.Logf("%s %s: %s, for %s", time.Now().Format(time.TimeOnly), h.Name, m.name, lasts.Round(100*time.Millisecond))
		if err := m.run(own, h, lasts); err != nil {
			s.Errorf("%s: %s: %v", h.Name, m.name, err)
			// The cause is often an earlier fault, and the host is gone when the test ends.
			journal, err := h.Exec(own, "journalctl", "--no-pager", "--since", "-5min")
			s.Logf("journal of %s (error: %v):\n%s", h.Name, err, journal)
		}
	}
}

// operator runs commands while faults are injected. Whatever a command confirms
// must hold at the end.
type operator struct {
	*scene
	text string
	// deployed is the last confirmed version, and backups the IDs of the
	// confirmed backups.
	version, deployed int
	backups           []string
	done              map[string]int
}

// work runs commands sequentially on random hosts. Many fail because their host
// is down.
func (o *operator) work(ctx context.Context, r *rand.Rand) {
	o.done = map[string]int{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Duration(r.Int64N(int64(20 * time.Second)))):
		}
		h, what := o.Hosts[r.IntN(len(o.Hosts))], []string{"deploy", "scale", "backup"}[r.IntN(3)]
		within, end := context.WithTimeout(ctx, 2*time.Minute)
		err := o.try(within, h, what, 2+r.IntN(8))
		end()
		if err != nil {
			what += " in vain"
		}
		o.done[what]++
	}
}

func (o *operator) try(ctx context.Context, h *hosts.Host, what string, n int) error {
	switch what {
	case "scale":
		_, err := h.Exec(ctx, "supervisord", "scale", "backend", fmt.Sprint(n))
		return err
	case "backup":
		before, err := o.list(ctx, h)
		if err != nil {
			return err
		}
		if _, err := h.Exec(ctx, "supervisord", "backup", "now", []string{"orders", "carts"}[n%2]); err != nil {
			return err
		}
		after, err := o.list(ctx, h)
		for _, id := range after {
			if !slices.Contains(before, id) {
				o.backups = append(o.backups, id)
			}
		}
		return err
	}
	o.version++
	_, err := h.Feed(ctx, strings.NewReader(o.versioned(o.version)), "supervisord", "deploy", "-f", "-", "--no-backup")
	if err == nil {
		o.deployed = o.version
	}
	return err
}

// versioned returns the compose file with a change that replaces the backends.
func (o *operator) versioned(n int) string {
	return strings.Replace(o.text, "image: supervisord-test-shop:1", fmt.Sprintf("image: supervisord-test-shop:1\n    environment: {VERSION: \"%d\"}", n), 1)
}

func (o *operator) list(ctx context.Context, h *hosts.Host) (ids []string, err error) {
	out, err := h.Exec(ctx, "supervisord", "backup", "list", "--json")
	if err != nil {
		return nil, err
	}
	var all api.Backups
	if err := json.Unmarshal([]byte(out), &all); err != nil {
		return nil, err
	}
	for _, b := range all.Backups {
		ids = append(ids, b.ID)
	}
	return ids, nil
}

// divergence describes how any host differs from the desired state, or returns "" if
// none does.
func (o *operator) divergence() string {
	leader := ""
	for _, h := range o.Hosts {
		st, err := h.Status(o.Context())
		if err != nil {
			return h.Name + ": " + err.Error()
		}
		if !st.Connected || st.Raft.Leader == "" || (leader != "" && st.Raft.Leader != leader) {
			return fmt.Sprintf("%s is connected: %v, and takes %q for the leader, others %q", h.Name, st.Connected, st.Raft.Leader, leader)
		}
		leader = st.Raft.Leader
		for _, one := range st.Services {
			if one.Phases != (api.Phases{Ready: one.Desired}) || one.Unhealthy > 0 || one.Outdated > 0 {
				return fmt.Sprintf("%s sees %d wanted of %s, %d outdated, %d unhealthy, and %+v", h.Name, one.Desired, one.Name, one.Outdated, one.Unhealthy, one.Phases)
			}
		}
		out, err := h.Exec(o.Context(), "docker", "ps", "-aq", "--filter", "label=io.supervisord.instance")
		if err != nil {
			return err.Error()
		}
		for _, one := range st.Hosts {
			if one.State != "ready" {
				return fmt.Sprintf("%s sees %s %s", h.Name, one.Name, one.State)
			}
			if n := len(strings.Fields(out)); one.Name == h.Name && n != one.Instances {
				return fmt.Sprintf("%s has %d containers, the cluster wants %d", h.Name, n, one.Instances)
			}
		}
	}
	return ""
}

// agreed checks that all hosts have the same events.
func (o *operator) agreed() {
	o.Helper()
	var first string
	o.eventually("all hosts have the same events", time.Minute, func() string {
		for n, h := range o.Hosts {
			out := o.exec(h, "supervisord", "events", "--json", "--limit", "500")
			if n == 0 {
				first = out
			} else if out != first {
				return h.Name + " has others than " + o.Hosts[0].Name
			}
		}
		return ""
	})
}

// kept checks that the last confirmed deploy or a later one is active, and that
// every confirmed backup exists. One backup of each database must be
// restorable.
func (o *operator) kept() {
	o.Helper()
	h := o.Hosts[0]
	var versions []int
	for _, on := range o.Hosts {
		out := o.exec(on, "sh", "-c", `for id in $(docker ps -q --filter label=io.supervisord.service=backend); do docker inspect -f '{{join .Config.Env "\n"}}' $id | sed -n s/^VERSION=//p; done`)
		for text := range strings.FieldsSeq(out) {
			version, err := strconv.Atoi(text)
			o.must(err)
			versions = append(versions, version)
		}
	}
	if o.deployed > 0 && (len(versions) == 0 || slices.Min(versions) < o.deployed) {
		o.Errorf("the versions %v run, and %d was confirmed", versions, o.deployed)
	}
	there, err := o.list(o.Context(), h)
	o.must(err)
	for _, id := range o.backups {
		if !slices.Contains(there, id) {
			o.Errorf("backup %s was confirmed and is not known any more", id)
		}
	}
	o.Logf("%d of %d backups were confirmed, version %d of %d", len(o.backups), len(there), o.deployed, o.version)
	for _, service := range []string{"orders", "carts"} {
		o.exec(h, "supervisord", "backup", "now", service)
		for _, id := range o.backups {
			if strings.HasPrefix(id, service) {
				o.exec(h, "supervisord", "backup", "verify", id)
				break
			}
		}
	}
}
