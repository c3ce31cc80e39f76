package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/data/sandbox"
	"github.com/supervisord/supervisord/internal/decide/rehearsal"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/state"
)

// This file runs "deploy --rehearse" with the real packages rehearsal and sandbox. Its invariants are:
//
//   - rehearsal-ends: every rehearsal ends with a report or an error.
//   - rehearsal-cleans-up: a host without a fault has no container of a rehearsal that has ended.
//   - rehearsal-source: the copy has the newest dump, on a host that can read the dump and knows rehearsals.
//   - rehearsal-control: a migration that an open release has yet to apply never runs as the control.
//   - rehearsal-verdict: a report's result follows from the outcomes of the jobs.
//   - rehearsal-changes-nothing: a rehearsal changes no revision, and its jobs mount none of production's storage.
//   - rehearsal-private: a token with the rehearse role sees no row value.
//
// A rehearsal counts as no fault, so the bounds of releases, backups and failovers apply while it runs.

// The values of n in the step "rehearse".
const (
	rehearseAsAdmin = iota
	rehearsePrivately
)

// triedTag is part of the tag of each image that is rehearsed, and of no other.
const triedTag = ":tried"

// trial is one request for a rehearsal.
type trial struct {
	// cluster is the state that the request has read, and applied is the set of the migrations that had run then, by image.
	cluster state.Cluster
	applied map[string]bool
	// The model's lock protects the remaining fields. ran lists the images of the jobs that have started.
	ran   []string
	ended bool
}

// rehearsalModel follows the rehearsals of a run. Its lock comes after all others, except for the trace's.
type rehearsalModel struct {
	w *world

	mu        sync.Mutex
	daemons   map[*simHost]*sandboxDaemon
	scratches map[string]*scratch
	started   int
	// trials maps the image of each rehearsed migration to its request.
	trials map[string]*trial
	// applied is the set of the migrations that have ever run in production, by image.
	applied map[string]bool
}

func (m *rehearsalModel) lock() (unlock func()) {
	m.mu.Lock()
	return m.mu.Unlock
}

func attachRehearsals(w *world) hooks {
	m := &rehearsalModel{
		w: w, daemons: map[*simHost]*sandboxDaemon{}, scratches: map[string]*scratch{}, trials: map[string]*trial{},
		applied: map[string]bool{},
	}
	actions := map[string]func(step){"rehearse": m.rehearse}
	for name := range w.actions {
		actions[midRehearsal+name] = func(st step) { m.intrude(name, st) }
	}
	return hooks{actions: actions, parts: m.parts, assembled: m.assembled, commit: m.commit, tick: m.tick, unsettled: m.unsettled}
}

func (m *rehearsalModel) parts(h *simHost, p *node.Parts) {
	defer m.lock()()
	daemon := &sandboxDaemon{m: m, host: h}
	m.daemons[h], p.Tasks.Containers = daemon, sweptScratches{p.Tasks.Containers, daemon}
	daemon.sandbox = sandbox.NewHost(sandbox.Options{
		Containers: daemon, Log: slog.New(slog.DiscardHandler),
		Connect: func(_ context.Context, id string, _ state.Service) sandbox.Server { return copyServer{m, id} },
		// The simulated projects mount no files.
		Prepare: func(context.Context, rehearsal.Order) func() { return func() {} },
	})
}

func (m *rehearsalModel) assembled(h *simHost, n *node.Node) []func(context.Context) error {
	defer m.lock()()
	m.daemons[h].node = n
	return nil
}

// daemonOf returns the running daemon of a host, or nil.
func (m *rehearsalModel) daemonOf(h *simHost) (*sandboxDaemon, *simProcess) {
	defer m.lock()()
	if p := h.process.Load(); p != nil && m.daemons[h].node == p.node {
		return m.daemons[h], p
	}
	return nil, nil
}

func (m *rehearsalModel) dataHostOf(h *simHost) *dataHost {
	defer m.w.data.lock()()
	return m.w.data.hostOf(h)
}

func (m *rehearsalModel) trialOf(o rehearsal.Order) *trial {
	defer m.lock()()
	for _, job := range o.Jobs {
		if t := m.trials[job.Container.Image]; t != nil {
			return t
		}
	}
	panic(fmt.Sprintf("the order for %s lacks the migration that is rehearsed", o.Database.Name))
}

