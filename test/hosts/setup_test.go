//go:build hosts

package hosts_test

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
	"github.com/supervisord/supervisord/test/internal/releases"
)

// TestSetup takes three bare servers with a private network to a closed cluster in two commands.
func TestSetup(t *testing.T) {
	testenv.CI(t)
	r := rent(t)
	r.must(r.AddPrivateNetwork(t.Context()))
	r.expect(1, "ssh://guest@h3: sudo needs a password", "setup", "ssh://deploy@h1", "ssh://guest@h3")
	r.succeed("h3: join the cluster at "+r.Hosts[2].PrivateIP, setupAll("deploy", "--dry-run")...)
	r.exec(r.Hosts[0], "sh", "-c", "! command -v docker && ! ls /var/lib | grep supervisord")

	r.succeed("runs on 3 hosts", setupAll("deploy")...)
	r.succeed("http://", "up", "--build")
	r.awaitInstances(r.Hosts, "code-1")
	r.expectClosed()

	r.succeed("runs on 3 hosts", "setup")
	if starts := r.daemonStarts(); !slices.Equal(starts, []int{1, 1, 1}) {
		t.Errorf("the daemons started %v times, want once each", starts)
	}
}

// TestSetupGrows starts with one host whose nginx has a site, adds two hosts on the public network, and
// then moves the cluster to WireGuard under load.
func TestSetupGrows(t *testing.T) {
	testenv.Release(t)
	r := rent(t)
	r.exec(r.Hosts[0], "sh", "-ec", `apt-get update; apt-get install -y nginx-light
echo 'server { server_name blog.example.com; }' >/etc/nginx/sites-enabled/blog`)
	r.expect(1, "stop serving the sites in /etc/nginx/sites-enabled/blog.", "setup", "ssh://root@h1")
	r.succeed("runs on 1 host", "setup", "ssh://root@h1", "--yes")
	r.succeed("http://", "up", "--build")
	r.expect(4, "context default is another cluster", "setup", "ssh://root@h2")

	r.succeed("runs on 3 hosts", setupAll("root", "--network", "0.0.0.0/0")...)
	r.awaitInstances(r.Hosts, "code-1")
	r.expectClosed()
	r.succeed("plain text", "status")
	r.expect(1, "add --wireguard to encrypt them", "setup")
	if r.readableRequests() == 0 {
		t.Fatal("the capture misses the requests between hosts")
	}

	r.exec(r.Hosts[0], "ufw", "allow", "proto", "tcp", "from", "192.0.2.7", "comment", "office")
	end := r.load()
	r.succeed("move from "+r.Hosts[0].IP, "setup", "--wireguard")
	if n := r.readableRequests(); n > 0 {
		t.Errorf("%d requests are readable on the outer network", n)
	}
	r.awaitInstances(r.Hosts, "code-1")
	r.lossless(end(), r.Hosts...)
	rules := r.exec(r.Hosts[0], "ufw", "show", "added")
	if strings.Contains(rules, r.Hosts[1].IP+" ") || !strings.Contains(rules, "192.0.2.7") {
		t.Errorf("want the user's rule, and none for the former address of h2:\n%s", rules)
	}

	r.must(r.Hosts[1].ShutDown(t.Context()))
	r.must(r.Hosts[1].PowerOn(t.Context()))
	r.awaitInstances(r.Hosts, "code-1")
	r.expectClosed()
	if out := r.succeed("web", "status"); strings.Contains(out, "plain text") {
		t.Error("status still reports plain text")
	}
}

// TestSetupInterrupted kills the client and cuts its connections during each kind of step.
func TestSetupInterrupted(t *testing.T) {
	testenv.Release(t)
	r := rent(t)
	args := setupAll("deploy")
	var plan struct {
		Steps []struct{ Host, Action, Summary string }
	}
	out := r.expect(0, "{", append(args, "--dry-run", "--json")...)
	r.must(json.Unmarshal([]byte(out[strings.Index(out, "{"):]), &plan))
	for n, step := range plan.Steps {
		if n == 0 || step.Action != plan.Steps[n-1].Action {
			r.interrupt(step.Host+": "+step.Summary, args...)
		}
	}
	r.succeed("runs on 3 hosts", args...)
	r.succeed("http://", "up", "--build")
	r.awaitInstances(r.Hosts, "code-1")
	r.eventually("three voters", remoteWait, r.voters(3))
}

// interrupt kills supervisord shortly after it has printed a text.
func (l *laptop) interrupt(when string, args ...string) {
	l.Helper()
	out, code := l.try(when, func(p *os.Process) {
		time.Sleep(150 * time.Millisecond)
		l.must(syscall.Kill(-p.Pid, syscall.SIGKILL))
		l.cut()
	}, args...)
	if code > 0 {
		l.Fatalf("before %q, supervisord exits with %d:\n%s", when, code, out)
	}
	l.Logf("exit code %d after %q", code, when)
}

// TestSetupUpgrades upgrades three hosts with a standby under requests and writes.
func TestSetupUpgrades(t *testing.T) {
	testenv.Release(t)
	old := releases.Binary(t, releases.Latest(t))
	p := &pairScene{scene: bootWith(t, 3, false)}
	p.loadBackend()
	l := newLaptop(p.scene)
	postgres := dbtest.PostgresImage(t)
	archive := filepath.Join(p.dir, "postgres.tar")
	p.command("docker", "save", "-o", archive, postgres)
	p.onAll(func(ctx context.Context, h *hosts.Host) error { return h.Load(ctx, archive) })
	for _, h := range p.Hosts {
		p.must(h.Copy(t.Context(), old, "/root/supervisord", "755"))
		p.exec(h, "sh", "-ec", installHost)
	}
	p.file = strings.ReplaceAll(pairFile, "IMAGE", postgres) + strings.TrimPrefix(file, "services:\n")
	p.formPair()
	p.settle()
	p.eventually("every host serves", pairWait, func() string {
		status, err := p.Hosts[0].Status(t.Context())
		if err != nil || status.Services[0].Serving != replicas || status.Services[0].Phases.Draining > 0 {
			return "the backend is incomplete"
		}
		return ""
	})

	before := p.daemonStarts()
	start := time.Now()
	end := p.load()
	l.interrupt(": validate the compose file", setupAll("root")...)
	l.interrupt(": upgrade from", setupAll("root")...)
	l.succeed("this is the last host", setupAll("root")...)
	p.lossless(end(), p.Hosts...)
	p.resumed(start, p.Hosts...)
	p.verify()
	for n, starts := range p.daemonStarts() {
		if starts != before[n]+1 {
			t.Errorf("%s restarted its daemon %d times", p.Hosts[n].Name, starts-before[n])
		}
	}
	l.succeed("supervisord-link-", "hosts")
	l.succeed("outdated", "status")
}
