package rehearsal

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func job(name, image string, dependsOn ...string) state.Service {
	s := state.Service{Name: name, Replicas: 1, Job: &state.Job{}, Container: state.Container{Image: image}}
	for _, d := range dependsOn {
		s.DependsOn = append(s.DependsOn, state.Dependency{Service: d})
	}
	return s
}

func postgres(name, image string) state.Service {
	k := state.Container{Image: image, Networks: []state.Attachment{{Aliases: []string{name, name + "-alias"}}}}
	return state.Service{Name: name, Replicas: 1, Backup: &state.Backup{Engine: "postgres"}, Container: k}
}

func specOf(services ...state.Service) state.Spec {
	spec := state.Spec{Services: map[string]state.Service{}, Inputs: &state.Inputs{Dir: "/srv/app"}}
	for _, s := range services {
		spec.Services[s.Name] = s
	}
	return spec
}

// clusterOf returns two hosts, and two dumps on h1 and in a bucket for each database.
func clusterOf(services ...state.Service) state.Cluster {
	c := state.Cluster{Spec: specOf(services...)}
	for _, name := range []string{"h1", "h2"} {
		c.Hosts = c.Hosts.Put(name, state.Host{Name: name, Format: state.Format, Version: "0.17.0"})
	}
	for _, name := range c.Spec.BackedUp() {
		for n, id := range []string{name + "-1", name + "-2"} {
			c.Backups = c.Backups.Put(state.BackupKey(name, id), state.BackupRecord{
				ID: id, Service: name, Engine: "postgres", Host: "h1", Began: time.Unix(int64(n), 0), DumpSize: 100, Copies: []string{"/b", "s3://b"},
			})
		}
	}
	return c
}

func images(runs []Run) (all []string) {
	for _, r := range runs {
		all = append(all, r.Container.Image)
	}
	return all
}

