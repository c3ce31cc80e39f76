package state

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Host is a host of the cluster, identified by name.
type Host struct {
	Name string `json:"name"`
	// Server is the host's Raft server ID. It is generated once, and a host
	// that presents a different ID under this name is rejected.
	Server string `json:"server,omitempty"`
	// Peer is the "IP:port" at which other hosts reach the host's daemon. It is
	// empty in a single-host cluster that others cannot join.
	Peer string `json:"peer,omitempty"`
	// Address is the IP on which the host's instances are published.
	Address string `json:"address"`
	// LastPort is the port that the host most recently chose for an instance,
	// or 0. A restarted daemon continues after it.
	LastPort int `json:"last_port,omitempty"`
	// CPUs is in cores and Memory is in bytes.
	CPUs   float64 `json:"cpus"`
	Memory int64   `json:"memory"`
	// Labels are matched by placement constraints.
	Labels  map[string]string `json:"labels,omitempty"`
	Version string            `json:"version"`
	// Format is the Format of the host's daemon. Zero means 1.
	Format int `json:"format,omitempty"`
	// Platform is the host's OS and architecture, such as "linux/arm64". It is
	// empty until all hosts support stateformat.Lifecycle.
	Platform string `json:"platform,omitempty"`
	// Lost is when the leader declared the host lost, or zero while it is in
	// contact.
	Lost time.Time `json:"lost,omitzero"`
	// Draining hosts get no new instances, and their movable instances are
	// moved away.
	Draining bool `json:"draining,omitempty"`
	// DrainedAt is the start of a drain that is not permanent. AutoResume is set if the drain belongs to a reboot and
	// ends automatically.
	DrainedAt  time.Time `json:"drained_at,omitzero"`
	AutoResume bool      `json:"auto_resume,omitempty"`
	Reboot     Reboot    `json:"reboot,omitzero"`
	// Routes is the Raft log index up to which the host's nginx is known to
	// serve the state. It sends no requests to instances that began draining
	// earlier.
	Routes uint64 `json:"routes"`
	// RejectedSites maps each service whose site nginx rejected to the reason.
	// Those sites keep their previous configuration.
	RejectedSites map[string]string `json:"rejected_sites,omitempty"`
	// NginxError is the reason the host's nginx cannot be tested or reloaded
	// and therefore serves an older configuration. It is empty if nginx works.
	NginxError      string    `json:"nginx_error,omitempty"`
	NginxErrorSince time.Time `json:"nginx_error_since,omitzero"`
	// SpecError is the reason the host's compose file was not applied, if any.
	SpecError string `json:"spec_error,omitempty"`
	// Surveys is set if the host's daemon reports its docker compose
	// containers. Surveyed is the project of the last report, and Foreign lists
	// the containers found.
	Surveys  bool      `json:"surveys,omitempty"`
	Surveyed string    `json:"surveyed,omitempty"`
	Foreign  []Foreign `json:"foreign,omitempty"`
	// Superseded is the data on a lost host that a recovery has replaced. It is reported and cleared when
	// the host returns.
	Superseded []SupersededData `json:"superseded,omitempty"`
	// Leftovers lists the previews that were removed while the host was lost.
	Leftovers []Leftover `json:"leftovers,omitempty"`
	// DiskMark is a counter that the host has stored on its disk.
	DiskMark uint64 `json:"disk_mark,omitempty"`
	// Files has the status of the host's copies of the directories that the active revisions and canaries serve
	// from images, by ID. A copy is absent while it is being made.
	Files map[string]FilesStatus `json:"files,omitempty"`
	// BrokenLinks lists the databases that the host's containers cannot reach.
	BrokenLinks []string `json:"broken_links,omitempty"`
}

