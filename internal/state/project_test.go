package state_test

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// sideSpec returns a side project with one stateful site, after applying edits to the site.
func sideSpec(project, hash string, edits ...func(*state.Service)) state.Spec {
	s := state.Service{
		Name: project + ".web", Project: project, Hash: hash, Replicas: 1, Stateful: true,
		Ingress: &lbconfig.Ingress{Hosts: []string{project + ".test"}, Port: 80},
		Container: state.Container{
			Image: "web:" + hash, Mounts: []state.Mount{{Type: "volume", Source: project + "_data", Target: "/data"}},
		},
	}
	for _, edit := range edits {
		edit(&s)
	}
	return state.Spec{Project: project, Hash: hash, Services: map[string]state.Service{s.Name: s}}
}

func deploySide(c state.Cluster, s state.Spec, expire time.Duration) state.Command {
	c = c.In(s.Project)
	return c.Scoped(state.SetSpec{Spec: s, Base: c.Spec.Revision, By: "a test", Options: state.ProjectOptions{Expire: &expire}})
}

// startSide places the site of a side project on host a, and returns the instance's ID.
func (l poolLog) startSide(project string) string {
	l.t.Helper()
	s, _ := l.Service(project + ".web")
	l.accept(state.Place{Service: s.Name, Slot: 1, Host: "a", Revision: s.Hash})
	id := state.InstanceID(s.Name, 1, l.Index)
	l.accept(state.Observe{ID: id, Phase: state.Starting, Container: "c"}, state.RecordStorage{ID: id, Mounts: s.Container.Mounts})
	return id
}

func (l poolLog) confirmRemoval(project, host string) state.Command {
	p, _ := l.Projects.Get(project)
	return state.ConfirmRemoval{Project: project, Host: host, Index: p.Removal.Index}
}

func TestFailedSideReleaseLeavesTheMainProjectAlone(t *testing.T) {
	l := newPoolLog(t)
	l.accept(deploySide(l.Cluster, sideSpec("staging", "1"), 0), l.In("staging").Scoped(state.FinishRollout{Revision: 1}))
	l.accept(l.revise(spec("2")))
	before := l.Cluster
	l.accept(deploySide(l.Cluster, sideSpec("staging", "2"), 0))
	l.accept(state.Fail{ID: l.startSide("staging"), Reason: "exited"})
	if got := l.In("staging").Rollout.Failed["staging.web"]; got != 1 {
		t.Errorf("the side release has %d failures, want 1", got)
	}
	l.accept(l.In("staging").Scoped(state.RollBack{Revision: 2, To: 1, Failed: true, By: "supervisord"}))
	l.reject(l.In("staging").Scoped(state.Promote{}), "only the main project")
	if s, _ := l.Service("staging.web"); s.Hash != "1" {
		t.Errorf("the side project has definition %s after its rollback", s.Hash)
	}
	if !reflect.DeepEqual(l.Spec, before.Spec) || !reflect.DeepEqual(l.Rollout, before.Rollout) || l.Scales.Len() != 4 {
		t.Errorf("the main project has revision %d and rollout %+v, with %d scales in all", l.Spec.Revision, l.Rollout, l.Scales.Len())
	}
	if events := l.Only("").EventsAfter(before.LastEvent); len(events) > 0 {
		t.Errorf("the main project has the events %+v", events)
	}
}

func TestRecoveryGivesUpOnlyItsOwnProjectsMigration(t *testing.T) {
	l := newPoolLog(t)
	l.accept(state.RegisterHost{Name: "spare", Address: "10.0.0.9", CPUs: 4, Memory: 8 << 30, Format: state.Format})
	runs := map[string]string{}
	for _, project := range []string{"staging", "pr-1"} {
		s, name := sideSpec(project, "1"), project+".migrate"
		s.Services[name] = state.Service{Name: name, Project: project, Hash: "1", Replicas: 1, Job: &state.Job{Attempts: 2}}
		l.accept(deploySide(l.Cluster, s, 0))
		l.startSide(project)
		l.accept(state.Place{Service: name, Slot: 1, Host: "a", Revision: "1"})
		runs[project] = state.InstanceID(name, 1, l.Index)
	}
	l.accept(state.LoseHost{Name: "a", Why: "no contact"})
	l.accept(state.BeginTask{Kind: state.TaskRecover, Service: "pr-1.web", Host: "spare", Empty: true})
	task, _ := l.Tasks.Get("pr-1.web")
	l.accept(state.FinishTask{ID: task.ID, Service: task.Service})
	for project, waits := range map[string]bool{"staging": true, "pr-1": false} {
		if i, _ := l.Instances.Get(runs[project]); i.Active() != waits {
			t.Errorf("the migration of %s is %s", project, i.Phase)
		}
	}
}

