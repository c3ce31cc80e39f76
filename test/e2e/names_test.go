package e2e_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/releases"
)

// ownProxy is a team's own nginx, which resolves its upstream once and never retries.
const ownProxy = `user root root; daemon off; master_process off; pid /tmp/pid; events {}
http {
  access_log off;
  client_body_temp_path /tmp/1; proxy_temp_path /tmp/2; fastcgi_temp_path /tmp/3; uwsgi_temp_path /tmp/4; scgi_temp_path /tmp/5;
  upstream web { server %s:4000 max_fails=0; }
  server {
    listen 8080;
    location / { proxy_pass http://web; proxy_next_upstream off; }
    location /socket {
      proxy_pass http://web; proxy_http_version 1.1; proxy_read_timeout 1h;
      proxy_set_header Upgrade websocket; proxy_set_header Connection upgrade;
    }
  }
}
`

// proxied is a stack of an application, its own nginx and another client. The service names
// have a prefix, because container names must be unique across sites.
type proxied struct {
	*site
	image, web, proxy, caller string
}

func newProxied(t testing.TB, prefix string) *proxied {
	t.Helper()
	binary, _ := build(t)
	p := &proxied{newSite(t, binary, "1s"), buildApp(t), prefix + "web", prefix + "proxy", prefix + "caller"}
	if err := os.WriteFile(filepath.Join(p.Dir, "proxy.conf"), fmt.Appendf(nil, ownProxy, p.web), 0o644); err != nil {
		t.Fatal(err)
	}
	return p
}

// stack returns the compose file, with more keys for the application and the caller. The
// application has no health check, so it is ready before it listens.
func (p *proxied) stack(version int, web, caller string) string {
	return fmt.Sprintf(`services:
  %[2]s:
    image: %[1]s
    environment: {NAMED: %[2]s, WARM_MS: "700", VERSION: "%[6]d"}
    %[7]s
  %[3]s:
    image: %[1]s
    entrypoint: [/usr/sbin/nginx, -e, stderr, -c, /proxy.conf]
    tmpfs: [/tmp]
    volumes: [%[5]s, "./proxy.conf:/proxy.conf:ro", "/etc/passwd:/etc/passwd:ro", "/etc/group:/etc/group:ro"]
    depends_on: [%[2]s]
  %[4]s:
    image: %[1]s
    environment: {NAMED: %[4]s}
    %[8]s
`, p.image, p.web, p.proxy, p.caller, hostTools, version, web, caller)
}

func (p *proxied) run(file string) {
	p.t.Helper()
	if err := p.WriteCompose(file); err != nil {
		p.t.Fatal(err)
	}
	if err := p.Start(p.ctx); err != nil {
		p.t.Fatal(err)
	}
}

func (p *proxied) docker(args ...string) string {
	p.t.Helper()
	out, err := rig.Docker(p.ctx, args...)
	if err != nil {
		p.t.Fatal(err)
	}
	return out
}

func (p *proxied) ip(container string) string {
	p.t.Helper()
	return p.docker("inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", container)
}

// url returns the URL of a service's only instance, once it responds.
func (p *proxied) url(service, port string) string {
	p.t.Helper()
	url := "http://" + p.ip(p.soleInstance(service, state.Ready).Container) + ":" + port
	p.responds(url, func(string) bool { return true })
	return url
}

// fetchOnce returns the body of a successful response, which it gets on a new connection.
func fetchOnce(ctx context.Context, url string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	response, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}).Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, body)
	}
	return string(body), err
}

// responds waits for a successful response with an acceptable body.
func (p *proxied) responds(url string, ok func(body string) bool) (body string) {
	p.t.Helper()
	p.eventually("wait for "+url, func() string {
		var err error
		if body, err = fetchOnce(p.ctx, url); err != nil || !ok(body) {
			return fmt.Sprintf("%q, %v", body, err)
		}
		return ""
	})
	return body
}