// FilesStatus is the status of a host's copy of a directory in an image. The zero value means that the host has it.
type FilesStatus struct {
	// Front reports whether nginx serves the pages of this copy.
	Front bool `json:"front,omitempty"`
	// Error is the reason why the host lacks the copy. Invalid is set if the image is at fault, not the host.
	Error   string `json:"error,omitempty"`
	Invalid bool   `json:"invalid,omitempty"`
	// Link is a symbolic link in the directory whose files nginx does not serve. It requires stateformat.ExactDeploys.
	Link ImageLink `json:"link,omitzero" since:"24"`
}

// ImageLink is a symbolic link in an image.
type ImageLink struct {
	// Name is relative to the copied directory. Target is absolute, and passes through no other link.
	Name   string `json:"name"`
	Target string `json:"target"`
	// Dangling is set if the image lacks Target.
	Dangling bool `json:"dangling,omitempty"`
}

// IsLost reports whether the leader has declared the host lost.
func (h Host) IsLost() bool { return !h.Lost.IsZero() }

// portsOvertaken is how far a launch's port may lag behind LastPort because
// later launches overtook it. A larger gap means that the host's port range has
// wrapped around.
const portsOvertaken = 1000

// withPort returns the host updated for a newly assigned port.
func (h Host) withPort(port int) Host {
	if port > h.LastPort || h.LastPort-port > portsOvertaken {
		h.LastPort = port
	}
	return h
}

// Home records the host that holds a stateful service's data. It outlives both
// the instance and the service's entry in the compose file, because the data is
// still there if the entry returns.
type Home struct {
	Service string `json:"service"`
	Host    string `json:"host"`
	// Superseded is set if Host has returned after a recovery replaced storage that the service shares.
	// See Cluster.LeftBehind.
	Superseded bool `json:"superseded,omitempty"`
}

// HomeOf returns the host that holds a service's data, or "" if the service has
// no data or none yet.
func (c Cluster) HomeOf(s Service) string {
	home, _ := c.Homes.Get(s.Name)
	if !s.HasHome() {
		return ""
	}
	return home.Host
}

// OnHost returns a host's instances in ID order.
func (c Cluster) OnHost(name string) []Instance {
	var here []Instance
	for i := range c.Instances.Values() {
		if i.Host == name {
			here = append(here, i)
		}
	}
	return here
}

// LiveHost returns a host that is in the cluster and is not lost. A missing row of Hosts would pass as not lost.
func (c Cluster) LiveHost(name string) (Host, bool) {
	h, ok := c.Hosts.Get(name)
	return h, ok && !h.IsLost()
}

// HostOfServer returns the host with the given Raft server ID.
func (c Cluster) HostOfServer(server string) (Host, bool) {
	for h := range c.Hosts.Values() {
		if h.Server == server && server != "" {
			return h, true
		}
	}
	return Host{}, false
}

// RegisterHost adds a host or updates its details.
type RegisterHost struct {
	Name    string            `json:"name"`
	Server  string            `json:"server,omitempty"`
	Peer    string            `json:"peer,omitempty"`
	Address string            `json:"address"`
	CPUs    float64           `json:"cpus"`
	Memory  int64             `json:"memory"`
	Labels  map[string]string `json:"labels,omitempty"`
	Version string            `json:"version"`
	Format  int               `json:"format,omitempty"`
	// Surveys means that the host will report its docker compose containers. No
	// service's first instance is placed until it has.
	Surveys  bool   `json:"surveys,omitempty"`
	Platform string `json:"platform,omitempty"`
}

// Describes reports whether h already matches the registration.
func (cmd RegisterHost) Describes(h Host) bool {
	return h.Name == cmd.Name && h.Server == cmd.Server && h.Peer == cmd.Peer && h.Address == cmd.Address && h.Platform == cmd.Platform &&
		h.CPUs == cmd.CPUs && h.Memory == cmd.Memory && h.Version == cmd.Version && h.Format == cmd.Format && h.Surveys == cmd.Surveys && maps.Equal(h.Labels, cmd.Labels)
}

// LoseHost records that the leader has had no contact with a host for too long.
// The host's stateless instances fail and are replaced. Its stateful instances
// stay assigned to it, because they must never be duplicated. From
// stateformat.DataFacts on, so do the runs of jobs.
type LoseHost struct {
	Name string `json:"name"`
	Why  string `json:"why"`
}