func TestProjectsShareNoResources(t *testing.T) {
	mount := func(kind, source string, readOnly bool) func(*state.Service) {
		return func(s *state.Service) {
			s.Container.Mounts = append(s.Container.Mounts, state.Mount{Type: kind, Source: source, Target: "/" + source, ReadOnly: readOnly})
		}
	}
	publish := func(ports string) func(*state.Service) {
		return func(s *state.Service) { s.Container.Ports = []state.Port{{Published: ports, Protocol: "tcp"}} }
	}
	l := newPoolLog(t)
	l.accept(deploySide(l.Cluster, sideSpec("one", "1", mount("bind", "/srv/files", false), mount("bind", "/srv/maps", true), publish("8000-8002")), 0))
	for want, edit := range map[string]func(*state.Service){
		"hostname _ belongs to project shop": func(s *state.Service) { s.Ingress.Hosts = []string{"_"} },
		"hostname ONE.test":                  func(s *state.Service) { s.Ingress.Hosts = []string{"ONE.test"} },
		"not a valid service name":           func(s *state.Service) { s.Name = "web" },
		"volume one_data":                    mount("volume", "one_data", true),
		"directory /srv/files/a":             mount("bind", "/srv/files/a", true),
		"directory /srv/maps":                mount("bind", "/srv/maps", false),
		"port 8002":                          publish("8002"),
	} {
		l.reject(deploySide(l.Cluster, sideSpec("two", "1", edit), 0), want)
	}
	l.reject(deploySide(l.Cluster, sideSpec("shop", "1"), 0), "already has the name shop")
	if l.Projects.Len() != 1 {
		t.Errorf("rejected deploys left %d projects", l.Projects.Len())
	}
	l.accept(deploySide(l.Cluster, sideSpec("two", "1", mount("bind", "/srv/maps", true), publish("8003")), 0))

	dotted := func(name string) state.Command {
		s := spec(name)
		s.Services[name] = state.Service{Name: name}
		return l.revise(s)
	}
	l.reject(dotted("one.api"), "belongs to project one")
	l.accept(dotted("api.v2"))
	l.reject(deploySide(l.Cluster, sideSpec("api", "1"), 0), "choose another project name")
}

func TestRemovalWaitsForEveryHostAndKeepsVolumes(t *testing.T) {
	l := newPoolLog(t)
	l.accept(poolRegistration("b", "b"), state.LoseHost{Name: "b"}, deploySide(l.Cluster, sideSpec("staging", "1"), 0))
	id := l.startSide("staging")
	l.accept(state.RemoveProject{Project: "staging"})
	l.reject(l.confirmRemoval("staging", "a"), "still has instances")
	l.accept(state.Drain{ID: id}, state.Gone{ID: id}, l.confirmRemoval("staging", "a"))
	l.reject(deploySide(l.Cluster, sideSpec("staging", "2"), 0), "is being removed")
	l.accept(state.RemoveHost{Name: "b"})
	if p, _ := l.Projects.Get("staging"); !p.Removal.Done || l.Storage.Len() != 1 || l.Keeps("web:1") {
		t.Fatalf("the removal is %+v, with %d storage records", p.Removal, l.Storage.Len())
	}
	l.reject(deploySide(l.Cluster, sideSpec("staging", "2"), time.Hour), "would delete its data")

	stale := l.confirmRemoval("staging", "a")
	l.accept(state.RemoveProject{Project: "staging", Volumes: true})
	l.reject(stale, "is not waiting")
	l.accept(l.confirmRemoval("staging", "a"))
	if n := l.Projects.Len() + l.Storage.Len() + l.Homes.Len(); n != 0 {
		t.Errorf("%d rows are left", n)
	}
}

