package state

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// Resources holds limits and reservations. Zero means none.
type Resources struct {
	// CPULimit and CPUReservation are in cores.
	CPULimit       float64 `json:"cpu_limit,omitempty"`
	CPUReservation float64 `json:"cpu_reservation,omitempty"`
	// MemoryLimit and MemoryReservation are in bytes.
	MemoryLimit       int64 `json:"memory_limit,omitempty"`
	MemoryReservation int64 `json:"memory_reservation,omitempty"`
	PidsLimit         int64 `json:"pids_limit,omitempty"`
}

// Ulimit is one resource limit of the container's processes.
type Ulimit struct {
	Name string `json:"name"`
	Soft int64  `json:"soft"`
	Hard int64  `json:"hard"`
}

// Logging configures Docker's log driver.
type Logging struct {
	Driver  string            `json:"driver"`
	Options map[string]string `json:"options,omitempty"`
}

// Port is a port that the compose file publishes explicitly.
type Port struct {
	HostIP    string `json:"host_ip,omitempty"`
	Published string `json:"published,omitempty"`
	Target    uint32 `json:"target"`
	Protocol  string `json:"protocol"`
}

// Count returns the number of host ports that p names, or 0 if Docker chooses
// the port.
func (p Port) Count() int {
	first, last, isRange := strings.Cut(p.Published, "-")
	from, err := strconv.Atoi(first)
	if err != nil || from == 0 {
		return 0
	}
	if to, err := strconv.Atoi(last); isRange && err == nil {
		return to - from + 1
	}
	return 1
}

// PerHost returns the number of such containers that one host can run at a
// time, given that each needs its own port or address, or 0 if there is no
// limit.
func (c Container) PerHost() int {
	most := 0
	for _, p := range c.Ports {
		if n := p.Count(); n > 0 && (most == 0 || n < most) {
			most = n
		}
	}
	for _, a := range c.Networks {
		if a.IPv4 != "" || a.IPv6 != "" {
			most = 1
		}
	}
	return most
}

// Mount is a volume, bind or tmpfs mount.
type Mount struct {
	// Type is "volume", "bind" or "tmpfs". Source is the Docker volume name,
	// which is empty for an anonymous volume, or the absolute path.
	Type        string `json:"type"`
	Source      string `json:"source,omitempty"`
	Target      string `json:"target"`
	ReadOnly    bool   `json:"read_only,omitempty"`
	Propagation string `json:"propagation,omitempty"`
	NoCopy      bool   `json:"no_copy,omitempty"`
	// MustExist makes a missing host file or directory an error. Otherwise an
	// empty directory is created.
	MustExist bool `json:"must_exist,omitempty"`
	// SELinux is "z" (shared) or "Z" (private) if the source is relabeled.
	SELinux string `json:"selinux,omitempty"`
	// Subpath is the directory within the volume to mount, or empty for the
	// entire volume.
	Subpath string `json:"subpath,omitempty"`
	// TmpfsSize is in bytes, and TmpfsMode holds the permission bits.
	TmpfsSize int64  `json:"tmpfs_size,omitempty"`
	TmpfsMode uint32 `json:"tmpfs_mode,omitempty"`
	// Copy is set if the container gets the revision's copy of Source instead of the
	// host's file.
	Copy FileCopy `json:"copy,omitzero"`
	// Edit identifies the InputFile that replaces the host's file before the container starts, if that is as a
	// deploy has left it. It requires stateformat.ExactDeploys.
	Edit string `json:"edit,omitempty" since:"24"`
}

// File is a file written into a container, which comes from neither the image
// nor the host.
type File struct {
	// Path is absolute. Missing parent directories are created.
	Path string `json:"path"`
	// Text may be secret, like the values of variables.
	Text string `json:"text"`
	UID  int    `json:"uid,omitempty"`
	GID  int    `json:"gid,omitempty"`
	// Mode holds the permission bits, such as 0o444 for a world-readable file.
	Mode int64 `json:"mode"`
}

// Place describes the mount's source for messages.
func (m Mount) Place() string {
	if m.Type == "bind" {
		return "directory " + m.Source
	}
	return m.Type + " " + m.Source
}

// DataOf returns the mounts that hold a service's own data, one per source.
// These are the writable mounts that are not network file systems.
func (s Spec) DataOf(service string) []Mount {
	remote := map[string]bool{"/var/run/docker.sock": true, "/run/docker.sock": true}
	for _, v := range s.Volumes {
		switch v.Options["type"] {
		case "nfs", "nfs4", "cifs":
			remote[v.Name] = true
		}
	}
	var own []Mount
	for _, m := range s.Services[service].Container.Mounts {
		if m.ReadOnly || m.Source == "" || m.Type == "tmpfs" || remote[m.Source] {
			continue
		}
		if !slices.ContainsFunc(own, func(o Mount) bool { return o.Source == m.Source }) {
			own = append(own, m)
		}
	}
	return own
}

// Attachment joins a container to a network.
type Attachment struct {
	// Network is the network's name in Docker, or "host" or "none".
	Network string   `json:"network"`
	Aliases []string `json:"aliases,omitempty"`
	// IPv4 and IPv6 are fixed addresses. If they are empty, Docker chooses.
	IPv4 string `json:"ipv4,omitempty"`
	IPv6 string `json:"ipv6,omitempty"`
}

// Healthcheck is the container's own health check, which Docker runs.
type Healthcheck struct {
	// Test is in Docker's format: ["CMD", …], ["CMD-SHELL", …] or ["NONE"].
	Test        []string      `json:"test"`
	Interval    time.Duration `json:"interval,omitempty"`
	Timeout     time.Duration `json:"timeout,omitempty"`
	StartPeriod time.Duration `json:"start_period,omitempty"`
	Retries     int           `json:"retries,omitempty"`
}
