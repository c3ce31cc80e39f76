package publish

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/ingress/dnszone"
	"github.com/supervisord/supervisord/internal/state"
)

// Log is the local Raft log. It never forwards proposals, so a commit proves that this
// host still leads.
type Log interface {
	Propose(ctx context.Context, cmds ...state.Command) error
}

// Publisher maintains the public address while this host is the leader.
type Publisher struct {
	Cluster follow.Cluster
	// Look returns the state with the hosts' latest health.
	Look   func() problems.View
	Log    Log
	Logger *slog.Logger
}

const (
	// recheckEvery is the interval at which unchanged DNS records are read again, which
	// repairs edits by others.
	recheckEvery = 5 * time.Minute
	// The delay after a failed update doubles from firstRetry to lastRetry.
	firstRetry = 2 * time.Second
	lastRetry  = time.Minute
)

// Lead runs until ctx is canceled, which happens when leadership is lost.
func (p Publisher) Lead(ctx context.Context) error {
	t := term{Publisher: p}
	return follow.Watch(ctx, p.Cluster, func(ctx context.Context, c state.Cluster) follow.Next {
		if c.Spec.PublicAddress == nil && reflect.ValueOf(c.Publication).IsZero() {
			return follow.Next{}
		}
		if err := t.step(ctx, p.Look()); err != nil && ctx.Err() == nil {
			p.Logger.WarnContext(ctx, "cannot record the public address, retrying", "err", err)
		}
		return follow.Tick(time.Second)
	})
}

// term is what a leader remembers between steps.
type term struct {
	Publisher
	health map[string]health
	// last is the last update that was attempted. It is repeated at due, or never if
	// due is zero.
	last     update
	due      time.Time
	failures int
}

// update is the input of one update of the address.
type update struct {
	settings state.PublicAddress
	hosts    []string
	wanted   []netip.Addr
}

// step decides, commits, acts and confirms once. It returns only errors from the Raft
// log; a failed update is recorded in the state.
func (t *term) step(ctx context.Context, v problems.View) error {
	c := v.Cluster
	t.health = observe(v, t.health)
	plan := decide(c, t.health, v.Now)
	if c.Spec.PublicAddress == nil {
		t.last = update{}
		return t.Log.Propose(ctx, plan)
	}
	chosen := slices.DeleteFunc(candidates(c), func(h state.Host) bool { return !slices.Contains(plan.Hosts, h.Name) })
	u := update{*c.Spec.PublicAddress, plan.Hosts, addresses(chosen)}
	if !reflect.DeepEqual(u, t.last) {
		t.failures = 0
	} else if slices.Equal(plan.Owned, c.Publication.Owned) && (t.due.IsZero() || v.Now.Before(t.due)) {
		return nil
	}
	// The plan is committed even if it is unchanged, so that a deposed leader stops here.
	if err := t.Log.Propose(ctx, plan); err != nil {
		return err
	}
	failure := t.act(ctx, c, plan, chosen)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	result := state.FinishPublication{Hosts: plan.Hosts}
	var due time.Time
	if failure != nil {
		t.failures++
		result.Error, due = t.report(ctx, failure), v.Now.Add(t.backoff())
	} else if t.failures = 0; len(u.settings.Exec) == 0 {
		current := addresses(candidates(c))
		result.Released = slices.DeleteFunc(slices.Clone(plan.Owned), func(ip netip.Addr) bool { return slices.Contains(current, ip) })
		due = v.Now.Add(recheckEvery)
	}
	if err := t.Log.Propose(ctx, result); err != nil {
		return err
	}
	t.last = u
	t.due = due
	return nil
}

// act points the address to the chosen hosts.
func (t *term) act(ctx context.Context, c state.Cluster, plan state.PlanPublication, chosen []state.Host) error {
	a := *c.Spec.PublicAddress
	switch {
	case len(candidates(c)) == 0 && len(a.Exec) == 0:
		return fmt.Errorf("no eligible host has a %s or %s label", state.LabelPublicIPv4, state.LabelPublicIPv6)
	case len(chosen) == 0:
		return errors.New("no eligible host is healthy, so the address is left unchanged")
	case len(a.Exec) > 0:
		return moveIP(ctx, a.Exec, chosen[0])
	}
	z, err := dnszone.Open(ctx, a.DNSProvider, nil)
	if err != nil {
		return err
	}
	return syncRecords(ctx, z, a, addresses(chosen), plan.Owned)
}

func (t *term) backoff() time.Duration { return ctxtime.Backoff(t.failures, firstRetry, lastRetry) }

// report logs a failure and returns its text for the state.
func (t *term) report(ctx context.Context, failure error) string {
	text := text.Head(strings.ReplaceAll(failure.Error(), "\n", "; "), 500)
	log := t.Logger
	if hook, ok := errors.AsType[*hookError](failure); ok {
		log = log.With("output", fmt.Sprintf("%.500s", hook.output))
	}
	log.WarnContext(ctx, "cannot update the public address", "err", text, "retry_in", t.backoff())
	return text
}
