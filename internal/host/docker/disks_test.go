package docker

import (
	"testing"

	"github.com/docker/docker/api/types/system"
)

func TestImageRootIsDockersUnlessContainerdIsSeparate(t *testing.T) {
	store := [][2]string{{"driver-type", "io.containerd.snapshotter.v1"}}
	for address, c := range map[string]struct {
		status  [][2]string
		dockers bool
	}{
		"": {nil, true},
		"/var/run/docker/containerd/containerd.sock": {store, true},
		"/run/containerd/containerd.sock":            {store, false},
	} {
		got := ImageRootOf(system.Info{DockerRootDir: "/data", DriverStatus: c.status, Containerd: &system.ContainerdInfo{Address: address}})
		if got == "" || (got == "/data") != c.dockers {
			t.Errorf("with containerd at %q, the images are in %q", address, got)
		}
	}
}

func TestContainerdRootIsTheTopLevelKey(t *testing.T) {
	for config, want := range map[string]string{
		"version = 2\n\nroot = \"/mnt/containerd\"\n": "/mnt/containerd",
		"root='/mnt/c'": "/mnt/c",
		"#root = \"/var/lib/containerd\"\nversion = 2\n":  "",
		"version = 2\n[plugins.x]\n  root = \"/other\"\n": "",
	} {
		got := ""
		if found := containerdRoot.FindStringSubmatch(config); found != nil {
			got = found[1]
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", config, got, want)
		}
	}
}
