package pitr

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// uploadEvery is the longest time that received WAL waits for its upload.
	uploadEvery = 30 * time.Second
	// retryEvery is the interval between attempts after a failure.
	retryEvery = 5 * time.Second
	// recordEvery is the shortest interval between progress reports during a backlog.
	recordEvery = 2 * time.Second
	// closeGrace is how long the receiver of a closed chain may still be writing.
	closeGrace = 3 * time.Second
)

// uploader copies the spool of a chain to one target.
type uploader struct {
	*Archiver
	service, chain string
	// copy is ahead of the state until it is recorded.
	copy state.ChainCopy
	// timeline is the ID of the chain's last timeline when copy was taken from the state.
	timeline uint32
	// target is nil after an error, so that the next attempt reads the credentials and
	// the listing again.
	target   backup.Target
	settings state.BackupSettings
	// compared is set once the target was found to have no foreign WAL.
	compared bool
	// tried is the start of the last attempt, and grew the time of the last upload.
	tried, grew time.Time
}

// chainOf returns a chain as the state has it.
func chainOf(c state.Cluster, service, id string) (state.Chain, bool) {
	a, _ := c.Archives.Get(service)
	k := slices.IndexFunc(a.Chains, func(h state.Chain) bool { return h.ID == id })
	if k < 0 {
		return state.Chain{}, false
	}
	return a.Chains[k], true
}

// run uploads until ctx is canceled.
func (u *uploader) run(ctx context.Context) {
	u.grew = time.Now()
	for {
		c, _ := u.Cluster.Current()
		h, ok := chainOf(c, u.service, u.chain)
		u.follow(h)
		if ok && !h.Forked && !c.InFormerStore(u.service, h) && !u.copy.Complete && u.due(c, h) {
			u.attempt(ctx, c, h)
		}
		u.record(ctx)
		if !u.pause(ctx, time.Second, nil) {
			return
		}
	}
}

// follow returns to the recorded progress if the chain has continued on another timeline, because
// the last uploads may have been abandoned.
func (u *uploader) follow(h state.Chain) {
	k := slices.IndexFunc(h.Copies, func(c state.ChainCopy) bool { return c.Target == u.copy.Target })
	if last := h.LastTimeline().ID; k >= 0 && last != u.timeline {
		u.copy = h.Copies[k]
		u.timeline = last
		u.tried = time.Time{}
		u.grew = time.Now()
	}
}

// due reports whether an attempt should start.
func (u *uploader) due(c state.Cluster, h state.Chain) bool {
	since := time.Since(u.tried)
	if u.copy.Error != "" {
		return since >= retryEvery
	}
	task, _ := c.Tasks.Get(u.service)
	point, replays := state.ParsePoint(task.Backup)
	awaited := replays && (u.copy.Flushed != task.ID || !point.At.Before(u.copy.Until))
	// A base backup counts once the WAL up to its end and a later transaction are uploaded.
	if n := len(h.Bases); n > 0 {
		awaited = awaited || h.Bases[n-1].End > u.copy.End || h.Bases[n-1].Ended.After(u.copy.Until)
	}
	// A restore without the state learns of a new timeline from its first piece.
	awaited = awaited || u.copy.End <= h.LastTimeline().Start
	if awaited || since >= uploadEvery || u.copy.End == 0 || !h.Open() {
		return true
	}
	// If the spool cannot be listed, the attempt reports the error.
	segments, err := u.spoolOf(u.service, h).segments()
	return err != nil || (len(segments) > 0 && segments[len(segments)-1] > u.copy.End)
}

