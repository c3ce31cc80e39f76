package conformance_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/volume"

	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
)

// facts describes a project after a step, as in "web.env.MODE": "production".
type facts map[string]string

// add records a value. If replicas disagree, the fact lists each value.
func (f facts) add(key, value string) {
	values := []string{value}
	if old, ok := f[key]; ok {
		values = append(values, strings.Split(old, " | ")...)
	}
	slices.Sort(values)
	f[key] = strings.Join(slices.Compact(values), " | ")
}

// flatten adds the fields of a value's JSON form, omitting zero values.
func (f facts) flatten(key string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	var fields map[string]json.RawMessage
	if json.Unmarshal(text, &fields) != nil || len(fields) == 0 {
		if !slices.Contains([]string{"null", "false", "0", `""`, "[]", "{}"}, string(text)) {
			f.add(key, strings.Trim(string(text), `"`))
		}
		return nil
	}
	for name, field := range fields {
		if err := f.flatten(key+"."+name, field); err != nil {
			return err
		}
	}
	return nil
}

// uncompared matches the settings that other facts cover (the environment, mounts and
// links), that depend on the kernel, or that only each tool's own bookkeeping uses.
var uncompared = regexp.MustCompile(`^(config\.(Env|Volumes|MacAddress|AttachStd...)|host\.(Binds|Mounts|VolumesFrom|Links|MemorySwap))\b|` +
	`Labels\.(io\.supervisord\.|com\.docker\.compose\.(config-hash|container-number|depends_on|image|network|oneoff|project|replace|version|volume))`)

// settingsOf returns everything that a container was created with.
func settingsOf(c container.InspectResponse) (facts, error) {
	f := facts{}
	if strings.HasPrefix(c.ID, c.Config.Hostname) {
		c.Config.Hostname = ""
	}
	// These values are the same as none.
	if c.Config.StopTimeout != nil && *c.Config.StopTimeout == 10 {
		c.Config.StopTimeout = nil
	}
	if c.HostConfig.RestartPolicy.IsNone() {
		c.HostConfig.RestartPolicy.Name = ""
	}
	// Whether supervisord adds its log limit depends on the engine's configuration.
	if limit := map[string]string{"max-size": "10m", "max-file": "5"}; maps.Equal(c.HostConfig.LogConfig.Config, limit) {
		c.HostConfig.LogConfig.Config = nil
	}
	// Docker treats these as sets, and accepts capabilities with or without a prefix.
	slices.Sort(c.HostConfig.ExtraHosts)
	slices.SortFunc(c.HostConfig.Ulimits, func(a, b *container.Ulimit) int { return cmp.Compare(a.Name, b.Name) })
	for _, list := range [][]string{c.HostConfig.CapAdd, c.HostConfig.CapDrop} {
		for i := range list {
			list[i] = strings.TrimPrefix(list[i], "CAP_")
		}
		slices.Sort(list)
	}
	for _, variable := range c.Config.Env {
		// Docker omits a name without a value from the process's environment.
		if name, value, set := strings.Cut(variable, "="); set {
			f["env."+name] = fmt.Sprintf("%q", value)
		}
	}
	for port := range c.Config.ExposedPorts {
		f["exposes."+port.Port()+"/"+port.Proto()] = "true"
	}
	for target, options := range c.HostConfig.Tmpfs {
		c.HostConfig.Tmpfs[target] = cmp.Or(options, "defaults")
	}
	for _, m := range c.Mounts {
		f["mount."+m.Destination] = strings.Join(strings.Fields(fmt.Sprintf("%s %s writable=%t %s", m.Type, cmp.Or(m.Name, m.Source), m.RW, m.Propagation)), " ")
	}
	for name, n := range c.NetworkSettings.Networks {
		f["network."+name] = "joined"
		if n.IPAMConfig != nil && n.IPAMConfig.IPv4Address != "" {
			f["network."+name] = n.IPAddress
		}
	}
	err := cmp.Or(f.flatten("config", c.Config), f.flatten("host", c.HostConfig))
	maps.DeleteFunc(f, func(key, _ string) bool { return uncompared.MatchString(key) })
	return f, err
}

// instance is a container of a service, and what its process reports.
type instance struct {
	container.InspectResponse
	inside facts
}

// instances returns the containers with the scenario's label by service. Relays and other
// containers of supervisord's own do not have the label.
func (p *project) instances(ctx context.Context) (map[string][]instance, error) {
	list, err := p.docker.ContainerList(ctx, container.ListOptions{All: true, Filters: filters.NewArgs(filters.Arg("label", "conformance="+p.name))})
	if err != nil {
		return nil, err
	}
	all := map[string][]instance{}
	for _, c := range list {
		var i instance
		if i.InspectResponse, err = p.docker.ContainerInspect(ctx, c.ID); err != nil {
			return nil, err
		}
		for _, m := range i.Mounts {
			if anonymousName.MatchString(m.Name) {
				p.anonymous[m.Name] = true
			}
		}
		if i.State.Running {
			out, err := rig.Docker(ctx, "exec", c.ID, "/app", "look")
			if err := cmp.Or(err, json.Unmarshal([]byte(out), &i.inside)); err != nil {
				return nil, fmt.Errorf("look inside %s: %w", i.Name, err)
			}
		}
		service := c.Labels[p.serviceLabel]
		all[service] = append(all[service], i)
	}
	return all, nil
}

