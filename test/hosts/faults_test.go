//go:build hosts

package hosts_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// fault is a realistic host failure, injected and reverted by commands on the
// host.
type fault struct {
	name  string
	begin string
	// lasts is the time until end reverts the fault. end is "" if the fault
	// ends on its own.
	lasts time.Duration
	end   string
	// keeps is set if the host's containers survive the fault.
	keeps bool
	// mute is set if requests through the host itself may fail during the
	// fault.
	mute bool
	// lossy is the fraction of requests through other hosts that may be lost
	// because they were in flight to an instance that stopped.
	lossy float64
	// during checks what must hold while the fault lasts.
	during func(*scene, *hosts.Host)
	// after checks what must hold afterward, in addition to the checks for all
	// faults.
	after func(*scene, *hosts.Host)
	// edits is the number of revisions that during creates.
	edits uint64
}

const (
	// Mask the units, or the daemon's unit would start Docker again.
	engineStops  = `systemctl mask --runtime --now docker.socket docker.service`
	engineStarts = `systemctl unmask --runtime docker.socket docker.service; systemctl start docker.socket docker.service`
	stateDir     = `/var/lib/supervisord`
	// nginxReturns waits until systemd runs a different master from the one
	// that noteNginx recorded.
	noteNginx    = `systemctl show -P MainPID nginx > /run/master; `
	nginxReturns = `timeout 180 sh -c 'until [ $(systemctl show -P MainPID nginx) != $(cat /run/master) ] && systemctl -q is-active nginx; do sleep 0.1; done'`
	// The init script exits with 2 if the new master takes more than 10 seconds to start.
	upgradeNginx = `/etc/init.d/nginx upgrade || { [ $? = 2 ] &&
		timeout 180 sh -c 'until [ -s /run/nginx.pid.oldbin ] && [ -s /run/nginx.pid ]; do sleep 0.1; done' &&
		kill -QUIT $(cat /run/nginx.pid.oldbin); }`
)

