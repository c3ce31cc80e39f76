//go:build hosts

package hosts_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/haproxy"
)

// tiersFile takes the prefix of the paths that fail. Each host gets one instance of each service.
const tiersFile = `services:
  api:
    image: mishaps:1
    environment: {SHOP: "1", START_SECONDS: "5", BROKEN: %q}
    deploy: {replicas: 3}
    x-ingress: {internal: true, port: 4000, health: {path: /health}}
  front:
    image: mishaps:1
    environment: {BACKEND: "http://api:4000"}
    deploy: {mode: global}
    x-ingress: {hosts: [_], port: 4000, health: {path: /front/health}}
`

// TestInternalCalls is TestMishaps for a backend behind a front end. It also checks that no container bypasses
// nginx through the ports that the hosts publish for each other.
func TestInternalCalls(t *testing.T) {
	testenv.Full(t)
	s := bootMishaps(t)
	first := s.Hosts[0]
	s.deployText(first, fmt.Sprintf(tiersFile, ""))

	peers, stop := s.startHAProxies("api")
	s.countHurt("a broken release", 2, func() { s.rollsBack(fmt.Sprintf(tiersFile, "/")) }, peers...)
	s.countHurt("a sick instance", 2, func() { s.exec(first, "curl", "-fsS", "http://127.0.0.1/fall-sick?kind=fail") }, peers...)
	stop()
	s.Log(s.exec(first, "supervisord", "events"))

	s.eventually("one instance on each host", 3*time.Minute, s.spread(2))
	for _, when := range []string{"at first", "while the daemon starts"} {
		for _, h := range s.Hosts {
			for service, want := range map[string]bool{"api": false, "front": true} {
				published := s.exec(h, "sh", "-c", "docker port $(docker ps -ql --filter label=io.supervisord.service="+service+") 4000")
				const fromContainer = `nsenter -n -t $(docker inspect -f '{{.State.Pid}}' $(docker ps -ql --filter label=io.supervisord.service=front)) `
				request := "curl -sf -m 2 http://" + strings.TrimSpace(published) + "/health"
				s.exec(first, "sh", "-c", request)
				if _, err := first.Exec(s.Context(), "sh", "-c", fromContainer+request); (err == nil) != want {
					s.Errorf("invariant: %s, a container's request to %s on %s: %v", when, service, h.Name, err)
				}
			}
		}
		s.exec(first, "systemctl", "restart", "supervisord")
	}
}

// startHAProxies runs an HAProxy on each host, and returns their addresses. They follow a service's ready instances
// until stop is called.
func (s *scene) startHAProxies(service string) (addresses []string, stop func()) {
	var proxies []*haproxy.Proxy
	for _, h := range s.Hosts {
		enter, err := h.EnterNetwork(s.Context())
		s.must(err)
		addresses = append(addresses, h.IP+":81")
		proxies = append(proxies, haproxy.Start(s.T, haproxy.Options{Address: ":81", Enter: enter}))
	}
	follow := func() error {
		var all api.Instances
		text, err := s.Hosts[0].Exec(s.Context(), "supervisord", "ps", "--json")
		if err := errors.Join(err, json.Unmarshal([]byte(text), &all)); err != nil {
			return err
		}
		for _, p := range proxies {
			err = errors.Join(err, p.Follow(s.Context(), service, all.Instances, func(i state.Instance) (string, error) { return i.Address, nil }))
		}
		return err
	}
	s.must(follow())
	ctx, cancel := context.WithCancel(s.Context())
	var following sync.WaitGroup
	following.Go(func() {
		for ctxtime.Sleep(ctx, 300*time.Millisecond) == nil {
			if err := follow(); err != nil && ctx.Err() == nil {
				s.Error(err)
			}
		}
	})
	s.Cleanup(following.Wait)
	return addresses, func() { cancel(); following.Wait() }
}
