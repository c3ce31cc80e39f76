package compose

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/supervisord/supervisord/internal/state"
)

// builder turns the loaded file into a Spec.
type builder struct {
	*report
	// project is nil if docker compose's loader found a problem. Our own keys
	// are still checked.
	project *types.Project
	env     variables
	files   *files
	// dir is the base directory for relative paths.
	dir    string
	builds []Build
	// builtWith maps each secret that a build uses to its file, if it has one.
	builtWith map[string]string
	// name is the project name, and profiles is the set of active profiles.
	name     string
	profiles map[string]bool
	// portItems and mountItems cache the indexes of portPath and mountPath.
	portItems  map[*value]map[state.Port]int
	mountItems map[*value]map[string]int
	// awaited is the set of services whose completion another service waits for.
	awaited map[string]bool
}

// defaultGrace is docker compose's default time between the stop signal and the
// kill.
const defaultGrace = 10 * time.Second

func (b *builder) spec(name string) state.Spec {
	spec := state.Spec{Project: name, Services: map[string]state.Service{}}
	spec.Nginx, spec.Databases, spec.Backup = readSupervisor(b.report, place{"x-supervisor"}, b.root.get("x-supervisor"))
	spec.TLS = b.readTLS(place{"x-supervisor", "tls"}, b.root.get("x-supervisor").get("tls"))
	spec.Alerts = readAlerts(b.report, place{"x-supervisor", "alerts"}, b.root.get("x-supervisor").get("alerts"))
	spec.Notify = readNotify(b.report, place{"x-supervisor", "notify"}, b.root.get("x-supervisor").get("notify"))
	spec.StatusPage = readStatusPage(b.report, place{"x-supervisor", "status_page"}, b.root.get("x-supervisor").get("status_page"))
	spec.PublicAddress = readPublicAddress(b.report, place{"x-supervisor", "public_address"}, b.root.get("x-supervisor").get("public_address"))
	spec.HostPool = readHostPool(b.report, place{"x-supervisor", "host_pool"}, b.root.get("x-supervisor").get("host_pool"))
	spec.Maintenance = readMaintenance(b.report, place{"x-supervisor", "maintenance"}, b.root.get("x-supervisor").get("maintenance"))
	spec.Previews = readPreviews(b.report, place{"x-supervisor", "previews"}, b.root.get("x-supervisor").get("previews"))
	if b.root.get("version") != nil {
		b.warn(place{"version"}, "obsolete, has no effect")
	}
	b.awaited = awaitedServices(b.project)
	for _, name := range b.serviceNames() {
		spec.Services[name] = b.service(name)
	}
	if b.project != nil {
		b.sidecars(spec)
		b.linkAliases(spec.Services)
		b.stopLoneInstancesFirst(spec)
		b.resources(&spec)
		b.storageBackups(spec)
		b.fileObjects()
	}
	b.checkSpec(spec)
	b.checkPreviewDomain(spec)
	b.advisePorts(spec)
	b.advisePoolStorage(spec)
	b.advisePoolDependencies(spec)
	if b.used.exceeded {
		return spec
	}
	return b.hashed(spec)
}

