package compose

import (
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/supervisord/supervisord/internal/state"
)

// settingKeys returns the rows of the less common container settings. Docker
// compose's loader checks whatever these shapes do not.
func settingKeys() table {
	const chosen = "the engine chooses the address"
	count := integer(0, math.MaxInt64)
	addresses := forms{scalar: dockerString(checkIP), list: each(dockerString(checkIP)), want: "an IP address or a list of them"}.check
	return table{
		"annotations":         {read: labels},
		"cgroup":              {read: oneOf("host", "private")},
		"cgroup_parent":       {read: str},
		"cpu_period":          {read: count, previews: true},
		"cpu_quota":           {read: integer(-1, math.MaxInt64), previews: true},
		"cpu_shares":          {read: shares},
		"cpus":                {read: cores, previews: true},
		"cpuset":              {read: dockerString(checkCPUSet)},
		"device_cgroup_rules": {read: each(dockerString(checkDeviceRule()))},
		"devices":             {read: each(device)},
		"dns":                 {read: addresses},
		"dns_opt":             {read: each(str), previews: true},
		"dns_search": {
			read: forms{scalar: anyText, list: each(anyText), want: "a string or a list of strings"}.check, previews: true,
		},
		"domainname":       {read: dockerString(checkHostname()), previews: true},
		"gpus":             {read: gpus},
		"group_add":        {read: each(scalarText), previews: true},
		"hostname":         {read: dockerString(checkHostname()), previews: true},
		"ipc":              {read: ipc},
		"mem_limit":        {read: size(minMemory), previews: true},
		"mem_reservation":  {read: size(minMemory), previews: true},
		"mem_swappiness":   {read: integer(0, 100)},
		"memswap_limit":    {read: swap, previews: true},
		"oom_kill_disable": {read: boolean},
		"oom_score_adj":    {read: integer(-1000, 1000)},
		"pid":              {read: namespace},
		"platform":         {read: dockerString(checkPlatform()), previews: true},
		"privileged":       {read: boolean},
		"pull_policy":      {read: pullPolicy, previews: true},
		"runtime":          {read: str},
		"shm_size":         {read: size(0), previews: true},
		"stdin_open":       {read: boolean, previews: true},
		"storage_opt":      {read: every(scalarText)},
		"sysctls":          {read: labels},
		"tty":              {read: boolean, previews: true},
		"userns_mode":      {read: str},
		"uts":              {read: namespace},
		"volumes_from":     {read: each(volumesFrom), previews: true},
		// These keys describe what happens anyway or apply only to other
		// commands.
		"attach":             {read: boolean, previews: true},
		"develop":            {read: nullable(every(anything)), previews: true},
		"mac_address":        {read: noEffect(chosen)},
		"pull_refresh_after": {read: noEffect("images already on a host are not pulled again"), previews: true},
	}
}

// refusedServiceKeys maps the unsupported docker compose keys to the reason and
// an alternative.
func refusedServiceKeys() map[string]string {
	const windows = "it applies only to Windows containers: remove it"
	return map[string]string{
		"blkio_config":    "I/O limits are not applied: set them on a systemd slice and reference it in cgroup_parent",
		"cpu_count":       windows,
		"cpu_percent":     windows,
		"cpu_rt_period":   "real-time scheduling is not applied: use cpu_shares or cpuset",
		"cpu_rt_runtime":  "real-time scheduling is not applied: use cpu_shares or cpuset",
		"credential_spec": windows,
		"isolation":       windows,
		"external_links":  "the other container may be on another host: join its network with external: true, and use its name",
		"label_file":      "use labels",
		"log_driver":      "use logging.driver",
		"log_opt":         "use logging.options",
		"net":             "use networks or network_mode",
		"dockerfile":      "use build.dockerfile",
		"models":          "AI models are not managed: run the model as a service and pass its address in environment",
		"provider":        "only docker compose runs providers: use image",
		"pre_start":       "init containers are not run: use the image's entrypoint, or a job that completes before this service starts",
		"umask":           "set it in the image's entrypoint",
		"use_api_socket":  "mount the engine's socket: /var/run/docker.sock:/var/run/docker.sock",
		"volume_driver":   "use driver of the volume in volumes",
	}
}

