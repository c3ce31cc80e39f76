package docker

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/go-connections/nat"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
)

// creation is a launch in Docker's form.
type creation struct {
	config  *container.Config
	host    *container.HostConfig
	network *network.NetworkingConfig
	// more lists the networks after the first. Before API 1.44, Docker can
	// connect them only after creating the container.
	more []state.Attachment
	// platform is nil for the host's platform.
	platform *ocispec.Platform
	// files are written before the container starts.
	files []state.File
	// mounts are the definition's mounts, whose sources are prepared first.
	mounts []state.Mount
	// limits are added to the command once the image is known.
	limits state.ServerLimits
}

// translate converts a launch to Docker's form. Its only I/O is reading the
// seccomp profile that the definition names.
func translate(l agent.Launch) (creation, error) {
	s := l.Spec
	ports, bindings, err := translatePorts(l)
	if err != nil {
		return creation{}, err
	}
	c := creation{
		files: s.Files, mounts: s.Mounts, limits: l.Limits,
		config: &container.Config{
			Image:        s.Image,
			Cmd:          s.Command,
			Entrypoint:   s.Entrypoint,
			Env:          s.Environment,
			User:         s.User,
			WorkingDir:   s.WorkingDir,
			StopSignal:   s.StopSignal,
			StopTimeout:  wholeSeconds(s.StopGrace),
			Labels:       labels(l),
			Healthcheck:  healthcheck(s.Healthcheck),
			ExposedPorts: ports,
		},
		host: &container.HostConfig{
			// The supervisor replaces exited containers, so Docker must not
			// restart them too.
			RestartPolicy:  container.RestartPolicy{Name: container.RestartPolicyDisabled},
			PortBindings:   bindings,
			ReadonlyRootfs: s.ReadOnly,
			Init:           s.Init,
			Tmpfs:          s.Tmpfs,
			CapAdd:         s.CapAdd,
			CapDrop:        s.CapDrop,
			ExtraHosts:     s.ExtraHosts,
			Resources:      resources(s),
		},
	}
	if s.Logging != nil {
		c.host.LogConfig = container.LogConfig{Type: s.Logging.Driver, Config: s.Logging.Options}
	}
	if err := setSecurityOptions(c.host, s.SecurityOpt); err != nil {
		return creation{}, err
	}
	if c.host.Mounts, c.host.Binds, err = mounts(s.Mounts); err != nil {
		return creation{}, err
	}
	c.set(s.Settings)
	err = c.attach(l)
	if c.config.Hostname == "" && ownsHostname(c.host) {
		c.config.Hostname = l.Hostname
	}
	return c, err
}

// attach sets up the networks. The first, which provides the container's main
// address, is joined at creation and the others later.
func (c *creation) attach(l agent.Launch) error {
	if len(l.Spec.Networks) == 0 {
		return nil
	}
	first := l.Spec.Networks[0]
	mode := container.NetworkMode(first.Network)
	c.host.NetworkMode = mode
	if mode.IsHost() || mode.IsNone() || mode.IsContainer() {
		if len(l.Spec.Networks) > 1 {
			return fmt.Errorf("network %q cannot be combined with others", first.Network)
		}
		if l.ContainerPort != 0 {
			return fmt.Errorf("port %d cannot be published on network %q: the container needs its own network namespace", l.ContainerPort, first.Network)
		}
		return nil
	}
	c.network = &network.NetworkingConfig{EndpointsConfig: map[string]*network.EndpointSettings{first.Network: instanceEndpoint(l, first)}}
	c.more = l.Spec.Networks[1:]
	return nil
}

func endpoint(a state.Attachment) *network.EndpointSettings {
	e := &network.EndpointSettings{Aliases: a.Aliases}
	if a.IPv4 != "" || a.IPv6 != "" {
		e.IPAMConfig = &network.EndpointIPAMConfig{IPv4Address: a.IPv4, IPv6Address: a.IPv6}
	}
	return e
}

func labels(l agent.Launch) map[string]string {
	all := make(map[string]string, len(l.Spec.Labels)+5)
	maps.Copy(all, l.Spec.Labels)
	all[LabelCluster] = l.Cluster
	all[LabelService] = l.Service
	all[LabelInstance] = l.Instance
	all[LabelRevision] = l.Revision
	setProject(all, l.SideProject)
	delete(all, LabelPort)
	delete(all, labelBalanced)
	if l.Balanced {
		all[labelBalanced] = "true"
	}
	if l.ContainerPort != 0 {
		all[LabelPort] = strconv.Itoa(l.ContainerPort)
	}
	return all
}

