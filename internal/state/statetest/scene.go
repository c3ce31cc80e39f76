// Package statetest builds cluster states for tests that change one fact at a time.
package statetest

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Scene is a cluster whose records are plain fields. Build omits a record that has no name.
type Scene struct {
	state.Cluster
	A, B, C state.Host
	DB, Web state.Service
	// Primary and Standby are instances of DB. Web1 and Web2 are instances of Web.
	Primary, Standby, Web1, Web2 state.Instance
	DBScale, WebScale            state.Scale
	Pair                         state.Pair
	Home                         state.Home
	Task                         state.Task
	// Chain is the oldest chain in the WAL archive of DB.
	Chain state.Chain
	// Older and Newer are backups.
	Older, Newer state.BackupRecord
	Machine      state.Machine
	// Side is a side project.
	Side state.Project
}

// New returns a healthy cluster. The database has its primary on a and a synchronous standby on b.
// The web service runs on c and on a.
func New() *Scene {
	s := &Scene{Cluster: state.New()}
	s.ID = "c1"
	s.Index = 100
	s.Time = time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	s.Spec = state.Spec{Revision: 1, Hash: "1", Services: map[string]state.Service{}}
	s.A = host("a", "10.0.0.1")
	s.B = host("b", "10.0.0.2")
	s.C = host("c", "10.0.0.3")
	s.DB = state.Service{
		Name: "db", Hash: "1", Replicas: 1, Stateful: true, Database: &state.Database{Engine: "postgres", Standby: true},
		Container: state.Container{Mounts: []state.Mount{{Type: "volume", Source: "data", Target: "/data"}}},
	}
	s.Web = state.Service{Name: "web", Hash: "1", Replicas: 2}
	s.DBScale = state.Scale{Service: "db", Desired: 1}
	s.WebScale = state.Scale{Service: "web", Desired: 2}
	s.Primary = s.Ready("db", 1, "a")
	s.Standby = s.Ready("db", 2, "b")
	s.Standby.Role = state.RoleStandby
	s.Web1 = s.Ready("web", 1, "c")
	s.Web2 = s.Ready("web", 2, "a")
	s.Home = state.Home{Service: "db", Host: "a"}
	s.Pair = state.Pair{
		Service: "db", Version: 7, Primary: "a", Lineage: "1", Serial: 1, Sync: state.SyncOn, Joined: 5, Fenced: s.Primary.ID,
		Origin:  state.PairOrigin{System: "1", User: "postgres", Directory: "/data", Source: "data"},
		Standby: state.Standby{Host: "b", Stage: state.StandbyBuilt, Streaming: true, Revision: "1"},
	}
	return s
}

func host(name, address string) state.Host {
	return state.Host{Name: name, Address: address, Peer: address + ":7946", CPUs: 4, Memory: 8 << 30, Format: state.Format}
}

// Ready returns an instance that has been ready for an hour.
func (s *Scene) Ready(service string, slot int, host string) state.Instance {
	name := state.InstanceName(service, slot)
	return state.Instance{
		ID: state.InstanceID(service, slot, 1), Name: name, Service: service, Slot: slot, Host: host, Revision: "1",
		Phase: state.Ready, PhaseAt: s.Ago(time.Hour), Container: name,
	}
}

// Ago returns a time before the cluster's time.
func (s *Scene) Ago(d time.Duration) time.Time { return s.Time.Add(-d) }

// Async ends synchronous replication.
func (s *Scene) Async() {
	s.Pair.Sync = state.SyncOff
	s.Pair.Fenced = ""
}

// NoStandby removes the standby.
func (s *Scene) NoStandby() {
	s.Async()
	s.Pair.Standby = state.Standby{}
	s.Standby = state.Instance{}
}

// Switch puts the database into a phase of a switch from a to b.
func (s *Scene) Switch(phase state.SwitchPhase) {
	s.Pair.Switch = state.Switch{ID: 90, Phase: phase, From: "a", To: "b", Since: s.Time}
	switch phase {
	case state.SwitchStopping:
		s.Primary.Phase = state.Draining
	case state.SwitchPromoting:
		s.Async()
		s.Primary = state.Instance{}
		s.Pair.Primary = "b"
		s.Home.Host = "b"
	}
}

// StartTask starts a task of the database on a host.
func (s *Scene) StartTask(kind state.TaskKind, host string) {
	s.Task = state.Task{ID: "db.90", Kind: kind, Service: "db", Host: host, Began: s.Time}
}

// Migrate starts a job that may use the database.
func (s *Scene) Migrate() {
	s.Spec.Services["migrate"] = state.Service{Name: "migrate", Hash: "1", Job: &state.Job{}}
	job := s.Ready("migrate", 1, "c")
	job.Role = state.RoleJob
	s.Instances = s.Instances.Put(job.ID, job)
}

// Archive gives the database a continuous backup that is up to date.
func (s *Scene) Archive(receiver string) {
	s.DB.Backup = &state.Backup{Engine: "postgres", Continuous: &state.Continuous{}}
	s.Chain = state.Chain{ID: "chain", Receiver: receiver, Copies: []state.ChainCopy{{Target: "s3://wal", Until: s.Time}}}
}

