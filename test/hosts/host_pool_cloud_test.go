//go:build hosts

package hosts_test

import (
	"context"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/hetznertest"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

const (
	// cloudAddress is the address of the mock on every permanent host.
	cloudAddress = "127.0.0.1:8440"
	poolMax      = 2
)

// hideSharedCPU makes a host look idle to its daemon. All test hosts share the CPU counters of one
// machine, so each would take the others' boots for its own load. Containers are still measured.
const hideSharedCPU = `mkdir -p /etc/systemd/system/supervisord.service.d
sed 's/^cpu .*/cpu  0 0 0 100 0 0 0 0 0 0/' /proc/stat >/etc/idle-stat
printf '[Service]\nBindReadOnlyPaths=/etc/idle-stat:/proc/stat\n' >/etc/systemd/system/supervisord.service.d/cpu.conf`

// cloud backs each server of the Hetzner mock with a new test host.
type cloud struct {
	t       *testing.T
	fleet   *hosts.Fleet
	api     *hetznertest.Cloud
	running sync.WaitGroup

	mu      sync.Mutex
	servers map[string]*cloudServer
	// fatalMethod is the method of the next accepted request whose sender is killed, and killed is that sender.
	fatalMethod string
	killed      *hosts.Host
	// sabotage is a script that new servers run before their user data.
	sabotage string
}

// cloudServer is the record of a server. host is nil until the server has booted.
type cloudServer struct {
	name                     string
	host                     *hosts.Host
	created, booted, deleted time.Time
	powerOff                 context.CancelFunc
}

// startCloud serves a project that has one unrelated server, and no stock in the first location.
func startCloud(s *scene) *cloud {
	c := &cloud{t: s.T, fleet: s.Fleet, servers: map[string]*cloudServer{}}
	c.api = &hetznertest.Cloud{ActionTime: 2 * time.Second, SoldOut: []string{"cx33 fsn1"}, OnCreate: c.create, OnDelete: c.delete}
	c.api.NetworkRange = s.Hosts[0].IP + "/16"
	c.api.Add(hetznertest.Server{Name: "unrelated"})
	s.Cleanup(c.running.Wait)
	for _, h := range s.Hosts {
		l, err := h.Listen(s.Context(), cloudAddress)
		s.must(err)
		server := &httptest.Server{Listener: l, Config: &http.Server{Handler: c.handlerFor(h)}}
		server.Start()
		s.Cleanup(server.Close)
	}
	return c
}

func (c *cloud) handlerFor(h *hosts.Host) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		response := httptest.NewRecorder()
		c.api.ServeHTTP(response, r)
		c.mu.Lock()
		defer c.mu.Unlock()
		if r.Method == c.fatalMethod && response.Code < 300 {
			if err := h.KillDaemon(c.t.Context()); err != nil {
				c.t.Error(err)
			}
			c.fatalMethod, c.killed = "", h
			return
		}
		maps.Copy(w.Header(), response.Header())
		w.WriteHeader(response.Code)
		if _, err := response.Body.WriteTo(w); err != nil {
			c.t.Logf("respond to %s: %v", h.Name, err)
		}
	}
}

// killLeaderDuring runs step, and kills the leader's daemon between the first accepted request with a
// method and its response.
func (c *cloud) killLeaderDuring(s *scene, method string, step func()) {
	c.mu.Lock()
	c.fatalMethod, c.killed = method, nil
	c.mu.Unlock()
	step()
	leader := s.leader()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.killed == nil {
		s.Fatalf("no leader sent a %s request", method)
	}
	s.Logf("%s was killed during %s, and %s leads now", c.killed.Name, method, leader.Name)
}

func (c *cloud) setSabotage(script string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sabotage = script
}

func (c *cloud) create(order hetznertest.Server) {
	ctx, powerOff := context.WithCancel(c.t.Context())
	server := &cloudServer{name: order.Name, created: time.Now(), powerOff: powerOff}
	count := len(c.api.Servers()) - 1
	c.mu.Lock()
	defer c.mu.Unlock()
	if count > poolMax || c.servers[order.Name] != nil {
		c.t.Errorf("%s is server %d of at most %d, or its name was used before", order.Name, count, poolMax)
	}
	c.servers[order.Name] = server
	c.running.Go(func() { c.run(ctx, server, order.UserData) })
}

// run boots a host, runs the user data as cloud-init would, and cuts the power when ctx is canceled.
func (c *cloud) run(ctx context.Context, server *cloudServer, userData string) {
	lasting := context.WithoutCancel(ctx)
	h, err := c.fleet.Spare(lasting)
	if err != nil {
		c.t.Errorf("boot %s: %v", server.name, err)
		return
	}
	c.mu.Lock()
	server.host, server.booted = h, time.Now()
	setup := hideSharedCPU + "\n" + c.sabotage
	c.mu.Unlock()
	firstBoot := setup + "\ncat >/root/user-data; chmod 700 /root/user-data; env -i PATH=$PATH /root/user-data"
	if _, err := h.Feed(ctx, strings.NewReader(userData), "sh", "-ec", firstBoot); err != nil && ctx.Err() == nil {
		c.t.Errorf("user data of %s: %v", server.name, err)
	}
	<-ctx.Done()
	if c.t.Failed() {
		c.t.Logf("%s:\n%s", server.name, h.Journal(lasting, 40))
	}
	if err := h.Kill(lasting); err != nil {
		c.t.Errorf("power off %s: %v", server.name, err)
	}
}

func (c *cloud) delete(deleted hetznertest.Server) {
	c.mu.Lock()
	defer c.mu.Unlock()
	server := c.servers[deleted.Name]
	if server == nil {
		c.t.Errorf("the cluster deleted %s, which it had not created", deleted.Name)
		return
	}
	server.deleted = time.Now()
	server.powerOff()
}

// createdSince returns the servers that were created after a time, including the deleted servers.
func (c *cloud) createdSince(start time.Time) (all []cloudServer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, server := range c.servers {
		if server.created.After(start) {
			all = append(all, *server)
		}
	}
	return all
}