// losesNothing runs a step while the given number of clients call each URL.
func (p *proxied) losesNothing(name string, clients int, urls []string, step func()) {
	p.t.Helper()
	var mu sync.Mutex
	var failures []error
	var running sync.WaitGroup
	sent := 0
	ctx, stop := context.WithCancel(p.ctx)
	for _, url := range slices.Repeat(urls, clients) {
		running.Go(func() {
			for ctx.Err() == nil {
				_, err := fetchOnce(p.ctx, url)
				mu.Lock()
				if sent++; err != nil {
					failures = append(failures, fmt.Errorf("%s %s: %w", time.Now().Format(time.TimeOnly), url, err))
				}
				mu.Unlock()
				if err != nil {
					time.Sleep(100 * time.Millisecond)
				}
			}
		})
	}
	defer func() {
		stop()
		running.Wait()
		p.t.Logf("%s: %d of %d requests failed", name, len(failures), sent)
		if len(failures) > 0 {
			p.t.Errorf("%s: the first failure: %v", name, failures[0])
		}
	}()
	step()
}

// only waits until the application has n instances, all of them ready, and returns their containers.
func (p *proxied) only(n int) (containers []string) {
	p.t.Helper()
	p.eventually(fmt.Sprintf("wait for %d instances", n), func() string {
		containers = nil
		for _, i := range p.instances() {
			if i.Service == p.web && i.Phase != state.Ready {
				return i.Name + " is " + string(i.Phase)
			} else if i.Service == p.web {
				containers = append(containers, i.Container)
			}
		}
		if len(containers) != n {
			return fmt.Sprint(containers)
		}
		return ""
	})
	return containers
}

// restart restarts the application as soon as the last release has finished.
func (p *proxied) restart() {
	p.t.Helper()
	p.eventually("wait for the release", func() string {
		out, code := p.command("", "restart", p.web)
		if code == 0 {
			return ""
		}
		if !strings.Contains(out, "is being rolled out") {
			p.t.Fatalf("restart exited with %d:\n%s", code, out)
		}
		return out
	})
}

// reaches waits until a URL has been served by n instances.
func (p *proxied) reaches(url string, n int) {
	p.t.Helper()
	seen := map[string]bool{}
	p.responds(url, func(instance string) bool { seen[instance] = true; return len(seen) >= n })
}

// balancers returns the IDs of a service's load balancers.
func (p *proxied) balancers(service string) []string {
	p.t.Helper()
	return strings.Fields(p.docker("ps", "-aq", "--filter", "label=io.supervisord.vip="+filepath.Join(p.Dir, "state", "names"),
		"--filter", "label=io.supervisord.relay.service="+service))
}

// resolves waits until a name resolves to exactly the addresses of the given containers.
func (p *proxied) resolves(from, name string, containers []string) {
	p.t.Helper()
	var want []string
	for _, c := range containers {
		want = append(want, p.ip(c))
	}
	slices.Sort(want)
	p.responds(from+"/resolve/"+name, func(got string) bool { return got == strings.Join(want, " ") })
}

