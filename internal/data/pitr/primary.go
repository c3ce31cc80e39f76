package pitr

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// heartbeatEvery is the interval between checks of a server, each of which commits a
	// transaction. settleEvery is the interval while the receiver connects.
	heartbeatEvery = 15 * time.Second
	settleEvery    = 3 * time.Second
	// diskEvery is the interval between measurements of the free space.
	diskEvery = time.Minute
)

// slotKeeper maintains the replication slots of a database on this host.
type slotKeeper struct {
	*Archiver
	service, container string
	// free and mount are the results of the measurement at measured.
	free     int64
	mount    string
	measured time.Time
	// limit is the value that this process last gave max_slot_wal_keep_size.
	limit int64
	// began is the start of the slotKeeper or of the newest chain.
	began time.Time
}

// run checks the server until ctx is canceled.
func (t *slotKeeper) run(ctx context.Context) {
	for t.began = time.Now(); ; {
		c, _ := t.Cluster.Current()
		status := t.check(ctx, c)
		wait := heartbeatEvery
		if !status.Streaming && time.Since(t.began) < time.Minute {
			wait = settleEvery
		}
		// A restore needs a transaction after its target time.
		task, _ := c.Tasks.Get(t.service)
		if !t.pause(ctx, wait, func(now state.Cluster) bool {
			next, _ := now.Tasks.Get(t.service)
			_, replays := state.ParsePoint(next.Backup)
			return (replays && next.ID != task.ID) || now.For(t.service).Spec.Revision != c.For(t.service).Spec.Revision
		}) {
			return
		}
	}
}

// check brings the server in line with the state once, and reports its status.
func (t *slotKeeper) check(ctx context.Context, c state.Cluster) state.ArchiveServer {
	a, _ := c.Archives.Get(t.service)
	status := a.Server
	status.Streaming = false
	status.Error = ""
	p, err := newServer(t.Containers, t.container, c.For(t.service).Spec.Services[t.service])
	if err == nil {
		err = t.reconcile(ctx, c, p, &status)
	}
	if ctx.Err() != nil {
		return status
	}
	if err != nil {
		status.Error = summary(err)
	}
	if err := t.report(ctx, status); err != nil {
		t.Log.WarnContext(ctx, "cannot report the status of a continuous backup", "service", t.service, "err", err)
	}
	if status.Error != "" && status.Error != a.Server.Error {
		t.Log.WarnContext(ctx, "cannot archive a database, retrying", "service", t.service, "err", err)
	}
	return status
}

func (t *slotKeeper) report(ctx context.Context, status state.ArchiveServer) error {
	c, _ := t.Cluster.Current()
	if a, _ := c.Archives.Get(t.service); a.Server == status {
		return nil
	}
	return t.propose(ctx, state.ReportArchiveServer{Service: t.service, Host: t.Host, Server: status})
}

func (t *slotKeeper) observe(ctx context.Context, p *server) (facts, error) {
	f, err := p.facts(ctx)
	if err == nil && time.Since(t.measured) >= diskEvery {
		if t.free, t.mount, err = p.Disk(ctx, f.Directory); err == nil {
			t.measured = time.Now()
		}
	}
	f.mount = t.mount
	f.free = t.free
	return f, err
}

func (t *slotKeeper) reconcile(ctx context.Context, c state.Cluster, p *server, status *state.ArchiveServer) error {
	f, err := t.observe(ctx, p)
	if err != nil {
		return err
	}
	settings := c.For(t.service).Spec.ContinuousOf(t.service)
	if settings == nil {
		return t.uninstall(ctx, c, p, f, status)
	}
	limit := bufferLimit(settings.Buffer, f.free, f.retained(), f.SegmentSize)
	if why := f.unsupported(); why != "" {
		_, err := t.retire(ctx, c, p, f, func(state.Chain) string { return why })
		return errors.Join(errors.New(why), err)
	}
	if h, ahead := chainAhead(c, t.service, f.Status); ahead {
		// The chain stays open, so that its end remains the latest point to restore.
		return t.propose(ctx, state.ReportRewind{Service: t.service, Host: t.Host, Chain: h.ID})
	}
	if c, err = t.follow(ctx, c, p, f, limit); err != nil {
		return err
	}
	open, err := t.retire(ctx, c, p, f, func(h state.Chain) string { return BrokenBy(c, h, f.Status, limit) })
	if err != nil {
		return err
	}
	if _, ok := dataMount(c.For(t.service).Spec, t.service, f.source()); !ok {
		return fmt.Errorf("the data directory %s is not in a volume or directory of this host", f.Directory)
	}
	if err := checkWALMount(c.For(t.service).Spec, t.service, f.source()); err != nil {
		return err
	}
	// The state must show that there is something to remove before there is.
	status.Installed = true
	if a, _ := c.Archives.Get(t.service); !a.Server.Installed {
		if err := t.report(ctx, *status); err != nil {
			return err
		}
	}
	status.Streaming = slices.ContainsFunc(open, func(h state.Chain) bool { s, _ := f.Slots.Get(SlotName(h.ID)); return s.Active })
	return errors.Join(t.limitSlots(ctx, p, f, limit, status), t.renew(ctx, c, p, f, open))
}

