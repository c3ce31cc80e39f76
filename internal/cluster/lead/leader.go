package lead

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// Log is the local Raft log. It never forwards proposals, because a new leader
// must not commit the results of an earlier leader's rounds.
type Log interface {
	Propose(ctx context.Context, cmds ...state.Command) error
}

// Telemetry holds the measurements of all hosts.
type Telemetry interface {
	// Reset discards all data at the start of a new leadership term.
	Reset()
	// Recalled records a host's recent history of its own instances.
	Recalled(host string, m exchange.Memory)
	// View returns the input of a round, and the time to check again for late
	// hosts, which is zero if no host is late.
	View(c state.Cluster) (v plan.View, late time.Time)
	// Measured returns a round with only the measurements filled in.
	Measured() exchange.Round
}

// Peers calls other hosts by address.
type Peers interface {
	Recall(ctx context.Context, address string, span time.Duration) (exchange.Memory, error)
}

// Journal records decisions without blocking on the disk.
type Journal interface {
	Add(service string, r autoscale.Record) error
}

// Options configures a Leader.
type Options struct {
	Host      string
	Cluster   follow.Timed
	Log       Log
	Telemetry Telemetry
	// Databases returns the database samples of all hosts. It may be nil.
	Databases func() []exchange.Database
	// FrontPages returns plan.View.FrontPages. It may be nil.
	FrontPages func() map[string]plan.FrontPage
	// Peers is nil in a single-host cluster.
	Peers Peers
	// Memory returns each service's recorded memory behavior. It may be nil.
	Memory func() map[string]capacity.Memory
	// Outlook returns the instance count that each service needed at this time
	// on earlier days, and when the hosts will run out of CPU, which is zero if
	// not foreseeable. It may be nil.
	Outlook func() (needed map[string]int, fullAt time.Time)
	// Expected is plan.View.Expected. It may be nil.
	Expected func(service string, from, to time.Time) float64
	// Inherit passes this host's copy of the previous leader's frames to
	// Telemetry, and returns how far back frames are still missing. It may be
	// nil.
	Inherit func() time.Duration
	// Journal is nil if decisions are not recorded.
	Journal Journal
	// HandOver transfers leadership to one of the given servers. It is nil if
	// transfer is not possible.
	HandOver func(ctx context.Context, among ...string) error
	// Reachable returns an error if a revision cannot be rolled back to. If it
	// is nil, the check is skipped.
	Reachable func(ctx context.Context, revision uint64) error
	// ReachableIn is Reachable for a side project.
	ReachableIn func(ctx context.Context, project string, revision uint64) error
	// Grace is how long a host may be silent before its instances are replaced.
	Grace  time.Duration
	Logger *slog.Logger
}

// Leader runs the planning rounds while this host is the leader.
type Leader struct {
	Options
	// reported is signaled when a host has reported.
	reported chan struct{}
	// noEngineSince is the time since which this leader's Docker has been unavailable,
	// or zero.
	noEngineSince time.Time
	// corrections is the count of cluster time corrections that the telemetry
	// belongs to.
	corrections int
	// poolHistory and previewHistory hold the observations of this leadership term.
	poolHistory    plan.PoolHistory
	previewHistory plan.PreviewHistory
	// observation is reset with the telemetry.
	observation plan.Observation
	// settled is the last complete round that had no steps.
	settled settledRound

	mu    sync.Mutex
	round plan.Result
	// connections is from the input of that round.
	connections []plan.ConnectionUsage
	// at is the time of the last round, or zero while this host is not the
	// leader.
	at time.Time
}

// New returns a Leader. Call Lead to start it.
func New(o Options) *Leader { return &Leader{Options: o, reported: make(chan struct{}, 1)} }

const (
	// refusedDelay is the delay after a round that was not completely
	// committed. Whatever the cause, the round must not be retried as fast as
	// the Raft log allows.
	refusedDelay = 250 * time.Millisecond
	// maxPause is the longest time between rounds, because the passage of time
	// alone can change a decision.
	maxPause = time.Second
	// reportsWithin is how long a round waits for the remaining hosts' reports
	// after the first. All hosts sample at the same time, so one round per
	// report would be wasteful.
	reportsWithin = 10 * time.Millisecond
	// In a larger cluster, a round waits reportsPerHost for each host, but at
	// most reportsWithinMax.
	reportsPerHost, reportsWithinMax = 2 * time.Millisecond, 200 * time.Millisecond
)

// Lead runs planning rounds until ctx is canceled, which happens when
// leadership is lost.
func (l *Leader) Lead(ctx context.Context) error {
	l.Logger.InfoContext(ctx, "this host is the leader")
	c, _ := l.Cluster.Current()
	l.corrections = c.Corrections
	l.Telemetry.Reset()
	l.observation = plan.Observation{}
	l.noEngineSince = time.Time{}
	l.poolHistory = plan.PoolHistory{}
	l.previewHistory = plan.PreviewHistory{}
	defer l.clearRound()
	span := l.inherit(c)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { l.recall(ctx, c, span); return nil })
	g.Go(func() error { return l.rounds(ctx) })
	return g.Wait()
}

