//go:build hosts

package hosts_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
	"github.com/supervisord/supervisord/test/internal/releases"
)

// TestMixedVersions upgrades a cluster of an earlier release one host at a time. While
// the versions differ, each of them leads, deploys and rolls back.
func TestMixedVersions(t *testing.T) {
	testenv.Release(t)
	for _, release := range []string{releases.Floor, releases.Latest(t)} {
		t.Run(release, func(t *testing.T) { testMixedVersions(t, releases.Binary(t, release)) })
	}
}

func testMixedVersions(t *testing.T, old string) {
	s := bootWith(t, 3, false)
	current := s.build(module+"cmd/supervisord", "supervisord", "v0.0.2")
	s.loadBackend()
	s.onAll(func(ctx context.Context, h *hosts.Host) error {
		if err := h.Copy(ctx, old, "/root/supervisord", "755"); err != nil {
			return err
		}
		_, err := h.Exec(ctx, "sh", "-ec", "rm -f /etc/nginx/sites-enabled/default; /root/supervisord install")
		return err
	})
	first, last := s.Hosts[0], s.Hosts[2]
	s.must(first.Write(s.Context(), "/etc/supervisord/docker-compose.prod.yml", file))
	join := strings.Fields(s.exec(first, "supervisord", "init", "--token-hosts", "2"))
	for _, h := range s.Hosts[1:] {
		s.exec(h, join...)
	}
	s.eventually("three voters", 3*time.Minute, s.voters(3))
	s.eventually("spread evenly", 3*time.Minute, s.spread(replicas/3))
	s.eventually("all is well", 3*time.Minute, s.healthy(s.Hosts...))

	// Each load ends after five minutes, so each step has its own.
	for _, step := range []func(){
		func() { s.upgradeHost(first, current, 1) },
		func() {
			s.leadFrom(s.without(first)...)
			s.deployVariant(first, 2)
		},
		func() { s.upgradeHost(s.Hosts[1], current, 2) },
		func() {
			s.leadFrom(s.without(last)...)
			s.exec(last, "supervisord", "rollback")
			s.eventually("all is well", 3*time.Minute, s.healthy(s.Hosts...))
		},
		func() { s.upgradeHost(last, current, 3) },
		func() {
			// The number also reveals a revision that an upgrade made after its own check.
			s.deployVariant(last, 4)
			if st, err := last.Status(s.Context()); err != nil || st.Spec.Revision != 4 {
				s.Fatalf("revision %d is active after the last deploy, want 4: %v", st.Spec.Revision, err)
			}
		},
	} {
		end := s.load()
		step()
		s.lossless(end(), s.Hosts...)
	}
}

// upgradeHost installs a binary, which must change no container and no revision.
func (s *scene) upgradeHost(h *hosts.Host, binary string, revision uint64) {
	s.Helper()
	containers := func() (all []string) {
		for _, h := range s.Hosts {
			all = append(all, s.exec(h, "sh", "-c", "docker inspect --format '{{.Id}} {{.State.StartedAt}}' $(docker ps -q) | sort"))
		}
		return all
	}
	// A deploy can leave the instances unevenly spread, and the leader then moves some.
	s.eventually("spread evenly", 3*time.Minute, s.spread(replicas/3))
	before := containers()
	s.must(h.Copy(s.Context(), binary, "/root/supervisord", "755"))
	s.exec(h, "/root/supervisord", "install")
	s.eventually("the new version is registered everywhere", 3*time.Minute, func() string {
		for _, other := range s.Hosts {
			st, err := other.Status(s.Context())
			if err != nil || !slices.ContainsFunc(st.Hosts, func(o api.Host) bool { return o.Name == h.Name && o.Version == "v0.0.2" }) {
				return fmt.Sprintf("%s reports %+v, %v", other.Name, st.Hosts, err)
			}
		}
		return ""
	})
	s.eventually("all is well", 3*time.Minute, s.healthy(s.Hosts...))
	if st, err := h.Status(s.Context()); err != nil || st.Spec.Revision != revision {
		s.Fatalf("revision %d is active after the upgrade of %s, want %d: %v", st.Spec.Revision, h.Name, revision, err)
	}
	if after := containers(); !slices.Equal(after, before) {
		s.Fatalf("the upgrade of %s changed containers from\n%s\nto\n%s", h.Name, before, after)
	}
}

// leadFrom restarts the leader's daemon until one of the given hosts leads.
func (s *scene) leadFrom(wanted ...*hosts.Host) {
	s.Helper()
	s.eventually("the other version leads", 3*time.Minute, func() string {
		leader := s.leader()
		if slices.Contains(wanted, leader) {
			return ""
		}
		s.exec(leader, "systemctl", "restart", "supervisord")
		s.eventually("all is well", 3*time.Minute, s.healthy(s.Hosts...))
		return leader.Name + " leads"
	})
}

func (s *scene) deployVariant(h *hosts.Host, n int) {
	s.Helper()
	text := strings.Replace(file, "    read_only: true\n", fmt.Sprintf("    read_only: true\n    environment: {VARIANT: %d}\n", n), 1)
	s.must(h.Write(s.Context(), "/tmp/variant.yml", text))
	s.exec(h, "supervisord", "deploy", "-f", "/tmp/variant.yml")
	s.eventually("all is well", 3*time.Minute, s.healthy(s.Hosts...))
}
