package diff

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/state"
)

const secret = "correct-horse"

func commit(t *testing.T, c state.Cluster, cmds ...state.Command) state.Cluster {
	t.Helper()
	for _, cmd := range cmds {
		var errs []error
		if c, errs = state.Apply(c, c.Index+1, state.Proposal{At: time.Unix(int64(c.Index+1), 0), Commands: []state.Command{cmd}}); errs[0] != nil {
			t.Fatal(errs[0])
		}
	}
	return c
}

// running returns a cluster whose services have all their instances ready.
func running(t *testing.T) state.Cluster {
	t.Helper()
	spec := state.Spec{Hash: "1", Project: "shop", Services: map[string]state.Service{
		"web": {Replicas: 3, Container: state.Container{
			Image: "web:1", Environment: []string{"KEY=" + secret, "OLD=1", "SAME=1"}, Resources: state.Resources{MemoryLimit: 64 << 20},
			Mounts: []state.Mount{{Type: "bind", Source: "/app/key", Target: "/run/secrets/key", ReadOnly: true, Copy: state.FileCopy{ID: "a"}}},
		}},
		"db":      {Replicas: 1, Stateful: true, Container: state.Container{Image: "postgres:16", Mounts: []state.Mount{{Type: "volume", Source: "shop_db", Target: "/data"}}}},
		"beat":    {Replicas: 1, Update: state.Update{StopFirst: true}, Container: state.Container{Image: "beat:1"}},
		"migrate": {Replicas: 1, Job: &state.Job{}, Container: state.Container{Image: "migrate:1"}},
	}}
	for name, s := range spec.Services {
		s.Name, s.Hash = name, name+"1"
		spec.Services[name] = s
	}
	c := commit(t, state.New(), state.CreateCluster{ID: "c"},
		state.RegisterHost{Name: "h1", Server: "s1", Address: "10.0.0.1", CPUs: 8, Memory: 8 << 30, Format: state.Format},
		state.SetSpec{Spec: spec, By: "test"})
	for _, name := range []string{"web", "db", "beat"} {
		for slot := 1; slot <= spec.Services[name].Replicas; slot++ {
			c = commit(t, c, state.Place{Service: name, Slot: slot, Host: "h1", Revision: name + "1"})
			id := state.InstanceID(name, slot, c.Index)
			c = commit(t, c, state.Observe{ID: id, Phase: state.Starting, Container: id}, state.Observe{ID: id, Phase: state.Ready, Container: id})
		}
	}
	return c
}

// edited returns a spec with one service changed. A change of the container changes the hash.
func edited(spec state.Spec, name string, edit func(*state.Service)) state.Spec {
	s := spec.Services[name]
	before := s.Container
	if edit(&s); !cmp.Equal(before, s.Container) {
		s.Hash = name + "2"
	}
	spec.Hash, spec.Services = "2", maps.Clone(spec.Services)
	if spec.Services[name] = s; s.Container.Image == "" {
		delete(spec.Services, name)
	}
	return spec
}

