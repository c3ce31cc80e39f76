//go:build hosts

package hosts_test

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// TestHalfConnectedHosts checks what clients get through a host that reaches only some of the others.
func TestHalfConnectedHosts(t *testing.T) {
	testenv.Full(t)
	s := start(t)
	form(s)
	deployWithoutLinkToLeader(s)
	rebootAfterPartition(s)
	database := cutLinkToDatabase(s)
	routeToDatabaseAfterFlush(s, database)
}

// placedOn returns the backend's file with a version, two instances and a constraint on the hostname.
func placedOn(constraint string, version int) string {
	keys := fmt.Sprintf("    environment: {VERSION: %d}\n    deploy:\n      replicas: 2\n      placement: {constraints: [node.hostname %s]}\n", version, constraint)
	return strings.Replace(file, "    deploy:\n      replicas: 6\n", keys, 1)
}

// responds returns a check of the status that a path has through a host.
func (s *scene) responds(h *hosts.Host, path string, want int) func() string {
	return func() string {
		response, err := (&http.Client{Timeout: 5 * time.Second}).Get("http://" + h.IP + path)
		if err != nil {
			return err.Error()
		}
		if s.must(response.Body.Close()); response.StatusCode != want {
			return h.Name + " responds with " + response.Status
		}
		return ""
	}
}

func (s *scene) awaitHost(on *hosts.Host, what string, is func(api.Host) bool) time.Duration {
	return s.eventually(what, 2*time.Minute, func() string {
		st, err := on.Status(s.Context())
		if slices.ContainsFunc(st.Hosts, is) {
			return ""
		}
		return fmt.Sprint(st.Hosts, err)
	})
}

func deployWithoutLinkToLeader(s *scene) {
	leader := s.leader()
	cut := s.without(leader)[0]
	s.deployText(leader, placedOn("!= "+cut.Name, 1))
	heal, err := cut.CutLink(s.Context(), leader)
	s.must(err)
	s.awaitHost(leader, "the host is lost", func(h api.Host) bool { return h.State == api.HostLost })

	end := s.load()
	s.must(leader.Write(s.Context(), "/etc/supervisord/next.yml", placedOn("!= "+cut.Name, 2)))
	if out := s.exec(leader, "sh", "-c", "supervisord deploy -f /etc/supervisord/next.yml 2>&1"); !strings.Contains(out, "may not serve this revision: host "+cut.Name) {
		s.Errorf("the deploy does not name %s: %s", cut.Name, out)
	}
	time.Sleep(5 * time.Second)
	s.lossless(end(), s.Hosts...)

	// A site with the hostname _ would receive /health itself.
	s.deployText(leader, strings.Replace(placedOn("== "+leader.Name, 3), "hosts: [_]", "hosts: [shop.test]", 1))
	took := s.eventually("the host fails its check", time.Minute, s.responds(cut, "/health", http.StatusServiceUnavailable))
	s.Logf("/health failed %s after the deploy", took.Round(time.Second))
	for _, h := range s.without(cut) {
		if why := s.responds(h, "/health", http.StatusOK)(); why != "" {
			s.Error(why)
		}
	}
	s.must(heal(s.Context()))
	s.eventually("the host passes its check", time.Minute, s.responds(cut, "/health", http.StatusOK))
	s.deployText(leader, file)
	s.eventually("the instances are spread", 3*time.Minute, s.spread(replicas/3))
}

// rebootAfterPartition checks the routes that nginx starts with. The daemon stays off, so that it cannot repair them.
func rebootAfterPartition(s *scene) {
	leader := s.leader()
	cut := s.without(leader)[0]
	s.deployText(leader, strings.Replace(file, "replicas: 6", "replicas: 3", 1))
	s.eventually("each host has an instance", 3*time.Minute, s.spread(1))
	s.exec(cut, "systemctl", "disable", "supervisord")
	s.must(cut.CutOff(s.Context()))
	time.Sleep(20 * time.Second)
	s.exec(cut, "sync")
	s.must(cut.Kill(s.Context()))
	s.must(cut.PowerOn(s.Context()))
	end := s.load()
	time.Sleep(5 * time.Second)
	s.lossless(end(), s.Hosts...)
	s.exec(cut, "systemctl", "enable", "--now", "supervisord")
	s.deployText(leader, file)
	s.eventually("all is well", 3*time.Minute, s.healthy(s.Hosts...))
}

// cutLinkToDatabase returns the host of the shop's databases.
func cutLinkToDatabase(s *scene) *hosts.Host {
	leader := s.leader()
	database, cut := s.without(leader)[0], s.without(leader)[1]
	pinned := "\n    deploy: {placement: {constraints: [node.hostname == " + database.Name + "]}}\n"
	s.openWith(strings.NewReplacer("\n  orders:\n", "\n  orders:"+pinned, "\n  carts:\n", "\n  carts:"+pinned).Replace(store))
	heal, err := cut.CutLink(s.Context(), database)
	s.must(err)
	took := s.eventually("the link is reported", 2*time.Minute, func() string {
		if list := s.exec(leader, "sh", "-c", "cat /etc/nginx/supervisord.d/instances*"); !strings.Contains(list, "_reserve.backend") {
			return list
		}
		return ""
	})
	s.Logf("nginx left the instance %s after the cut", took.Round(time.Second))
	(&sales{}).during(s, "while a host cannot reach the database", s.Hosts, func() { time.Sleep(10 * time.Second) })
	s.must(heal(s.Context()))
	return database
}

func routeToDatabaseAfterFlush(s *scene, h *hosts.Host) {
	neighbor, err := s.Spare(s.Context())
	s.must(err)
	s.exec(h, "sh", "-ec", "systemctl restart nftables; systemctl restart docker; iptables -P FORWARD ACCEPT; iptables -F FORWARD")
	var address string
	s.eventually("the database is back", 3*time.Minute, func() string {
		ip, err := h.Exec(s.Context(), "docker", "inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", "orders-1")
		if address = net.JoinHostPort(strings.TrimSpace(ip), "5432"); err != nil || len(s.connects(h, address)) == 0 {
			return fmt.Sprint(address, err)
		}
		return ""
	})
	ip, _, _ := strings.Cut(address, ":")
	s.exec(neighbor, "ip", "route", "add", ip, "via", h.IP)
	if len(s.connects(neighbor, address)) > 0 {
		s.Error("a neighbor reaches the database")
	}
	s.exec(h, "sh", "-ec", "systemctl stop supervisord; nft delete table inet supervisord")
	if len(s.connects(neighbor, address)) == 0 {
		s.Error("something other than the port filter stops the neighbor")
	}
}
