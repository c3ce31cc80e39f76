package pitr

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/data/witness"
	"github.com/supervisord/supervisord/internal/state"
)

// label is the part of a base backup's manifest that allows a restore without the state.
type label struct {
	Chain  string            `json:"chain"`
	Source state.ChainSource `json:"source"`
	Signer string            `json:"signer"`
	Start  state.LSN         `json:"start"`
	End    state.LSN         `json:"end"`
	Ended  time.Time         `json:"ended"`
	// Timeline is as in state.BaseBackup.
	Timeline uint32 `json:"timeline,omitempty"`
	// Diverged is set if the backup is from a stale state that no operator had reconciled.
	Diverged bool `json:"diverged,omitempty"`
	// Architecture is the server's CPU architecture. Backups of earlier versions have none.
	Architecture string `json:"architecture,omitempty"`
	// Library is the server's C library. It is empty if it is unknown, as in backups of earlier versions.
	Library string `json:"library,omitempty"`
}

// labelKey is the key of the label in backup.Content.Settings.
const labelKey = "wal"

// baseDumper takes a base backup for a chain and records its label.
type baseDumper struct {
	server *server
	label  label
}

// Extension implements backup.Dumper.
func (*baseDumper) Extension() string { return ".tar" }

// Dump implements backup.Dumper.
func (d *baseDumper) Dump(ctx context.Context, to io.Writer) (backup.Content, error) {
	library, err := d.server.ask[string](ctx, "SELECT to_json(coalesce("+libraryExpression+", ''));")
	if err != nil {
		return backup.Content{}, err
	}
	d.label.Library = library
	before, after, err := d.server.baseBackup(ctx, to)
	if err != nil {
		return backup.Content{}, err
	}
	for _, f := range []facts{before, after} {
		if f.System != d.label.Source.System || f.Timeline != cmp.Or(d.label.Timeline, d.label.Source.Timeline) {
			return backup.Content{}, errors.New("the server is on another timeline than the archived WAL")
		}
	}
	// The backup starts with a checkpoint after the first position, and flushes its last
	// record before the second.
	d.label.Start, d.label.End, d.label.Ended = before.position(), after.position(), after.Now.UTC()
	text, err := json.Marshal(d.label)
	return backup.Content{Engine: "postgres", Version: after.VersionName, Settings: map[string]string{labelKey: string(text)}}, err
}

// takeBases takes the base backups of a chain when they are due, until ctx is canceled.
func (v *Archiver) takeBases(ctx context.Context, service, container, chain string) {
	due := func(c state.Cluster) bool {
		a, _ := c.Archives.Get(service)
		h, ok := chainOf(c, service, chain)
		settings := c.For(service).Spec.ContinuousOf(service)
		return ok && settings != nil && v.Cluster.Connected() && BaseDue(a, h, settings.BaseEvery, v.Cluster.Now())
	}
	for v.pause(ctx, retryEvery, due) {
		if c, _ := v.Cluster.Current(); due(c) {
			h, _ := chainOf(c, service, chain)
			v.takeBase(ctx, service, container, h)
		}
	}
}

// takeBase takes a base backup for a chain and records the result.
func (v *Archiver) takeBase(ctx context.Context, service, container string, h state.Chain) {
	b, err := v.writeBase(ctx, service, container, h)
	if ctx.Err() != nil || errors.Is(err, errForked) {
		return
	}
	cmd := state.RecordBase{Service: service, Chain: h.ID, Base: b}
	if err != nil {
		cmd.Error = summary(err)
		v.Log.WarnContext(ctx, "a base backup failed", "service", service, "err", err)
	}
	before, _ := v.Cluster.Current()
	was, _ := before.Archives.Get(service)
	for err = v.propose(ctx, cmd); err != nil; err = v.propose(ctx, cmd) {
		if errors.Is(err, state.ErrRefused) || ctxtime.Sleep(ctx, time.Second) != nil {
			return
		}
	}
	// The next decision, and above all the next sweep, must see the result.
	recorded := func(c state.Cluster) bool {
		if a, _ := c.Archives.Get(service); b == nil {
			return !a.Base.Last.Equal(was.Base.Last)
		}
		known, _ := recordedBases(c, service)
		return known[b.ID]
	}
	v.pause(ctx, time.Hour, recorded)
}

