package state

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/lbconfig"
)

// Spec is the desired state described by the operator's compose file.
type Spec struct {
	// Revision is the number of specs that the cluster has accepted.
	Revision uint64 `json:"revision"`
	// Hash identifies the content. Equal hashes mean that nothing changed.
	Hash string `json:"hash"`
	// Source is the file's text, which is copied to the other hosts' files.
	Source string `json:"source,omitempty"`
	// Inputs holds the project's other files and its variables. It is nil for a spec
	// that was resolved before all hosts supported stateformat.Sealed.
	Inputs *Inputs `json:"inputs,omitempty"`
	// Project is the prefix for network and volume names, as in docker compose,
	// so that both tools find the same data.
	Project  string             `json:"project"`
	Services map[string]Service `json:"services"`
	Networks map[string]Network `json:"networks,omitempty"`
	Volumes  map[string]Volume  `json:"volumes,omitempty"`
	Nginx    Nginx              `json:"nginx,omitzero"`
	// TLS configures how certificates are obtained. It may be nil.
	TLS *TLS `json:"tls,omitempty"`
	// Databases lists the external databases, which are not services in the
	// file and are not managed.
	Databases []Database `json:"databases,omitempty"`
	// Backup is x-supervisor.backup.
	Backup BackupSettings `json:"backup,omitzero"`
	// Alerts is x-supervisor.alerts, keyed by problem key.
	Alerts map[string]AlertRule `json:"alerts,omitempty"`
	Notify Notify               `json:"notify,omitzero"`
	// StatusPage is nil if there is no public status page. It requires format
	// 4.
	StatusPage *StatusPage `json:"status_page,omitempty"`
	// PublicAddress is nil if supervisord does not manage the public address.
	PublicAddress *PublicAddress `json:"public_address,omitempty"`
	// HostPool is nil if the cluster has only permanent hosts.
	HostPool *HostPool `json:"host_pool,omitempty"`
	// Maintenance is nil without x-supervisor.maintenance.
	Maintenance *MaintenanceSettings `json:"maintenance,omitempty"`
	// Previews is nil without x-supervisor.previews.
	Previews *Previews `json:"previews,omitempty"`
	// Stays maps each service that a rollback has left as it was to the reason. Its definition is not the one
	// in Source.
	Stays map[string]string `json:"stays,omitempty"`
}

// Nginx is the x-supervisor.nginx key.
type Nginx struct {
	// Container is the name of the container that runs nginx. If it is empty,
	// the host's nginx service is used.
	Container string `json:"container,omitempty"`
	// Listen lists the public addresses in nginx's syntax. The default is "80".
	Listen []string `json:"listen,omitempty"`
	// ListenTLS lists the TLS addresses, which are used if any site has TLS.
	// The default is "443".
	ListenTLS []string `json:"listen_tls,omitempty"`
	lbconfig.Frontend
}