// faults lists the failures that a cluster must tolerate. It must recover fully
// within a minute.
var faults = []fault{
	{
		name: "the engine restarts", begin: `systemctl restart docker`, lossy: 0.03,
	}, {
		name: "the engine restarts and spares the containers", keeps: true,
		begin: addDockerSetting(`"live-restore": true`) + `; systemctl reload docker; sleep 1; systemctl restart docker`,
		end:   `sed -i 's/"live-restore": true, //' /etc/docker/daemon.json; systemctl reload docker`,
	}, {
		name: "the daemon starts before the engine", lossy: 0.03, lasts: 20 * time.Second,
		begin: engineStops + `; systemctl kill -s KILL supervisord`, end: engineStarts, during: quietVoter,
	}, {
		// This is what "ufw reload" or a custom script does. At each change,
		// the kernel resets the NAT connections to instances.
		name: "the firewall is flushed", keeps: true, lasts: 3 * time.Second, lossy: 0.08,
		begin: `iptables-save > /run/rules; iptables -F; iptables -t nat -F`, end: `iptables-restore < /run/rules`,
	}, {
		name: "the firewall is loaded anew", lasts: 3 * time.Second, lossy: 0.03,
		begin: `nft flush ruleset`, end: `systemctl restart docker`,
	}, {
		name: "ufw is enabled and reloaded", keeps: true, lasts: 10 * time.Second,
		begin: `for port in 80 7946 7947; do ufw allow $port/tcp; done; ufw --force enable; ufw reload`, end: `ufw disable`,
	}, {
		// As docs/operate/clusters.md says, the engine must be restarted after firewalld.
		name: "firewalld is started and reloaded", lasts: 20 * time.Second, lossy: 0.08,
		begin: `firewall-offline-cmd --add-port=80/tcp --add-port=7946-7947/tcp
systemctl start firewalld; systemctl restart docker; sleep 5; firewall-cmd --reload`,
		during: hasItsShare, end: `systemctl stop firewalld; systemctl restart docker`,
	}, {
		name: "the MTU is lowered", keeps: true, during: replicatesALargeFile, edits: 2,
		begin: `cat /sys/class/net/eth0/mtu > /run/mtu; ip link set eth0 mtu 1280`, end: `ip link set eth0 mtu $(cat /run/mtu)`,
	}, {
		// Simulate a tunnel with a smaller MTU than the host assumes. Disable
		// GSO, because between hosts on one machine the kernel would merge
		// packets.
		name: "large packets are lost", keeps: true, during: outlivesASmallMTU, edits: 2, lossy: 0.01,
		begin: `ip link set eth0 gso_max_segs 1; ip route flush cache; nft -f - <<END
table inet tunnel { chain out { type filter hook postrouting priority 300; oifname "eth0" meta length > 1400 drop; }; }
END`,
		end:   `nft delete table inet tunnel; ip link set eth0 gso_max_segs 65535`,
		after: func(s *scene, h *hosts.Host) { s.reported(h, dropsLargePackets, false) },
	}, {
		name: "nginx is killed", keeps: true, mute: true, begin: noteNginx + `pkill -9 -o -x nginx`, end: nginxReturns,
	}, {
		// nginx exits with status 0, as when a manual upgrade stops the old
		// master before the new one is up.
		name: "nginx exits", keeps: true, mute: true, begin: noteNginx + `nginx -s stop`, end: nginxReturns,
	}, {
		name: "nginx is restarted", keeps: true, mute: true, begin: `systemctl restart nginx`,
	}, {
		// This is what Debian's package does.
		name: "nginx is upgraded", keeps: true, begin: noteNginx + upgradeNginx, end: nginxReturns,
	}, {
		// This is what certbot does.
		name: "a stranger reloads nginx", keeps: true, begin: `for n in 1 2 3; do nginx -s reload; sleep 0.5; done`,
	}, {
		name: "the disk is full of logs", keeps: true, lasts: 5 * time.Second,
		begin: `mount -t tmpfs -o size=512k logs /var/log/nginx; nginx -s reopen; cat /dev/zero > /var/log/nginx/full || true`,
		end:   `rm /var/log/nginx/full; umount -l /var/log/nginx; nginx -s reopen`,
	}, {
		// Removing containers frees some space, which the next pull immediately
		// consumes.
		name: "the disk is full of images", during: deploysBesideAFullDisk, edits: 1,
		begin: `mkdir /var/lib/docker/full; systemd-run --unit=filler sh -c 'cd /var/lib/docker/full
while sleep 0.1; do fallocate -l $$(df -B1 --output=avail . | tail -n 1) $$(date +%s%N); cat /dev/zero >> rest; done 2> /dev/null'`,
		end: `systemctl stop filler; rm -r /var/lib/docker/full`,
	}, {
		name: "the disk of the state is full", keeps: true, lasts: 10 * time.Second,
		begin: `systemctl stop supervisord
mkdir -m 700 /root/state; mount -t tmpfs -o size=192m,mode=700 state /root/state; cp -a ` + stateDir + `/. /root/state
mount --bind /root/state ` + stateDir + `; systemctl start supervisord; sleep 2; cat /dev/zero > ` + stateDir + `/full || true`,
		end: `rm ` + stateDir + `/full; sleep 3; systemctl stop supervisord; umount ` + stateDir + `
rm -r ` + stateDir + `; cp -a /root/state ` + stateDir + `; umount /root/state; rmdir /root/state; systemctl start supervisord`,
	}, {
		name: "packets are lost between the hosts", keeps: true, lasts: 15 * time.Second, lossy: 0.01,
		begin: `nft -f - <<END
table inet lossy { chain in { type filter hook input priority -300; iifname "eth0" numgen random mod 100 < 5 drop; }; }
END`,
		end: `nft delete table inet lossy`,
	}, {
		name: "the resolver changes", keeps: true, begin: `cp /etc/resolv.conf /run/resolv.conf; echo nameserver 192.0.2.1 > /etc/resolv.conf`,
		end: `cat /run/resolv.conf > /etc/resolv.conf`, lasts: time.Second,
	}, {
		// This fault must be last, because it changes the host's Docker
		// version. Debian's packages leave the old version running until it is
		// restarted.
		name: "the engine is upgraded", lossy: 0.03,
		begin: `DEBIAN_FRONTEND=noninteractive apt-get install -q -y --reinstall --allow-downgrades --no-install-recommends ` + hosts.UpgradeDir + `/*.deb
systemctl restart containerd docker`,
	},
}

// inject injects the fault into a host under load and checks that the cluster
// recovers soon after.
func (f fault) inject(s *scene, h *hosts.Host) {
	before := s.exec(h, "docker", "ps", "-q", "--no-trunc")
	release := s.activeRevision(h, f.edits)
	load := s.load()
	s.exec(h, "sh", "-ec", f.begin)
	if f.during != nil {
		f.during(s, h)
	}
	time.Sleep(f.lasts)
	if f.end != "" {
		s.exec(h, "sh", "-ec", f.end)
	}
	well := s.eventually("all is well", 3*time.Minute, s.healthy(s.Hosts...))
	even := well + s.eventually("each host has its share", 3*time.Minute, s.spread(replicas/3))
	s.Logf("on %s: all was well after %s, and each host had its share after %s", h.Name, well.Round(100*time.Millisecond), even.Round(100*time.Millisecond))
	if f.after != nil {
		f.after(s, h)
	}
	through := s.Hosts
	if f.mute {
		through = s.without(h)
	}
	reports := load()
	s.bounded(reports, f.lossy, through...)
	if s.Failed() {
		s.course(reports)
		s.Logf("events:\n%s", s.exec(s.Hosts[0], "sh", "-c", "supervisord events | tail -n 60"))
		for _, h := range s.Hosts {
			s.Logf("nginx of %s:\n%s", h.Name, s.exec(h, "tail", "-n", "30", "/var/log/nginx/error.log"))
			s.Logf("journal of %s:\n%s", h.Name, s.exec(h, "journalctl", "--no-pager", "--since", "-90s"))
		}
	}
	if after := s.exec(h, "docker", "ps", "-q", "--no-trunc"); f.keeps && after != before {
		s.Errorf("on %s ran\n%s\nand now\n%s", h.Name, before, after)
	}
	if after := s.activeRevision(h, 0); after != release {
		s.Errorf("want %s, got %s", release, after)
	}
}

