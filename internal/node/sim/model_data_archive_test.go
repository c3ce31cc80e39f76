package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/data/pitr"
	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/state"
)

// This file models continuous backups. The deciders of package pitr are real, and the slots, the
// receivers and the files are models. A chain does not follow a switch here. The invariants are:
//
//   - archive-restores: the active store has the base backup and the WAL of the window that the state claims.
//   - chain-stays-open: no chain is broken off while its slot holds all WAL and its receiver may return.
//   - recovery-is-newest: a recovery starts from the newest data that its host can read.
//   - task-ends: the archive catches up with a database that works.

const (
	// archiveEvery is the interval of the checks and the uploads.
	archiveEvery = 10 * time.Second
	// slotLimit is the WAL that a slot holds, which takes five minutes to write.
	slotLimit = 300 * walRecordSize
)

// chainKey identifies the files of a chain in one store. store is empty for a directory.
type chainKey struct{ store, chain string }

// chainFiles has the WAL from start to the record end, and the ends of the base backups by ID.
type chainFiles struct {
	start uint64
	end   *walRecord
	bases map[string]*walRecord
}

func drawContinuous(g *generator) {
	needDatabase(g)
	if g.chance(0.6) {
		needHosts(g)
	}
	addBackup(g, "db")
	g.project = g.project.with(composeKeys{
		"services.db.x-backup.engine": "", "services.db.x-backup.continuous": g.pick("true", "{keep: 2d}"),
		"services.db.x-backup.to": `["` + simBucket + `"]`,
	})
	favor(g, func(g *generator) step {
		return g.pick(
			step{action: "restore-point", service: "db", lasts: g.pick(0, 15*time.Second)},
			step{action: "recover", service: "db", lasts: g.between(0, 10*time.Second)},
			step{action: g.pick("reboot", "kill-daemon", "partition"), host: g.intn(len(g.hosts)), lasts: g.pick(30*time.Second, 3*time.Minute)})
	})
}

// filesOf returns the files of a chain in the store that c names.
func (d *dataModel) filesOf(c state.Cluster, service string, h state.Chain) *chainFiles {
	key := chainKey{chain: h.ID}
	if h.InBuckets() {
		key.store = c.BackupSettingsOf(service).Store()
	}
	if d.archives[key] == nil {
		d.archives[key] = &chainFiles{bases: map[string]*walRecord{}}
	}
	return d.archives[key]
}

// archiver does one daemon's part of the continuous backups.
type archiver struct {
	*dataHost
	cluster *replica.Cluster
}

// run mirrors pitr.Archiver.Run.
func (v archiver) run(ctx context.Context) error {
	for pause := time.Second; ctxtime.Sleep(ctx, pause) == nil; pause = archiveEvery {
		for _, work := range []func(state.Cluster, state.Service) []state.Command{v.keepSlots, v.upload, v.takeBase, v.prune} {
			c, _ := v.cluster.Current()
			for name, s := range c.Services() {
				if _, archived := c.Archives.Get(name); !v.cluster.Settled() || (!archived && c.For(name).Spec.ContinuousOf(name) == nil) {
					continue
				}
				unlock := v.model.lock()
				cmds := work(c.For(name), s)
				if unlock(); len(cmds) == 0 {
					continue
				}
				// The next round starts from the state, whatever has become of these commands.
				if err := v.cluster.Propose(ctx, cmds...); err != nil {
					v.sim.tracef("archiver of %s: %v", v.name, err)
				}
			}
		}
	}
	return ctx.Err()
}

// server returns the primary of a service if this host can reach it, or nil.
func (v archiver) server(c state.Cluster, service string) *dataContainer {
	i, _ := c.PrimaryOf(service)
	k := v.model.containers[i.Container]
	if k == nil || !k.running || i.Phase != state.Ready || k.postgres().wal == nil || k.postgres().standby ||
		(k.host != v.dataHost && v.sim.net.broken(v.simHost, k.host.simHost)) {
		return nil
	}
	return k
}

func (k *dataContainer) setSlot(chain string, position uint64) {
	k.update(func(dir *directory) {
		slots := map[string]uint64{}
		maps.Copy(slots, dir.postgres.walSlots)
		slots[chain] = position
		dir.postgres.walSlots = slots
	})
}