// writeBase returns both a backup and an error if only some targets have the backup.
func (v *Archiver) writeBase(ctx context.Context, service, container string, h state.Chain) (*state.BaseBackup, error) {
	c, _ := v.Cluster.Current()
	s := c.For(service).Spec.Services[service]
	place := placeOf(c.ID, service)
	if s.Backup == nil {
		return nil, fmt.Errorf("%s has no x-backup key", service)
	}
	signer, err := v.Signer(ctx)
	if err != nil {
		return nil, fmt.Errorf("get the signing key: %w", err)
	}
	p, err := newServer(v.Containers, container, s)
	if err != nil {
		return nil, err
	}
	id := "base_" + newID(v.Cluster.Now())
	if err := v.witness().Claim(ctx, service, id); err != nil {
		return nil, err
	}
	c, _ = v.Cluster.Current()
	known, expected := recordedBases(c, service)
	var targets []backup.Target
	for _, name := range h.Targets() {
		targets = append(targets, v.Target(c.BackupSettingsOf(service), name, expected))
	}
	if err := v.sweep(ctx, service, targets, place, known); err != nil && !errors.Is(err, witness.ErrUnreconciled) {
		v.Log.WarnContext(ctx, "cannot remove incomplete base backups", "service", service, "err", err)
	}
	c, _ = v.Cluster.Current()
	if now, _ := chainOf(c, service, h.ID); now.Forked {
		return nil, errForked
	}
	a, _ := c.Archives.Get(service)
	_, forked := forkedChain(a)
	d := &baseDumper{server: p, label: label{Chain: h.ID, Source: h.Source, Signer: h.Signer, Diverged: forked && c.Unreconciled()}}
	d.label.Timeline = h.LastTimeline().ID
	d.label.Architecture = architectureOf(s)
	m, copies, err := backup.Job{
		Place: place, ID: id, Recipients: s.Backup.EncryptTo, Targets: targets, Dumper: d, Signer: signer,
		LowPriority: s.Backup.LowPriority, Hold: true, Stall: c.BackupSettingsOf(service).StallTimeout, Now: v.Cluster.Now,
	}.Run(ctx)
	if err != nil {
		return nil, err
	}
	b := &state.BaseBackup{ID: m.ID, Start: d.label.Start, End: d.label.End, Ended: d.label.Ended, Timeline: d.label.Timeline}
	if b.Proof, err = m.Proof(); err != nil {
		return nil, err
	}
	for k, made := range copies {
		if made.Err == nil {
			b.Copies = append(b.Copies, h.Copies[k].Target)
		} else {
			err = errors.Join(err, fmt.Errorf("not written to %s: %w", made.Target, made.Err))
		}
	}
	return b, err
}

// sweep removes the base backups that this cluster started but never recorded. The recorded ones
// keep their note until this sweep.
func (v *Archiver) sweep(ctx context.Context, service string, targets []backup.Target, place backup.Place, known map[string]bool) error {
	unchecked, err := v.mayDelete(ctx, service)
	if err != nil {
		return err
	}
	for _, t := range targets {
		failed := unchecked[t.String()]
		if failed == nil {
			_, failed = v.witness().Sweep(ctx, service, t, place, func(id string) bool { return known[id] })
		}
		err = errors.Join(err, failed)
	}
	return err
}

// retrySize is the least expected size of a base backup after a failed one, which may have
// exceeded the number of parts that an upload can have.
const retrySize = 80 << 30

// recordedBases returns the IDs of a service's base backups and the expected size of the next.
func recordedBases(c state.Cluster, service string) (known map[string]bool, expected int64) {
	a, _ := c.Archives.Get(service)
	if known = map[string]bool{}; a.Base.Count > 0 {
		expected = retrySize
	}
	for _, h := range a.Chains {
		for _, b := range h.Bases {
			known[b.ID] = true
			expected = max(expected, b.Proof.Size)
		}
	}
	return known, expected
}

// pruneRetry is the interval between attempts to remove files. It does not grow, so that the
// problem clears soon after a target is back.
const pruneRetry = 30 * time.Second

