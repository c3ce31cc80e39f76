package sim

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

// sim is one simulated cluster and its checkers.
type sim struct {
	t     *testing.T
	cfg   simConfig
	dice  *agenttest.Dice
	begin time.Time
	// hosts are the permanent hosts. withPool adds every pool host that has booted, or is nil.
	hosts    []*simHost
	withPool atomic.Pointer[[]*simHost]
	net      *simNet
	load     *simLoad
	check    *checker

	mu    sync.Mutex
	trace []moment
	wrong []violation
	// files holds every compose file that operators have written, keyed by
	// text.
	files map[string]simFile
}

// allHosts returns the permanent hosts and the pool hosts, including the deleted pool hosts.
func (s *sim) allHosts() []*simHost {
	if all := s.withPool.Load(); all != nil {
		return *all
	}
	return s.hosts
}

// wrote records a file that an operator has written.
func (s *sim) wrote(f simFile) {
	s.mu.Lock()
	s.files[f.text] = f
	s.mu.Unlock()
	if f.wrong == nil {
		s.check.mu.Lock()
		s.check.good[f.last.Spec.Hash] = true
		s.check.mu.Unlock()
	}
}

// moment is a line of the trace, which is formatted only when it is read.
type moment struct {
	at   time.Duration
	what string
	args []any
}

func newSim(t *testing.T, cfg simConfig) *sim {
	if cfg.world == nil {
		// A scenario is judged outside its bubble, so play does this.
		explainReplay(t)
	}
	s := &sim{t: t, cfg: cfg, dice: agenttest.NewDice(cfg.seed), begin: time.Now(), files: map[string]simFile{}}
	s.net = newSimNet(s)
	s.load = newSimLoad(s)
	s.check = newChecker(s)
	for n := range cfg.hosts {
		s.hosts = append(s.hosts, newSimHost(s, n, string(rune('a'+n))))
	}
	s.bootstrap()
	return s
}

func (s *sim) close() {
	for _, h := range s.hosts {
		h.end(nil)
	}
	// Wait for the Raft library's leftover calls to time out.
	time.Sleep(time.Minute)
	s.saveTrace()
}

// tracef adds a line to the trace.
func (s *sim) tracef(what string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.trace) >= 4**simTrace && *simTraces == "" {
		s.trace = append(s.trace[:0], s.trace[len(s.trace)-*simTrace:]...)
	}
	s.trace = append(s.trace, moment{time.Since(s.begin), what, args})
}

// violation is a broken invariant.
type violation struct {
	// invariant is a stable name, such as "release-ends".
	invariant string
	at        time.Duration
	detail    string
	trace     []moment
	// tolerated is set for a known defect, unless -sim.invariant asks for it.
	tolerated bool
}

// violated reports a broken invariant whose message starts with its number and name, as
// in "2 drain: ...".
func (s *sim) violated(what string, args ...any) {
	name, detail, _ := strings.Cut(what, ": ")
	s.fail(strings.ReplaceAll(strings.TrimLeft(name, "0123456789 "), " ", "-"), detail, args...)
}

// fail records the first violation of an invariant, with the trace that led to it.
func (s *sim) fail(invariant, detail string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.ContainsFunc(s.wrong, func(v violation) bool { return v.invariant == invariant }) {
		return
	}
	trace := slices.Clone(s.trace[max(0, len(s.trace)-*simTrace):])
	tolerated := isKnownDefect(invariant) && invariant != *simInvariant
	s.wrong = append(s.wrong, violation{invariant, time.Since(s.begin), fmt.Sprintf(detail, args...), trace, tolerated})
}

func (v violation) String() string {
	return fmt.Sprintf("invariant %s at %.3fs: %s", v.invariant, v.at.Seconds(), v.detail)
}

// history formats the trace.
func (v violation) history() string {
	var b strings.Builder
	for _, m := range v.trace {
		fmt.Fprintf(&b, "\n  %8.3fs %s", m.at.Seconds(), fmt.Sprintf(m.what, m.args...))
	}
	return b.String()
}

func (s *sim) broken() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.wrong) > 0
}

// verdict fails the test with the first violation, because later ones may follow from it.
func (s *sim) verdict() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.wrong) > 0 {
		// The violation also ends the trace, because an excerpt of the output may lack its start.
		s.t.Errorf("seed %d: %s%s\n%[2]s", s.cfg.seed, s.wrong[0], s.wrong[0].history())
	}
}

func leads(h *simHost) bool {
	p := h.process.Load()
	return p != nil && p.store.Stats().IsLeader
}

// leader returns the host that leads, or nil if there is none.
func (s *sim) leader() *simHost {
	for _, h := range s.hosts {
		if leads(h) && s.net.majority(h) {
			return h
		}
	}
	return nil
}

// unsettled describes how the cluster differs from the desired state, or
// returns "" if it does not.
func (s *sim) unsettled() string {
	l := s.leader()
	if l == nil {
		return "nobody leads"
	}
	c, _ := l.process.Load().node.Cluster.Current()
	if off := time.Until(l.process.Load().node.Cluster.Now()); off.Abs() > state.MaxSkew {
		return fmt.Sprintf("the cluster's time is %s ahead", off)
	}
	if c.Spec.Source != s.hosts[0].current().last.Spec.Source {
		return "the operator's last good file is not in force"
	}
	if why := unsettledServices(c); why != "" {
		return why
	}
	for _, h := range s.hosts {
		if h.removed.Load() {
			continue
		}
		if why := h.unsettled(c); why != "" {
			return fmt.Sprintf("on %s %s", h.name, why)
		}
	}
	return ""
}

func unsettledServices(c state.Cluster) string {
	for name, service := range c.Spec.Services {
		scale, ok := c.Scales.Get(name)
		if !ok {
			return name + " has no count"
		}
		if service.Once() {
			if why := unsettledJob(c, name); why != "" {
				return why
			}
			continue
		}
		n := 0
		for i := range c.Of(name) {
			if i.Phase == state.Parked {
				continue
			}
			if i.Resizing || i.ResizeError != "" || i.Unhealthy != "" {
				return fmt.Sprintf("%s has not come right: relimiting %v, unfit %q, sick %q", i.ID, i.Resizing, i.ResizeError, i.Unhealthy)
			}
			if i.Phase != state.Ready || i.Revision != service.Hash {
				return fmt.Sprintf("%s is %s, its definition is current: %v (%s)", i.ID, i.Phase, i.Revision == service.Hash, i.Reason)
			}
			n++
		}
		if why := unsettledGlobal(c, service); why != "" {
			return why
		}
		if n != scale.Desired {
			return fmt.Sprintf("there are %d of %s and %d are wanted", n, name, scale.Desired)
		}
	}
	for i := range c.Instances.Values() {
		if _, ok := c.Spec.Services[i.Service]; !ok {
			return i.ID + " is there without its service"
		}
	}
	return ""
}