// Service is one entry of the compose file's services.
type Service struct {
	Name string `json:"name"`
	// Project is the side project that qualifies Name, or empty in the main project.
	Project string `json:"project,omitempty"`
	// Hash identifies Container. An instance with a different revision runs an
	// outdated definition.
	Hash      string    `json:"hash"`
	Container Container `json:"container"`
	// Replicas is the instance count if Autoscale is nil. Otherwise it is the
	// initial count, within the autoscaling bounds.
	Replicas  int               `json:"replicas"`
	Autoscale *autoscale.Policy `json:"autoscale,omitempty"`
	// Idle is the time without work after which the service sleeps. It is 0 unless x-autoscale.min is 0.
	Idle time.Duration `json:"idle,omitempty"`
	// Parking is nil if instances are never parked.
	Parking *Parking `json:"parking,omitempty"`
	// OwnMetric is the source of the custom metric in Autoscale, or nil if
	// there is none.
	OwnMetric *OwnMetric        `json:"own_metric,omitempty"`
	Ingress   *lbconfig.Ingress `json:"ingress,omitempty"`
	Database  *Database         `json:"database,omitempty"`
	Backup    *Backup           `json:"backup,omitempty"`
	// Stateful services own data (a volume or a writable bind mount):
	// one instance, never duplicated, never moved, replaced stop-first.
	Stateful bool `json:"stateful,omitempty"`
	// OneHost services share data on a host among their instances, so all
	// instances run on that host.
	OneHost bool `json:"one_host,omitempty"`
	// MountedFiles lists the writable host files of a service that is not stateful. The service may have
	// changed them, so it stays on their host.
	MountedFiles []string `json:"mounted_files,omitempty"`
	// SharedMounts lists the sources with x-shared: any that the service reads, or writes to although it
	// has a home. It is part of no hash.
	SharedMounts []string `json:"shared_mounts,omitempty"`
	// Global services run one instance on each eligible host, whatever Replicas is.
	Global bool `json:"global,omitempty"`
	// Declared is set if anonymous volumes were added to Container; see
	// Cluster.WithStorage.
	Declared *Declared `json:"declared,omitempty"`
	// Job is nil for long-running services.
	Job *Job `json:"job,omitempty"`
	// DependsOn lists the services that must be up before the first instance
	// starts.
	DependsOn []Dependency `json:"depends_on,omitempty"`
	// Drain is the time that a draining instance has to finish its requests.
	Drain time.Duration `json:"drain"`
	// ExplicitDrain reports whether the file sets drain to exactly DefaultDrain; see RequestDrain. It is part of
	// no hash.
	ExplicitDrain bool `json:"explicit_drain,omitempty"`
	// ExplicitGrace reports whether the file sets stop_grace_period to exactly
	// DefaultStopGrace, which turns off the longer defaults; see GracePeriod. It is
	// part of no hash and needs no format: older daemons always use that period.
	ExplicitGrace bool `json:"explicit_grace,omitempty"`
	// EndpointMode is deploy.endpoint_mode, or empty if the file does not set it.
	EndpointMode EndpointMode `json:"endpoint_mode,omitempty"`
	// PullPolicy is pull_policy. It applies only while a file is deployed, so it is
	// neither stored nor hashed.
	PullPolicy string `json:"-"`
	// HasBuild reports whether the service has a build key. Like PullPolicy, it is not stored.
	HasBuild bool `json:"-"`
	// Placement restricts the hosts that may run the service.
	Placement Placement `json:"placement,omitzero"`
	// Update configures how a new definition replaces the old one.
	Update Update `json:"update,omitzero"`
	// Rehearsal is nil if a rehearsal of the job has no limits.
	Rehearsal *RehearsalLimits `json:"rehearsal,omitempty"`
}

// Update combines deploy.update_config and x-deploy.
type Update struct {
	// Parallelism is the number of instances replaced at a time. Zero means 1.
	Parallelism int `json:"parallelism,omitempty"`
	// Delay is the pause between one instance becoming ready and the next
	// replacement.
	Delay time.Duration `json:"delay,omitempty"`
	// Monitor is how long the last instance must have served before the release
	// is healthy. Zero means DefaultMonitor.
	Monitor time.Duration `json:"monitor,omitempty"`
	// OnFailure is the action taken if more than MaxFailureRatio of the
	// service's instances have failed. The default is OnFailureRollBack.
	OnFailure       OnFailure `json:"on_failure,omitempty"`
	MaxFailureRatio float64   `json:"max_failure_ratio,omitempty"`
	// StopFirst stops an old instance before starting its replacement. The
	// default is to start the replacement first.
	StopFirst bool `json:"stop_first,omitempty"`
	// ReadyWithin is the timeout from a container's start until it is ready, in
	// addition to the start period of its own health check. Zero means
	// DefaultReadyWithin.
	ReadyWithin time.Duration `json:"ready_within,omitempty"`
	// LockWait is how long a job's statement may wait for a table lock while other sessions wait behind
	// it. Zero means no limit.
	LockWait time.Duration `json:"lock_wait,omitempty"`
}

// Tolerates reports whether the given number of failures is acceptable for a
// service with wanted instances.
func (u Update) Tolerates(failed, wanted int) bool {
	return u.OnFailure == OnFailureContinue || float64(failed) <= u.MaxFailureRatio*float64(wanted)
}

// OnFailure is update_config.failure_action.
type OnFailure string

// Actions for a failed release.
const (
	OnFailureRollBack OnFailure = "rollback"
	OnFailurePause    OnFailure = "pause"
	OnFailureContinue OnFailure = "continue"
)