// noEffect returns a shape that accepts a key but warns that it has no effect,
// and why.
func noEffect(why string) shape {
	return func(r *report, p place, v *value) {
		if v.kind != nullKind && v.text != "false" {
			r.warn(p, "has no effect: "+why)
		}
	}
}

// nullable extends s to accept a key without a value.
func nullable(s shape) shape {
	return func(r *report, p place, v *value) {
		if v.kind != nullKind {
			s(r, p, v)
		}
	}
}

// dockerString returns the shape of a string that is validated by check and passed to
// Docker unchanged.
func dockerString(check valueCheck) shape {
	return func(r *report, p place, v *value) {
		if r.keys != nil {
			// Every check rejects this input and returns its description.
			r.keys.wants(p.String(), check(" : : "))
			return
		}
		str(r, p, v)
		if want := check(v.text); want != "" && v.text != "" && !r.isBad(p) {
			r.at(p, v, v.written(), want)
		}
	}
}

// checkDuration accepts a health check duration, where 0 selects Docker's
// default.
func checkDuration(r *report, p place, v *value) {
	duration(r, p, v)
	if d, err := time.ParseDuration(v.text); err == nil && d > 0 && d < time.Millisecond {
		r.at(p, v, v.written(), "at least 1ms")
	}
}

// shares accepts a CPU weight in the kernel's range, or 0 for the default.
func shares(r *report, p place, v *value) {
	const least, most = 2, 256 << 10
	if n := readInt(r, p, v, 0, most); n > 0 && n < least {
		r.at(p, v, v.written(), "at least 2, or 0 for the default weight")
	}
}

func ipc(r *report, p place, v *value) {
	namespace(r, p, v)
	if v.text != "" && !r.isBad(p) {
		oneOf("host", "private", "shareable", "none")(r, p, v)
	}
}

// logging validates the options of known log drivers.
func logging(r *report, p place, v *value) {
	rules{known: table{
		"driver":  {read: str, previews: true},
		"options": {read: nullable(every(scalarText)), previews: true},
	}}.check(r, p, v)
	if v.kind != mapKind || r.isBad(p) {
		return
	}
	driver := ""
	all := map[string]string{}
	options := v.get("options")
	if d := v.get("driver"); d != nil {
		driver = d.text
	}
	if options != nil {
		for name, field := range options.fields {
			all[name] = field.text
		}
		for _, name := range options.names {
			if problem, want := checkLogOption(driver, name, all[name], all); problem != "" {
				r.at(p.child("options", name), options.get(name), problem, want)
			}
		}
	}
	if name := neededLogOption(driver, all); name != "" {
		r.path(p.child("options", name), "missing", "this option, which the log driver "+driver+" requires")
	}
}

func device(r *report, p place, v *value) {
	path := func(text string) string {
		host, _, _ := strings.Cut(text, ":")
		return checkDevice()(host)
	}
	forms{
		scalar: dockerString(path),
		mapping: rules{known: table{
			"source":      {read: dockerString(path)},
			"target":      {read: str},
			"permissions": {read: str},
		}}.check,
		want: "a device such as /dev/net/tun",
	}.check(r, p, v)
	if v.kind == mapKind && (v.get("source") == nil || v.get("target") == nil) {
		r.path(p, "source or target is missing", "both")
	}
}

func gpus(r *report, p place, v *value) {
	forms{scalar: oneOf("all"), list: each(deviceRequest), want: "all, or a list of requests"}.check(r, p, v)
}