// serviceNames returns the enabled services that have a valid name, in file
// order.
func (b *builder) serviceNames() []string {
	all := b.root.get("services")
	if all == nil {
		return nil
	}
	var names []string
	for _, name := range all.names {
		if servicePattern.MatchString(name) && all.get(name).kind == mapKind && b.enabled(name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		b.path(place{"services"}, "no services", "at least one service, or COMPOSE_PROFILES in .env with a service's profile")
	}
	return names
}

// enabled reports whether a service has no profiles or an active profile.
func (b *builder) enabled(name string) bool {
	profiles := b.root.get("services").get(name).get("profiles").list()
	return len(profiles) == 0 || slices.ContainsFunc(profiles, func(v *value) bool { return b.profiles[v.text] || b.profiles["*"] })
}

func (b *builder) service(name string) state.Service {
	p := place{"services", name}
	v := b.root.get("services").get(name)
	s := state.Service{Name: name, Replicas: 1}
	if x := v.get("x-autoscale"); x != nil {
		all := readAutoscale(b.report, p.child("x-autoscale"), x)
		s.Autoscale = all.policy
		s.Parking = all.parking
		s.OwnMetric = all.own
		s.Idle = all.idle
	}
	var drain time.Duration
	if x := v.get("x-ingress"); x != nil {
		if in := readIngress(b.report, p.child("x-ingress"), x, ownFilesOf(b)); in != nil {
			s.Ingress = &in.Ingress
			drain = in.drain
		}
	}
	ownMetric(b, p.child("x-autoscale", "metric"), s)
	image := ""
	if v.get("image") != nil {
		image = v.get("image").text
	}
	s.Database = readDatabase(b.report, p.child("x-database"), v.get("x-database"), name, image)
	built := b.checkImage(p, v)
	if x := v.get("x-backup"); x != nil {
		s.Backup = b.serviceBackup(p.child("x-backup"), x, image)
	}
	if b.project == nil {
		return s
	}
	config, ok := b.project.Services[name]
	if !ok {
		return s
	}
	if config.Image == "" {
		config.Image = built
	}
	s.Container = b.container(p, config)
	s.Stateful, s.OneHost, s.MountedFiles = b.dataOwnership(p, config, s)
	s.SharedMounts = b.sharedMounts(p, config, s)
	s.ExplicitGrace = config.StopGracePeriod != nil && s.Container.StopGrace == state.DefaultStopGrace
	s.DependsOn = b.dependencies(config)
	s.PullPolicy = config.PullPolicy
	s.HasBuild = slices.ContainsFunc(b.builds, func(build Build) bool { return build.Service == s.Name })
	if d := v.get("deploy"); d != nil {
		s.Placement, s.Update = readPlacement(d.get("placement")), readUpdate(d.get("update_config"))
		s.EndpointMode = readEndpointMode(config)
	}
	if x := v.get("x-deploy"); x != nil {
		readDeploy(b.report, p.child("x-deploy"), x, &s)
	}
	b.replicas(p, &s, config)
	setDrain(&s, drain)
	b.job(p, &s, config, v.get("x-schedule"))
	if s.Rehearsal != nil && (!s.Once() || s.Scheduled()) {
		b.path(p.child("x-deploy", "rehearsal"), "only jobs that run with releases are rehearsed", "")
	}
	b.checkAddresses(p, &s, config)
	b.checkService(p, s, config)
	b.advise(p, s, config)
	return s
}

// setDrain sets a service's drain time. written is 0 if the file has none.
func setDrain(s *state.Service, written time.Duration) {
	s.Drain, s.ExplicitDrain = written, written == state.DefaultDrain
	if written == 0 && s.Ingress != nil {
		s.Drain = state.DefaultDrain
	}
}

// job sets the job of a service that runs to completion. schedule may be nil.
func (b *builder) job(p place, s *state.Service, config types.ServiceConfig, schedule *value) {
	ends := jobs{b.report, b.awaited, b.project}
	s.Job = ends.of(p, *s, config)
	if schedule != nil {
		s.Job = ends.scheduled(p, *s, config, readJobSchedule(b.report, p.child("x-schedule"), schedule))
	}
	ends.check(p, *s)
	if s.Idle > 0 && s.Worker() {
		// A worker that stayed down after a clean exit could never be woken.
		s.Job = nil
	}
}

// ownMetric defaults the port of a service's custom metric to its ingress port.
func ownMetric(b *builder, p place, s state.Service) {
	m := s.OwnMetric
	if m == nil || m.Path == "" || m.Port > 0 {
		return
	}
	if b.lacksIngress(s) {
		b.path(p.child("port"), "missing, and there is no x-ingress port to default to", "the port at which "+m.Path+" is served")
	}
	if s.Ingress == nil {
		return
	}
	if s.Ingress.IsGateway() {
		b.path(p.child("port"), "missing, and the x-ingress port speaks "+s.Ingress.Protocol, "the port at which "+m.Path+" is served over HTTP")
		return
	}
	m.Port = s.Ingress.Port
}

var imagePattern = boundedPattern{502, regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9._:/@-]*[a-zA-Z0-9])?$`)}

// boundedPattern is a pattern with a separate length check, because regexp
// expands a counted repetition into one copy per count.
type boundedPattern struct {
	most    int
	pattern *regexp.Regexp
}

// MatchString reports whether s is short enough and matches.
func (b boundedPattern) MatchString(s string) bool {
	return len(s) <= b.most && b.pattern.MatchString(s)
}

// checkImage returns the image name. If only build is set, it returns the name
// that docker compose gives the built image.
func (b *builder) checkImage(p place, v *value) string {
	image := v.get("image")
	build := v.get("build")
	at := p.child("image")
	name := b.name + "-" + strings.ToLower(p[1])
	switch {
	case image == nil && build == nil:
		b.path(at, "missing", "the name of an image, or build")
		return ""
	case image == nil:
	case b.isBad(at):
		return ""
	case !imagePattern.MatchString(image.text):
		problem := image.written()
		if image.text != image.raw {
			problem += " does not expand to a valid name"
		}
		b.at(at, image, problem, "the name of an image such as acme/backend:1.4")
		return ""
	default:
		name = image.text
	}
	if build != nil {
		b.builds = append(b.builds, b.readBuild(p[1], name, build))
	}
	return name
}

// replicas sets the deploy mode and the instance count. For an autoscaled service
// the count defaults to min.
func (b *builder) replicas(p place, s *state.Service, config types.ServiceConfig) {
	b.global(p, s, config)
	explicit := config.Scale != nil || (config.Deploy != nil && config.Deploy.Replicas != nil)
	if explicit {
		s.Replicas = config.GetScale()
	}
	if s.Autoscale == nil {
		return
	}
	if !explicit || (s.Idle > 0 && s.Replicas == 0) {
		s.Replicas = s.Autoscale.Min
	}
	if s.Replicas < s.Autoscale.Min || s.Replicas > s.Autoscale.Max {
		b.outsideBounds(p.child("deploy", "replicas"), *s)
	}
}

// dependencies returns a service's dependencies sorted by name, omitting
// optional ones that are not enabled.
func (b *builder) dependencies(config types.ServiceConfig) []state.Dependency {
	var out []state.Dependency
	for _, name := range slices.Sorted(maps.Keys(config.DependsOn)) {
		if _, runs := b.project.Services[name]; !runs && !config.DependsOn[name].Required {
			continue
		}
		out = append(out, state.Dependency{
			Service:   name,
			Healthy:   config.DependsOn[name].Condition == types.ServiceConditionHealthy,
			Completed: config.DependsOn[name].Condition == types.ServiceConditionCompletedSuccessfully,
			Restart:   config.DependsOn[name].Restart,
		})
	}
	return out
}

// dataOwnership reports whether a service has data that only one instance may
// write to, and whether it has shared data that exists on only one host. If it
// has neither, it returns the single files that the service may write to.
func (b *builder) dataOwnership(p place, config types.ServiceConfig, s state.Service) (alone, oneHost bool, files []string) {
	database := s.Database != nil
	for _, v := range config.Volumes {
		otherType := v.Type != types.VolumeTypeVolume && v.Type != types.VolumeTypeBind
		if v.ReadOnly || v.Source == "" || otherType || engineSocket(v.Source) {
			continue
		}
		shared, explicit := b.mountSharing(p, v)
		switch {
		case database && explicit:
			b.path(b.mountPath(p.child("volumes"), v), "two instances would corrupt the database's data", "no x-shared")
		case shared == "" && !database && !s.Backup.OfDatabase() && b.files.isPlainFile(v):
			files = append(files, v.Source)
		case shared == "" || database:
			alone = true
		case shared == sharedByHost:
			oneHost = true
		}
	}
	if alone || oneHost {
		files = nil
	}
	return alone, oneHost && !alone, files
}

// sharedMounts returns state.Service.SharedMounts.
func (b *builder) sharedMounts(p place, config types.ServiceConfig, s state.Service) (sources []string) {
	for _, v := range config.Volumes {
		if shared, explicit := b.mountSharing(p, v); !explicit || shared != sharedByAny || (!v.ReadOnly && !s.HasHome()) {
			continue
		}
		if at := slices.IndexFunc(s.Container.Mounts, func(m state.Mount) bool { return m.Target == v.Target }); at >= 0 {
			sources = append(sources, s.Container.Mounts[at].Source)
		}
	}
	return sources
}

// Values of x-shared, which sets the instances that may write to the same data.
const (
	sharedByHost = "host"
	sharedByAny  = "any"
)

// mountSharing returns the x-shared value of a volume or mount, and whether the
// file sets it explicitly. Network file systems default to being shared by all
// hosts.
func (b *builder) mountSharing(p place, v types.ServiceVolumeConfig) (with string, explicit bool) {
	x := b.root.get("volumes").get(v.Source).get("x-shared")
	if v.Type == types.VolumeTypeBind {
		at := b.mountPath(p.child("volumes"), v)
		x = b.root.get(at[0]).get(at[1]).get(at[2]).item(at[len(at)-1]).get("x-shared")
	}
	if x != nil {
		return x.text, true
	}
	switch b.project.Volumes[v.Source].DriverOpts["type"] {
	case "nfs", "nfs4", "cifs":
		return sharedByAny, false
	}
	return "", false
}

func engineSocket(source string) bool {
	return source == "/var/run/docker.sock" || source == "/run/docker.sock"
}

// resources adds the networks that services use, and all volumes but unused external
// ones, to spec as docker compose would create them.
func (b *builder) resources(spec *state.Spec) {
	used := map[string]bool{}
	mounted := map[string]bool{}
	for _, s := range spec.Services {
		for _, a := range s.Container.Networks {
			used[a.Network] = true
		}
		for _, m := range s.Container.Mounts {
			mounted[m.Source] = true
		}
	}
	for _, key := range slices.Sorted(maps.Keys(b.project.Networks)) {
		n := b.project.Networks[key]
		if !used[n.Name] {
			b.warn(place{"networks", key}, "not used by any service")
			continue
		}
		b.checkEngineName(place{"networks", key, "name"}, n.Name)
		put(&spec.Networks, key, state.Network{
			Name: n.Name, External: bool(n.External), Internal: n.Internal,
			Driver: n.Driver, Options: n.DriverOpts, Labels: n.Labels,
			IPv6: n.EnableIPv6 != nil && *n.EnableIPv6, IPAMDriver: ipamDriver(n.Ipam.Driver), Pools: pools(n.Ipam.Config),
		})
	}
	for _, key := range slices.Sorted(maps.Keys(b.project.Volumes)) {
		v := b.project.Volumes[key]
		if bool(v.External) && !mounted[v.Name] {
			// A host that lacks the volume must still start the services.
			b.warn(place{"volumes", key}, "not used by any service")
			continue
		}
		b.checkEngineName(place{"volumes", key, "name"}, v.Name)
		put(&spec.Volumes, key, state.Volume{
			Name: v.Name, External: bool(v.External),
			Driver: v.Driver, Options: v.DriverOpts, Labels: v.Labels,
		})
	}
}

// ipamDriver returns "" for Docker's default driver.
func ipamDriver(name string) string {
	if name == "default" {
		return ""
	}
	return name
}

func pools(list []*types.IPAMPool) []state.Pool {
	var out []state.Pool
	for _, p := range list {
		out = append(out, state.Pool{Subnet: p.Subnet, Range: p.IPRange, Gateway: p.Gateway, Aux: p.AuxiliaryAddresses})
	}
	return out
}

func (b *builder) checkEngineName(p place, name string) {
	if !containerPattern.MatchString(name) {
		b.path(p, quote(name), "letters, digits, dots, hyphens and underscores")
	}
}

func put[K comparable, V any](m *map[K]V, key K, val V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[key] = val
}

// fileObjects checks that the files of secrets and configs exist.
func (b *builder) fileObjects() {
	check := func(kind, key, file string) {
		// A file that only a build uses stays with the client.
		unmounted := b.usage.kinds[filepath.Clean(file)] == ""
		if local := b.builtWith[key]; unmounted && kind == "secrets" && local != "" {
			// The warning about "~" does not apply.
			at := place{kind, key, "file"}.String()
			file, b.warnings = local, slices.DeleteFunc(b.warnings, func(w Warning) bool { return w.Key == at })
		}
		if file == "" || (b.usage.gathering && unmounted) {
			return
		}
		if err := b.files.exists(file); err != nil {
			b.path(place{kind, key, "file"}, quotePath(file)+": "+reason(err), "")
		}
	}
	for _, key := range slices.Sorted(maps.Keys(b.project.Secrets)) {
		check("secrets", key, b.project.Secrets[key].File)
	}
	for _, key := range slices.Sorted(maps.Keys(b.project.Configs)) {
		check("configs", key, b.project.Configs[key].File)
	}
}

func (b *builder) hashed(spec state.Spec) state.Spec {
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		s := spec.Services[name]
		hash, err := serviceHash(s)
		if err != nil {
			b.path(place{"services", name}, err.Error(), "")
		}
		s.Hash = hash
		spec.Services[name] = s
	}
	hash, err := specHash(spec)
	if err != nil {
		b.path(nil, err.Error(), "")
	}
	spec.Hash = hash
	return spec
}

// listed returns the place of name in a list of names, or of the key name in a
// mapping.
func (b *builder) listed(p place, name string) place {
	v := b.root
	for _, part := range p {
		if v = v.get(part); v == nil {
			return p
		}
	}
	if v.kind != listKind {
		return p.child(name)
	}
	for i, it := range v.items {
		if strings.HasPrefix(it.text, name+"=") || strings.EqualFold(it.text, name) || (it.get("source") != nil && it.get("source").text == name) {
			return p.child(index(i))
		}
	}
	return p
}
