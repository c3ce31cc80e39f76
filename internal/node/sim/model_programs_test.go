package sim

import (
	"cmp"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

// flaw is what is wrong with a version. It is the last part of the image's tag.
type flaw string

const (
	// crashes exits with code 1 as soon as it starts or, for a job, at the end of its run.
	crashes flaw = "crash"
	// crashesLater exits after serving for a while.
	crashesLater flaw = "flaky"
	// neverReady fails its health check or, for a job with a timeout, never exits.
	neverReady flaw = "mute"
	// returnsErrors passes its health check and fails half of all requests.
	returnsErrors flaw = "errors"
	// servesNoPages passes its health check and fails all requests.
	servesNoPages flaw = "blank"
	// needsCPU takes three times the CPU for each request.
	needsCPU flaw = "heavy"
	// needsMemory is killed unless its limit is at least hungryMemory.
	needsMemory flaw = "hungry"
)

const hungryMemory = 256 << 20

// flawOf returns the flaw that shows with a definition, or "" for a good version.
func flawOf(s state.Service) flaw {
	image := s.Container.Image
	f := flaw(image[strings.LastIndex(image, "-")+1:])
	shows := false
	switch f {
	case crashes:
		shows = true
	case crashesLater:
		shows = !s.Once()
	case neverReady:
		shows = isChecked(s) || (s.Scheduled() && s.Job.Timeout > 0)
	case returnsErrors:
		shows = s.Ingress != nil || len(s.Container.Expose) > 0
	case needsCPU, breaksRoute, servesNoPages:
		shows = s.Ingress != nil
	case needsMemory:
		shows = s.Container.Resources.MemoryLimit > 0 && s.Container.Resources.MemoryLimit < hungryMemory
	}
	if !shows {
		return ""
	}
	return f
}

// staysUp reports whether the instances of a definition become ready and keep running.
func staysUp(s state.Service) bool {
	f := flawOf(s)
	return f == "" || f == returnsErrors || f == needsCPU || f == breaksRoute || f == servesNoPages
}

// isChecked reports whether a service has a health check.
func isChecked(s state.Service) bool {
	return !s.Once() && (s.Ingress != nil || s.Container.Healthcheck != nil)
}

// variable returns the value of a variable in a definition's environment.
func variable(s state.Service, name string) string {
	for _, v := range s.Container.Environment {
		if value, ok := strings.CutPrefix(v, name+"="); ok {
			return value
		}
	}
	return ""
}

// timing returns the duration in one of the variables STARTS_IN, STOPS_IN and RUNS_FOR, or 0 if
// the variable holds none.
func timing(s state.Service, name string) time.Duration {
	if d, err := time.ParseDuration(variable(s, name)); err == nil {
		return d
	}
	return 0
}

// box is a container as its users see it.
type box struct {
	host        *simHost
	id, address string
	ip          string
	instance    string
	definition  state.Service
	behavior    agenttest.Behaviour
	cpus        float64
	memory      int64
	running     bool
	paused      bool
	stopping    bool
	hung        bool
	hungAt      time.Time
	startedAt   time.Time
	// revived is set if the container has started more than once.
	revived bool
	// missed is set while the instance is wanted back from its lost host.
	missed bool
	servingState
}

// answers reports whether the container responds to requests.
func (b *box) answers() bool {
	return b != nil && b.running && !b.paused && !b.hung && time.Since(b.startedAt) >= b.behavior.AnswersAfter
}

// onlyListens reports whether the container accepts connections, although its Docker health check never passes.
func (b *box) onlyListens() bool {
	if b == nil || !b.running {
		return false
	}
	return b.definition.Container.Healthcheck != nil && flawOf(b.definition) == neverReady
}

// behave returns the behavior of a new container, which follows from its definition.
func (w *world) behave(h *simHost, l agent.Launch) agenttest.Behaviour {
	w.guard.Lock()
	s := w.definitions[[2]string{l.Service, l.Revision}]
	w.guard.Unlock()
	w.checkPriority(l)
	between := func(low, high time.Duration) time.Duration {
		return w.dice.Between(h.name+"/behave/"+l.Name, low, high)
	}
	b := agenttest.Behaviour{
		StopTakes: timing(s, "STOPS_IN") + between(time.Millisecond, 200*time.Millisecond),
		// Docker rejects a memory limit below the usage.
		ResizeError: strings.HasSuffix(l.Spec.Image, string(needsMemory)),
	}
	if isChecked(s) {
		b.AnswersAfter = timing(s, "STARTS_IN") + between(10*time.Millisecond, 400*time.Millisecond)
	}
	if s.Once() {
		b.EndsAfter = cmp.Or(timing(s, "RUNS_FOR"), 2*time.Second)
	}
	switch f := flawOf(s); f {
	case crashes, needsMemory:
		b.AnswersAfter, b.ExitCode, b.OOM = never, 1, f == needsMemory
		b.EndsAfter = cmp.Or(b.EndsAfter, between(time.Millisecond, time.Second))
	case crashesLater:
		b.EndsAfter, b.ExitCode = b.AnswersAfter+between(3*time.Second, 40*time.Second), 1
	case neverReady:
		b.AnswersAfter, b.EndsAfter = never, 0
	}
	for _, hooks := range w.hooks {
		if hooks.behave != nil {
			hooks.behave(h, l, &b)
		}
	}
	w.locked(func() { w.boxes[l.Instance] = &box{host: h, instance: l.Instance, definition: s, behavior: b} })
	return b
}

// deed records an action on a container. It is called with the engine locked.
func (w *world) deed(h *simHost, d agenttest.Deed) {
	if flawed := w.follow(d); flawed && d.Kind == agenttest.Started {
		w.check.excuse(d.Container.ID, time.Now().Add(never))
	}
	for _, hooks := range w.hooks {
		if hooks.deed != nil {
			hooks.deed(h, d)
		}
	}
}

func (w *world) canStart(container string) error {
	for _, hooks := range w.hooks {
		if hooks.canStart != nil {
			if err := hooks.canStart(container); err != nil {
				return err
			}
		}
	}
	return nil
}

// follow updates a container's box, and reports whether the container has a flaw.
func (w *world) follow(d agenttest.Deed) (flawed bool) {
	w.guard.Lock()
	defer w.guard.Unlock()
	k := d.Container
	b := w.boxes[k.Instance]
	if b == nil || (d.Kind != agenttest.Created && b.id != k.ID) {
		return false
	}
	switch d.Kind {
	case agenttest.Created:
		b.id, b.address, b.ip, b.cpus, b.memory = k.ID, k.Address, k.IP, k.CPULimit, k.MemoryLimit
	case agenttest.Resized:
		b.cpus, b.memory = k.CPULimit, k.MemoryLimit
	case agenttest.Started:
		if b.revived = !b.startedAt.IsZero(); b.revived {
			w.checkSecondStart(b)
		}
		b.running, b.stopping, b.startedAt = true, false, d.At
		w.checkStart(b)
	case agenttest.Stopping:
		w.checkStop(b)
		b.stopping = true
	case agenttest.Ended:
		w.noteExit(b)
		b.running, b.paused, b.servingState = false, false, servingState{}
	case agenttest.Paused, agenttest.Unpaused:
		b.paused = d.Kind == agenttest.Paused
	case agenttest.Removed:
		delete(w.boxes, k.Instance)
	}
	return flawOf(b.definition) != ""
}

// works reports whether an instance does its part of its service's work. The caller must hold
// the guard.
func (w *world) works(i state.Instance) bool {
	b := w.boxes[i.ID]
	return i.Phase == state.Ready && b.answers() && !b.stopping && !w.machines[b.host].away
}

// census counts the instances of a service that make up its desired count.
type census struct {
	// working counts the instances that work, and current those of them that have the active
	// definition. outdated counts the active instances of other definitions, and restarting those
	// that a restart has yet to replace.
	working, current, outdated, restarting int
}

// count returns the census of a service. The caller must hold the guard.
func (w *world) count(c state.Cluster, s state.Service) (n census) {
	for i := range c.Replicas(s.Name) {
		if i.Active() && i.Revision != s.Hash {
			n.outdated++
		}
		if i.Active() && i.Restart != "" {
			n.restarting++
		}
		if w.works(i) {
			n.working++
			if i.Revision == s.Hash {
				n.current++
			}
		}
	}
	return n
}

// wanted returns the number of instances that a long-running service must have.
func wanted(c state.Cluster, s state.Service) int {
	if _, exited := c.ExitOf(s.Name); exited || s.Once() {
		return 0
	}
	scale, _ := c.Scales.Get(s.Name)
	return scale.Wanted()
}

func isStopped(c state.Cluster, service string) bool {
	scale, _ := c.Scales.Get(service)
	return scale.Stopped()
}