// checkWALMount rejects a separate mount for pg_wal, which a restore would not replace.
func checkWALMount(spec state.Spec, service string, source state.ChainSource) error {
	for _, m := range spec.Services[service].Container.Mounts {
		if postgres.Within(m.Target, path.Join(source.DataDir, "pg_wal")) {
			return fmt.Errorf("%s is a separate mount, so the database could not be restored", m.Target)
		}
	}
	return nil
}

// dataMount returns the storage of a service that has the data directory.
func dataMount(spec state.Spec, service string, source state.ChainSource) (state.Mount, bool) {
	for _, m := range spec.DataOf(service) {
		if path.Clean(m.Target) == source.Mount {
			return m, true
		}
	}
	return state.Mount{}, false
}

// retire closes the chains for which broken returns a reason, drops the slots that no open
// chain uses, and returns the open chains. It drops slots even if the cluster has no
// leader, because they could fill the disk.
func (t *slotKeeper) retire(ctx context.Context, c state.Cluster, p *server, f facts, broken func(state.Chain) string) (open []state.Chain, err error) {
	a, _ := c.Archives.Get(t.service)
	for _, h := range a.Chains {
		if !h.Open() {
			continue
		}
		if why := broken(h); why != "" {
			err = errors.Join(err, t.propose(ctx, state.CloseChain{Service: t.service, Host: t.Host, Chain: h.ID, Reason: why}))
		} else {
			open = append(open, h)
		}
	}
	for _, s := range f.Slots {
		if ours(s) && !needs(open, s) {
			err = errors.Join(err, p.DropSlot(ctx, s.Name))
		}
	}
	return open, err
}

// limitSlots maintains max_slot_wal_keep_size, unless the user has set it or has slots,
// which it would also limit.
func (t *slotKeeper) limitSlots(ctx context.Context, p *server, f facts, limit int64, status *state.ArchiveServer) error {
	if c, _ := t.Cluster.Current(); c.For(t.service).Spec.Services[t.service].HasStandby() {
		// The setting applies to the standby's slot too. The daemon still enforces the buffer.
		limit = f.StandbyRetention(f.free + f.Slots.Retained())
	}
	foreign := f.Slots.Foreign()
	owned := status.LimitsSlots || postgres.IsStandbyRetention(f.SlotLimit)
	switch {
	case foreign && owned:
		limit = 0
	case foreign, !owned && !f.Unlimited:
		return nil
	case !f.Unlimited && limit >= t.limit*3/4 && limit <= t.limit*5/4:
		// The free space changes all the time.
		return nil
	}
	// After a restart, an unrecorded limit would be taken for the user's.
	if limit > 0 && !status.LimitsSlots {
		status.LimitsSlots = true
		if err := t.report(ctx, *status); err != nil {
			return err
		}
	}
	if err := p.LimitSlots(ctx, limit); err != nil {
		return err
	}
	t.limit, status.LimitsSlots = limit, limit > 0
	return nil
}

// renew starts a chain if there is none, or if the receiver, the targets or the keys must change.
// In that case the old chain continues until the new one can be restored.
func (t *slotKeeper) renew(ctx context.Context, c state.Cluster, p *server, f facts, open []state.Chain) error {
	s := c.For(t.service).Spec.Services[t.service]
	signer, err := t.Signer(ctx)
	if err != nil {
		return fmt.Errorf("get the signing key: %w", err)
	}
	// The standby may have got its host during the queries.
	latest, _ := t.Cluster.Current()
	closing, next := Renewal(latest, s, t.Host, open, state.Chain{Source: f.source(), Signer: signer.String()}, t.Cluster.Now())
	switch {
	case closing != "":
		return t.propose(ctx, state.CloseChain{Service: t.service, Host: t.Host, Chain: closing})
	case next == nil:
		return nil
	case !t.Cluster.Connected():
		return errors.New("the cluster has no leader")
	}
	password, err := t.password(ctx, t.service)
	if err != nil {
		return err
	}
	next.ID = newID(t.Cluster.Now())
	if err := p.createSlot(ctx, next.ID, password); err != nil {
		return err
	}
	if err := t.propose(ctx, state.BeginChain{Service: t.service, Host: t.Host, Chain: *next}); err != nil {
		return err
	}
	// The next check would drop a slot whose chain it does not see.
	t.began = time.Now()
	t.pause(ctx, proposeTimeout, func(c state.Cluster) bool { _, ok := chainOf(c, t.service, next.ID); return ok })
	return nil
}

// newID returns an ID that sorts by time and is valid in the name of a slot.
func newID(now time.Time) string {
	var random [3]byte
	_, _ = rand.Read(random[:]) // never fails
	return now.UTC().Format("20060102_150405_") + hex.EncodeToString(random[:])
}

// uninstall removes all traces of continuous backup from the server.
func (t *slotKeeper) uninstall(ctx context.Context, c state.Cluster, p *server, f facts, status *state.ArchiveServer) error {
	if _, err := t.retire(ctx, c, p, f, func(state.Chain) string { return "x-backup.continuous was removed" }); err != nil {
		return err
	}
	// The slot of a standby still needs the limit.
	if status.LimitsSlots && !slices.ContainsFunc(f.Slots, func(s postgres.Slot) bool { return !ours(s) && strings.HasPrefix(s.Name, postgres.Prefix) }) {
		if err := p.LimitSlots(ctx, 0); err != nil {
			return err
		}
	}
	if !f.Recovery {
		if err := p.dropRole(ctx); err != nil {
			return err
		}
	}
	*status = state.ArchiveServer{}
	return nil
}