// attempt uploads all complete records in the spool, and updates the copy's status.
func (u *uploader) attempt(ctx context.Context, c state.Cluster, h state.Chain) {
	u.tried = time.Now()
	closed := !h.Open() && u.Cluster.Now().Sub(h.Closed) >= closeGrace
	if err := u.drain(ctx, c, h); err != nil {
		if u.target = nil; ctx.Err() == nil {
			if u.copy.Error == "" {
				u.Log.WarnContext(ctx, "cannot upload WAL, retrying", "service", u.service, "target", u.copy.Target, "err", err)
			}
			// A former target gets one more attempt after the chain is closed.
			u.copy.Error, u.copy.Complete = summary(err), closed && !configured(c, u.service, u.copy.Target)
		}
		return
	}
	u.copy.Error = ""
	u.copy.Complete = closed
	task, _ := c.Tasks.Get(u.service)
	if _, replays := state.ParsePoint(task.Backup); replays {
		u.copy.Flushed = task.ID
	}
	// The heartbeat produces WAL even in an idle database.
	if !closed && time.Since(u.grew) > 2*uploadEvery {
		u.copy.Error = summary(u.silence(h))
	}
}

// silence returns the reason why no WAL arrives.
func (u *uploader) silence(h state.Chain) error {
	if err := u.startError.Load(); err != nil && *err != nil {
		return *err
	}
	if failure := u.spoolOf(u.service, h).lastError(); failure != "" {
		return fmt.Errorf("the receiver on %s: %s", u.Host, failure)
	}
	return fmt.Errorf("the receiver on %s gets no WAL", u.Host)
}

// drain uploads pieces until it reaches the end of the received WAL.
func (u *uploader) drain(ctx context.Context, c state.Cluster, h state.Chain) error {
	s := u.spoolOf(u.service, h)
	for recorded := time.Now(); ; {
		found, data, err := s.resume(u.copy.End)
		// A snapshot may have no WAL to upload until its server has started.
		if err == nil && (len(data) > 0 || u.target == nil) {
			err = u.checkFork(ctx, c, h)
		}
		if err != nil || len(data) == 0 {
			return err
		}
		if err := u.put(ctx, c, found, data); err != nil {
			return fmt.Errorf("upload WAL to %s: %w", u.copy.Target, err)
		}
		if found.from != u.copy.End {
			u.copy.Start = found.from
		}
		if u.copy.End, u.copy.Error, u.grew = found.to, "", time.Now(); !found.last.IsZero() {
			u.copy.Until = found.last
		}
		// Under constant writes, there is always a little more.
		if len(data) < pieceSize && found.timeline == h.LastTimeline() {
			return nil
		}
		if time.Since(recorded) >= recordEvery {
			u.record(ctx)
			recorded = time.Now()
		}
	}
}

func (u *uploader) put(ctx context.Context, c state.Cluster, s span, data []byte) error {
	b := c.For(u.service).Spec.BackupOf(u.service)
	if b == nil {
		return errors.New("x-backup was removed")
	}
	signer, err := u.Signer(ctx)
	if err != nil {
		return fmt.Errorf("get the signing key: %w", err)
	}
	name := path.Join(chainDir(placeOf(c.ID, u.service), u.chain), s.name())
	object, err := signer.Pack(name, data, b.EncryptTo)
	if err != nil {
		return err
	}
	return u.target.Put(ctx, name, object)
}

// record commits the copy's progress if the state lacks it.
func (u *uploader) record(ctx context.Context) {
	c, _ := u.Cluster.Current()
	h, ok := chainOf(c, u.service, u.chain)
	same := func(r state.ChainCopy) bool {
		until := r.Until
		r.Until = u.copy.Until
		return r == u.copy && until.Equal(r.Until)
	}
	if !ok || h.Forked || c.InFormerStore(u.service, h) || slices.ContainsFunc(h.Copies, same) || !u.Cluster.Connected() {
		return
	}
	if err := u.propose(ctx, state.RecordWAL{Service: u.service, Chain: u.chain, Copy: u.copy, Timeline: u.timeline}); err != nil && ctx.Err() == nil {
		u.Log.WarnContext(ctx, "cannot record the progress of a WAL upload, retrying", "service", u.service, "err", err)
	}
}