// keepSlots mirrors slotKeeper.reconcile.
func (v archiver) keepSlots(c state.Cluster, s state.Service) (cmds []state.Command) {
	k := v.server(c, s.Name)
	if k == nil || k.host != v.dataHost {
		return nil
	}
	k.appendWAL(false)
	pg := k.postgres()
	status := postgres.Status{System: pg.system, Timeline: 1, Position: pg.wal.position}
	for id, at := range pg.walSlots {
		status.Slots = append(status.Slots, postgres.Slot{Name: pitr.SlotName(id), Retained: int64(pg.wal.position - at)})
	}
	a, _ := c.Archives.Get(s.Name)
	var open []state.Chain
	for _, h := range slices.DeleteFunc(slices.Clone(a.Chains), func(h state.Chain) bool { return !h.Open() }) {
		why := pitr.BrokenBy(c, h, status, slotLimit)
		at, exists := pg.walSlots[h.ID]
		if _, member := c.Hosts.Get(h.Receiver); why != "" && member && exists && pg.wal.position-at <= slotLimit && pg.system == h.Source.System {
			v.model.fail("chain-stays-open", "chain %s is closed, although its slot has all WAL: %s", h.ID, why)
		}
		if c.Spec.ContinuousOf(s.Name) == nil {
			why = "x-backup.continuous was removed"
		}
		if why == "" {
			open = append(open, h)
		} else {
			cmds = append(cmds, state.CloseChain{Service: s.Name, Host: v.name, Chain: h.ID, Reason: why})
		}
	}
	if c.Spec.ContinuousOf(s.Name) == nil {
		return cmds
	}
	if !a.Server.Installed {
		cmds = append(cmds, state.ReportArchiveServer{Service: s.Name, Host: v.name, Server: state.ArchiveServer{Installed: true, Streaming: true}})
	}
	source := state.ChainSource{System: pg.system, Timeline: 1, SegmentSize: walRecordSize, DataDir: postgresDirectory, Mount: postgresDirectory}
	switch closing, next := pitr.Renewal(c, s, v.name, open, state.Chain{Source: source, Signer: "signer"}, v.cluster.Now()); {
	case closing != "":
		cmds = append(cmds, state.CloseChain{Service: s.Name, Host: v.name, Chain: closing})
	case next != nil:
		next.ID = fmt.Sprint(s.Name, "_", c.Index)
		k.setSlot(next.ID, pg.wal.position)
		cmds = append(cmds, state.BeginChain{Service: s.Name, Host: v.name, Chain: *next})
	}
	return cmds
}

// upload receives and uploads the WAL of this host's chains.
func (v archiver) upload(c state.Cluster, s state.Service) (cmds []state.Command) {
	a, _ := c.Archives.Get(s.Name)
	for _, h := range a.Chains {
		head, k := h.Head(), v.server(c, s.Name)
		if h.Receiver != v.name || head.Complete || c.InFormerStore(s.Name, h) || v.checkSpace() != nil {
			continue
		}
		files := v.model.filesOf(c, s.Name, h)
		if k != nil && h.Open() {
			pg := k.postgres()
			if at, exists := pg.walSlots[h.ID]; exists && pg.wal.position-at <= slotLimit {
				if files.end == nil {
					files.start = at
				}
				files.end = pg.wal
				k.setSlot(h.ID, pg.wal.position)
			}
		}
		if head.Complete = !h.Open(); files.end != nil {
			head.End, head.Until = state.LSN(files.end.position), files.end.dated
		}
		if head.Start == 0 {
			head.Start = state.LSN(files.start)
		}
		if head != h.Head() {
			cmds = append(cmds, state.RecordWAL{Service: s.Name, Chain: h.ID, Copy: head})
		}
	}
	return cmds
}

// takeBase takes the base backup that the newest open chain needs.
func (v archiver) takeBase(c state.Cluster, s state.Service) []state.Command {
	a, _ := c.Archives.Get(s.Name)
	k, settings := v.server(c, s.Name), c.Spec.ContinuousOf(s.Name)
	for _, h := range slices.Backward(a.Chains) {
		if !h.Open() {
			continue
		}
		if k == nil || k.host != v.dataHost || settings == nil || k.postgres().system != h.Source.System ||
			!pitr.BaseDue(a, h, settings.BaseEvery, v.cluster.Now()) {
			return nil
		}
		k.appendWAL(false)
		end := k.postgres().wal
		b := &state.BaseBackup{
			ID: fmt.Sprint("base_", c.Index, "_", end.position), Start: state.LSN(end.position), End: state.LSN(end.position), Ended: end.dated,
			Copies: h.Targets(),
		}
		v.model.filesOf(c, s.Name, h).bases[b.ID] = end
		return []state.Command{state.RecordBase{Service: s.Name, Chain: h.ID, Base: b}}
	}
	return nil
}

// prune mirrors Archiver.prune. It keeps the WAL, because no check depends on its removal.
func (v archiver) prune(c state.Cluster, s state.Service) []state.Command {
	a, _ := c.Archives.Get(s.Name)
	cmds, chains := pitr.Prunable(c, a, v.name, v.cluster.Now())
	for _, h := range chains {
		forget := state.ForgetBases{Service: s.Name, Chain: h.ID}
		for _, b := range h.Bases {
			if b.Expired {
				delete(v.model.filesOf(c, s.Name, h).bases, b.ID)
				forget.Bases = append(forget.Bases, b.ID)
			}
		}
		cmds = append(cmds, forget)
	}
	return cmds
}

