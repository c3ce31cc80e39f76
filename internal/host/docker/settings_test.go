package docker_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/state"
)

func TestLaunchAppliesSettings(t *testing.T) {
	e := kit.New(t)
	spec := e.Container("serve", "80")
	made := filepath.Join(t.TempDir(), "uploads", "new")
	read := t.TempDir()
	spec.Mounts = []state.Mount{
		{Type: "bind", Source: made, Target: "/uploads"},
		{Type: "bind", Source: read, Target: "/conf", ReadOnly: true, SELinux: "z"},
	}
	spec.Resources.MemoryLimit = 64 << 20
	spec.Settings = state.Settings{
		Hostname: "app", Domainname: "acme.test", Platform: "linux", Terminal: true, Stdin: true,
		GroupAdd: []string{"1000"}, Sysctls: map[string]string{"net.core.somaxconn": "1024"},
		DNS: []string{"10.0.0.2"}, DNSSearch: []string{"acme.test"}, DNSOptions: []string{"ndots:1"},
		Devices: []state.Device{{Host: "/dev/null", Container: "/dev/nothing", Permissions: "rwm"}}, DeviceRules: []string{"c 1:3 rwm"},
		PID: "host", IPC: "private", SharedMemory: 32 << 20, CPUShares: 512, CPUSet: "0", OOMScoreAdjust: 100,
	}
	c, err := e.Docker.ContainerInspect(t.Context(), e.Run(e.Launch(spec)).ID)
	if err != nil {
		t.Fatal(err)
	}
	h := c.HostConfig
	got := state.Settings{
		Hostname: c.Config.Hostname, Domainname: c.Config.Domainname, Platform: c.Platform, Terminal: c.Config.Tty, Stdin: c.Config.OpenStdin,
		GroupAdd: h.GroupAdd, Sysctls: h.Sysctls, DNS: h.DNS, DNSSearch: h.DNSSearch, DNSOptions: h.DNSOptions,
		DeviceRules: h.DeviceCgroupRules, PID: string(h.PidMode), IPC: string(h.IpcMode), SharedMemory: h.ShmSize,
		CPUShares: h.CPUShares, CPUSet: h.CpusetCpus, OOMScoreAdjust: int64(h.OomScoreAdj),
	}
	for _, d := range h.Devices {
		got.Devices = append(got.Devices, state.Device{Host: d.PathOnHost, Container: d.PathInContainer, Permissions: d.CgroupPermissions})
	}
	if diff := cmp.Diff(spec.Settings, got); diff != "" {
		t.Errorf("settings (-want +got):\n%s", diff)
	}
	if info, err := os.Stat(made); err != nil || !info.IsDir() {
		t.Errorf("the missing directory was not made: %v", err)
	}
}

// Creating an empty directory would hide that the source is missing.
func TestRequiredMountSourceIsNotCreated(t *testing.T) {
	e := kit.New(t)
	for what, m := range map[string]state.Mount{
		"read-only": {Type: "bind", Target: "/conf", ReadOnly: true, MustExist: true},
		"written":   {Type: "bind", Target: "/data", MustExist: true},
		"relabeled": {Type: "bind", Target: "/data", MustExist: true, SELinux: "z"},
	} {
		spec := e.Container("serve", "80")
		m.Source = filepath.Join(t.TempDir(), "missing")
		spec.Mounts = []state.Mount{m}
		if _, err := e.Engine.Launch(t.Context(), e.Launch(spec)); err == nil || !strings.Contains(err.Error(), "does not exist") {
			t.Errorf("%s: got %v", what, err)
		}
		if _, err := os.Stat(m.Source); err == nil {
			t.Errorf("%s: it was made", what)
		}
		if m.SELinux != "" {
			spec.Mounts[0].Source = t.TempDir()
			e.Run(e.Launch(spec))
		}
	}
}

func TestANetworkHasItsAddresses(t *testing.T) {
	e := kit.New(t)
	n := state.Network{Name: e.Cluster + "-net", Pools: []state.Pool{{Subnet: "10.213.77.0/24", Gateway: "10.213.77.1"}}}
	if err := e.Engine.Prepare(t.Context(), state.Spec{Networks: map[string]state.Network{"default": n}}); err != nil {
		t.Fatal(err)
	}
	spec := e.Container("serve", "80")
	spec.Networks = []state.Attachment{{Network: n.Name, Aliases: []string{"web"}, IPv4: "10.213.77.9"}}
	if c := e.Run(e.Launch(spec)); c.IP != "10.213.77.9" {
		t.Errorf("the container has %s", c.IP)
	}
}