// HostReturned records that a lost host is back.
type HostReturned struct {
	Name string `json:"name"`
}

// DrainHost excludes a host from placement and moves its movable instances
// away. Off reverses the exclusion.
type DrainHost struct {
	Name string `json:"name"`
	Off  bool   `json:"off,omitempty"`
	// Permanent means that the host will not return, so its standbys and WAL receivers move immediately.
	// Before stateformat.Maintenance, every drain did that.
	Permanent bool `json:"permanent,omitempty"`
}

// RemoveHost permanently removes a host from the cluster. Without Force, it is
// rejected while the host is in contact and has instances. Without AbandonData,
// it is rejected while the host holds data. Services whose data is abandoned
// restart empty on another host. The machine of a pool host is deleted. From
// stateformat.Maintenance on, the instances and data of previews prevent nothing.
type RemoveHost struct {
	Name        string `json:"name"`
	Force       bool   `json:"force,omitempty"`
	AbandonData bool   `json:"abandon_data,omitempty"`
}

func (cmd RegisterHost) apply(ch *change) error {
	h, known := ch.Hosts.Get(cmd.Name)
	if _, denied := ch.Denied.Get(cmd.Server); denied && cmd.Server != "" {
		return refuse("server %s was removed from the cluster", cmd.Server)
	}
	if ch.SealsSpecs && cmd.Format < stateformat.Sealed {
		return refuse("host %s runs %s, which cannot read encrypted revisions; upgrade it first", cmd.Name, cmd.Version)
	}
	if cmd.Format < stateformat.Checkouts && ch.storesCheckouts() {
		return refuse("host %s runs %s, which cannot read the revisions; upgrade it first", cmd.Name, cmd.Version)
	}
	if cmd.Format < stateformat.Maintenance && ch.Maintenance.Phase != "" {
		return refuse("host %s runs %s, which cannot follow the round of maintenance; upgrade it first", cmd.Name, cmd.Version)
	}
	if known && h.Server != "" && h.Server != cmd.Server {
		return refuse("host %q already exists with a different identity; remove it first or choose another name (--host)", cmd.Name)
	}
	if other, ok := ch.HostOfServer(cmd.Server); ok && other.Name != cmd.Name {
		return refuse("this server is known as host %q; a host's name cannot change", other.Name)
	}
	if err := ch.checkPoolRegistration(cmd); err != nil {
		return err
	}
	h.Name = cmd.Name
	h.Server = cmd.Server
	h.Peer = cmd.Peer
	h.Address = cmd.Address
	h.CPUs = cmd.CPUs
	h.Memory = cmd.Memory
	h.Labels = maps.Clone(cmd.Labels)
	h.Version = cmd.Version
	h.Format = cmd.Format
	h.Surveys = cmd.Surveys
	h.Platform = cmd.Platform
	ch.Hosts = ch.Hosts.Put(h.Name, h)
	if !h.Supports(stateformat.JobsSince) {
		ch.forgetJobsSince()
	}
	if !known {
		ch.event(Event{Kind: EventHostJoined, Host: h.Name})
	}
	if m, ok := ch.Machines.Get(h.Name); ok {
		// A host may register its platform only after it has joined.
		ch.Pool.Platform = cmp.Or(h.Platform, ch.Pool.Platform)
		if !known {
			ch.joinMachine(m, h)
		}
	}
	return nil
}

func (ch *change) host(name string) (Host, error) {
	h, ok := ch.Hosts.Get(name)
	if !ok {
		return h, refuse("host %q is not part of the cluster", name)
	}
	return h, nil
}

