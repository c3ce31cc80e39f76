package docker

import (
	"fmt"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/supervisord/supervisord/internal/state"
)

// set applies the less common settings of a definition.
func (c *creation) set(s state.Settings) {
	c.config.Hostname = s.Hostname
	c.config.Domainname = s.Domainname
	c.config.Tty = s.Terminal
	c.config.OpenStdin = s.Stdin
	c.platform = platform(s.Platform)

	h := c.host
	h.Runtime = s.Runtime
	h.Privileged = s.Privileged
	h.GroupAdd = s.GroupAdd
	h.Sysctls = s.Sysctls
	h.Annotations = s.Annotations
	h.StorageOpt = s.StorageOptions
	h.DNS = s.DNS
	h.DNSSearch = s.DNSSearch
	h.DNSOptions = s.DNSOptions
	h.PidMode = container.PidMode(s.PID)
	h.IpcMode = container.IpcMode(s.IPC)
	h.UTSMode = container.UTSMode(s.UTS)
	h.UsernsMode = container.UsernsMode(s.UserNS)
	h.CgroupnsMode = container.CgroupnsMode(s.Cgroup)
	h.ShmSize = s.SharedMemory
	h.OomScoreAdj = int(s.OOMScoreAdjust)

	r := &h.Resources
	r.CgroupParent = s.CgroupParent
	r.CpusetCpus = s.CPUSet
	r.MemorySwap = s.MemorySwap
	r.MemorySwappiness = s.Swappiness
	if s.CPUShares != 0 {
		r.CPUShares = s.CPUShares
	}
	if s.OOMKillDisable {
		r.OomKillDisable = &s.OOMKillDisable
	}
	r.DeviceCgroupRules = s.DeviceRules
	for _, d := range s.Devices {
		r.Devices = append(r.Devices, container.DeviceMapping{PathOnHost: d.Host, PathInContainer: d.Container, CgroupPermissions: d.Permissions})
	}
	for _, g := range s.GPUs {
		r.DeviceRequests = append(r.DeviceRequests, container.DeviceRequest{
			Driver: g.Driver, Count: int(g.Count), DeviceIDs: g.IDs, Capabilities: [][]string{g.Capabilities}, Options: g.Options,
		})
	}
}

// platform parses "os/arch/variant". It returns nil for "", which means the
// host's platform.
func platform(text string) *ocispec.Platform {
	if text == "" {
		return nil
	}
	parts := append(strings.SplitN(text, "/", 3), "", "")
	return &ocispec.Platform{OS: parts[0], Architecture: parts[1], Variant: parts[2]}
}

// bind returns a mount in Docker's legacy bind syntax, the only form in which
// all Docker versions create a missing directory and relabel for SELinux. It
// returns false if the mount needs neither or a path cannot be written in that
// syntax.
func bind(m state.Mount) (string, bool) {
	if (!mayCreate(m) && m.SELinux == "") || strings.Contains(m.Source+m.Target, ":") {
		return "", false
	}
	options := []string{"rw"}
	if m.ReadOnly {
		options[0] = "ro"
	}
	for _, o := range []string{m.Propagation, m.SELinux} {
		if o != "" {
			options = append(options, o)
		}
	}
	return fmt.Sprintf("%s:%s:%s", m.Source, m.Target, strings.Join(options, ",")), true
}

// mayCreate reports whether a missing source should be created.
func mayCreate(m state.Mount) bool { return !m.MustExist }

func bindOptions(m state.Mount) *mount.BindOptions {
	if m.Propagation == "" && !mayCreate(m) {
		return nil
	}
	return &mount.BindOptions{Propagation: mount.Propagation(m.Propagation), CreateMountpoint: mayCreate(m)}
}