// rehearse mirrors migrationBackend.RehearseMigrations. If st.lasts is not 0, the operator interrupts the command after that time.
func (m *rehearsalModel) rehearse(st step) {
	const limit = 10 * time.Minute
	h := m.w.host(st)
	daemon, p := m.daemonOf(h)
	if daemon == nil || daemon.sandbox == nil {
		return
	}
	errEndless := errors.New("the rehearsal does not end")
	ctx, cancel := context.WithTimeoutCause(p.ctx, limit, errEndless)
	defer cancel()
	if st.lasts > 0 {
		defer time.AfterFunc(st.lasts, cancel).Stop()
	}
	c, _ := p.node.Cluster.Current()
	t, before := m.begin(c, st.edit.of("migrate", "image")), hashOf(c.AllSpecs())
	pins := deploy.Pins{Names: simImages{}, Log: slog.New(slog.DiscardHandler)}
	spec, _, err := p.node.Releases.Resolve(ctx, c, exchange.Deploy{Text: m.w.edited(st.edit).text, By: operator}, pins)
	var report rehearsal.Report
	var shown strings.Builder
	if err == nil {
		hosts := sandbox.Cluster{Name: h.name, Here: daemon.sandbox, Spare: p.node.Tasks.Spare()}
		if len(m.w.hosts) > 1 {
			hosts.Peers = rehearsalPeers{m.w.net.peers(h), m}
		}
		report, err = hosts.Rehearse(ctx, c, spec, st.n == rehearsePrivately, func(u rehearsal.Update) { shown.WriteString(u.Output) })
	}
	m.w.tracef("the rehearsal through %s ends: %+v, %v", h.name, report, err)
	if errors.Is(context.Cause(ctx), errEndless) {
		m.w.fail("rehearsal-ends", "the rehearsal through %s has not ended within %s", h.name, limit)
	}
	if hashOf(c.AllSpecs()) != before {
		m.w.fail("rehearsal-changes-nothing", "the rehearsal has modified a spec in the state of %s", h.name)
	}
	if all := fmt.Sprint(shown.String(), report, err); st.n == rehearsePrivately && strings.Contains(all, rowValue) {
		m.w.fail("rehearsal-private", "a token with the rehearse role sees %q", all)
	}
	m.finish(t, spec, report, err)
}

func (m *rehearsalModel) begin(c state.Cluster, image string) *trial {
	m.noteMigrations()
	defer m.lock()()
	m.trials[image] = &trial{cluster: c, applied: maps.Clone(m.applied)}
	return m.trials[image]
}

func (m *rehearsalModel) noteMigrations() {
	schemas := m.w.schemas()
	defer m.lock()()
	for s := range schemas {
		m.applied[s.image] = true
	}
}

// finish checks a rehearsal's result, and adds it to what the run has reached.
func (m *rehearsalModel) finish(t *trial, spec state.Spec, report rehearsal.Report, err error) {
	unlock := m.lock()
	ran := t.ran
	t.ended = true
	unlock()
	if err != nil {
		m.reach("rehearsal error: " + err.Error())
		return
	}
	m.reach(fmt.Sprintf("rehearsal %s after %s", report.Result, strings.Join(ran, " and ")))
	job := spec.Services["migrate"]
	crashing := func(image string) bool { return strings.HasSuffix(image, string(crashes)) }
	tooSlow := job.Rehearsal != nil && timing(job, "RUNS_FOR") > job.Rehearsal.MaxDuration
	want := rehearsal.Passed
	if crashing(job.Container.Image) || tooSlow {
		want = rehearsal.Failed
	}
	if want == rehearsal.Failed &&
		slices.ContainsFunc(ran, func(image string) bool { return image != job.Container.Image && crashing(image) }) {
		want = rehearsal.Inconclusive
	}
	if report.Result != want || !slices.Contains(ran, job.Container.Image) {
		m.w.fail("rehearsal-verdict", "the result is %q after the jobs %v, want %q after %s", report.Result, ran, want, job.Container.Image)
	}
}

func (m *rehearsalModel) reach(what string) { m.w.locked(func() { m.w.reached[what] = true }) }