// translatePorts returns the exposed and the published ports. The ingress
// binding comes first among the bindings of its container port, which the
// address function relies on.
func translatePorts(l agent.Launch) (nat.PortSet, nat.PortMap, error) {
	exposed := nat.PortSet{}
	bindings := nat.PortMap{}
	publish := func(port nat.Port, b nat.PortBinding) {
		exposed[port] = struct{}{}
		bindings[port] = append(bindings[port], b)
	}
	if l.ContainerPort != 0 {
		if l.HostIP == "" || l.HostPort == 0 {
			return nil, nil, fmt.Errorf("port %d: the host's address and port to publish it on are required", l.ContainerPort)
		}
		port, err := nat.NewPort("tcp", strconv.Itoa(l.ContainerPort))
		if err != nil {
			return nil, nil, fmt.Errorf("port %d: %w", l.ContainerPort, err)
		}
		publish(port, nat.PortBinding{HostIP: l.HostIP, HostPort: strconv.Itoa(l.HostPort)})
	}
	for _, p := range l.Spec.Ports {
		port, err := nat.NewPort(protocol(p.Protocol), strconv.FormatUint(uint64(p.Target), 10))
		if err != nil {
			return nil, nil, fmt.Errorf("ports: target %d: %w", p.Target, err)
		}
		publish(port, nat.PortBinding{HostIP: p.HostIP, HostPort: p.Published})
	}
	for _, text := range l.Spec.Expose {
		proto, ports := nat.SplitProtoPort(text)
		first, last, err := nat.ParsePortRange(ports)
		if err != nil {
			return nil, nil, fmt.Errorf("expose: %q: %w", text, err)
		}
		for n := first; n <= last; n++ {
			port, err := nat.NewPort(protocol(proto), strconv.FormatUint(n, 10))
			if err != nil {
				return nil, nil, fmt.Errorf("expose: %q: %w", text, err)
			}
			exposed[port] = struct{}{}
		}
	}
	return exposed, bindings, nil
}

func protocol(p string) string {
	if p == "" {
		return "tcp"
	}
	return p
}

// wholeSeconds rounds d up, because Docker accepts only whole seconds and too
// short a grace period drops requests. For zero it returns nil, which selects
// Docker's default of 10s.
func wholeSeconds(d time.Duration) *int {
	if d <= 0 {
		return nil
	}
	n := int(math.Ceil(d.Seconds()))
	return &n
}

func healthcheck(h *state.Healthcheck) *container.HealthConfig {
	if h == nil {
		return nil
	}
	return &container.HealthConfig{Test: h.Test, Interval: h.Interval, Timeout: h.Timeout, StartPeriod: h.StartPeriod, Retries: h.Retries}
}

const (
	// baseShares is the weight of a container without shares, 100, under the linear conversion of runc
	// before 1.3.2. Later versions and cgroup v1 give it more.
	baseShares    = 2600
	sharesPerCore = 512
	// maxShares is below the daemon's CPUWeight of 500 under every conversion.
	maxShares = 5000
)

// reservedShares returns the CPU shares for a reservation, or 0 for the default weight.
func reservedShares(cores float64) int64 {
	if cores <= 0 {
		return 0
	}
	return int64(min(maxShares, baseShares+math.Round(cores*sharesPerCore)))
}

// resources converts limits and reservations. Docker cannot reserve CPU, so a
// CPU reservation becomes the container's weight under contention.
func resources(s state.Container) container.Resources {
	r := container.Resources{
		NanoCPUs:          int64(math.Round(s.Resources.CPULimit * 1e9)),
		CPUShares:         reservedShares(s.Resources.CPUReservation),
		Memory:            s.Resources.MemoryLimit,
		MemoryReservation: s.Resources.MemoryReservation,
	}
	if s.Resources.PidsLimit != 0 {
		r.PidsLimit = &s.Resources.PidsLimit
	}
	for _, u := range s.Ulimits {
		r.Ulimits = append(r.Ulimits, &container.Ulimit{Name: u.Name, Soft: u.Soft, Hard: u.Hard})
	}
	return r
}

func mounts(list []state.Mount) (all []mount.Mount, binds []string, err error) {
	for _, m := range list {
		t := mount.Mount{Type: mount.Type(m.Type), Source: m.Source, Target: m.Target, ReadOnly: m.ReadOnly}
		switch t.Type {
		case mount.TypeBind:
			if text, ok := bind(m); ok {
				binds = append(binds, text)
				continue
			}
			t.BindOptions = bindOptions(m)
		case mount.TypeVolume:
			if m.NoCopy || m.Subpath != "" {
				t.VolumeOptions = &mount.VolumeOptions{NoCopy: m.NoCopy, Subpath: m.Subpath}
			}
		case mount.TypeTmpfs:
			if m.TmpfsSize != 0 || m.TmpfsMode != 0 {
				t.TmpfsOptions = &mount.TmpfsOptions{SizeBytes: m.TmpfsSize, Mode: os.FileMode(m.TmpfsMode)}
			}
		default:
			return nil, nil, fmt.Errorf("mount %s: type %q: expected volume, bind or tmpfs", m.Target, m.Type)
		}
		all = append(all, t)
	}
	return all, binds, nil
}

// setSecurityOptions sets the security options. It resolves the two that the Docker CLI
// normally handles: a seccomp profile is sent as text, and
// systempaths=unconfined clears the masked paths.
func setSecurityOptions(h *container.HostConfig, opts []string) error {
	for _, opt := range opts {
		key, value, found := strings.Cut(opt, "=")
		if !found {
			key, value, _ = strings.Cut(opt, ":")
		}
		switch {
		case key == "systempaths" && value == "unconfined":
			h.MaskedPaths = []string{}
			h.ReadonlyPaths = []string{}
		case key == "seccomp" && value != "unconfined" && value != "builtin":
			profile, err := seccompProfile(value)
			if err != nil {
				return fmt.Errorf("security_opt: %w", err)
			}
			h.SecurityOpt = append(h.SecurityOpt, "seccomp="+profile)
		default:
			h.SecurityOpt = append(h.SecurityOpt, opt)
		}
	}
	return nil
}

func seccompProfile(path string) (string, error) {
	if !filepath.IsAbs(path) {
		return "", fmt.Errorf("seccomp profile %q: expected an absolute path", path)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("seccomp profile: %w", err)
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, text); err != nil {
		return "", fmt.Errorf("seccomp profile %s: %w", path, err)
	}
	return compact.String(), nil
}
