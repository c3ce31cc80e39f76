package dbversion

import (
	"errors"
	"fmt"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

// server is a cluster with a MySQL service.
type server struct {
	*testing.T
	c state.Cluster
}

func (s *server) commit(cmds ...state.Command) {
	s.Helper()
	var errs []error
	if s.c, errs = state.Apply(s.c, s.c.Index+1, state.Proposal{At: s.c.Time.Add(1), Commands: cmds}); errors.Join(errs...) != nil {
		s.Fatal(errs)
	}
}

func mysqlSpec(version string, command ...string) state.Spec {
	db := state.Service{Name: "db", Hash: fmt.Sprint(version, command), Stateful: true, Replicas: 1, Database: &state.Database{Engine: "mysql"}}
	db.Container = state.Container{Image: "mysql:" + version, Command: command, Mounts: []state.Mount{{Type: "volume", Source: "a", Target: "/var/lib/mysql"}}}
	return state.Spec{Hash: db.Hash, Services: map[string]state.Service{"db": db}}
}

// deploy replaces the instance with one that gets as far as a phase.
func (s *server) deploy(spec state.Spec, phase state.Phase) {
	s.Helper()
	s.commit(state.SetSpec{Spec: spec, Base: s.c.Spec.Revision, By: "root"})
	for id := range s.c.Instances.All() {
		s.commit(state.Fail{ID: id, Stopped: true}, state.Gone{ID: id})
	}
	s.commit(state.Place{Service: "db", Slot: 1, Host: "a", Revision: spec.Hash})
	id, _, _ := s.c.Instances.First()
	s.commit(state.Observe{ID: id, Phase: phase, Container: id})
	mounts := spec.Services["db"].Container.Mounts
	if i, _ := s.c.Instances.Get(id); s.c.NeedsRecord(i, mounts) {
		s.commit(state.RecordStorage{ID: id, Mounts: mounts, Checked: true})
	}
	if i, _ := s.c.Instances.Get(id); s.c.NeedsRecord(i, mounts) {
		s.Fatal("the storage is recorded again and again")
	}
}

func (s *server) wantRollback(allowed bool) {
	s.Helper()
	if err := Check(s.c, mysqlSpec("8.0"), func(k state.Container) Server { return Identify(k.Image, nil) }); (err == nil) != allowed {
		s.Errorf("the error of a rollback is %v, want it to be allowed: %v", err, allowed)
	}
}

func TestSupersededReleaseRemainsTheWriter(t *testing.T) {
	s := &server{t, state.New()}
	s.commit(state.CreateCluster{ID: "c"}, state.RegisterHost{Name: "a", Format: state.Format}, state.RegisterHost{Name: "b", Format: state.Format})
	s.deploy(mysqlSpec("8.0"), state.Ready)
	s.commit(state.FinishRollout{Revision: 1})
	s.deploy(mysqlSpec("8.4", "--typo"), state.Starting)
	s.wantRollback(true)
	s.deploy(mysqlSpec("8.4"), state.Ready)
	s.wantRollback(false)
	s.deploy(mysqlSpec("8.4", "--typo"), state.Starting)
	s.wantRollback(false)

	s.commit(state.LoseHost{Name: "a"}, state.BeginTask{Kind: state.TaskRecover, Service: "db", Host: "b", Empty: true})
	task, _ := s.c.Tasks.Get("db")
	s.commit(state.FinishTask{ID: task.ID, Service: "db"})
	s.wantRollback(true)
}

func TestServerThatKeepsRunningIsTheWriter(t *testing.T) {
	s := &server{t, state.New()}
	s.commit(state.CreateCluster{ID: "c"}, state.RegisterHost{Name: "a", Format: state.Format})
	s.deploy(mysqlSpec("8.0"), state.Ready)
	s.commit(state.FinishRollout{Revision: 1})
	s.deploy(mysqlSpec("8.4"), state.Starting)
	id, _, _ := s.c.Instances.First()
	s.commit(state.ReportSlowStart{ID: id, Reason: "the health check's command is missing"})
	s.wantRollback(false)
	s.deploy(mysqlSpec("8.4", "--typo"), state.Starting)
	s.wantRollback(false)
}
