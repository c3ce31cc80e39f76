//go:build hosts

package hosts_test

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// yearFaults returns the events that nobody plans, and maintenance without a drain.
func yearFaults() []yearKind {
	return []yearKind{
		{"kill-primary", 1, true, func(s *yearStep) { s.killHost(s.home("db")) }},
		{"kill-host", 1, true, func(s *yearStep) { s.killHost(s.pick(s.without(s.home("db")))) }},
		{"freeze", 1, true, (*yearStep).freezeHost},
		{"power-loss", 1, false, (*yearStep).losePower},
		{"reboot", 1, true, (*yearStep).rebootHost},
		{"docker-restart", 1, true, func(s *yearStep) { s.inject("the engine restarts") }},
		{"firewall-reload", 1, false, func(s *yearStep) { s.inject("the firewall is flushed") }},
		{"firewall-restart", 1, true, (*yearStep).restartFirewall},
		{"bucket-outage", 1, false, (*yearStep).loseBucket},
	}
}

// affects announces that everything on a host stops.
func (s *yearStep) affects(h *hosts.Host) {
	s.Helper()
	services := s.dataOn(h)
	if slices.Contains(services, "copy") {
		s.awaitCopy()
	}
	s.note("%s has the data of %v, and %s leads", h.Name, services, yearQuery(s, (*api.Client).Status).Raft.Leader)
	s.announce(append(services, "app")...)
}

func (s *yearStep) awaitReport(h *hosts.Host, key problems.Key) {
	s.Helper()
	s.until("the status reports "+string(key), func(ctx context.Context) error {
		st, err := s.daemons[h].Status(ctx)
		if err == nil && !slices.ContainsFunc(st.Problems, func(p problems.Problem) bool { return p.Key == key }) {
			err = errors.New("not yet")
		}
		return err
	})
}

// outlast waits while a host is gone. Most outages last until the other hosts have reported the
// loss and write to the database without that host. The others end at a random time before or
// during the failover.
func (s *yearStep) outlast(gone *hosts.Host) {
	s.Helper()
	if s.rand.IntN(3) == 0 {
		time.Sleep(time.Duration(s.rand.Int64N(int64(35 * time.Second))))
		s.note("%s returns early", gone.Name)
		return
	}
	start := time.Now()
	for _, h := range s.without(gone) {
		s.awaitReport(h, problems.HostLost)
		s.until("writes without "+gone.Name, func(context.Context) error { return s.db.works(h, start) })
	}
}

func (s *yearStep) killHost(h *hosts.Host) {
	s.affects(h)
	s.must(h.Kill(s.Context()))
	defer func() { s.must(h.PowerOn(s.Context())) }()
	s.outlast(h)
}

func (s *yearStep) freezeHost() {
	h := s.pick(append(s.Hosts[:3:3], s.home("db")))
	s.affects(h)
	thaw, err := h.Freeze(s.Context())
	s.must(err)
	defer func() { s.must(thaw(s.Context())) }()
	s.outlast(h)
}

func (s *yearStep) losePower() {
	s.announce("app", "db", "cache", "uploads")
	s.onAll(func(ctx context.Context, h *hosts.Host) error { return h.Kill(ctx) })
	delays := map[*hosts.Host]time.Duration{s.pick(s.Hosts): time.Duration(s.rand.Int64N(int64(20 * time.Second)))}
	s.onAll(func(ctx context.Context, h *hosts.Host) error {
		time.Sleep(delays[h])
		return h.PowerOn(ctx)
	})
}

func (s *yearStep) rebootHost() {
	h := s.pick(s.Hosts)
	s.affects(h)
	ctx, cancel := context.WithTimeout(s.Context(), yearWait)
	defer cancel()
	s.must(h.ShutDown(ctx))
	s.note("%s is off", h.Name)
	s.must(h.PowerOn(s.Context()))
}

// inject injects one of the faults into a random host.
func (s *yearStep) inject(name string) {
	f, h := faults[slices.IndexFunc(faults, func(f fault) bool { return f.name == name })], s.pick(s.Hosts)
	if s.note("on %s, %s", h.Name, name); f.keeps {
		// Requests fail, but no stateful service may restart.
		s.announce("app")
	} else {
		s.affects(h)
	}
	s.exec(h, "sh", "-ec", "systemctl reset-failed\n"+f.begin)
	time.Sleep(f.lasts)
	s.exec(h, "sh", "-ec", f.end)
}

// restartFirewall drops Docker's rules on the primary's host, as a restart of nftables does, and
// follows the advice of the status.
func (s *yearStep) restartFirewall() {
	h := s.home("db")
	s.affects(h)
	s.exec(h, "nft", "flush", "ruleset")
	defer s.exec(h, "sh", "-ec", "systemctl reset-failed; systemctl restart docker")
	s.awaitReport(s.pick(s.Hosts), problems.LinkDown)
}

// loseBucket fails all requests to the bucket until the status reports it.
func (s *yearStep) loseBucket() {
	s.bucketDown.Store(true)
	defer s.bucketDown.Store(false)
	s.awaitReport(s.pick(s.Hosts), problems.ArchiveFailing)
}
