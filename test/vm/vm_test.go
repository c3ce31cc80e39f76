//go:build hosts

package vm_test

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
	"github.com/supervisord/supervisord/test/internal/vm"
)

var suite = flag.String("vm.suite", hosts.Bookworm, "Debian's `suite` in the virtual machine: bookworm, trixie or sid")

const (
	module = "github.com/supervisord/supervisord/"
	image  = "supervisord-test-backend:1"
	// path is where "supervisord up" puts the compose file.
	path = "/etc/supervisord/docker-compose.prod.yml"
	// file has long timeouts, because an emulated CPU is slow.
	file = `services:
  backend:
    image: ` + image + `
    deploy:
      resources: {limits: {cpus: "0.25", memory: 64M}}
    x-autoscale: {min: 1, max: 3, cpu: {scale_out_above: 70%, scale_in_below: 30%}}
    x-deploy: {ready_within: 10m}
    x-ingress:
      hosts: [_]
      port: 4000
      health: {path: /admin/monitoring/health, every: 10s, timeout: 10s, fall: 5}
`
)

// life is a machine under test, from installing the package to removing it.
type life struct {
	*testing.T
	*vm.Machine
	// deb is the package, and next the package of a later version.
	deb, next string
}

// TestVM runs one host through its life cycle, with systemd, cgroup v2, and
// Debian's Docker and nginx packages. No step fails for being slow; the only
// timeout is the test's own.
func TestVM(t *testing.T) {
	testenv.Full(t)
	l := &life{T: t, deb: os.Getenv("SUPERVISORD_DEB")}
	testenv.OnRequest(t, l.deb != "", "make test-vm")
	l.next = later(t, l.deb)
	backend := backend(t)
	begin := time.Now()
	machine, err := vm.Start(t.Context(), *suite)
	if err != nil {
		t.Fatal(err)
	}
	l.Machine = machine
	t.Cleanup(func() {
		if err := machine.Close(); err != nil {
			t.Error(err)
		}
	})
	t.Logf("it runs after %s, emulated: %v", time.Since(begin).Round(time.Second), machine.Emulated)
	t.Log(l.exec("sh", "-c", `uname -r; systemctl --version | head -n 1; docker version -f 'engine {{.Server.Version}}'; nginx -v 2>&1; stat -fc 'control groups: %T' /sys/fs/cgroup`))
	l.must(l.Load(t.Context(), backend))
	for _, part := range []struct {
		name string
		run  func(*life)
	}{
		{"install", install},
		{"scale by load", scale},
		{"memory runs out", exhaust},
		{"limits change live", limit},
		{"reboot", reboot},
		{"maintenance", maintain},
		{"upgrade", upgrade},
		{"remove", remove},
	} {
		ok := t.Run(part.name, func(t *testing.T) {
			begin := time.Now()
			part.run(&life{T: t, Machine: machine, deb: l.deb, next: l.next})
			t.Logf("took %s", time.Since(begin).Round(time.Second))
		})
		if !ok {
			t.Fatalf("a step failed; the daemon's log:\n%s", machine.Journal(context.WithoutCancel(t.Context()), 60))
		}
	}
}

// nextVersion is the package version to upgrade to.
const nextVersion = "99.0"

// later repackages deb with a later version.
func later(t *testing.T, deb string) string {
	t.Helper()
	dir := t.TempDir()
	to, tree := filepath.Join(dir, "next.deb"), filepath.Join(dir, "tree")
	for _, argv := range [][]string{
		{"dpkg-deb", "-R", deb, tree},
		{"sed", "-i", "s/^Version:.*/Version: " + nextVersion + "/", filepath.Join(tree, "DEBIAN/control")},
		{"go", "build", "-trimpath", "-ldflags", "-s -w -X main.version=v" + nextVersion, "-o", filepath.Join(tree, "usr/bin/supervisord"), module + "cmd/supervisord"},
		{"dpkg-deb", "--root-owner-group", "-Zgzip", "-b", tree, to},
	} {
		command(t, argv...)
	}
	return to
}

// backend builds an archive with the example backend's image.
func backend(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	to := filepath.Join(dir, "backend.tar")
	command(t, "go", "build", "-trimpath", "-o", filepath.Join(dir, "backend"), module+"examples/backend")
	if err := os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM scratch\nCOPY backend /backend\nENTRYPOINT [\"/backend\"]\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	command(t, "docker", "build", "-q", "-t", image, dir)
	command(t, "docker", "save", "-o", to, image)
	return to
}

func command(t *testing.T, argv ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", strings.Join(argv, " "), err, out)
	}
}

