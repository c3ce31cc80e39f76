//go:build hosts

package hosts_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/test/internal/hosts"
)

// rented is a laptop with a project, and three bare servers.
type rented struct {
	*laptop
	// neighbor is another customer's server on the outer network.
	neighbor *hosts.Host
}

func rent(t *testing.T) *rented {
	fleet, err := hosts.StartRented(t.Context(), 3, *suite)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := fleet.Close(context.WithoutCancel(t.Context())); err != nil {
			t.Error(err)
		}
	})
	r := &rented{laptop: newProject(&scene{T: t, Fleet: fleet, dir: t.TempDir()})}
	r.onAll(func(ctx context.Context, h *hosts.Host) error {
		_, err := h.Exec(ctx, "rm", "/etc/default/supervisord", "/root/supervisord")
		return err
	})
	r.write("docker-compose.prod.yml", strings.TrimPrefix(fmt.Sprintf(remoteFile, r.repository), "x-context: prod\n"))
	r.neighbor, err = fleet.Spare(t.Context())
	r.must(err)
	return r
}

// setupAll returns the arguments that set up all three hosts.
func setupAll(user string, flags ...string) []string {
	return append([]string{"setup", "ssh://" + user + "@h1", "ssh://" + user + "@h2", "ssh://" + user + "@h3"}, flags...)
}

// succeed runs supervisord, and logs its output and duration.
func (l *laptop) succeed(want string, args ...string) string {
	l.Helper()
	start := time.Now()
	out := l.expect(0, want, args...)
	l.Logf("supervisord %s took %s:\n%s", strings.Join(args, " "), time.Since(start).Round(time.Second), out)
	return out
}

// daemonStarts returns how often each host has started its daemon.
func (s *scene) daemonStarts() (counts []int) {
	for _, h := range s.Hosts {
		counts = append(counts, strings.Count(s.exec(h, "journalctl", "-o", "cat", "_PID=1", "UNIT=supervisord.service"), "Starting "))
	}
	return counts
}

var openPort = regexp.MustCompile(`(\d+)/open/tcp`)

// expectClosed checks that the neighbor reaches only SSH, HTTP and HTTPS. It tries every port that has
// a listener or a forwarding rule, on every address of each host and of its containers.
func (r *rented) expectClosed() {
	r.Helper()
	const ports = `{ ss -Hltn | awk '{sub(/.*:/, "", $4); print $4}'; iptables-save -t nat | grep -oP -- '--dport \K\d+'; echo 4000; } | sort -un | paste -sd,`
	const inner = `ip -o -4 address show to 10.0.0.0/8 | awk '{sub(/\/.*/, "", $4); print $4}'
docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}' $(docker ps -q)`
	for _, h := range r.Hosts {
		candidates := strings.TrimSpace(r.exec(h, "sh", "-ec", ports))
		addresses := strings.Fields(r.exec(h, "sh", "-ec", inner))
		for _, address := range addresses {
			r.exec(r.neighbor, "ip", "route", "replace", address, "via", h.IP)
		}
		for _, targets := range [][]string{append(addresses, h.IP), {"-6", h.IPv6}} {
			out := r.exec(r.neighbor, append([]string{"nmap", "-n", "-Pn", "-oG", "-", "-p", candidates}, targets...)...)
			var open []string
			for _, match := range openPort.FindAllStringSubmatch(out, -1) {
				open = append(open, match[1])
			}
			internal := slices.ContainsFunc(open, func(port string) bool { return port != "22" && port != "80" && port != "443" })
			if internal || !slices.Contains(open, "22") {
				r.Errorf("the neighbor's view of %s:\n%s", h.Name, out)
			}
			r.Logf("of the ports %s on %v, the neighbor reaches %v", candidates, targets, open)
		}
	}
}

// readableRequests sends requests through h1, and counts those whose text crosses the outer network to h2.
func (r *rented) readableRequests() int {
	r.Helper()
	const marker = "confidential-order"
	from := r.Hosts[0]
	to := r.Hosts[1]
	r.exec(to, "sh", "-ec", `rm -f /tmp/capture; systemd-run --unit capture tcpdump -Z root -i any --immediate-mode -U -w /tmp/capture host $0
until [ -e /tmp/capture ]; do sleep 0.1; done`, from.IP)
	client := http.Client{Timeout: time.Minute}
	defer client.CloseIdleConnections()
	for range 60 {
		response, err := client.Get("http://" + from.IP + "/?" + marker)
		r.must(err)
		_, err = io.Copy(io.Discard, response.Body)
		r.must(err)
		r.must(response.Body.Close())
		if response.StatusCode != http.StatusOK {
			r.Fatalf("status %d", response.StatusCode)
		}
	}
	capture := r.exec(to, "sh", "-ec", "systemctl stop capture; cat /tmp/capture")
	if len(capture) < 2000 {
		r.Fatalf("the capture has only %d bytes", len(capture))
	}
	r.Logf("%d captured bytes have the request's text %d times", len(capture), strings.Count(capture, marker))
	return strings.Count(capture, marker)
}
