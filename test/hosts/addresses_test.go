//go:build hosts

package hosts_test

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// addAddress gives a host another address, until it reboots. format has a verb for the host's number.
func (s *scene) addAddress(h *hosts.Host, format string) string {
	s.Helper()
	ip := fmt.Sprintf(format, slices.Index(s.Hosts, h)+1)
	script := "ip address replace $0/24 dev eth0"
	if strings.Contains(ip, ":") {
		script = "sysctl -q net.ipv6.conf.all.disable_ipv6=0; ip address replace $0/64 dev eth0 nodad"
	}
	s.exec(h, "sh", "-ec", script, ip)
	return ip
}

// connects returns the addresses to which a host can connect.
func (s *scene) connects(from *hosts.Host, addresses ...string) []string {
	s.Helper()
	const script = `for a; do ip=${a%:*}; timeout 2 bash -c ": </dev/tcp/${ip//[][]/}/${a##*:}" 2>/dev/null && echo "$a" & done; wait`
	return strings.Fields(s.exec(from, append([]string{"bash", "-c", script, "bash"}, addresses...)...))
}

// expectMembersOnly checks the ports that h publishes on a single address.
func (s *scene) expectMembersOnly(when string, h, member, neighbor *hosts.Host) {
	s.Helper()
	ports := strings.Fields(s.exec(h, "sh", "-c", `docker ps -q | xargs -n1 docker port | awk '!/ 0.0.0.0:|\[::\]/ {print $3}'`))
	if open := s.connects(member, ports...); len(open) != len(ports) || len(ports) == 0 {
		s.Errorf("%s, a member reaches %v of %v", when, open, ports)
	}
	if open := s.connects(neighbor, ports...); len(open) > 0 {
		s.Errorf("%s, a neighbor reaches %v", when, open)
	}
	s.Logf("%s %s: checked %v", time.Now().Format(time.TimeOnly), when, ports)
}

// TestPortsAndAddresses checks the port filter while a cluster grows, changes its addresses and shrinks.
func TestPortsAndAddresses(t *testing.T) {
	testenv.Full(t)
	s := bootWith(t, 3, false)
	s.install()
	first, second, neighbor := s.Hosts[0], s.Hosts[1], s.Hosts[2]
	cluster := &scene{T: t, Fleet: &hosts.Fleet{Hosts: s.Hosts[:2]}}
	for _, h := range s.Hosts {
		s.addAddress(h, "10.77.0.%d")
		s.addAddress(h, "fd77::%d")
	}
	s.must(first.Write(t.Context(), "/etc/supervisord/docker-compose.prod.yml", file))
	s.exec(first, "supervisord", "init", "--advertise", first.IP)
	s.eventually("one host serves", time.Minute, s.healthy(first))
	if _, err := first.Exec(t.Context(), "supervisord", "init", "--advertise", "10.77.0.2"); err == nil {
		t.Fatal("init accepted another host's address")
	}
	s.exec(first, "supervisord", "init", "--advertise", "10.77.0.1")
	// The second host's source address differs from the one that it registers.
	s.exec(second, append(strings.Fields(s.exec(first, "supervisord", "token", "create")), "--advertise", second.IP)...)
	s.eventually("two hosts serve", 2*time.Minute, cluster.spread(replicas/2))
	s.expectMembersOnly("after a join", first, second, neighbor)
	checkOtherPaths(s, first, neighbor)

	end := cluster.load()
	s.exec(first, "supervisord", "init", "--advertise", "fd77::1")
	s.exec(second, "supervisord", "init", "--advertise", "10.77.0.2")
	cluster.lossless(end(), first, second)
	s.eventually("the instances are spread", 2*time.Minute, cluster.spread(replicas/2))
	s.expectMembersOnly("over IPv6", first, second, neighbor)

	rebootWithAnotherAddress(s, second)
	s.eventually("the host is back", 2*time.Minute, cluster.spread(replicas/2))
	s.expectMembersOnly("after a reboot", second, first, neighbor)
	s.exec(second, "supervisord", "leave")
	s.expectMembersOnly("after a host has left", first, first, second)
	checkFilterRepair(s, first, neighbor)
}