// openSocket opens a connection through the proxy. It returns a function that checks that the
// connection still works, and closes it.
func (p *proxied) openSocket(proxy string) (check func()) {
	p.t.Helper()
	c, err := (&net.Dialer{}).DialContext(p.ctx, "tcp", strings.TrimPrefix(proxy, "http://"))
	if err != nil {
		p.t.Fatal(err)
	}
	fmt.Fprint(c, "GET /socket HTTP/1.1\r\nHost: x\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
	lines := bufio.NewReader(c)
	if response, err := http.ReadResponse(lines, nil); err != nil || response.StatusCode != http.StatusSwitchingProtocols {
		p.t.Fatalf("upgrade: %v, %v", response, err)
	}
	return func() {
		p.t.Helper()
		defer c.Close()
		fmt.Fprintln(c, "still there")
		if line, err := lines.ReadString('\n'); line != "still there\n" {
			p.t.Errorf("the open connection returned %q, %v", line, err)
		}
	}
}

func TestServiceNameIsStableAndBalanced(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	p := newProxied(t, "vip")
	const quick = "deploy: {replicas: %d, update_config: {monitor: 100ms, parallelism: 3}}"
	p.run(p.stack(1, fmt.Sprintf(quick, 1), ""))
	proxy, caller := p.url(p.proxy, "8080"), p.url(p.caller, "4000")
	urls := []string{proxy, caller + "/get/" + p.web + ":4000"}
	datagram := caller + "/udp/" + p.web + ":4001"
	first := p.responds(datagram, func(string) bool { return true })
	balancer := p.balancers(p.web)

	p.losesNothing("restart", 2, urls, func() { p.restart(); p.only(1) })
	p.responds(datagram, func(instance string) bool { return instance != first })
	p.losesNothing("scale out", 2, urls, func() {
		p.deploys(p.stack(1, fmt.Sprintf(quick, 3), ""), 0, "")
		p.reaches(proxy, 3)
	})
	instances := p.only(3)
	p.resolves(caller, p.web, balancer)
	p.resolves(caller, "tasks."+p.web, instances)
	p.resolves("http://"+p.ip(instances[0])+":4000", p.web, instances)

	p.losesNothing("daemon restart", 2, urls, func() {
		check := p.openSocket(proxy)
		if err := p.Kill(); err != nil {
			t.Fatal(err)
		}
		p.reaches(proxy, 3)
		if err := p.Start(p.ctx); err != nil {
			t.Fatal(err)
		}
		p.reaches(proxy, 3)
		check()
	})
	p.losesNothing("deploy and scale in", 2, urls, func() { p.deploys(p.stack(2, fmt.Sprintf(quick, 2), ""), 0, ""); p.only(2) })
	if now := p.balancers(p.web); !slices.Equal(now, balancer) {
		t.Errorf("the load balancers are %v, and were %v", now, balancer)
	}
}

// The old instances drain in turn before any successor listens, and keep running for a while
// after their stop signal.
func TestSlowSuccessorsLoseNoRequests(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	p := newProxied(t, "warm")
	stack := func(version int) string {
		const keys = "deploy: {replicas: 3, update_config: {monitor: 100ms, parallelism: 3}}\n    stop_signal: SIGWINCH\n    stop_grace_period: 2s"
		return strings.Replace(p.stack(version, keys, ""), `WARM_MS: "700"`, `WARM_MS: "4000"`, 1)
	}
	p.run(stack(1))
	proxy := p.url(p.proxy, "8080")
	p.reaches(proxy, 3)
	p.losesNothing("deploy", 4, []string{proxy}, func() { p.deploys(stack(2), 0, ""); p.only(3); p.reaches(proxy, 3) })
}

// The proxy keeps the address of a load balancer that comes back with another one.
func TestServiceNameSurvivesItsLoadBalancer(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	p := newProxied(t, "lost")
	p.run(p.stack(1, "", ""))
	proxy := p.url(p.proxy, "8080")
	old := p.balancers(p.web)[0]
	address, network := p.ip(old), p.docker("inspect", "-f", "{{.HostConfig.NetworkMode}}", old)
	p.eventually("wait until the proxy is known as a client", func() string {
		text, err := os.ReadFile(filepath.Join(p.Dir, "state", "names", "redirects.json"))
		_, lease, _ := strings.Cut(string(text), `"`+address+`"`)
		if lease, _, _ = strings.Cut(lease, "}"); !strings.Contains(lease, p.soleInstance(p.proxy, state.Ready).Container) {
			return fmt.Sprintf("%s, %v", text, err)
		}
		return ""
	})
	if err := p.Stop(); err != nil {
		t.Fatal(err)
	}
	p.docker("kill", old)
	squatter := p.docker("run", "-d", "--network", network, p.image)
	defer p.docker("rm", "-f", squatter)
	if got := p.ip(squatter); got != address {
		t.Fatalf("the next container got %s, not %s", got, address)
	}
	if err := p.Start(p.ctx); err != nil {
		t.Fatal(err)
	}
	instance := p.only(1)[0]
	p.responds(proxy, func(body string) bool { return strings.HasPrefix(instance, body) })

	// Nothing is left of a stack that has stopped.
	p.succeeds("stop", p.proxy, p.caller, p.web)
	p.eventually("wait for the load balancers to be removed", func() string {
		return strings.Join(slices.Concat(p.balancers(p.web), p.balancers(p.proxy), p.balancers(p.caller)), " ")
	})
}

// The adopted proxy has resolved the address of the adopted application's container.
func TestAdoptedProxyFollowsReplacements(t *testing.T) {
	testenv.Full(t)
	testenv.Tool(t, "docker-compose")
	t.Parallel()
	p := newProxied(t, "old")
	original := &project{p.site, strings.ReplaceAll(filepath.Base(p.Dir), "-", ""), filepath.Join(p.Dir, "docker-compose.yml")}
	if err := os.WriteFile(original.file, []byte("version: \"2.4\"\n"+p.stack(1, "", "")), 0o644); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := p.Close(ctx); err != nil {
			t.Error(err)
		}
		original.clear(ctx)
	})
	original.compose("up", "-d")
	p.run("name: " + original.name + "\n" + p.stack(1, "", ""))
	for _, service := range []string{p.web, p.proxy, p.caller} {
		original.pending(service, "supervisord adopt")
	}
	p.succeeds("adopt", "--yes")
	proxy := p.url(p.proxy, "8080")
	if started := p.balancers(p.web); len(started) > 0 {
		t.Errorf("the adoption started load balancers: %v", started)
	}
	p.losesNothing("scale out", 2, []string{proxy}, func() { p.succeeds("scale", p.web, "2"); p.reaches(proxy, 2) })
	p.losesNothing("adopt finish", 2, []string{proxy}, func() { p.succeeds("adopt", "finish", p.web); p.only(2); p.reaches(proxy, 2) })
	p.losesNothing("restart", 2, []string{proxy}, func() { p.restart(); p.only(2); p.reaches(proxy, 2) })
}