// Prunable returns the commands that expire a service's base backups, and the chains that
// have files to remove. It selects only what the given host is responsible for.
func Prunable(c state.Cluster, a state.Archive, host string, now time.Time) (expire []state.Command, chains []state.Chain) {
	c = c.For(a.Service)
	held := c.Spec.ContinuousOf(a.Service) == nil || c.HoldOnBackups(a.Service) != ""
	if held || (a.Prune.Count > 0 && now.Sub(a.Prune.Last) < pruneRetry) {
		return nil, nil
	}
	expired := c.ExpiredBases(a.Service, now)
	task, _ := c.Tasks.Get(a.Service)
	_, replays := state.ParsePoint(task.Backup)
	for _, h := range a.Chains {
		if keeperOf(c, a.Service, h) != host {
			continue
		}
		var ids []string
		for _, e := range expired {
			if e.Chain == h.ID && e.Hold == "" && !replays {
				ids = append(ids, e.ID)
			}
		}
		if len(ids) > 0 {
			expire = append(expire, state.ExpireBases{Service: a.Service, Chain: h.ID, Bases: ids})
		}
		// A chain that never had a base backup is of no use once it is closed.
		useless := len(h.Bases) == 0 && (settled(c, h) || (!h.Open() && h.Head().End == 0))
		if useless || slices.ContainsFunc(h.Bases, func(b state.BaseBackup) bool { return b.Expired }) {
			chains = append(chains, h)
		}
	}
	return expire, chains
}

// prune applies the retention to a service's archive. Backups expire in the state first,
// so that no restore starts from files that are being removed.
func (v *Archiver) prune(ctx context.Context, service string) {
	unchecked, err := v.mayDelete(ctx, service)
	if err != nil {
		if ctx.Err() == nil && !errors.Is(err, witness.ErrUnreconciled) {
			v.Log.WarnContext(ctx, "cannot check the targets before removing old WAL, retrying", "service", service, "err", err)
		}
		return
	}
	c, _ := v.Cluster.Current()
	a, _ := c.Archives.Get(service)
	cmds, chains := Prunable(c, a, v.Host, v.Cluster.Now())
	for _, h := range chains {
		cmd := state.ForgetBases{Service: service, Chain: h.ID}
		if cmd.Bases, err = v.removeFiles(ctx, c, service, h, unchecked); err != nil {
			cmd.Error = summary(err)
		}
		cmds = append(cmds, cmd)
	}
	if len(cmds) == 0 || ctx.Err() != nil {
		return
	}
	if err := v.propose(ctx, cmds...); err != nil {
		v.Log.WarnContext(ctx, "cannot record the removal of old WAL, retrying", "service", service, "err", err)
	}
}

// removeFiles removes a chain's expired base backups, and the WAL that only they need.
func (v *Archiver) removeFiles(ctx context.Context, c state.Cluster, service string, h state.Chain, unchecked map[string]error) (bases []string, err error) {
	for _, b := range h.Bases {
		if b.Expired {
			bases = append(bases, b.ID)
		}
	}
	place := placeOf(c.ID, service)
	for _, name := range h.Targets() {
		// A target that was taken out of the compose file may no longer exist. The other history of a
		// forked chain needs all of its files.
		if !configured(c, service, name) || h.Forked || c.InFormerStore(service, h) {
			continue
		}
		t := v.Target(c.BackupSettingsOf(service), name, 0)
		failed := unchecked[t.String()]
		if failed == nil {
			failed = removeFrom(ctx, t, place, h, bases)
		}
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", name, failed))
		}
	}
	return bases, err
}

func removeFrom(ctx context.Context, t backup.Target, place backup.Place, h state.Chain, bases []string) error {
	for _, id := range bases {
		// A backup with a damaged manifest cannot be identified as ours, so it stays.
		if err := backup.Remove(ctx, t, place, id); err != nil && !errors.Is(err, backup.ErrDamaged) {
			return err
		}
	}
	// Later WAL may be from another copy of the state, if the chain was closed without its receiver.
	dir := chainDir(place, h.ID)
	floor := min(walFloor(h), h.Head().End)
	pieces, err := listPieces(ctx, []backup.Target{t}, dir)
	for _, p := range pieces {
		if err == nil && min(p.to, h.TimelineEnd(p.timeline.ID)) <= floor {
			err = t.Remove(ctx, path.Join(dir, p.name()))
		}
	}
	return err
}