// Wake triggers the next round because a host has reported.
func (l *Leader) Wake() {
	select {
	case l.reported <- struct{}{}:
	default:
	}
}

// rounds runs the planning loop.
func (l *Leader) rounds(ctx context.Context) error {
	var b brake
	side := sideRollbacks{commit: l.commit}
	defer side.group.Wait()
	for {
		c, changed := l.Cluster.Current()
		next := time.Now().Add(maxPause)
		reported := l.reported
		if c.ID != "" {
			r, late := l.plan(ctx, c)
			if r.Steps = side.start(ctx, r.Steps); len(r.Steps) > 0 {
				// A commit changes the state, and the next round starts from
				// the new state.
				pause, first := b.pause(time.Now())
				if first {
					l.Logger.ErrorContext(ctx, "the planner is not converging and is being throttled; please report this bug with the output of supervisord events", "rounds", maxRounds)
				}
				if l.commit(ctx, r.Steps) {
					l.record(ctx, r.Records)
				} else {
					pause = max(pause, refusedDelay)
				}
				if pause == 0 {
					continue
				}
				next = time.Now().Add(pause)
				changed = nil
				reported = nil
			} else {
				l.record(ctx, r.Records)
				next = l.earlier(next, r.Next, late)
			}
		}
		if err := l.wait(ctx, next, changed, reported); err != nil {
			return err
		}
	}
}

// wait blocks until the deadline, a state change, or the arrival of the hosts'
// reports.
func (l *Leader) wait(ctx context.Context, until time.Time, changed, reported <-chan struct{}) error {
	t := time.NewTimer(time.Until(until))
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
			return nil
		case <-reported:
			c, _ := l.Cluster.Current()
			if c.Hosts.Len() <= 1 {
				return nil
			}
			reported = nil
			t.Reset(min(max(reportsWithin, time.Duration(c.Hosts.Len())*reportsPerHost), reportsWithinMax))
		case <-t.C:
			// The next round covers any reports that arrived meanwhile.
			select {
			case <-l.reported:
			default:
			}
			return nil
		}
	}
}

// record stores the decisions with their inputs.
func (l *Leader) record(ctx context.Context, records map[string]autoscale.Record) {
	if l.Journal == nil {
		return
	}
	for service, r := range records {
		if err := l.Journal.Add(service, r); err != nil {
			l.Logger.WarnContext(ctx, "cannot record a scaling decision", "err", err)
		}
	}
}

// earlier returns the earliest of next, which is in local time, and the
// non-zero times, which are in cluster time.
func (l *Leader) earlier(next time.Time, times ...time.Time) time.Time {
	for _, at := range times {
		if at.IsZero() {
			continue
		}
		if here := time.Now().Add(at.Sub(l.Cluster.Now())); here.Before(next) {
			next = here
		}
	}
	return next
}

// roundInput returns the input of a round. It discards measurements taken before a
// correction of the cluster time, which would make hosts appear silent.
func (l *Leader) roundInput(c state.Cluster) (v plan.View, late time.Time) {
	for {
		if c.Corrections != l.corrections {
			l.corrections = c.Corrections
			l.Telemetry.Reset()
			l.observation = plan.Observation{}
		}
		v, late = l.Telemetry.View(c)
		newest, _ := l.Cluster.Current()
		if newest.Corrections == c.Corrections {
			return v, late
		}
		c = newest
	}
}

// plan runs one round and stores its result for the API.
func (l *Leader) plan(ctx context.Context, c state.Cluster) (r plan.Result, late time.Time) {
	v, late := l.roundInput(c)
	l.observation = l.observation.With(v)
	v.Observation = l.observation
	v.Grace = l.Grace
	v.PreviewHistory = l.previewHistory
	if l.Memory != nil {
		v.Memory = capacity.WithFootprints(l.Memory(), v.Memory)
	}
	if l.Outlook != nil {
		v.Foreseen, _ = l.Outlook()
	}
	if l.FrontPages != nil {
		v.FrontPages = l.FrontPages()
	}
	if l.Peers == nil {
		v.Contact = nil
	} else {
		// This host needs no heartbeat from itself.
		v.Contact[l.Host] = v.Now
	}
	if v.Cluster.PoolSpec().HostPool != nil {
		v.Samples = l.Telemetry.Measured().Samples
		v.Expected = l.Expected
		v.PoolHistory = l.poolHistory
	}
	v.SkipDormant = l.settled.covers(v)
	if r = plan.Round(v); !v.SkipDormant {
		l.settled = settledBy(v, r)
	}
	l.poolHistory = r.NextPoolHistory
	l.previewHistory = r.NextPreviewHistory
	l.keep(r, v.Connections)
	l.yield(ctx, v)
	return r, late
}

const (
	// yieldAfter is how long the leader's Docker may be unavailable. A Docker
	// restart takes less.
	yieldAfter      = 5 * time.Second
	handOverTimeout = 2 * time.Second
)