// activeRevision returns the revision that is active, or will be after the given
// number of edits. No host fault may change it.
func (s *scene) activeRevision(on *hosts.Host, edits uint64) string {
	s.Helper()
	st, err := on.Status(s.Context())
	s.must(err)
	return fmt.Sprintf("revision %d, %s", st.Spec.Revision+edits, st.Spec.State)
}

// hasItsShare checks that each host runs its share of the instances and that
// all hosts serve.
func hasItsShare(s *scene, _ *hosts.Host) {
	s.eventually("all is well", 3*time.Minute, s.healthy(s.Hosts...))
	s.eventually("each host has its share", 3*time.Minute, s.spread(replicas/3))
	s.lossless(s.load()(), s.Hosts...)
}

// replicatesALargeFile checks that Raft entries spanning many packets reach a
// host and leave it.
func replicatesALargeFile(s *scene, h *hosts.Host) {
	const path = "/etc/supervisord/docker-compose.prod.yml"
	for _, from := range []*hosts.Host{s.without(h)[0], h} {
		edited := file
		for range 1000 {
			edited += "# " + rand.Text() + "\n"
		}
		s.must(from.Write(s.Context(), path, edited))
		for _, to := range s.Hosts {
			s.eventually("the file follows", 3*time.Minute, func() string {
				if s.exec(to, "cat", path) != edited {
					return to.Name + " has another one"
				}
				return ""
			})
		}
	}
}

// reported waits until a host's status contains text or, if want is false, no
// longer does.
func (s *scene) reported(on *hosts.Host, text string, want bool) {
	s.Helper()
	s.eventually(fmt.Sprintf("the status has %q: %v", text, want), 3*time.Minute, func() string {
		if out := s.exec(on, "sh", "-c", "supervisord status || true"); strings.Contains(out, text) != want {
			return out
		}
		return ""
	})
}

// deploysBesideAFullDisk checks that the full disk is reported and that a
// release succeeds on the other hosts.
func deploysBesideAFullDisk(s *scene, h *hosts.Host) {
	other := s.without(h)[0]
	s.reported(other, h.Name+" uses 100% of its disk", true)
	s.deploy(other, file+"    environment: {RELEASE: next}\n")
}

const dropsLargePackets = "drops large packets"

// outlivesASmallMTU checks that the cluster keeps working and reports the MTU
// problem.
func outlivesASmallMTU(s *scene, h *hosts.Host) {
	replicatesALargeFile(s, h)
	s.reported(s.without(h)[0], "the network of "+h.Name+" "+dropsLargePackets, true)
}

// quietVoter checks that a host without Docker leaves its instances and the
// leadership to the other hosts.
func quietVoter(s *scene, h *hosts.Host) {
	other := s.without(h)[0]
	took := s.eventually("its instances are replaced", 3*time.Minute, func() string {
		st, err := other.Status(s.Context())
		if err != nil {
			return err.Error()
		}
		for _, one := range st.Hosts {
			if one.Name == h.Name && one.Phases.Ready > 0 {
				return fmt.Sprintf("%s has %+v", one.Name, one.Phases)
			}
		}
		if ready := st.Services[0].Phases.Ready; ready != replicas {
			return fmt.Sprintf("%d are ready", ready)
		}
		return ""
	})
	s.Logf("its instances were replaced %s after its engine had ended", took.Round(100*time.Millisecond))
	s.eventually("another host leads", 3*time.Minute, func() string {
		if st, err := other.Status(s.Context()); err != nil || st.Raft.Leader == "" || st.Raft.Leader == h.Name {
			return fmt.Sprintf("%q leads, %v", st.Raft.Leader, err)
		}
		return ""
	})
	// Its daemon was killed, and the other hosts may replace its instances
	// before it is back.
	s.eventually("it follows without its engine", 3*time.Minute, func() string {
		if st, err := h.Status(s.Context()); err != nil || st.Raft.IsLeader || !st.Connected {
			return fmt.Sprintf("%s is connected %v and leads %v: %v", h.Name, st.Connected, st.Raft.IsLeader, err)
		}
		return ""
	})
}

// TestFaults injects every fault, rotating through the hosts.
func TestFaults(t *testing.T) {
	testenv.Release(t)
	s := start(t)
	form(s)
	for n, f := range faults {
		ok := t.Run(f.name, func(t *testing.T) {
			f.inject(&scene{T: t, Fleet: s.Fleet, dir: s.dir}, s.Hosts[n%len(s.Hosts)])
		})
		if !ok {
			t.Fatal("the remaining steps depend on the step that failed")
		}
	}
}