func TestDeployRenewsAPreview(t *testing.T) {
	l := newPoolLog(t)
	expire := state.RemoveProject{Project: "pr-1", Expired: true}
	for range 2 {
		l.accept(deploySide(l.Cluster, sideSpec("pr-1", "1"), time.Hour))
		l.now = l.now.Add(40 * time.Minute)
		l.reject(expire, "not due")
	}
	l.now = l.now.Add(40 * time.Minute)
	l.accept(expire)
	if p, _ := l.Projects.Get("pr-1"); !p.Removal.Volumes {
		t.Errorf("the removal is %+v", p.Removal)
	}
}

func TestSideProjectsAreSealed(t *testing.T) {
	const secret = "the-password-of-staging"
	ring := seal.New(t.TempDir())
	key, err := ring.Make()
	if err != nil {
		t.Fatal(err)
	}
	l, s := newPoolLog(t), sideSpec("staging", "1")
	s.Source = secret
	cmd, err := state.SealCommand(deploySide(l.Cluster, s, 0), ring, key)
	if err != nil {
		t.Fatal(err)
	}
	if cmd, err = cmd.Open(ring); err != nil {
		t.Fatal(err)
	}
	c, errs := state.Apply(l.Cluster, l.Index+1, state.Proposal{Commands: []state.Command{state.SetSealKey{ID: key}, cmd}})
	if err := state.Refused(errs); err != nil {
		t.Fatal(err)
	}
	var snapshot bytes.Buffer
	if _, err := c.WriteSealed(&snapshot, ring); err != nil || bytes.Contains(snapshot.Bytes(), []byte(secret)) {
		t.Fatalf("the snapshot is %s: %v", &snapshot, err)
	}
	read, err := state.ReadSealed(&snapshot, func(state.Cluster) (state.Cipher, error) { return ring, nil })
	if err != nil || !bytes.Equal(bytesOf(t, read), bytesOf(t, c)) || read.In("staging").Spec.Source != secret {
		t.Errorf("the snapshot is read as %s: %v", bytesOf(t, read), err)
	}
}

func TestProjectNamedLikeAnInstance(t *testing.T) {
	l := newPoolLog(t)
	l.accept(deploySide(l.Cluster, sideSpec("web-1", "1"), 0), state.Place{Service: "web", Slot: 1, Host: "a", Revision: "w-1"})
	if id := state.InstanceID("web", 1, l.Index); !l.Owns(id) || l.ProjectActiveOn("web-1", "a") {
		t.Errorf("%s does not belong to the main project alone", id)
	}
}

// commitProjects commits the life of a preview, and ends with a side project that sleeps.
func commitProjects(commit func(...state.Command), c *state.Cluster) {
	commit(state.CreateCluster{ID: "c1"}, poolRegistration("a", "a"), state.SetSpec{Spec: spec("1"), By: "root"})
	commit(state.AddAPIToken{Name: "ci", Role: state.APIDeploy, Hash: "h", TTL: time.Hour, Projects: "pr-*"})
	commit(deploySide(*c, sideSpec("pr-1", "1"), time.Second))
	commit(state.RemoveProject{Project: "pr-1", Expired: true})
	commit(state.ConfirmRemoval{Project: "pr-1", Host: "a", Index: c.Index})

	staging, idle := c.In("staging"), time.Second
	commit(staging.Scoped(state.SetSpec{Spec: sideSpec("staging", "2"), By: "root", Options: state.ProjectOptions{Idle: &idle}}))
	commit(state.Place{Service: "staging.web", Slot: 1, Host: "a", Revision: "2"})
	id := state.InstanceID("staging.web", 1, c.Index)
	commit(state.Observe{ID: id, Phase: state.Starting, Container: "c"}, state.Observe{ID: id, Phase: state.Ready, Container: "c"})
	commit(staging.Scoped(state.FinishRollout{Revision: 1}))
	sleep := state.SleepService{Service: "staging.web", Project: true, Why: "1s without requests"}
	commit(sleep, state.WakeService{Service: "staging.web", Why: "a request"})
	commit(sleep, state.Drain{ID: id, Asleep: true})
}

func TestProjectNamedLikeAServiceWithAVersion(t *testing.T) {
	main := spec("2")
	main.Services["php8.2"] = state.Service{Name: "php8.2", Hash: "1", Replicas: 1}
	l := newPoolLog(t)
	l.accept(l.revise(main))
	l.reject(deploySide(l.Cluster, sideSpec("php8", "1"), 0), "choose another project name")

	l = newPoolLog(t)
	l.accept(deploySide(l.Cluster, sideSpec("php8", "1"), 0))
	l.reject(l.revise(main), "belongs to project php8")
}