// Pooled makes a host a machine of the host pool.
func (s *Scene) Pooled(host string) {
	s.Spec.HostPool = &state.HostPool{Max: 3, JoinWithin: 10 * time.Minute}
	long := s.Ago(time.Hour)
	s.Machine = state.Machine{Name: host, Phase: state.MachineJoined, PhaseAt: long, Requested: long, Ordered: long, Created: long, Joined: long}
}

// Preview adds the preview pr, and replaces Web1 with an instance of its copy of Web.
func (s *Scene) Preview() {
	web := s.Web
	web.Name = "pr.web"
	web.Project = "pr"
	spec := state.Spec{Revision: 1, Services: map[string]state.Service{web.Name: web}}
	s.Side = state.Project{Name: "pr", Spec: spec, Expire: time.Hour, Expires: s.Time.Add(time.Hour)}
	s.Web1 = s.Ready(web.Name, 1, "c")
	s.WebScale.Desired = 1
	s.Scales = s.Scales.Put(web.Name, state.Scale{Service: web.Name, Desired: 1})
}

// Maintain puts a round of maintenance of one host into a phase.
func (s *Scene) Maintain(host string, phase state.MaintenancePhase) {
	s.Maintenance = state.Maintenance{ID: 90, Hosts: []string{host}, Phase: phase, Since: s.Ago(time.Minute), Boot: "old"}
}

// Rebooting returns a reboot that has been in progress for d.
func (s *Scene) Rebooting(d time.Duration) state.Reboot {
	return state.Reboot{Boot: "old", Began: s.Ago(d)}
}

// Retain stores a release of the current services. It becomes the active revision.
func (s *Scene) Retain(r state.Release) {
	s.Spec.Revision = r.Revision
	s.Spec.Hash = fmt.Sprint(r.Revision)
	r.Spec = s.Build().Spec
	s.Releases = s.Releases.Put(state.ReleaseKey(r.Revision), r)
}

// Amend changes a stored release.
func (s *Scene) Amend(revision uint64, change func(*state.Release)) {
	r, _ := s.Releases.Get(state.ReleaseKey(revision))
	change(&r)
	s.Releases = s.Releases.Put(state.ReleaseKey(revision), r)
}

// Backup returns a backup of the database in a bucket, with the ID db-N.
func (s *Scene) Backup(n int, age time.Duration) state.BackupRecord {
	return state.BackupRecord{
		ID: fmt.Sprint("db-", n), Service: "db", Engine: "postgres", Host: "a", Began: s.Ago(age), Ended: s.Ago(age), Copies: []string{"s3://backups"},
	}
}

// Build returns the state.
func (s *Scene) Build() state.Cluster {
	c := s.Cluster
	for _, h := range []state.Host{s.A, s.B, s.C} {
		c.Hosts = c.Hosts.Put(h.Name, h).Delete("")
	}
	for _, i := range []state.Instance{s.Primary, s.Standby, s.Web1, s.Web2} {
		c.Instances = c.Instances.Put(i.ID, i).Delete("")
	}
	c.Spec.Services = maps.Clone(s.Spec.Services)
	c.Spec.Services[s.DB.Name] = s.DB
	c.Spec.Services[s.Web.Name] = s.Web
	delete(c.Spec.Services, "")
	c.Scales = c.Scales.Put("db", s.DBScale).Put("web", s.WebScale)
	c.Pairs = c.Pairs.Put(s.Pair.Service, s.Pair).Delete("")
	c.Homes = c.Homes.Put(s.Home.Service, s.Home).Delete("")
	c.Tasks = c.Tasks.Put(s.Task.Service, s.Task).Delete("")
	c.Projects = c.Projects.Put(s.Side.Name, s.Side).Delete("")
	c.Machines = c.Machines.Put(s.Machine.Name, s.Machine).Delete("")
	for _, b := range []state.BackupRecord{s.Older, s.Newer} {
		if b.ID != "" {
			c.Backups = c.Backups.Put(state.BackupKey(b.Service, b.ID), b)
		}
	}
	if s.Chain.ID != "" {
		a, _ := c.Archives.Get("db")
		a.Service = "db"
		a.Chains = append([]state.Chain{s.Chain}, a.Chains...)
		c.Archives = c.Archives.Put("db", a)
	}
	return c
}

// Apply returns the state after a command.
func (s *Scene) Apply(cmd state.Command) (state.Cluster, error) {
	c, errs := state.Apply(s.Build(), s.Index+1, state.Proposal{At: s.Time, Commands: []state.Command{cmd}})
	return c, errs[0]
}

// Builder is a Scene, or a type that embeds one.
type Builder interface{ Build() state.Cluster }

// Rules returns a function that checks one rule. It applies the changes to a new scene, whose outcome
// must then contain want. If want is empty, the outcome must be empty.
func Rules[S Builder](t *testing.T, start func() S, outcome func(S) string) func(when, want string, changes ...func(S)) {
	return func(when, want string, changes ...func(S)) {
		t.Helper()
		s := With(start, changes...)()
		if got := outcome(s); !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%s: got %q, want %q", when, got, want)
		}
	}
}

// With returns a function that applies changes to the scenes that start returns.
func With[S Builder](start func() S, changes ...func(S)) func() S {
	return func() S {
		s := start()
		for _, change := range changes {
			change(s)
		}
		return s
	}
}