// replay returns the last WAL record of a point, from the files that the active store has.
func (d *dataModel) replay(c state.Cluster, p state.Point) (*walRecord, error) {
	a, _ := c.Archives.Get(p.Service)
	h, bases := a.Starts(p.At, c.Time)
	if len(bases) == 0 {
		return nil, errors.New("the archive does not have that time")
	}
	files := d.filesOf(c, p.Service, h)
	base, end := files.bases[bases[0].ID], files.end
	if base == nil || end == nil || base.position < files.start || end.position < uint64(h.Head().End) || !end.extends(base) {
		d.fail("archive-restores", "the state offers %s from %s, and the store lacks the files", p.ID(), bases[0].ID)
		return nil, errors.New("files are missing")
	}
	for !p.At.IsZero() && end != base && end.dated.After(p.At) {
		end = end.previous
	}
	return end, nil
}

// readPoint is backupRunner.read for a point of a continuous backup.
func (d *dataModel) readPoint(c state.Cluster, p state.Point) (storedBackup, error) {
	end, err := d.replay(c, p)
	if err != nil {
		return storedBackup{}, err
	}
	place := restoredPlace{mountAt(c.Spec.DataOf(p.Service), postgresDirectory), fileTree{"": {writes: end.writes}}}
	d.backups.stored[p.ID()] = storedBackup{id: p.ID(), taken: end.taken, places: []restoredPlace{place}, ofDatabase: true}
	return d.backups.stored[p.ID()], nil
}

// checkArchives checks the end of every window that the state claims.
func (d *dataModel) checkArchives() {
	for a := range d.cluster.Archives.Values() {
		if _, claimed := d.cluster.FindBackup(state.Point{Service: a.Service}.ID()); claimed {
			// A violation is recorded by replay.
			_, _ = d.replay(d.cluster, state.Point{Service: a.Service})
		}
	}
}

// restorePoint restores the database as it was st.lasts ago, or the end of the archive.
func (d *dataModel) restorePoint(st step) {
	p := state.Point{Service: st.service}
	if st.lasts > 0 {
		p.At = time.Now().Add(-st.lasts)
	}
	d.complete(exchange.TaskOrder{Kind: state.TaskRestore, Service: st.service, Backup: p.ID()})
}

// checkRecoverySource checks the backup that a recovery has chosen.
func (d *dataModel) checkRecoverySource(c state.Cluster, t state.Task) {
	takenAt := func(id string) time.Time {
		if p, isPoint := state.ParsePoint(id); isPoint {
			if end, err := d.replay(c, p); err == nil {
				return end.taken
			}
		}
		return d.backups.stored[id].taken
	}
	chosen := takenAt(t.Backup)
	ids := []string{state.Point{Service: t.Service}.ID()}
	for r := range c.BackupsOf(t.Service) {
		ids = append(ids, r.ID)
	}
	for _, id := range ids {
		if r, known := c.FindBackup(id); known && r.ReadableOn(t.Host) && takenAt(id).Sub(chosen) > 3*archiveEvery {
			d.fail("recovery-is-newest", "%s is recovered from %s, although %s is %s newer", t.Service, t.Backup, id, takenAt(id).Sub(chosen))
		}
	}
}

// staleArchive returns a working database whose recent writes cannot be restored, or "".
func staleArchive(c state.Cluster) string {
	for name := range c.Services() {
		if c.For(name).Spec.ContinuousOf(name) == nil || c.Working(name) == 0 {
			continue
		}
		if end, _ := c.FindBackup(state.Point{Service: name}.ID()); time.Since(end.Began) > 3*archiveEvery {
			return "the archive of " + name + " is not current"
		}
	}
	return ""
}

// TestSimDataArchive takes a continuous backup through the operations that few seeds reach.
func TestSimDataArchive(t *testing.T) {
	db := withBackup(dataProject(map[string]string{"db": "[data:" + postgresDirectory + "]"}), "db", "{last: 9}")
	db.set("db", "x-backup.continuous", "{keep: 1d}")
	on := func(action string) step { return step{action: action, service: "db"} }
	aDay := step{action: "idle", lasts: day}
	for name, c := range map[string]struct {
		scenario
		want string
	}{
		"restore":        {inTurn(1, db, on("restore-point")), eventReached(state.EventRestored)},
		"recovery":       {inTurn(3, db, on("recover")), eventReached(state.EventDataRecovered)},
		"expiry":         {inTurn(1, db, aDay, aDay, aDay, aDay), "forget_bases"},
		"missing backup": {inTurn(1, db, on("backup"), on("lose-backup")), "report_backups"},
	} {
		t.Run(name, func(t *testing.T) {
			inParallel(t)
			o := play(t, c.scenario, func(string) bool { return true })
			for _, v := range o.violations {
				t.Errorf("%s%s", v, v.history())
			}
			if !o.reached[c.want] {
				t.Errorf("the run has not reached %s", c.want)
			}
		})
	}
}