func TestPlanAssignsJobsToDatabases(t *testing.T) {
	db, stats := postgres("db", "postgres:15"), postgres("stats", "postgres:15")
	c := clusterOf(db, stats, job("migrate", "migrate:1", "db"))
	byURL, nightly, disabled := job("rollup", "rollup:2", "migrate"), job("nightly", "nightly:2", "db"), job("off", "off:2", "db")
	byURL.Container.Environment = []string{"URL=postgres://app@stats:5432/db", "CACHE=redis://db-cache"}
	nightly.Job.Schedule, disabled.Replicas = "0 4 * * *", 0
	spec := specOf(db, stats, job("fill", "fill:2", "migrate"), job("migrate", "migrate:2", "db"),
		job("buckets", "mc"), byURL, nightly, disabled)
	orders, skipped, err := Plan(c, spec, nil, false)
	if err != nil || len(orders) != 2 {
		t.Fatalf("got %+v, %v", orders, err)
	}
	first := orders[0]
	got := [][]string{images(first.Controls), images(first.Jobs), images(orders[1].Jobs), skipped, first.Names, {first.Backup.ID, first.Host}}
	want := [][]string{{"migrate:1"}, {"migrate:2", "fill:2"}, {"rollup:2"}, {"buckets"}, {"db", "db-alias"}, {"db-2", "h1"}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPlanUsesTheOnlyDatabaseForAnUnconnectedJob(t *testing.T) {
	c := clusterOf(postgres("db", "postgres:15"), job("migrate", "migrate:1"))
	orders, skipped, err := Plan(c, c.Spec, nil, false)
	if err != nil || len(orders[0].Jobs) != 1 || len(skipped) != 0 {
		t.Errorf("got %+v, skipped %q, %v", orders, skipped, err)
	}
}

func TestControlIsWhatProductionHasRun(t *testing.T) {
	db := postgres("db", "postgres:15")
	c := clusterOf(db, job("migrate", "migrate:2", "db"), job("added", "added:2", "db"))
	c.Releases = c.Releases.Put(state.ReleaseKey(1), state.Release{Revision: 1, Spec: specOf(db, job("migrate", "migrate:1", "db"))})
	c.Rollout.Revision, c.Rollout.Good = 2, 1
	for _, want := range []string{"migrate:1", "migrate:2"} {
		if orders, _, err := Plan(c, c.Spec, nil, false); err != nil || !slices.Equal(images(orders[0].Controls), []string{want}) {
			t.Errorf("got %+v, %v, want the control %s", orders, err, want)
		}
		c.Jobs = c.Jobs.Put("migrate", state.JobRun{State: state.JobCompleted})
	}
}

func TestStoppedJobIsNoControl(t *testing.T) {
	c := clusterOf(postgres("db", "postgres:15"), job("migrate", "migrate:2", "db"))
	c.Scales = c.Scales.Put("migrate", state.Scale{Rest: &state.Rest{By: "root"}})
	if orders, _, err := Plan(c, c.Spec, nil, false); err != nil || len(orders[0].Controls) != 0 || len(orders[0].Jobs) != 1 {
		t.Errorf("got %+v, %v", orders, err)
	}
}

func TestPlanSelectsAHost(t *testing.T) {
	for name, k := range map[string]struct {
		spare plan.SpareDisk
		lost  bool
		want  string
	}{
		"the backup's host": {want: "h1"},
		"lost":              {lost: true, want: "h2"},
		"full":              {spare: plan.SpareDisk{"h1": 10, "h2": 1000}, want: "h2"},
		"all full":          {spare: plan.SpareDisk{"h1": 10, "h2": 10}, want: "h1"},
	} {
		c := clusterOf(postgres("db", "postgres:15"))
		if k.lost {
			c.Hosts = c.Hosts.Put("h1", state.Host{Name: "h1", Lost: time.Unix(1, 0)})
		}
		orders, _, err := Plan(c, specOf(postgres("db", "postgres:18")), k.spare, false)
		if err != nil || orders[0].Host != k.want || !orders[0].NewImage || orders[0].Database.Container.Image != "postgres:18" {
			t.Errorf("%s: got %+v, %v, want PostgreSQL 18 on %s", name, orders, err, k.want)
		}
	}
}

func TestPlanRejects(t *testing.T) {
	db, migrate := postgres("db", "postgres:15"), job("migrate", "migrate:1", "db")
	noDumps := clusterOf(db, migrate)
	noDumps.Backups = state.Table[state.BackupRecord]{}
	for want, k := range map[string]struct {
		c    state.Cluster
		spec state.Spec
	}{
		"needs a PostgreSQL database":   {clusterOf(migrate), specOf(db, migrate)},
		"nothing to rehearse":           {clusterOf(db), specOf(db)},
		"backup now db":                 {noDumps, noDumps.Spec},
		"cannot change the image of db": {clusterOf(db, migrate), specOf(postgres("db", "other"), migrate)},
	} {
		if _, _, err := Plan(k.c, k.spec, nil, true); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestJobGetsNothingOfProduction(t *testing.T) {
	bind := func(source, target string, readOnly bool) state.Mount {
		return state.Mount{Type: "bind", Source: source, Target: target, ReadOnly: readOnly}
	}
	secret := bind("/etc/secrets/key", "/run/secrets/key", true)
	secret.Copy.ID = "1"
	db, migrate := postgres("db", "postgres:15"), job("migrate", "migrate:2", "db")
	db.Container.Mounts = []state.Mount{bind("/srv/app/run", "/var/run/postgresql", false)}
	kept := []state.Mount{secret, bind("/srv/app/migrations", "/migrations", true), {Type: "tmpfs", Target: "/tmp"}}
	migrate.Container.Mounts = append(slices.Clone(kept),
		state.Mount{Type: "volume", Source: "sockets", Target: "/sockets", ReadOnly: true}, bind("/srv/app/run", "/pg", true),
		bind("/var/run/docker.sock", "/docker.sock", true), bind("/srv/app/logs", "/logs", false))
	migrate.Container.CapAdd = []string{"SYS_ADMIN", "cap_chown"}
	migrate.Container.SecurityOpt = []string{"seccomp=unconfined", "no-new-privileges"}
	migrate.Container.Settings = state.Settings{Privileged: true, PID: "host", Hostname: "a", DNS: []string{"10.0.0.1"}, CPUShares: 4096}
	got := isolated(migrate, specOf(db, migrate), state.Spec{})
	want := Run{Service: "migrate", Withheld: []string{"/sockets", "/pg", "/docker.sock", "/logs"}, Container: state.Container{
		Image: "migrate:2", Mounts: append(kept, state.Mount{Type: "volume", Target: "/sockets"}),
		CapAdd: []string{"cap_chown"}, SecurityOpt: []string{"no-new-privileges"}, Settings: state.Settings{CPUShares: 2, OOMScoreAdjust: 1000},
	}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}