func TestDeploy(t *testing.T) {
	c := running(t)
	for _, tc := range []struct {
		name    string
		edit    func(*state.Service)
		want    Service
		confirm string
	}{
		{name: "secrets", edit: func(s *state.Service) {
			s.Container.Image, s.Container.Command = "web:2", []string{"--password", secret}
			s.Container.Environment = []string{"KEY=" + secret + "2", "NEW=" + secret, "SAME=1"}
			s.Container.Mounts = []state.Mount{{Type: "bind", Source: "/app/key", Target: "/run/secrets/key", ReadOnly: true, Copy: state.FileCopy{ID: secret}}}
			s.Container.Files = []state.File{{Path: "/etc/app.conf", Text: secret}}
			s.Container.Settings.Hostname = secret
		}, want: Service{
			Name: "web", Change: Changed, Image: &Pair{"web:1", "web:2"}, Settings: []string{"command", "hostname"}, Instances: &Instances{Replace: 3},
			Variables: Names{Added: []string{"NEW"}, Changed: []string{"KEY"}, Removed: []string{"OLD"}},
			Files:     Names{Added: []string{"/etc/app.conf"}, Changed: []string{"/run/secrets/key"}},
		}},
		{name: "limits", edit: func(s *state.Service) { s.Container.Resources.MemoryLimit *= 2 },
			want: Service{Name: "web", Change: Changed, Settings: []string{"resources"}, Instances: &Instances{Resize: 3}}},
		{name: "more replicas", edit: func(s *state.Service) { s.Replicas = 5 },
			want: Service{Name: "web", Change: Changed, Settings: []string{"replicas"}, Instances: &Instances{Start: 2}}},
		{name: "one of several stops first", edit: func(s *state.Service) { s.Replicas, s.Update.StopFirst, s.Container.User = 2, true, "app" },
			want: Service{Name: "web", Change: Changed, Settings: []string{"replicas", "update", "user"}, Instances: &Instances{Replace: 2, Stop: 1}}},
		{name: "the only one stops first", edit: func(s *state.Service) { s.Container.User = "app" },
			want: Service{Name: "beat", Change: Changed, Settings: []string{"user"}, Instances: &Instances{Replace: 1}, Downtime: DowntimeStopFirst, LastStart: 2}},
		{name: "a worker that may exit", edit: func(s *state.Service) { s.Container.User, s.Job = "app", &state.Job{Endless: true} },
			want: Service{Name: "beat", Change: Changed, Settings: []string{"job", "user"}, Instances: &Instances{Replace: 1}, Downtime: DowntimeStopFirst, LastStart: 2}},
		{name: "removed", edit: func(s *state.Service) { s.Container.Image = "" },
			want: Service{Name: "beat", Change: Removed, Image: &Pair{"beat:1", ""}, Instances: &Instances{Stop: 1}, Downtime: DowntimeRemoved}},
		{name: "added", edit: func(s *state.Service) { s.Name, s.Replicas, s.Container.Image = "api", 2, "api:1" },
			want: Service{Name: "api", Change: Added, Image: &Pair{"", "api:1"}, Instances: &Instances{Start: 2}}},
		{name: "storage", edit: func(s *state.Service) {
			s.Container.Mounts = []state.Mount{{Type: "volume", Source: "shop_new", Target: "/data"}}
		},
			confirm: "--change-storage db", want: Service{
				Name: "db", Change: Changed, Instances: &Instances{Replace: 1}, Downtime: DowntimeStateful, LastStart: 2,
				Storage: Names{Added: []string{"volume shop_new at /data"}, Removed: []string{"volume shop_db at /data"}},
			}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			d, err := Deploy(c, edited(c.Spec, tc.want.Name, tc.edit), Request{})
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff([]Service{tc.want}, d.Services); diff != "" {
				t.Error(diff)
			}
			if (d.Confirm == nil) != (tc.confirm == "") || (d.Confirm != nil && d.Confirm.Flags != tc.confirm) {
				t.Errorf("confirmation %+v, want %q", d.Confirm, tc.confirm)
			}
			if text, err := json.Marshal(d); err != nil || strings.Contains(string(text), secret) {
				t.Errorf("%s: %v", text, err)
			}
		})
	}
}

func TestJobsRunInADeployButNotInARollback(t *testing.T) {
	c := commit(t, running(t), state.Place{Service: "migrate", Slot: 1, Host: "h1", Revision: "migrate1"})
	c = commit(t, c, state.Complete{ID: state.InstanceID("migrate", 1, c.Index)})
	first, second := c.Spec, edited(c.Spec, "db", func(s *state.Service) { s.Container.Image = "postgres:17" })
	if d, err := Deploy(c, first, Request{}); err != nil || !d.Same || len(d.Services)+len(d.Jobs) > 0 {
		t.Errorf("the same spec: %+v, %v", d, err)
	}
	if d, err := Deploy(c, second, Request{}); err != nil || d.Same || fmt.Sprint(d.Jobs) != "[migrate]" {
		t.Errorf("a deploy: %+v, %v", d, err)
	}
	// The instance of db has not been replaced yet, so a rollback leaves it running.
	d, err := Rollback(commit(t, c, state.SetSpec{Spec: second, Base: 1, By: "test"}), first)
	want := Diff{From: 2, To: 1, Services: []Service{{Name: "db", Change: Changed, Image: &Pair{"postgres:17", "postgres:16"}, Instances: &Instances{}}}}
	if diff := cmp.Diff(want, d); err != nil || diff != "" {
		t.Error(diff, err)
	}
}

func TestBetweenPastRevisions(t *testing.T) {
	from := running(t).Spec
	to := edited(from, "db", func(s *state.Service) { s.Container.Image = "postgres:17" })
	to.Revision, to.Project, to.Nginx.Listen = 4, "store", []string{"8080"}
	from.Inputs = &state.Inputs{Files: []state.InputFile{{Name: "s3.key", Data: []byte(secret), ID: "a"}}}
	to.Inputs = &state.Inputs{Variables: []state.Variable{{Name: "TOKEN", Value: secret, ID: "b"}}}
	d, err := Between(from, to)
	want := Diff{
		From: 1, To: 4, Project: &Pair{"shop", "store"}, Settings: []string{"nginx"}, Variables: []string{"TOKEN"}, Files: []string{"s3.key"},
		Services: []Service{{Name: "db", Change: Changed, Image: &Pair{"postgres:16", "postgres:17"}, Downtime: DowntimeStateful}},
	}
	if diff := cmp.Diff(want, d); err != nil || diff != "" {
		t.Error(diff, err)
	}
}

