package sim

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/project/specsync"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// simFile models the parts of the compose file that the simulation edits.
type simFile struct {
	webImage    string
	min, max    int
	drain       time.Duration
	worker      int // replicas, or 0 for no such service
	workerImage string
	dbImage     string
	jobImage    string // image of a job and its dependent, if any
	lockHost    string // host of that job if it has lock_wait
	plainImage  string // of a worker without a restart policy; "" for none
	globalImage string // of two global services; "" for none
	// ownerImage and sidecarImage are the images of a service and its sidecar, if any.
	ownerImage, sidecarImage string
	// memory is the memory limit of web and db in MiB.
	memory int64
	// park is how long instances of web stay parked. 0 disables parking.
	park   time.Duration
	spares int
	// wrong is the file's error, if any. The other fields then describe the
	// previous file.
	wrong error
	// last is the last valid file as a project.
	last *compose.Project
	// text represents the file's contents: the last valid file plus any error.
	text string
}

func newSimFile() simFile {
	f := simFile{
		webImage: "web:1", min: 2, max: 6, drain: 8 * time.Second, worker: 2,
		workerImage: "worker:1", dbImage: "db:1", memory: 64, park: 30 * time.Second,
	}
	return f.good()
}

// good returns the file after a valid edit.
func (f simFile) good() simFile {
	f.wrong, f.last = nil, &compose.Project{Spec: f.spec()}
	f.text = f.last.Spec.Source
	return f
}

// bad returns the file after an invalid edit.
func (f simFile) bad(n int) simFile {
	f.wrong = fmt.Errorf("docker-compose.prod.yml:%d:1: services.web: unknown key", n)
	f.text = f.last.Spec.Source + " " + f.wrong.Error()
	return f
}

func (f simFile) edit() specsync.Edit {
	if f.wrong != nil {
		return specsync.Edit{Err: f.wrong, Text: f.text}
	}
	return specsync.Edit{Spec: &f.last.Spec, Text: f.text}
}

func (f simFile) spec() state.Spec {
	services := map[string]state.Service{
		"web": service("web", f.webImage, f.memory, state.Service{Replicas: f.min, Drain: f.drain,
			Ingress: &lbconfig.Ingress{Hosts: []string{"_"}, Port: 4000, Health: lbconfig.Health{Path: "/health", Every: 10 * time.Second}},
			Autoscale: &autoscale.Policy{Min: f.min, Max: f.max,
				Bands:       autoscale.Bands{autoscale.CPU: {Above: 0.7, Below: 0.3}},
				SampleEvery: time.Second, WarmUp: 2 * time.Second,
				Out: autoscale.Pace{Cooldown: 5 * time.Second},
				In:  autoscale.Pace{Window: 5 * time.Second, Stabilization: 10 * time.Second, Cooldown: 5 * time.Second},
			}}),
		"db": service("db", f.dbImage, f.memory, state.Service{Replicas: 1, Stateful: true, Drain: 2 * time.Second}),
	}
	if f.worker > 0 {
		services["worker"] = service("worker", f.workerImage, 64, state.Service{Replicas: f.worker, Drain: 2 * time.Second,
			DependsOn: []state.Dependency{{Service: "db", Healthy: true}}})
	}
	if f.plainImage != "" {
		services["plain"] = service("plain", f.plainImage, 64, state.Service{Replicas: 1, Job: &state.Job{Endless: true}})
	}
	if f.jobImage != "" {
		maps.Copy(services, f.jobs())
	}
	if f.lockHost != "" {
		f.guardJob(services)
	}
	if f.ownerImage != "" {
		maps.Copy(services, f.sidecars())
	}
	if f.globalImage != "" {
		maps.Copy(services, f.globals())
	}
	if f.park > 0 {
		web := services["web"]
		web.Parking = &state.Parking{For: f.park, Spares: min(f.spares, f.max-f.min), Unpark: state.Wake{Signal: "SIGUSR1"}}
		services["web"] = web
	}
	spec := state.Spec{Project: "sim", Services: services}
	spec.Hash = hashOf(spec)
	spec.Source = "text of " + spec.Hash
	return spec
}

// simGrace is the grace period of every service.
const simGrace = 2 * time.Second

func service(name, image string, memory int64, s state.Service) state.Service {
	s.Name = name
	s.Container = state.Container{
		Image: image, Networks: simNetworks(name), StopGrace: simGrace,
		Resources: state.Resources{CPULimit: 1, MemoryLimit: memory << 20},
	}
	if name == "db" {
		s.Container.Healthcheck = &state.Healthcheck{Test: []string{"CMD", "true"}}
	}
	s.Hash = hashOf(s.Container)
	return s
}

func hashOf(v any) string {
	data, err := json.Marshal(v)
	if err != nil {
		panic(errors.Join(errors.New("a spec is always JSON"), err))
	}
	h := fnv.New64a()
	h.Write(data)
	return fmt.Sprintf("%016x", h.Sum64())
}

// simSpecFile is a host's compose file, together with the daemon's sync state
// for it.
type simSpecFile struct{ *simHost }

var _ specsync.File = simSpecFile{}

func (f simSpecFile) Read() (string, error) {
	f.sim.mu.Lock()
	defer f.sim.mu.Unlock()
	return f.file.text, nil
}

// Write implements specsync.File. The watcher sees the write as an edit.
func (f simSpecFile) Write(text string) error {
	f.sim.mu.Lock()
	file, known := f.sim.files[text]
	if known {
		f.file = file
	}
	f.sim.mu.Unlock()
	if !known {
		f.sim.violated("8 wrong config: a text that no operator wrote is written on %s: %s", f.name, text)
	}
	f.noticed(file)
	return nil
}

func (f simSpecFile) Aside(text string, _ time.Time) (string, error) {
	f.sim.tracef("%s: saved aside: %s", f.name, text)
	f.sim.mu.Lock()
	defer f.sim.mu.Unlock()
	f.aside = append(f.aside, text)
	return "aside", nil
}

func (f simSpecFile) Synced() (specsync.Synced, error) {
	f.sim.mu.Lock()
	defer f.sim.mu.Unlock()
	return f.synced, nil
}

func (f simSpecFile) Sync(s specsync.Synced) error {
	f.sim.mu.Lock()
	defer f.sim.mu.Unlock()
	f.synced = s
	return nil
}
