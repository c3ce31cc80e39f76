// Package haproxy runs an HAProxy that follows a service's ready instances, for comparisons with nginx, or that
// balances a cluster's hosts.
package haproxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// tuned takes an instance out after five errors in a row. Checks are rare, because a sick
// instance passes them. The server timeout is below the clients', so that a hang counts as an error.
const tuned = `global
    maxconn 2000
    stats socket %s level admin
fcgi-app php
    docroot /var/www/html
    index index.php
listen app
    mode http
    bind %s
    balance leastconn
    option redispatch 1
    timeout connect 1s
    timeout client 60s
    timeout server 4s
    server-template s 32 127.0.0.1:1 disabled check inter 30s observe layer7 error-limit 5 on-error mark-down %s
`

// external checks /health with HAProxy's defaults: every 2 s, with three failures to leave and two passes to return.
const external = `listen hosts
    mode http
    bind %s
    balance roundrobin
    option httpchk GET /health
    option redispatch 1
    timeout connect 1s
    timeout client 60s
    timeout server 60s
`

// InFrontOf runs an external load balancer for the given addresses until the test ends, and returns its address.
func InFrontOf(t testing.TB, hosts ...string) (address string) {
	t.Helper()
	address = testenv.FreeAddress(t)
	var config strings.Builder
	fmt.Fprintf(&config, external, address)
	for n, host := range hosts {
		fmt.Fprintf(&config, "    server h%d %s check\n", n+1, host)
	}
	run(t, config.String(), Options{}, func(ctx context.Context) error {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return address
}

// Options configures a Proxy.
type Options struct {
	// Address is where it listens, and Servers ends the line of its servers.
	Address, Servers string
	// Enter is a command that runs it in another network namespace. It may be nil.
	Enter []string
	Log   io.Writer
}

// Proxy is a running HAProxy. It is not safe for concurrent use.
type Proxy struct {
	socket string
	// slots maps instance ID to its server number, and enabled holds the IDs in service.
	slots   map[string]int
	enabled map[string]bool
}

// Start runs a Proxy without servers until the test ends.
func Start(t testing.TB, o Options) *Proxy {
	t.Helper()
	p := &Proxy{socket: filepath.Join(t.TempDir(), "sock"), slots: map[string]int{}}
	responds := func(ctx context.Context) error { return p.tell(ctx, "set server app/s1 state maint") }
	run(t, fmt.Sprintf(tuned, p.socket, o.Address, o.Servers), o, responds)
	return p
}

// run runs HAProxy until the test ends, and waits until it responds.
func run(t testing.TB, config string, o Options, responds func(context.Context) error) {
	t.Helper()
	dir := t.TempDir()
	testenv.WriteFiles(t, dir, map[string]string{"cfg": config})
	argv := append(o.Enter, testenv.Tool(t, "haproxy"), "-f", filepath.Join(dir, "cfg"))
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Stderr = o.Log
	cmd.SysProcAttr = demo.ChildProcess(syscall.SIGTERM)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // reports the kill
	if err := wait.Poll(t.Context(), "wait for HAProxy", responds, wait.Within(time.Minute)); err != nil {
		t.Fatal(err)
	}
}

// Follow puts a service's ready instances into service at their addresses, and takes the others out.
func (p *Proxy) Follow(ctx context.Context, service string, all []api.Instance, addressOf func(state.Instance) (string, error)) (err error) {
	ready := map[string]bool{}
	for _, i := range all {
		if i.Service != service || i.Phase != state.Ready {
			continue
		}
		ready[i.ID] = true
		if !p.enabled[i.ID] {
			err = errors.Join(err, p.enable(ctx, i.Instance, addressOf))
		}
	}
	for id := range p.enabled {
		if !ready[id] {
			err = errors.Join(err, p.tell(ctx, fmt.Sprintf("set server app/s%d state maint", p.slots[id])))
		}
	}
	p.enabled = ready
	return err
}

func (p *Proxy) enable(ctx context.Context, i state.Instance, addressOf func(state.Instance) (string, error)) error {
	address, err := addressOf(i)
	if err != nil {
		return err
	}
	ip, port, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	if p.slots[i.ID] == 0 {
		p.slots[i.ID] = len(p.slots) + 1
	}
	return p.tell(ctx, fmt.Sprintf("set server app/s%d addr %s port %s; set server app/s%[1]d state ready", p.slots[i.ID], ip, port))
}

func (p *Proxy) tell(ctx context.Context, command string) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", p.socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := fmt.Fprintln(conn, command); err != nil {
		return err
	}
	out, err := io.ReadAll(conn)
	// A command that succeeds prints nothing, or what it has changed.
	if text := strings.TrimSpace(string(out)); text != "" && !strings.Contains(text, "change") {
		return fmt.Errorf("HAProxy: %s: %s", command, text)
	}
	return err
}