func TestDNSRoundRobinAndRestartOfDependents(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	p := newProxied(t, "rr")
	p.run(p.stack(1, "deploy: {replicas: 2, endpoint_mode: dnsrr}", "depends_on: {"+p.web+": {condition: service_started, restart: true}}"))
	instances, caller := p.only(2), p.url(p.caller, "4000")
	p.resolves(caller, p.web, instances)
	p.resolves(caller, "tasks."+p.web, instances)
	if started := p.balancers(p.web); len(started) > 0 {
		t.Errorf("load balancers: %v", started)
	}
	dependent, other := p.soleInstance(p.caller, state.Ready), p.soleInstance(p.proxy, state.Ready)
	p.restart()
	p.successor(dependent, state.Ready)
	if now := p.soleInstance(p.proxy, state.Ready); now.ID != other.ID {
		t.Errorf("%s was restarted without restart: true", other.Name)
	}
}

func TestServiceBehindOwnProxyScalesOnConnections(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	p := newProxied(t, "conn")
	p.run(p.stack(1, "x-autoscale: {min: 1, max: 3, in_flight: {per_instance: 4}, warm_up: 1s, scale_in: {window: 2s, stabilization: 2s, cooldown: 1s}}", ""))
	proxy := p.url(p.proxy, "8080")
	p.losesNothing("scale out", 16, []string{proxy}, func() { p.only(3); p.reaches(proxy, 3) })
	p.losesNothing("scale in", 1, []string{proxy}, func() { p.only(1) })
}

// The proxy has resolved the address of an instance that an earlier version started.
func TestUpgradeLeavesNamesAloneUntilAnInstanceChanges(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	p := newProxied(t, "up")
	current := p.Binary
	p.Binary = releases.Binary(t, releases.Baseline)
	p.run(p.stack(1, "", ""))
	proxy := p.url(p.proxy, "8080")
	before := p.only(1)
	p.losesNothing("upgrade", 2, []string{proxy}, func() {
		check := p.openSocket(proxy)
		if err := p.Stop(); err != nil {
			t.Fatal(err)
		}
		p.Binary = current
		if err := p.Start(p.ctx); err != nil {
			t.Fatal(err)
		}
		p.resolves(p.url(p.caller, "4000"), p.web, before)
		check()
	})
	if now, started := p.only(1), p.balancers(p.web); !slices.Equal(now, before) || len(started) > 0 {
		t.Errorf("the instances %v became %v, with the load balancers %v", before, now, started)
	}
	p.losesNothing("restart", 2, []string{proxy}, func() {
		p.restart()
		instance := p.only(1)[0]
		p.responds(proxy, func(body string) bool { return strings.HasPrefix(instance, body) })
	})
}
