package docker

import (
	"context"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/client"
	"github.com/docker/go-connections/nat"
)

// This file creates the containers that supervisord runs for itself. It is the only place that
// decides their privileges, so that all of them work under SELinux and with userns-remap.

// LabelHolder is the cluster ID on a holder: an idle container that mounts volumes, so that Docker
// does not prune them.
const LabelHolder = "io.supervisord.holder"

// HelperSpec describes a helper container.
type HelperSpec struct {
	// Name may be empty, to let Docker choose a name.
	Name   string
	Config container.Config
	// ServiceData is set if the helper works on a service's files, whoever owns them. It then has
	// Docker's default capabilities and the user IDs of the service's containers. Any other helper
	// works on the daemon's files: it has the host's user IDs and only the listed Capabilities.
	ServiceData  bool
	Capabilities []string
	// HostUsers gives a helper with ServiceData the host's user IDs.
	HostUsers    bool
	WritableRoot bool
	Mounts       []mount.Mount
	Binds        []string
	// Network is a network name or mode. If it is empty, the helper has no network.
	Network container.NetworkMode
	// Endpoint holds the settings for joining a named network. It may be nil.
	Endpoint *network.EndpointSettings
	Ports    nat.PortMap
	Sysctls  map[string]string
	// Restart makes Docker restart the helper, and AutoRemove makes Docker remove it, when it exits.
	Restart, AutoRemove bool
}

// CreateHelper creates a helper container without starting it. It returns Docker's error unchanged.
func CreateHelper(ctx context.Context, api *client.Client, s HelperSpec) (id string, err error) {
	// A service's image may have a health check, which does not apply to the helper's command.
	s.Config.Healthcheck = &container.HealthConfig{Test: []string{"NONE"}}
	var networking *network.NetworkingConfig
	if s.Endpoint != nil {
		networking = &network.NetworkingConfig{
			EndpointsConfig: map[string]*network.EndpointSettings{string(s.Network): s.Endpoint},
		}
	}
	created, err := api.ContainerCreate(ctx, &s.Config, s.hostConfig(), networking, nil, s.Name)
	return created.ID, err
}

func (s HelperSpec) hostConfig() *container.HostConfig {
	host := &container.HostConfig{
		NetworkMode: s.Network, PortBindings: s.Ports, Sysctls: s.Sysctls,
		Mounts: s.Mounts, Binds: s.Binds, ReadonlyRootfs: !s.WritableRoot,
		CapAdd: s.Capabilities, AutoRemove: s.AutoRemove,
		// The mounts have the SELinux labels of the daemon or of a service, and must keep them.
		SecurityOpt: []string{"label=disable"},
		LogConfig:   container.LogConfig{Type: "json-file", Config: map[string]string{"max-size": "1m", "max-file": "2"}},
	}
	if s.Network == "" {
		host.NetworkMode = network.NetworkNone
	}
	if s.Restart {
		host.RestartPolicy.Name = container.RestartPolicyUnlessStopped
	}
	if !s.ServiceData {
		host.CapDrop = []string{"ALL"}
		host.SecurityOpt = append(host.SecurityOpt, "no-new-privileges")
	}
	// With userns-remap, a remapped root cannot open the daemon's files, and Docker denies it the
	// host's network. Without userns-remap, this mode has no effect.
	if !s.ServiceData || s.HostUsers || s.Network.IsHost() {
		host.UsernsMode = "host"
	}
	return host
}
