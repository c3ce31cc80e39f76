//go:build hosts

package vm_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
	"github.com/supervisord/supervisord/test/internal/vm"
)

const (
	// orders has the user data of each machine that provider was asked to create.
	orders   = "/var/lib/supervisord/orders"
	provider = `mkdir -p ` + orders + `
case $1 in
create) cat >` + orders + `/.new; mv ` + orders + `/.new ` + orders + `/$2 ;;
delete) rm -f ` + orders + `/$2 ;;
list) ls ` + orders + ` ;;
esac
`
	poolFile = `x-supervisor:
  host_pool: {exec: [/bin/sh, -e, /usr/local/lib/provider], min: 1, max: 1, join_within: 1h}
services:
  backend:
    image: ` + image + `
    deploy: {mode: global}
    x-deploy: {ready_within: 10m}
    x-ingress:
      hosts: [_]
      port: 4000
      health: {path: /admin/monitoring/health, every: 10s, timeout: 10s, fall: 5}
`
)

// TestCloudInit lets cloud-init run the host pool's boot script on a disk without Docker or nginx. dpkg
// is locked at first, and the private network arrives only after the script has missed it.
func TestCloudInit(t *testing.T) {
	testenv.Full(t)
	testenv.Tool(t, "qemu-system-x86_64")
	fleet, leader := startLeader(t)
	var name string
	leader.eventually("a machine is ordered", func() string {
		if name = leader.exec("sh", "-e", "/usr/local/lib/provider", "list"); name == "" {
			return "there is no order"
		}
		return ""
	})
	seed := httptest.NewServer(http.FileServerFS(fstest.MapFS{
		"user-data":   {Data: []byte(leader.exec("cat", orders+"/"+name) + "\n")},
		"meta-data":   {Data: fmt.Appendf(nil, "instance-id: i-1\nlocal-hostname: %s\n", name)},
		"vendor-data": {Data: []byte("#cloud-config\nresize_rootfs: false\n")},
	}))
	defer seed.Close()
	machine, err := vm.StartBare(t.Context(), *suite, seed.Listener.Addr().(*net.TCPAddr).Port)
	leader.must(err)
	l := &life{T: t, Machine: machine}
	t.Cleanup(func() { l.must(machine.Close()) })
	log := func() string { return l.exec("sh", "-c", "cat /var/log/cloud-init-output.log || :") }
	logs := func(text string) {
		l.eventually("the script logs "+text, func() string {
			if all := log(); !strings.Contains(all, text) {
				return all[max(0, len(all)-300):] + "..."
			}
			return ""
		})
	}
	l.exec("sh", "-c", "! command -v dockerd && ! command -v nginx")
	logs("Could not get lock /var/lib/dpkg/lock-frontend")
	l.exec("systemctl", "stop", vm.DpkgLock)
	logs("is unreachable")
	l.must(machine.Attach(t.Context(), fleet))

	leader.eventually("the machine runs an instance", func() string {
		st, err := leader.Status(t.Context())
		if err != nil || len(st.Services) != 1 || st.Services[0].Phases != (api.Phases{Ready: 2}) {
			all := log()
			return fmt.Sprintf("%v: %s\n%s", err, leader.exec("supervisord", "hosts"), all[max(0, len(all)-300):])
		}
		return ""
	})
	leader.eventually("both instances get requests", func() string {
		out := leader.exec("sh", "-c", `curl -si "http://127.0.0.1/?n=[1-20]" | grep -i ^X-Instance | sort -u`)
		if strings.Count(out, ":") != 2 {
			return "these respond: " + out
		}
		return ""
	})
	// Exit code 2 means that cloud-init has only warnings.
	t.Log(l.exec("sh", "-c", "cloud-init --version; cloud-init status --wait --long || [ $? = 2 ]"))
	t.Log(l.exec("sh", "-ec", "docker version -f 'engine {{.Server.Version}}'; nginx -v 2>&1; ls /etc/nginx/modules-enabled/*lua*"))
	token := l.exec("sed", "-n", "s/^token='\\(.*\\)'$/\\1/p", "/var/lib/cloud/instance/user-data.txt")
	if token == "" || strings.Contains(log()+l.exec("journalctl", "--no-pager")+l.exec("cat", "/var/log/cloud-init.log"), token) {
		t.Errorf("invariant: the join token of %d bytes is in a log", len(token))
	}
}

// startLeader starts a permanent host with poolFile. The host is a container.
func startLeader(t *testing.T) (*hosts.Fleet, *life) {
	binary := filepath.Join(t.TempDir(), "supervisord")
	command(t, "go", "build", "-trimpath", "-ldflags", "-s -w -X main.version=v0.0.1", "-o", binary, module+"cmd/supervisord")
	fleet, err := hosts.Start(t.Context(), 1, *suite, false)
	if err != nil {
		t.Fatal(err)
	}
	l := &life{T: t, Machine: &vm.Machine{Host: fleet.Hosts[0]}}
	t.Cleanup(func() { l.must(fleet.Close(context.WithoutCancel(t.Context()))) })
	l.must(l.Load(t.Context(), backend(t)))
	l.must(l.Copy(t.Context(), binary, "/root/supervisord", "755"))
	l.must(l.Write(t.Context(), "/usr/local/lib/provider", provider))
	l.exec("sh", "-ec", `rm -f /etc/nginx/sites-enabled/default; /root/supervisord install
echo SUPERVISORD_HOST_GRACE=2m >>/etc/default/supervisord`)
	l.must(l.Write(t.Context(), path, poolFile))
	l.exec("supervisord", "init")
	return fleet, l
}
