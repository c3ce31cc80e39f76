//go:build hosts

package hosts_test

import (
	"context"
	"flag"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// start boots three hosts with the daemon. They are removed when the test ends.
func start(t *testing.T) *scene {
	t.Helper()
	s := boot(t, 3)
	s.install()
	return s
}

var containerd = flag.Bool("hosts.containerd", false, "use Docker's containerd image store, which needs trixie or sid")

var suite = flag.String("hosts.suite", hosts.Bookworm,
	"Debian's `suite` on the hosts: bookworm, trixie, sid for the newest engine and nginx on trixie, or bullseye for TestSetup")

// boot boots hosts without the daemon. They are removed when the test ends.
func boot(t *testing.T, n int) *scene {
	t.Helper()
	return bootWith(t, n, testenv.IsRelease())
}

// bootWith is boot with forFaults as in hosts.Start.
func bootWith(t *testing.T, n int, forFaults bool) *scene {
	t.Helper()
	begin := time.Now()
	fleet, err := hosts.Start(t.Context(), n, *suite, forFaults)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d hosts are up after %s", n, time.Since(begin).Round(time.Second))
	return sceneOf(t, fleet)
}

// addDockerSetting returns a command that adds a member to the object in a host's daemon.json.
func addDockerSetting(member string) string {
	return `sed -i 's/^{/{` + member + `, /' /etc/docker/daemon.json`
}

// sceneOf selects Docker's image store on a new fleet, which is removed when the test ends.
func sceneOf(t *testing.T, fleet *hosts.Fleet) *scene {
	t.Helper()
	t.Cleanup(func() {
		if err := fleet.Close(context.WithoutCancel(t.Context())); err != nil {
			t.Error(err)
		}
	})
	s := &scene{T: t, Fleet: fleet, dir: t.TempDir()}
	configure := `echo '{"features": {}}' >/etc/docker/daemon.json`
	if *containerd {
		configure = `echo '{"features": {"containerd-snapshotter": true}}' >/etc/docker/daemon.json
systemctl restart docker; docker info | grep io.containerd.snapshotter`
	}
	s.onAll(func(ctx context.Context, h *hosts.Host) error {
		_, err := h.Exec(ctx, "sh", "-ec", "mkdir -p /etc/docker; "+configure)
		return err
	})
	t.Logf("they have %s", s.exec(s.Hosts[0], "sh", "-c", `systemctl --version | head -n 1
docker info -f 'engine {{.ServerVersion}} with {{.Driver}}'; nginx -v 2>&1; runc --version | head -n 1`))
	return s
}