// checkSource checks an order that a host is about to restore, against the true times and places of the dumps.
func (m *rehearsalModel) checkSource(t *trial, o rehearsal.Order, h *simHost) {
	const name = "rehearsal-source"
	defer m.w.data.lock()()
	stored := m.w.data.backups.stored
	chosen, exists := stored[o.Backup.ID]
	if !exists {
		// A prune has overtaken the order, and the restore fails.
		return
	}
	for b := range t.cluster.Backups.Values() {
		if other := stored[b.ID]; b.Service == o.Database.Name && other.ofDatabase && len(b.Copies) > 0 && other.taken.After(chosen.taken) {
			m.w.fail(name, "the copy has %s, although %s is newer", chosen.id, b.ID)
		}
	}
	known, _ := t.cluster.Hosts.Get(h.name)
	if !chosen.ofDatabase || known.IsLost() || (chosen.store == "" && o.Backup.Host != h.name) {
		m.w.fail(name, "%s (lost: %v) restores %s, which %s has stored in %v", h.name, known.IsLost(), chosen.id, o.Backup.Host, o.Backup.Copies)
	}
}

// checkJob checks a job that is about to start on a copy.
func (m *rehearsalModel) checkJob(t *trial, job state.Container) {
	defer m.lock()()
	t.ran = append(t.ran, job.Image)
	if at := slices.IndexFunc(job.Mounts, func(m state.Mount) bool { return m.Source != "" }); at >= 0 {
		m.w.fail("rehearsal-changes-nothing", "%s mounts %s", job.Image, job.Mounts[at].Place())
	}
	if strings.Contains(job.Image, triedTag) || t.applied[job.Image] || t.cluster.Rollout.Revision == 0 {
		return
	}
	// A release also becomes healthy if an operator stops its migration.
	for r := range t.cluster.Releases.Values() {
		if r.State == state.ReleaseHealthy && r.Spec.Services["migrate"].Container.Image == job.Image {
			return
		}
	}
	m.w.fail("rehearsal-control", "%s runs as the control, although revision %d has not applied it", job.Image, t.cluster.Rollout.Revision)
}

// commit checks that nothing rehearsed is deployed, and notes the commands and events that no copy has held up.
func (m *rehearsalModel) commit(before, after state.Cluster, cmd state.Command) {
	if image := after.Spec.Services["migrate"].Container.Image; strings.Contains(image, triedTag) {
		m.w.fail("rehearsal-changes-nothing", "revision %d has %s, which was only rehearsed", after.Spec.Revision, image)
	}
	if m.copyHost() == nil {
		return
	}
	m.reach(midRehearsal + state.Kind(cmd))
	for _, e := range after.EventsAfter(before.LastEvent) {
		m.reach(midRehearsal + eventReached(e.Kind))
	}
}

// copyHost returns a host that runs the copy of a rehearsal in progress, or nil.
func (m *rehearsalModel) copyHost() *simHost {
	defer m.lock()()
	for _, k := range m.scratches {
		if !k.trial.ended {
			return k.host
		}
	}
	return nil
}

// intrude waits for a copy and carries out an action. If st.host is atOperation, the action hits the copy's host.
// Otherwise, st.host is atLeader or atPartner, which is the host with the database's data.
func (m *rehearsalModel) intrude(action string, st step) {
	var h *simHost
	if !m.w.holdsWithin(5*time.Second, 250*time.Millisecond, func() bool { h = m.copyHost(); return h != nil }) {
		return
	}
	if home := m.w.data.homeOf("db"); st.host == atPartner && home != nil {
		h = home.simHost
	} else if l := m.w.leader(); st.host == atLeader && l != nil {
		h = l
	}
	if slices.Contains([]string{"reboot", "restart-engine", "lose-host", "remove-host"}, action) {
		m.stopScratches(h)
	}
	st.action, st.host = action, slices.Index(m.w.hosts, h)
	m.w.actions[action](st)
}

func (m *rehearsalModel) stopScratches(h *simHost) {
	defer m.lock()()
	for _, k := range m.scratches {
		k.stopped = k.stopped || k.host == h
	}
}

// tick checks that the containers of the rehearsals that have ended are removed.
func (m *rehearsalModel) tick(state.Cluster) {
	const limit = 20 * time.Second
	m.noteMigrations()
	var faults int
	m.w.locked(func() { faults = m.w.faults })
	defer m.lock()()
	for id, k := range m.scratches {
		if !k.trial.ended || faults > 0 || k.host.process.Load() == nil {
			k.wanted = time.Now()
		} else if time.Since(k.wanted) > limit {
			m.w.fail("rehearsal-cleans-up", "%s has had a container of %s for %s after its end", k.host.name, k.task, limit)
			delete(m.scratches, id)
		}
	}
}

func (m *rehearsalModel) unsettled(state.Cluster) string {
	defer m.lock()()
	for _, k := range m.scratches {
		if k.host.process.Load() != nil {
			return k.host.name + " has a container of a rehearsal"
		}
	}
	return ""
}