// Defaults for settings that the compose file omits.
const (
	DefaultMonitor     = 5 * time.Second
	DefaultReadyWithin = time.Minute
)

// Placement is deploy.placement.
type Placement struct {
	// Constraints must all hold.
	Constraints []Constraint `json:"constraints,omitempty"`
	// Spread lists the labels over whose values instances are spread evenly,
	// most important first.
	Spread []string `json:"spread,omitempty"`
	// MaxPerHost is the maximum number of instances per host, or 0 for no
	// limit.
	MaxPerHost int `json:"max_per_host,omitempty"`
}

// Against returns a constraint that a host violates, or false if the host meets
// all constraints.
func (p Placement) Against(h Host) (Constraint, bool) {
	for _, k := range p.Constraints {
		if !k.Allows(h) {
			return k, true
		}
	}
	return Constraint{}, false
}

// Constraint is a condition on a host. It requires the value of Label, or the
// host's name if Label is empty, to equal Value or, if Not is set, to differ
// from it.
type Constraint struct {
	Label string `json:"label,omitempty"`
	Not   bool   `json:"not,omitempty"`
	Value string `json:"value"`
}

// String returns the constraint in compose syntax.
func (k Constraint) String() string {
	key := "node.hostname"
	op := "=="
	if k.Label != "" {
		key = "node.labels." + k.Label
	}
	if k.Not {
		op = "!="
	}
	return key + " " + op + " " + k.Value
}

// Allows reports whether a host meets the constraint. A missing label counts as
// empty.
func (k Constraint) Allows(h Host) bool {
	value := h.Name
	if k.Label != "" {
		value = h.Labels[k.Label]
	}
	return (value == k.Value) != k.Not
}

// DefaultDrain is the default drain timeout.
const DefaultDrain = 30 * time.Second

// Dependency is one entry of depends_on.
type Dependency struct {
	Service string `json:"service"`
	// Healthy requires a ready instance. Otherwise a started instance is
	// enough.
	Healthy bool `json:"healthy,omitempty"`
	// Completed requires a job to have completed.
	Completed bool `json:"completed,omitempty"`
	// Restart restarts the dependent after a release or an operator has replaced the dependency's
	// instances.
	Restart bool `json:"restart,omitempty"`
}

// Database describes a database and how to check its health.
type Database struct {
	Name string `json:"name"`
	// Engine is "postgres", "mysql" or "redis".
	Engine string `json:"engine"`
	// Address is the "host:port" of an external database. It is empty for a
	// service.
	Address string `json:"address,omitempty"`
	// Port is the container port of a database service.
	Port int `json:"port,omitempty"`
	// Standby requests a PostgreSQL standby on another host.
	Standby bool `json:"standby,omitempty"`
	// Backup and Login are set for an external database that has backups.
	Backup *Backup `json:"backup,omitempty"`
	Login  Login   `json:"login,omitzero"`
}

// Network is a top-level network of the compose file.
type Network struct {
	// Name is the network's name in Docker.
	Name     string `json:"name"`
	External bool   `json:"external,omitempty"`
	Internal bool   `json:"internal,omitempty"`
	Driver   string `json:"driver,omitempty"`
	IPv6     bool   `json:"ipv6,omitempty"`
	// IPAMDriver and Pools determine the network's addresses. If they are
	// empty, Docker chooses.
	IPAMDriver string `json:"ipam_driver,omitempty"`
	Pools      []Pool `json:"pools,omitempty"`
	// Options and Labels are passed to Docker unchanged.
	Options map[string]string `json:"options,omitempty"`
	Labels  map[string]string `json:"labels,omitempty"`
}

// Volume is a top-level volume of the compose file.
type Volume struct {
	Name     string            `json:"name"`
	External bool              `json:"external,omitempty"`
	Driver   string            `json:"driver,omitempty"`
	Options  map[string]string `json:"options,omitempty"`
	Labels   map[string]string `json:"labels,omitempty"`
}