func TestNewArgumentsOfThePoolsProgramAreAnnounced(t *testing.T) {
	c := state.New()
	c.Spec.HostPool = &state.HostPool{Max: 1, Exec: []string{"pool", "small"}}
	c.Machines = c.Machines.Put("m", state.Machine{Name: "m", Phase: state.MachineJoined})
	got := PoolWarnings(c, state.Spec{HostPool: &state.HostPool{Max: 1, Exec: []string{"pool", "small,large"}}})
	if len(got) != 1 || !strings.Contains(got[0], "must still list") || PoolWarnings(c, c.Spec) != nil {
		t.Errorf("got the warnings %q", got)
	}
}

func TestDeployAnnouncesMachines(t *testing.T) {
	c := running(t)
	spec := c.Spec
	spec.Hash, spec.HostPool = "2", &state.HostPool{Max: 4}
	c = commit(t, c, state.OpenCluster{Authority: state.Authority{Cert: "cert", Key: "key"}},
		state.SetSpec{Spec: spec, Base: spec.Revision, By: "test"}, state.RequestMachine{}, state.RequestMachine{})
	for want, pool := range map[string]*state.HostPool{
		"drained and deleted (2 to 0)": nil,
		"drained and deleted (2 to 1)": {Max: 1},
		"created and billed (2 to 3)":  {Min: 3, Max: 4},
		"":                             {Min: 2, Max: 2},
	} {
		spec.Hash, spec.HostPool = "3", pool
		d, err := Deploy(c, spec, Request{})
		got := strings.TrimPrefix(strings.Join(d.Warnings, "\n"), "x-supervisor.host_pool: machines will be ")
		if err != nil || got != want || fmt.Sprint(d.Settings) != "[host_pool]" {
			t.Errorf("pool %+v: %+v, %v, want the warning %q", pool, d, err, want)
		}
	}
}

func TestValuesAreShownUnlessTheyMayBeSecret(t *testing.T) {
	c := running(t)
	source := func(threshold, command, max string) state.Spec {
		spec := edited(c.Spec, "web", func(s *state.Service) { s.Container.Command = []string{command} })
		spec.Source = fmt.Sprintf("services: {web: {command: %s, x-autoscale: {max: $MAX, cpu: {scale_out_above: %s}}}}", command, threshold)
		spec.Inputs = &state.Inputs{Variables: []state.Variable{{Name: "MAX", Value: max}}}
		return spec
	}
	d, err := Between(source("70%", "a", "4"), source("55%", secret, "8"))
	want := []Value{{Key: "command"}, {"x-autoscale.cpu.scale_out_above", "70%", "55%"}, {"x-autoscale.max", "4", "8"}}
	if err != nil || len(d.Services) != 1 || !cmp.Equal(d.Services[0].Values, want) {
		t.Errorf("got %+v, %v", d, err)
	}
}

func TestDependentsShareTheDowntime(t *testing.T) {
	c := running(t)
	spec := edited(c.Spec, "web", func(s *state.Service) { s.DependsOn = []state.Dependency{{Service: "db", Restart: true}} })
	c = commit(t, c, state.FinishRollout{Revision: 1}, state.SetSpec{Spec: spec, Base: 1, By: "test"})
	next := edited(c.Spec, "db", func(s *state.Service) { s.Container.Image = "postgres:16.1" })
	next.Hash = "3"
	d, err := Deploy(c, next, Request{})
	want := Service{Name: "web", Change: Unchanged, Instances: &Instances{Replace: 3}, Downtime: DowntimeDependency, Dependency: "db"}
	if err != nil || len(d.Services) != 2 || !cmp.Equal(d.Services[1], want) {
		t.Errorf("got %+v, %v", d, err)
	}
}

func TestNewPasswordInASecretIsDowntimeForClients(t *testing.T) {
	withPassword := func(spec state.Spec, id string) state.Spec {
		file := state.Mount{Type: "bind", Source: "/app/redis.conf", Target: "/run/secrets/redis.conf", ReadOnly: true, Copy: state.FileCopy{ID: id}}
		for _, name := range []string{"web", "db"} {
			spec = edited(spec, name, func(s *state.Service) {
				s.Container.Environment = []string{"REDIS_HOST=db"}
				s.Container.Mounts = append(s.Container.Mounts[:1:1], file)
			})
			s := spec.Services[name]
			s.Hash = name + id
			spec.Services[name] = s
		}
		stored := state.InputFile{Name: "redis.conf", Data: []byte("requirepass " + id), ID: id}
		spec.Hash, spec.Inputs = id, &state.Inputs{Files: []state.InputFile{stored}}
		return spec
	}
	c := running(t)
	c = commit(t, c, state.FinishRollout{Revision: 1}, state.SetSpec{Spec: withPassword(c.Spec, "old"), Base: 1, By: "test"})
	d, err := Deploy(c, withPassword(c.Spec, "new"), Request{})
	if err != nil || len(d.Services) != 2 || d.Services[1].Downtime != DowntimeLogin || d.Services[1].Dependency != "db" {
		t.Errorf("got %+v, %v", d, err)
	}
}