// checkOtherPaths checks a route to a container's address, a user's own port, and a local container.
func checkOtherPaths(s *scene, h, neighbor *hosts.Host) {
	id := strings.Fields(s.exec(h, "docker", "ps", "-q"))[0]
	ip := strings.TrimSpace(s.exec(h, "docker", "inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", id))
	s.exec(neighbor, "ip", "route", "add", ip, "via", h.IP)
	network := strings.TrimSpace(s.exec(h, "docker", "inspect", "-f", "{{.HostConfig.NetworkMode}}", id))
	s.exec(h, "docker", "run", "-d", "--name", "own", "--network", network, "-p", "5000:4000", image)
	s.eventually("a user's port is open", time.Minute, func() string {
		if len(s.connects(neighbor, "10.77.0.1:5000")) == 0 {
			return "it is closed"
		}
		return ""
	})
	if open := s.connects(neighbor, net.JoinHostPort(ip, "4000")); len(open) > 0 {
		s.Errorf("a neighbor with a route reaches %v", open)
	}
	s.exec(h, "sh", "-ec", `nsenter -n -t $(docker inspect -f '{{.State.Pid}}' own) curl -fsm 10 http://$(docker port $0 4000)/; docker rm -f own`, id)
	s.Log(s.exec(h, "nft", "list", "table", "inet", "supervisord"))
}

func rebootWithAnotherAddress(s *scene, h *hosts.Host) {
	s.must(h.Kill(s.Context()))
	s.must(h.PowerOn(s.Context()))
	s.eventually("the daemon names the command", time.Minute, func() string {
		if log := h.Journal(s.Context(), 20); !strings.Contains(log, "supervisord init --advertise") {
			return log
		}
		return ""
	})
	s.exec(h, "sh", "-ec", `nft list table inet supervisord | grep 7947
[ $(systemctl show -P ActiveEnterTimestampMonotonic supervisord-ports) -le $(systemctl show -P ExecMainStartTimestampMonotonic docker) ]`)
	s.addAddress(h, "fd77::%d")
	s.exec(h, "supervisord", "init", "--advertise", h.IP)
}

func checkFilterRepair(s *scene, h, neighbor *hosts.Host) {
	succeeds := func(script string) func() string {
		return func() string {
			if _, err := h.Exec(s.Context(), "sh", "-c", script); err != nil {
				return err.Error()
			}
			return ""
		}
	}
	restored := succeeds("nft list table inet supervisord | grep drop")
	for _, script := range []string{
		"nft flush table inet supervisord", "systemctl stop supervisord; systemctl restart nftables", "systemctl reload nftables",
	} {
		s.exec(h, "sh", "-ec", script)
		s.eventually("the filter is restored after "+script, 30*time.Second, restored)
		s.expectMembersOnly("after "+script, h, h, neighbor)
	}
	s.exec(h, "sh", "-ec", `systemctl restart docker; nft list table inet supervisord | grep drop
sed -i 's/ CAP_NET_ADMIN//' /etc/systemd/system/supervisord.service; systemctl daemon-reload; systemctl start supervisord`)
	s.eventually("the failure is reported", time.Minute, succeeds("supervisord status --json | grep 'are not restricted'"))
}

// TestDatabaseFollowsAddresses moves three hosts with a standby to another network under writes.
func TestDatabaseFollowsAddresses(t *testing.T) {
	testenv.Full(t)
	p := startPair(t)
	primary, _, _ := p.settle()
	// The test's own machine is not a member.
	if c, err := (&net.Dialer{Timeout: time.Second}).DialContext(t.Context(), "tcp", primary.IP+":7947"); err == nil {
		t.Error("a neighbor reaches the gateway", c.Close())
	}
	var addresses []string
	for _, h := range p.Hosts {
		addresses = append(addresses, p.addAddress(h, "10.77.0.%d"))
	}
	begin := time.Now()
	for n, h := range p.Hosts {
		t.Log(p.exec(h, "supervisord", "init", "--advertise", addresses[n]), time.Since(begin))
	}
	for n, h := range p.Hosts {
		_, err := h.CutLink(t.Context(), p.Hosts[(n+1)%len(p.Hosts)])
		p.must(err)
	}
	now, standby, third := p.settle()
	if now != primary {
		t.Errorf("the primary moved from %s to %s", primary.Name, now.Name)
	}
	p.resumed(begin, p.Hosts...)
	p.verify()
	if open := p.connects(standby, addresses[slices.Index(p.Hosts, now)]+":7947"); len(open) == 0 {
		t.Error("the gateway is not on the new address")
	}
	p.awaitQuery(third, "db-ro", "SELECT pg_is_in_recovery()", "t")
}
