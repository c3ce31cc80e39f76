package state

import (
	"slices"
	"strings"

	"github.com/supervisord/supervisord/lbconfig"
)

// Settings holds the less common container settings of docker create.
type Settings struct {
	Hostname   string `json:"hostname,omitempty"`
	Domainname string `json:"domainname,omitempty"`
	// Platform is "os/arch" or "os/arch/variant", or empty for the host's
	// platform.
	Platform string `json:"platform,omitempty"`
	Runtime  string `json:"runtime,omitempty"`
	// Terminal and Stdin are tty and stdin_open.
	Terminal    bool              `json:"terminal,omitempty"`
	Stdin       bool              `json:"stdin,omitempty"`
	GroupAdd    []string          `json:"group_add,omitempty"`
	Sysctls     map[string]string `json:"sysctls,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`

	DNS        []string `json:"dns,omitempty"`
	DNSSearch  []string `json:"dns_search,omitempty"`
	DNSOptions []string `json:"dns_options,omitempty"`

	Privileged bool `json:"privileged,omitempty"`
	// Devices lists host devices. DeviceRules uses the syntax of the kernel's
	// device cgroup. GPUs are requested by capability.
	Devices     []Device        `json:"devices,omitempty"`
	DeviceRules []string        `json:"device_rules,omitempty"`
	GPUs        []DeviceRequest `json:"gpus,omitempty"`

	// PID, IPC, UTS, UserNS and Cgroup select namespaces other than the
	// container's own, with "host" or any other value that Docker supports.
	PID          string `json:"pid,omitempty"`
	IPC          string `json:"ipc,omitempty"`
	UTS          string `json:"uts,omitempty"`
	UserNS       string `json:"userns,omitempty"`
	Cgroup       string `json:"cgroup,omitempty"`
	CgroupParent string `json:"cgroup_parent,omitempty"`

	// SharedMemory is the size of /dev/shm in bytes. MemorySwap is the limit
	// for memory plus swap in bytes, or -1 for no limit.
	SharedMemory int64  `json:"shared_memory,omitempty"`
	MemorySwap   int64  `json:"memory_swap,omitempty"`
	Swappiness   *int64 `json:"swappiness,omitempty"`
	// CPUShares is the relative CPU weight, normally 1024. CPUSet lists the
	// allowed cores, as in "0-3,5".
	CPUShares      int64             `json:"cpu_shares,omitempty"`
	CPUSet         string            `json:"cpu_set,omitempty"`
	OOMScoreAdjust int64             `json:"oom_score_adjust,omitempty"`
	OOMKillDisable bool              `json:"oom_kill_disable,omitempty"`
	StorageOptions map[string]string `json:"storage_options,omitempty"`
}

// Device is a host device exposed to a container.
type Device struct {
	Host      string `json:"host"`
	Container string `json:"container"`
	// Permissions is a subset of "rwm": read, write, mknod.
	Permissions string `json:"permissions"`
}

// DeviceRequest requests devices from Docker by capability.
type DeviceRequest struct {
	Driver       string   `json:"driver,omitempty"`
	Capabilities []string `json:"capabilities,omitempty"`
	// Count is the number of devices, -1 for all, or 0 if IDs selects them.
	Count   int64             `json:"count,omitempty"`
	IDs     []string          `json:"ids,omitempty"`
	Options map[string]string `json:"options,omitempty"`
}

// Pool is an address range of a network.
type Pool struct {
	Subnet  string            `json:"subnet,omitempty"`
	Range   string            `json:"range,omitempty"`
	Gateway string            `json:"gateway,omitempty"`
	Aux     map[string]string `json:"aux,omitempty"`
}

// StatusPage is x-supervisor.status_page, the public page that shows the status
// of services.
type StatusPage struct {
	Title string `json:"title,omitempty"`
	// Host is the host name under which nginx serves the page. If Path is set,
	// Host belongs to a service, whose site serves the page under that path.
	Host string `json:"host"`
	Path string `json:"path,omitempty"`
	// TLS is as in lbconfig.Ingress. It applies if the page has a dedicated
	// host name.
	TLS string `json:"tls,omitempty"`
	// Services is in display order.
	Services []PublicService `json:"services"`
}

// PublicService is a service with its public display name.
type PublicService struct {
	Service string `json:"service"`
	Name    string `json:"name"`
}

// statusSite is the name of the status page's site. No service in a compose
// file has this name.
const statusSite = "supervisord.status"

// StatusSite returns the nginx site for the status page, which the daemon
// serves at address. It returns false if there is none.
func (s Spec) StatusSite(address string) (site lbconfig.Site, ok bool) {
	p := s.StatusPage
	if p == nil || address == "" {
		return site, false
	}
	in := lbconfig.Ingress{Hosts: []string{p.Host}, Port: 80, TLS: p.TLS}
	if p.Path != "" {
		in.TLS = ""
		in.Part = lbconfig.Part{Paths: []string{p.Path}, StripPrefix: true}
		if whole, found := s.siteOf(p.Host); found {
			in.Hosts = whole.Hosts
		}
	}
	return lbconfig.Site{Service: statusSite, Ingress: in, Servers: []lbconfig.Server{{Instance: "supervisord", Address: address}}}, true
}

// siteOf returns the ingress of the service that serves a host name.
func (s Spec) siteOf(host string) (*lbconfig.Ingress, bool) {
	for _, service := range s.Services {
		in := service.Ingress
		if in != nil && len(in.Paths) == 0 && slices.ContainsFunc(in.Hosts, func(h string) bool { return strings.EqualFold(h, host) }) {
			return in, true
		}
	}
	return nil, false
}