// Container holds everything that Docker needs to create an instance.
type Container struct {
	// Image is the pinned image name. Named is the name in the compose file, if
	// different, and Digest is the image's digest in its registry.
	Image  string `json:"image"`
	Named  string `json:"named,omitempty"`
	Digest string `json:"digest,omitempty"`
	// Command and Entrypoint are nil to use the image's own. An empty non-nil
	// slice clears the setting.
	Command    []string `json:"command,omitzero"`
	Entrypoint []string `json:"entrypoint,omitzero"`
	// Environment holds sorted "NAME=value" strings.
	Environment []string          `json:"environment,omitempty"`
	User        string            `json:"user,omitempty"`
	WorkingDir  string            `json:"working_dir,omitempty"`
	ReadOnly    bool              `json:"read_only,omitempty"`
	Init        *bool             `json:"init,omitempty"`
	Tmpfs       map[string]string `json:"tmpfs,omitempty"`
	CapAdd      []string          `json:"cap_add,omitempty"`
	CapDrop     []string          `json:"cap_drop,omitempty"`
	SecurityOpt []string          `json:"security_opt,omitempty"`
	Ulimits     []Ulimit          `json:"ulimits,omitempty"`
	StopSignal  string            `json:"stop_signal,omitempty"`
	// StopGrace is the time between the stop signal and the kill.
	StopGrace time.Duration     `json:"stop_grace"`
	Labels    map[string]string `json:"labels,omitempty"`
	Logging   *Logging          `json:"logging,omitempty"`
	// ExtraHosts holds sorted "name:address" strings.
	ExtraHosts []string `json:"extra_hosts,omitempty"`
	Ports      []Port   `json:"ports,omitempty"`
	Expose     []string `json:"expose,omitempty"`
	Mounts     []Mount  `json:"mounts,omitempty"`
	// Files are written into the container before it starts.
	Files       []File       `json:"files,omitempty"`
	Networks    []Attachment `json:"networks,omitempty"`
	Healthcheck *Healthcheck `json:"healthcheck,omitempty"`
	Resources   Resources    `json:"resources"`
	Settings    Settings     `json:"settings,omitzero"`
	PostStart   []Hook       `json:"post_start,omitempty"`
	PreStop     []Hook       `json:"pre_stop,omitempty"`
}

// HasHome reports whether the service's data ties it to a host.
func (s Service) HasHome() bool { return s.Stateful || s.OneHost || len(s.MountedFiles) > 0 }

// Alone reports whether a new instance cannot start on a host until the old one
// there is gone, because both need the same data, port or address.
func (s Service) Alone() bool { return s.Stateful || s.Container.PerHost() == 1 }

// Pin is an immutable reference to an image.
type Pin struct {
	// Image is the pinned name, or empty if the image is not pinned.
	Image string
	// Digest is the registry digest, or empty if the image is in no registry.
	Digest string
}

// Pin returns the service's pin, or the zero Pin if it has none.
func (s Service) Pin() Pin {
	if s.Container.Named == "" {
		return Pin{}
	}
	return Pin{s.Container.Image, s.Container.Digest}
}

// Pinned returns the spec with pins, which is keyed by service, applied. A
// different image yields a different definition hash, as if the file had named
// it.
func (s Spec) Pinned(pins map[string]Pin) Spec {
	s.Services = maps.Clone(s.Services)
	for _, name := range slices.Sorted(maps.Keys(s.Services)) {
		service := s.Services[name]
		pin := pins[name]
		if pin.Image == "" || pin.Image == service.Container.Image {
			continue
		}
		service.Container.Named = service.Container.Image
		service.Container.Image = pin.Image
		service.Container.Digest = pin.Digest
		service.Hash = mix(service.Hash, pin.Image)
		s.Hash = mix(s.Hash, service.Hash)
		s.Services[name] = service
	}
	return s
}

// mix combines a hash with a string into a new hash of the same length.
func mix(hash, with string) string {
	sum := sha256.Sum256([]byte(hash + " " + with))
	return hex.EncodeToString(sum[:16])
}

// Calls returns the image's names in Docker.
func (c Container) Calls() []string {
	if c.Named == "" {
		return []string{c.Image}
	}
	return []string{c.Image, c.Named}
}

// Source returns the image name with its registry digest, if any, so that the
// image can be pulled even if no host has it anymore.
func (c Container) Source() string {
	if c.Digest == "" {
		return c.Image
	}
	return c.Image + "@" + c.Digest
}

// NamedImage is the image that a name resolves to on one host.
type NamedImage struct {
	Pin     Pin
	Created time.Time
}
