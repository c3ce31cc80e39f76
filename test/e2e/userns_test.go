package e2e_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// remappedEngine runs its arguments beside a Docker engine with userns-remap. The engine's socket,
// data, network and processes exist only in the script's namespaces.
const remappedEngine = `
mount -t tmpfs -o mode=755 tmpfs /run
ip link set lo up
echo nobody:500000:65536 >/run/subuid
printf 'nobody:500000:65536\nnogroup:500000:65536\n' >/run/subgid
mount --bind /run/subuid /etc/subuid
mount --bind /run/subgid /etc/subgid
echo '{"userns-remap": "nobody:nogroup", "data-root": "/run/engine"}' >/run/daemon.json
dockerd --config-file /run/daemon.json >/run/dockerd.log 2>&1 &
until docker info >/run/info 2>&1; do
	kill -0 $! || { cat /run/dockerd.log; exit 1; }
	sleep 0.2
done
grep -q userns /run/info
"$@"
`

func TestHelpersWorkWithUsernsRemap(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	testenv.Tool(t, "dockerd")
	tests := []string{"TestRestoredVolumesKeepTheirOwners", "TestServiceNameSurvivesItsLoadBalancer", "TestPointInTimeRecovery"}
	cmd := exec.CommandContext(t.Context(), testenv.Tool(t, "unshare"),
		"--net", "--mount", "--pid", "--mount-proc", "--kill-child", "sh", "-ec", remappedEngine, "sh",
		os.Args[0], "-test.v", "-test.run", "^("+strings.Join(tests, "|")+")$")
	cmd.Env = append(os.Environ(), "DOCKER_HOST=unix:///run/docker.sock")
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
}

func TestRestoredVolumesKeepTheirOwners(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	build(t)
	d := startDepot(t, toolImage(t, "restic"), `services:
  owned-files:
    image: IMAGE
    command: [tail, -f, /dev/null]
    stop_grace_period: 1s
    volumes: ["files:/data"]
    x-backup: {engine: files, TARGETS}
  owned-restic:
    image: IMAGE
    command: [tail, -f, /dev/null]
    stop_grace_period: 1s
    volumes: ["restic:/data"]
    x-backup: {engine: restic, restic_image: IMAGE, TARGETS}
volumes: {files: {}, restic: {}}
`, 2)
	for _, service := range []string{"owned-files", "owned-restic"} {
		d.in(service, "echo kept >/data/list; chmod 600 /data/list; chown 70:71 /data/list")
		id := d.backUp(service, "1 file")
		d.in(service, "rm /data/list")
		d.runs(0, "the previous data is kept", "backup", "restore", id, "--yes")
		d.serves(2)
		d.has(service, "cat /data/list; stat -c %u:%g /data /data/list", "kept\n0:0\n70:71")
	}
	d.tidy()
}