func (l *life) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l *life) exec(argv ...string) string {
	l.Helper()
	out, err := l.Exec(l.Context(), argv...)
	if err != nil {
		l.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// eventually waits until is returns "", up to the test's deadline.
func (l *life) eventually(what string, is func() (why string)) {
	l.Helper()
	begin := time.Now()
	said := begin
	// Everything is slow in an emulated machine.
	wait.Until(l, what, wait.Reason(func() string {
		why := is()
		if why != "" && time.Since(said) > time.Minute {
			l.Logf("%s: after %s still: %s", what, time.Since(begin).Round(time.Second), why)
			said = time.Now()
		}
		return why
	}), wait.Within(30*time.Minute), wait.Every(time.Second))
	l.Logf("%s after %s", what, time.Since(begin).Round(time.Second))
}

// get sends a request to the site from outside the machine.
func (l *life) get(method, path string) error {
	r, err := http.NewRequestWithContext(l.Context(), method, "http://"+l.Web+path, nil)
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	_ = answer.Body.Close()
	if answer.StatusCode >= http.StatusBadRequest {
		return fmt.Errorf("the site answers %s", answer.Status)
	}
	return nil
}

// serves waits until the site responds and the number of ready instances is in
// the given range.
func (l *life) serves(least, most int) {
	l.Helper()
	l.eventually(fmt.Sprintf("the site is served by %d to %d instances", least, most), func() string {
		st, err := l.Status(l.Context())
		if err != nil {
			return err.Error()
		}
		if len(st.Services) != 1 {
			return "there is no service"
		}
		p := st.Services[0].Phases
		if p.Ready < least || p.Ready > most || p != (api.Phases{Ready: p.Ready, Parked: p.Parked}) {
			return fmt.Sprintf("there are %+v", p)
		}
		if err := l.get(http.MethodGet, "/"); err != nil {
			return err.Error()
		}
		return ""
	})
}

// install goes from the package to a running site, using the same commands as a
// user.
func install(l *life) {
	const dir = "/root/release"
	l.exec("mkdir", dir)
	for _, f := range []string{l.deb, filepath.Join(filepath.Dir(l.deb), "install.sh")} {
		l.must(l.Copy(l.Context(), f, dir+"/"+filepath.Base(f), "644"))
	}
	l.Log(l.exec("env", "SUPERVISORD_FROM="+dir, "sh", dir+"/install.sh"))
	l.must(l.Write(l.Context(), "/root/app/docker-compose.prod.yml", file))
	l.Log(l.exec("sh", "-ec", "cd /root/app; supervisord up"))
	l.serves(1, 1)
}

// scale sends more load than one instance can serve.
func scale(l *life) {
	ctx, end := context.WithCancel(l.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer end()
	for range 4 {
		clients.Go(func() {
			for ctx.Err() == nil {
				_ = l.get(http.MethodGet, "/?ms=50") // Only the load matters.
			}
		})
	}
	l.eventually("the CPU limit holds an instance back, and the metric says so", func() string {
		out := l.exec("sh", "-c", "curl -s http://127.0.0.1:9370/metrics | grep '^supervisord_instance_cpu_throttled_ratio'")
		for line := range strings.Lines(out) {
			if words := strings.Fields(line); words[1] != "0" {
				return ""
			}
		}
		return out
	})
	l.eventually("it grows", func() string {
		st, err := l.Status(l.Context())
		if err != nil {
			return err.Error()
		}
		if p := st.Services[0].Phases; p.Ready < 2 {
			return fmt.Sprintf("there are %+v", p)
		}
		return ""
	})
	end()
	clients.Wait()
	// Automatic scale-in needs samples without gaps, which a slow machine may
	// not deliver.
	l.exec("supervisord", "scale", "backend", "1")
	l.serves(1, 1)
}

// containers returns the IDs of the running containers.
func (l *life) containers() []string {
	l.Helper()
	all := strings.Fields(l.exec("docker", "ps", "-q", "--no-trunc"))
	slices.Sort(all)
	return all
}

// exhaust makes an instance exceed its memory limit.
func exhaust(l *life) {
	_ = l.get(http.MethodPost, "/admin/alloc?mb=200") // It is killed before it responds.
	l.eventually("the kernel's kill is told", func() string {
		out := l.exec("supervisord", "events", "--limit", "1000")
		if !strings.Contains(out, "killed for running out of memory") {
			return out
		}
		return ""
	})
	l.serves(1, 1)
}

// limit changes the limits in the compose file and checks that they are applied
// to the existing container.
func limit(l *life) {
	before := l.containers()
	l.must(l.Write(l.Context(), path, strings.NewReplacer("0.25", "0.5", "64M", "96M").Replace(file)))
	l.eventually("the kernel has the new limits", func() string {
		out := l.exec("sh", "-c", "cat /sys/fs/cgroup/system.slice/docker-*.scope/cpu.max /sys/fs/cgroup/system.slice/docker-*.scope/memory.max")
		if out != "50000 100000\n"+fmt.Sprint(96<<20) {
			return out
		}
		return ""
	})
	if after := l.containers(); !slices.Equal(after, before) {
		l.Errorf("before the change ran %v, and now %v", before, after)
	}
}

// reboot checks that the site returns automatically and that the release
// becomes healthy, even if it was still in progress. Containers stopped by the
// reboot do not count as release failures.
func reboot(l *life) {
	before, err := l.BootID(l.Context())
	l.must(err)
	st, err := l.Status(l.Context())
	l.must(err)
	_, _ = l.Exec(l.Context(), "systemctl", "reboot") // The connection may close first.
	l.must(l.Booted(l.Context(), before))
	l.serves(1, 1)
	var now api.Status
	l.eventually("the release is complete", func() string {
		now, err = l.Status(l.Context())
		l.must(err)
		if now.Spec.State == state.ReleaseRolling {
			return "it is in progress"
		}
		return ""
	})
	if now.Spec.Revision != st.Spec.Revision || now.Spec.State != state.ReleaseHealthy {
		l.Errorf("before the reboot revision %d was %s, now %d is %s", st.Spec.Revision, st.Spec.State, now.Spec.Revision, now.Spec.State)
	}
}

// maintain checks that a single host runs its update command outside the daemon's sandbox, and reboots.
func maintain(l *life) {
	before, err := l.BootID(l.Context())
	l.must(err)
	text := l.exec("cat", path) + "\nx-supervisor:\n  maintenance: {exec: [/usr/bin/touch, /usr/local/updated]}\n"
	l.must(l.Write(l.Context(), "/root/app/docker-compose.prod.yml", text))
	l.Log(l.exec("sh", "-ec", "cd /root/app; supervisord up"))
	l.eventually("the round starts", func() string {
		out, err := l.Exec(l.Context(), "supervisord", "hosts", "maintain", "--detach")
		if err != nil {
			return err.Error()
		}
		l.Log(out)
		return ""
	})
	l.must(l.Booted(l.Context(), before))
	l.eventually("the round ends", func() string {
		out, err := l.Exec(l.Context(), "supervisord", "events", "--limit", "30")
		if strings.Contains(out, "maintenance failed") {
			l.Fatal(out)
		}
		if !strings.Contains(out, "is finished") {
			return fmt.Sprint(out, err)
		}
		return ""
	})
	l.Log(l.exec("sh", "-ec", "ls /usr/local/updated; supervisord hosts"))
	l.serves(1, 3)
}

// upgrade installs a later version and checks that the containers are
// untouched.
func upgrade(l *life) {
	before := l.containers()
	l.must(l.Copy(l.Context(), l.next, "/root/next.deb", "644"))
	l.exec("dpkg", "-i", "/root/next.deb")
	l.eventually("the later version runs", func() string {
		st, err := l.Status(l.Context())
		if err != nil {
			return err.Error()
		}
		if !strings.Contains(st.Version, nextVersion) {
			return "it is " + st.Version
		}
		return ""
	})
	l.serves(1, 1)
	if after := l.containers(); !slices.Equal(after, before) {
		l.Errorf("before the upgrade ran %v, and now %v", before, after)
	}
}

// remove uninstalls the daemon and checks that the site keeps running.
func remove(l *life) {
	before := l.containers()
	l.exec("dpkg", "-r", "supervisord")
	if out, err := l.Exec(l.Context(), "systemctl", "is-active", "supervisord"); err == nil {
		l.Errorf("the daemon is %s", out)
	}
	if after := l.containers(); !slices.Equal(after, before) || len(after) == 0 {
		l.Errorf("before the removal ran %v, and now %v", before, after)
	}
	l.must(l.get(http.MethodGet, "/"))
}