func deviceRequest(r *report, p place, v *value) {
	count := func(r *report, p place, v *value) {
		if v.text != "all" {
			readInt(r, p, v, -1, maxInstances)
		}
	}
	rules{known: table{
		"capabilities": {read: each(str)},
		"driver":       {read: str},
		"count":        {read: count},
		"device_ids":   {read: each(str)},
		"options":      {read: labels},
	}}.check(r, p, v)
}

// swap accepts a size, or -1 for no limit.
func swap(r *report, p place, v *value) {
	if v.text != "-1" {
		size(0)(r, p, v)
	}
}

// namespace rejects sharing another container's namespace.
func namespace(r *report, p place, v *value) {
	if strings.HasPrefix(v.text, types.ServicePrefix) || strings.HasPrefix(v.text, types.ContainerPrefix) {
		r.at(p, v, v.written()+": the other container may be replaced, or be on another host", "host, or no "+p[len(p)-1]+" key")
	}
}

func networkMode(r *report, p place, v *value) {
	owner, sidecar := strings.CutPrefix(v.text, types.ServicePrefix)
	switch {
	case strings.HasPrefix(v.text, types.ContainerPrefix):
		r.at(p, v, v.written()+": the other container may be replaced, and its network goes with it", "service:NAME")
	case !sidecar || !servicePattern.MatchString(owner):
		oneOf("host", "none", "bridge", "service:NAME")(r, p, v)
	}
}

func volumesFrom(r *report, p place, v *value) {
	if anyStr(r, p, v) && strings.HasPrefix(v.text, types.ContainerPrefix) {
		r.at(p, v, v.written()+": the other container may be on another host", "the name of a service")
	}
}

func pullPolicy(r *report, p place, v *value) {
	switch v.text {
	case types.PullPolicyMissing, types.PullPolicyIfNotPresent, types.PullPolicyNever, types.PullPolicyBuild, types.PullPolicyAlways:
	default:
		r.warn(p, "images are not pulled on a schedule: use always, or supervisord deploy --pull")
	}
}

// settings returns the less common settings of a service.
func (b *builder) settings(s types.ServiceConfig) state.Settings {
	out := state.Settings{
		Hostname: s.Hostname, Domainname: s.DomainName, Platform: s.Platform, Runtime: s.Runtime,
		Terminal: s.Tty, Stdin: s.StdinOpen, GroupAdd: s.GroupAdd, Sysctls: s.Sysctls, Annotations: s.Annotations,
		DNS: s.DNS, DNSSearch: s.DNSSearch, DNSOptions: s.DNSOpts,
		Privileged: s.Privileged, DeviceRules: s.DeviceCgroupRules,
		PID: s.Pid, IPC: s.Ipc, UTS: s.Uts, UserNS: s.UserNSMode, Cgroup: s.Cgroup, CgroupParent: s.CgroupParent,
		SharedMemory: int64(s.ShmSize), MemorySwap: int64(s.MemSwapLimit),
		CPUShares: s.CPUShares, CPUSet: s.CPUSet, OOMScoreAdjust: s.OomScoreAdj, OOMKillDisable: s.OomKillDisable,
		StorageOptions: s.StorageOpt,
	}
	if s.Platform != "" && !strings.Contains(s.Platform, "/") && s.Platform != "linux" {
		out.Platform = "linux/" + s.Platform
	}
	if s.MemSwappiness != 0 {
		n := int64(s.MemSwappiness)
		out.Swappiness = &n
	}
	for _, d := range s.Devices {
		device := state.Device{Host: d.Source, Container: d.Target, Permissions: d.Permissions}
		if device.Container == "" {
			device.Container = d.Source
		}
		if device.Permissions == "" {
			device.Permissions = "rwm"
		}
		out.Devices = append(out.Devices, device)
	}
	requests := slices.Clone(s.Gpus)
	for i := range requests {
		// The short form lists no capability and implies "gpu".
		if len(requests[i].Capabilities) == 0 {
			requests[i].Capabilities = []string{"gpu"}
		}
	}
	if s.Deploy != nil && s.Deploy.Resources.Reservations != nil {
		requests = append(requests, s.Deploy.Resources.Reservations.Devices...)
	}
	for _, d := range requests {
		request := state.DeviceRequest{Driver: d.Driver, Capabilities: d.Capabilities, Count: int64(d.Count), IDs: d.IDs, Options: d.Options}
		if request.Count == 0 && len(request.IDs) == 0 {
			request.Count = -1
		}
		out.GPUs = append(out.GPUs, request)
	}
	return out
}