func (cmd LoseHost) apply(ch *change) error {
	h, err := ch.host(cmd.Name)
	if err != nil {
		return err
	}
	if h.IsLost() {
		return refuse("host %s is already lost", h.Name)
	}
	h.Lost = ch.now
	ch.Hosts = ch.Hosts.Put(h.Name, h)
	replaced := 0
	var stay, takenOver []string
	for _, i := range ch.OnHost(h.Name) {
		p, paired := ch.Pairs.Get(i.Service)
		paired = paired && ch.Supports(stateformat.Checkouts)
		standby, _ := ch.Hosts.Get(p.Standby.Host)
		switch {
		case !i.Active():
		case paired && i.Role == RoleStandby && p.Switch.Phase != SwitchPromoting && ch.ownsData(i):
			// The planner replaces a standby if its host stays away.
		case paired && p.CanFailOver(ch.Cluster) && !standby.IsLost() && ch.ownsData(i):
			takenOver = append(takenOver, i.Service)
		case ch.ownsData(i):
			stay = append(stay, i.Name)
		case i.Role == RoleJob && ch.Supports(stateformat.DataFacts):
		default:
			ch.failOnLostHost(i, "its host "+h.Name+" is lost")
			replaced++
		}
	}
	ch.event(Event{Kind: EventHostLost, Host: h.Name, Reason: cmd.Why, Count: replaced, Names: stay, Detail: strings.Join(takenOver, ", ")})
	return nil
}

// ownsData reports whether an instance is tied to its host by data: it is stateful, or it is
// on the home of a definition that has one. A home can outlive the mounts that caused it.
func (ch *change) ownsData(i Instance) bool {
	if ch.InPool(i.Host) {
		return false
	}
	s, _ := ch.Service(i.Service)
	home, has := ch.Homes.Get(i.Service)
	own, known := ch.OwnDefinition(i)
	if !ch.Supports(stateformat.Stages) {
		return (has && !s.Global) || s.Stateful
	}
	if own.Stateful || (!known && s.Stateful) {
		return true
	}
	onHome := has && home.Host == i.Host && !s.Global
	mayUseHome := s.HasHome() || own.HasHome() || !known
	return onHome && mayUseHome
}

func (cmd HostReturned) apply(ch *change) error {
	h, err := ch.host(cmd.Name)
	if err != nil {
		return err
	}
	if !h.IsLost() {
		return refuse("host %s is not lost", h.Name)
	}
	away := ch.now.Sub(h.Lost)
	ch.event(Event{Kind: EventHostBack, Host: h.Name, Duration: away})
	ch.reportSuperseded(h)
	ch.followRecoveries(h)
	for _, i := range ch.OnHost(h.Name) {
		ch.reconfirmRoutes(i)
	}
	if !h.DrainedAt.IsZero() && !h.Reboot.InProgress() {
		// A drained host that is reset announces no reboot.
		h.Reboot = Reboot{Began: h.Lost, Ended: ch.now}
	}
	h.Lost = time.Time{}
	h.Superseded = nil
	ch.Hosts = ch.Hosts.Put(h.Name, h)
	return nil
}

func (cmd DrainHost) apply(ch *change) error {
	h, err := ch.host(cmd.Name)
	if err != nil {
		return err
	}
	if m, ok := ch.Machines.Get(h.Name); ok {
		return ch.drainPoolHost(m, cmd.Off)
	}
	if cmd.Off && h.Draining && ch.Maintenance.Holds(h.Name) {
		return refuse("host %s is under maintenance; wait, or run supervisord hosts maintain --cancel", h.Name)
	}
	// An operator's drain outlasts a reboot.
	h.AutoResume = false
	ch.setDraining(h, !cmd.Off)
	if h, _ = ch.Hosts.Get(h.Name); cmd.Permanent {
		h.DrainedAt = time.Time{}
		ch.Hosts = ch.Hosts.Put(h.Name, h)
	}
	return nil
}

// setDraining stores a permanent host, and starts or ends its drain.
func (ch *change) setDraining(h Host, draining bool) {
	switch {
	case h.Draining == draining:
	case draining:
		if ch.Supports(stateformat.Maintenance) {
			h.DrainedAt = ch.now
		}
		ch.event(Event{Kind: EventHostDraining, Host: h.Name})
	default:
		h.DrainedAt = time.Time{}
		ch.event(Event{Kind: EventHostResumed, Host: h.Name})
	}
	h.Draining = draining
	ch.Hosts = ch.Hosts.Put(h.Name, h)
}