// yield transfers leadership to a host with a working Docker if this host's has
// been unavailable for a while, because the leader checks for the images that a
// release needs.
func (l *Leader) yield(ctx context.Context, v plan.View) {
	now := time.Now()
	if v.NoEngine[l.Host] == "" || l.HandOver == nil {
		l.noEngineSince = time.Time{}
		return
	}
	if l.noEngineSince.IsZero() {
		l.noEngineSince = now
	}
	if now.Sub(l.noEngineSince) < yieldAfter {
		return
	}
	l.noEngineSince = now
	var fit []string
	for h := range v.Cluster.Hosts.Values() {
		if h.Name != l.Host && h.Server != "" && !h.IsLost() && v.NoEngine[h.Name] == "" && !v.Cluster.InPool(h.Name) {
			fit = append(fit, h.Server)
		}
	}
	if len(fit) == 0 {
		return
	}
	l.Logger.InfoContext(ctx, "transferring leadership because the container engine is unreachable")
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	if err := l.HandOver(ctx, fit...); err != nil && ctx.Err() == nil {
		l.Logger.WarnContext(ctx, "cannot transfer leadership, retrying", "err", err)
	}
}

// commit proposes the steps of a round as one entry. It returns false if the
// caller should back off.
func (l *Leader) commit(ctx context.Context, steps []plan.Step) bool {
	// The steps after a rollback assume that it takes effect immediately. It may become a
	// pause instead, and its image check can take seconds, so they are planned again.
	if n := slices.IndexFunc(steps, func(s plan.Step) bool { _, ok := s.Command.(state.RollBack); return ok }); n >= 0 {
		steps = steps[:n+1]
	}
	cmds := make([]state.Command, len(steps))
	for i, s := range steps {
		s.Command = l.checkRollback(ctx, s)
		cmds[i] = s.Command
		l.Logger.InfoContext(ctx, "step", "command", state.Kind(s.Command), "of", s.Command, "why", s.Why)
	}
	err := l.Log.Propose(ctx, cmds...)
	refused, committed := errors.AsType[state.Refusals](err)
	if err != nil && !committed && ctx.Err() == nil {
		l.Logger.WarnContext(ctx, "cannot commit a planning round", "err", err)
	}
	for i, err := range refused {
		if err != nil {
			// The state changed between the round and its commit, and the next
			// round sees that. Without new input the round would only repeat.
			l.Logger.InfoContext(ctx, "step rejected", "command", state.Kind(cmds[i]), "of", cmds[i], "err", err)
		}
	}
	return err == nil
}

// rollbackCheckTimeout limits the image check before a rollback. The main project's check
// blocks the leader's loop.
const rollbackCheckTimeout = 10 * time.Second

// checkRollback leaves the services that cannot go back out of a rollback. If that is impossible, it replaces the
// rollback with a pause, so that the remaining instances keep serving.
func (l *Leader) checkRollback(ctx context.Context, s plan.Step) state.Command {
	project, back, ok := s.RollBack()
	// An operator's rollback with data was checked when it was requested.
	if !ok || back.Data != nil {
		return s.Command
	}
	ctx, cancel := context.WithTimeout(ctx, rollbackCheckTimeout)
	defer cancel()
	var err error
	switch {
	case project == "" && l.Reachable != nil:
		err = l.Reachable(ctx, back.To)
	case project != "" && l.ReachableIn != nil:
		err = l.ReachableIn(ctx, project, back.To)
	}
	if err == nil {
		return s.Command
	}
	var instead state.Command = state.PauseRollout{Revision: back.Revision, Why: fmt.Sprintf("%s; %v", back.Why, err)}
	if partial, ok := errors.AsType[*state.PartialRollbackError](err); ok && partial.ChangesOthers {
		back.Stays = &partial.Stays
		instead = back
	}
	if project != "" {
		return state.InProject{Project: project, Command: instead}
	}
	return instead
}

func (l *Leader) keep(r plan.Result, connections []plan.ConnectionUsage) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.round, l.connections = r, connections
	l.at = time.Now()
}

// clearRound discards the last round when leadership ends.
func (l *Leader) clearRound() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.round, l.connections = plan.Result{}, nil
	l.at = time.Time{}
}

// LastRound returns the time of the last round. It is zero before the first
// round and while this host is not the leader.
func (l *Leader) LastRound() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.at
}

// Round returns the last round of the current leadership term. The caller must
// not modify its maps.
func (l *Leader) Round() exchange.Round {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.Telemetry.Measured()
	r.At = l.at
	r.Decisions = l.round.Decisions
	r.Pending = l.round.Pending
	r.Verdicts = l.round.Verdicts
	r.Pool = l.round.Pool
	r.Connections = l.connections
	if l.Memory != nil {
		r.Memory = capacity.WithFootprints(l.Memory(), r.Memory)
	}
	if l.Outlook != nil {
		_, r.FullAt = l.Outlook()
	}
	if l.Databases != nil {
		r.Databases = l.Databases()
	}
	return r
}