// checkNamespaces rejects container settings that would apply to the host.
func checkNamespaces(b *builder, p place, s types.ServiceConfig) {
	for _, name := range slices.Sorted(maps.Keys(s.Sysctls)) {
		if !checkOwnSysctl(name, s.NetworkMode == "host", s.Ipc == "host") {
			b.path(b.listed(p.child("sysctls"), name), quote(name)+" is a host-wide setting, not a container setting", "this setting in /etc/sysctl.d on each host instead")
		}
	}
	for name, text := range map[string]string{"hostname": s.Hostname, "domainname": s.DomainName} {
		if s.Uts == "host" && text != "" {
			b.path(p.child(name), "with uts: host, the container uses the host's name", "only one of the two")
		}
	}
}

// securityOptions returns the security options for Docker, with seccomp profile
// paths made absolute.
func securityOptions(b *builder, p place, list []string) []string {
	out := slices.Clone(list)
	for i, option := range out {
		for _, prefix := range []string{"seccomp:", "seccomp="} {
			name, found := strings.CutPrefix(option, prefix)
			if !found || name == "unconfined" || name == "builtin" {
				continue
			}
			name = absolute(b.dir, name)
			b.usage.use(name, state.InputKey)
			if err := b.files.exists(name); err != nil {
				b.path(p.child("security_opt", index(i)), quotePath(name)+": "+reason(err), "a seccomp profile on every host")
			}
			out[i] = prefix + name
		}
	}
	return out
}

// linkAliases adds each alias from links to the linked service, on the networks
// that the two services share.
func (b *builder) linkAliases(services map[string]state.Service) {
	for _, name := range slices.Sorted(maps.Keys(b.project.Services)) {
		for _, link := range b.project.Services[name].Links {
			other, alias, named := strings.Cut(link, ":")
			target, known := services[other]
			if !known {
				b.path(b.listed(place{"services", name, "links"}, link), "no such service: "+quote(other), "")
				continue
			}
			if !named || alias == other {
				continue
			}
			for i, a := range target.Container.Networks {
				joined := slices.ContainsFunc(services[name].Container.Networks, func(own state.Attachment) bool { return own.Network == a.Network })
				if joined && !slices.Contains(a.Aliases, alias) {
					target.Container.Networks[i].Aliases = append(slices.Clone(a.Aliases), alias)
					slices.Sort(target.Container.Networks[i].Aliases)
				}
			}
		}
	}
}

// volumesOf returns a service's mounts plus those from volumes_from. It
// inherits each mount that has a source and whose target is not already used.
func (b *builder) volumesOf(p place, s types.ServiceConfig) []types.ServiceVolumeConfig {
	out := slices.Clone(s.Volumes)
	for i, from := range s.VolumesFrom {
		name, mode, _ := strings.Cut(from, ":")
		other, ok := b.project.Services[name]
		if !ok {
			b.path(p.child("volumes_from", index(i)), "no such service: "+quote(name), "")
			continue
		}
		for _, v := range other.Volumes {
			taken := slices.ContainsFunc(out, func(o types.ServiceVolumeConfig) bool { return o.Target == v.Target })
			if v.Source == "" || taken {
				continue
			}
			v.ReadOnly = v.ReadOnly || mode == "ro"
			out = append(out, v)
		}
	}
	return out
}