func (cmd RemoveHost) apply(ch *change) error {
	h, err := ch.host(cmd.Name)
	m, inPool := ch.Machines.Get(cmd.Name)
	if err != nil && inPool {
		return ch.removeMachine(m, cmd.Force)
	}
	if err != nil {
		return err
	}
	var homes []string
	for home := range ch.Homes.Values() {
		if home.Host == h.Name {
			homes = append(homes, home.Service)
		}
	}
	data := slices.DeleteFunc(slices.Clone(homes), func(name string) bool { return ch.deletesDataOf(name) || ch.isDisposable(name) })
	here := slices.DeleteFunc(ch.OnHost(h.Name), func(i Instance) bool { return ch.isDisposable(i.Service) })
	switch {
	case len(data) > 0 && !cmd.AbandonData && h.IsLost():
		return refuse("host %s holds the data of %s; recover it first (%s), or give it up with --abandon-data", h.Name, strings.Join(data, ", "), ch.RecoverCommand(h.Name))
	case len(data) > 0 && !cmd.AbandonData:
		return refuse("host %s holds the data of %s; move it first (supervisord data move SERVICE --to HOST), or give it up with --abandon-data", h.Name, strings.Join(data, ", "))
	case ch.promotedFrom(h.Name) != "" && !cmd.AbandonData:
		return refuse("host %s holds the data of %s until its standby is promoted; wait for that, or give it up with --abandon-data", h.Name, ch.promotedFrom(h.Name))
	case len(here) > 0 && !h.IsLost() && !cmd.Force:
		return refuse("host %s still has instances (%d); drain it first", h.Name, len(here))
	case ch.Hosts.Len() == 1:
		return refuse("host %s is the only host", h.Name)
	case !inPool && len(ch.PermanentHosts()) == 1:
		return refuse("host %s is the only permanent host, and the hosts of the pool cannot run without it", h.Name)
	}
	ch.dropHost(h, homes)
	if inPool {
		ch.retireMachine(m, removedByOperator)
	}
	return nil
}

// dropHost removes a host with its instances, and the homes of the services in data.
func (ch *change) dropHost(h Host, data []string) {
	ch.eachProject(func() { ch.abandonRuns(h.Name, "its host "+h.Name+" was removed") })
	for _, i := range ch.OnHost(h.Name) {
		ch.Instances = ch.Instances.Delete(i.ID)
	}
	for _, service := range data {
		ch.Homes = ch.Homes.Delete(service)
		ch.endRewind(service)
	}
	ch.dropStorage(h.Name)
	ch.Hosts = ch.Hosts.Delete(h.Name)
	if h.Server != "" {
		ch.Denied = ch.Denied.Put(h.Server, Denial{Server: h.Server, Host: h.Name, At: ch.now})
		for c := range ch.HostCertificates.Values() {
			if c.Server == h.Server && !c.IsRevoked() {
				certificates{ch}.end(c)
			}
		}
	}
	ch.event(Event{Kind: EventHostRemoved, Host: h.Name, Names: data})
	ch.eachProject(func() {
		if slices.ContainsFunc(data, ch.Owns) && len(jobs{ch}.repeatInPreview("the removal of host "+h.Name)) > 0 {
			ch.followSleep()
		}
	})
}

// ReportLinks sets a host's BrokenLinks.
type ReportLinks struct {
	Host   string   `json:"host"`
	Broken []string `json:"broken,omitempty"`
}

func (cmd ReportLinks) apply(ch *change) error {
	h, err := ch.host(cmd.Host)
	if err != nil {
		return err
	}
	h.BrokenLinks = slices.Clone(cmd.Broken)
	ch.Hosts = ch.Hosts.Put(h.Name, h)
	return nil
}