var (
	anonymousName = regexp.MustCompile(`\b[0-9a-f]{64}\b`)
	number        = regexp.MustCompile(`-[0-9]+$`)
)

// observe returns the project's facts, and the start time of each container by ID.
func (p *project) observe(ctx context.Context) (facts, map[string]string, error) {
	all, err := p.instances(ctx)
	if err != nil {
		return nil, nil, err
	}
	f, started := facts{}, map[string]string{}
	for service, instances := range all {
		f[service+".containers"] = fmt.Sprint(len(instances))
		for _, i := range instances {
			started[i.ID] = i.State.StartedAt
			if err := p.addInstance(f, service, i); err != nil {
				return nil, nil, err
			}
			p.addStartOrder(f, service, i, all)
		}
	}
	if err := cmp.Or(p.addNetworks(ctx, f), p.addVolumes(ctx, f)); err != nil {
		return nil, nil, err
	}
	general := facts{}
	replacer := strings.NewReplacer(p.name, "PROJECT", p.dir, "DIR", p.subnet+".", "SUBNET.")
	image := regexp.MustCompile(regexp.QuoteMeta(p.image) + `(\S+)?`)
	for key, value := range f {
		value = image.ReplaceAllStringFunc(value, func(name string) string {
			return map[bool]string{true: "IMAGE", false: "IMAGE-ID"}[name == p.image]
		})
		if !uncompared.MatchString(key) {
			general[replacer.Replace(key)] = replacer.Replace(value)
		}
	}
	return general, started, nil
}

func (p *project) addInstance(f facts, service string, i instance) error {
	f.add(service+".state", i.State.Status)
	switch before, existed := p.started[i.ID]; {
	case !existed:
		f.add(service+".container", "new")
	case before != i.State.StartedAt:
		f.add(service+".container", "restarted")
	default:
		f.add(service+".container", "kept")
	}
	if !i.State.Running {
		return nil
	}
	f.add(service+".name", number.ReplaceAllString(i.Name[1:], "-N"))
	settings, err := settingsOf(i.InspectResponse)
	for key, value := range settings {
		// The engine's defaults vary by version and host.
		if value != p.defaults[key] || strings.HasPrefix(key, "env.") {
			f.add(service+"."+key, anonymousName.ReplaceAllString(value, "ANONYMOUS"))
		}
	}
	for key, value := range i.inside {
		if key != "since" {
			f.add(service+"."+key, value)
		}
	}
	return err
}

// addStartOrder records whether a container that started in this step waited for each of
// its dependencies.
func (p *project) addStartOrder(f facts, service string, i instance, all map[string][]instance) {
	if p.started[i.ID] == i.State.StartedAt {
		return
	}
	for _, d := range p.dependencies[service] {
		met := slices.ContainsFunc(all[d.Service], func(other instance) bool {
			return isBefore(conditionMet(d, other), i.State.StartedAt)
		})
		f.add(service+".waited_for."+d.Service, fmt.Sprint(met))
	}
}

// conditionMet returns the time at which a container met the condition of a dependency.
func conditionMet(d state.Dependency, i instance) string {
	switch {
	case d.Completed:
		return i.State.FinishedAt
	case d.Healthy:
		return i.inside["since"]
	}
	return i.State.StartedAt
}

func isBefore(a, b string) bool {
	first, errFirst := time.Parse(time.RFC3339Nano, a)
	second, errSecond := time.Parse(time.RFC3339Nano, b)
	return errFirst == nil && errSecond == nil && !first.IsZero() && first.Before(second)
}

func (p *project) addNetworks(ctx context.Context, f facts) error {
	list, err := p.docker.NetworkList(ctx, network.ListOptions{Filters: filters.NewArgs(filters.Arg("name", p.name))})
	for _, n := range list {
		key := "networks." + n.Name
		f[key] = fmt.Sprintf("%s internal=%t ipv6=%t", n.Driver, n.Internal, n.EnableIPv6)
		for _, pool := range n.IPAM.Config {
			if strings.HasPrefix(pool.Subnet, p.subnet+".") {
				err = cmp.Or(err, f.flatten(key, pool))
			}
		}
		// Newer engines add options for the address families.
		maps.DeleteFunc(n.Options, func(name, _ string) bool { return strings.HasPrefix(name, "com.docker.network.enable_ipv") })
		err = cmp.Or(err, f.flatten(key+".Options", n.Options), f.flatten(key+".Labels", n.Labels))
	}
	return err
}

func (p *project) addVolumes(ctx context.Context, f facts) error {
	list, err := p.docker.VolumeList(ctx, volume.ListOptions{Filters: filters.NewArgs(filters.Arg("name", p.name))})
	for _, v := range list.Volumes {
		key := "volumes." + v.Name
		f[key] = v.Driver
		err = cmp.Or(err, f.flatten(key+".Options", v.Options), f.flatten(key+".Labels", v.Labels))
	}
	return err
}
