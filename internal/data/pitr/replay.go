package pitr

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/state"
)

// ReplayCluster provides the state to a Replay.
type ReplayCluster interface {
	follow.Writable
	follow.Timed
}

// Replay restores a point of a continuous backup, for a restore, a restore test or a
// recovery. Call Resolve first.
type Replay struct {
	Task       state.Task
	Cluster    ReplayCluster
	Containers postgres.Containers
	// Target opens a backup target with a stall limit.
	Target   func(name string) backup.Target
	Progress *backup.Progress

	// at is zero for the end of the archive.
	at      time.Time
	place   backup.Place
	archive state.Archive
	chain   state.Chain
	// bases are the base backups to try, in order.
	bases []state.BaseBackup
	// labels maps each chain of a foreign archive to the label of its newest base backup.
	labels map[string]label
	// listed has the pieces of the chain.
	listed []piece
	keys   backup.Keys
	notes  []string
}

// Scratch is a temporary container of a service, without a network.
type Scratch interface {
	// Start creates the container, extracts a tar archive into its directory dir, and
	// starts it.
	Start(ctx context.Context, dir string, files io.Reader) (container string, err error)
	// Exited returns an error with the end of the container's log if err means that the
	// container has exited, and nil otherwise.
	Exited(ctx context.Context, err error) error
}

// Storage returns the volume or directory of a service that receives the data directory.
func (r *Replay) Storage(spec state.Spec, service string) (state.Mount, error) {
	m, ok := dataMount(spec, service, r.chain.Source)
	if !ok {
		return m, fmt.Errorf("the archive is of a data directory in %s, where %s has no volume or directory", r.chain.Source.Mount, service)
	}
	return m, checkWALMount(spec, service, r.chain.Source)
}

func (r *Replay) targets(names []string) (all []backup.Target) {
	for _, name := range names {
		all = append(all, r.Target(name))
	}
	return all
}

// manifest reads the manifest of a base backup and checks it against the record.
func (r *Replay) manifest(ctx context.Context, t backup.Target, b state.BaseBackup) (backup.Manifest, error) {
	m, err := backup.ReadManifest(ctx, t, r.place, b.ID)
	if err == nil {
		err = b.Proof.Check(m)
	}
	return m, err
}

// Probe checks that the start of a copy of the newest base backup can be read and decrypted.
func (r *Replay) Probe(ctx context.Context, keys backup.Keys) (err error) {
	for _, t := range r.targets(r.bases[0].Copies) {
		var m backup.Manifest
		if m, err = r.manifest(ctx, t, r.bases[0]); err == nil {
			err = backup.Probe(ctx, t, r.place, m, keys)
		}
		if err == nil {
			break
		}
	}
	return err
}

// Run restores the point into a scratch container of a service, and leaves the server
// running. It returns a description of the result. identity is the file with the age keys.
func (r *Replay) Run(ctx context.Context, s state.Service, identity string, scratch Scratch) (detail string, err error) {
	if r.Task.SignedBy != "" && r.Task.SignedBy != r.chain.Signer {
		return "", backup.ErrSignature
	}
	if err := r.checkArchitecture(s); err != nil {
		return "", err
	}
	// Without keys, only an encrypted file fails, and then with this error.
	var keyErr error
	if identity != "" {
		r.keys, keyErr = backup.Identities(identity)
	}
	found := state.RecordReplay{Service: r.archive.Service, Chain: r.chain.ID}
	job, err := r.start(ctx, s, scratch, &found)
	if err == nil {
		detail, err = r.finish(ctx, s, scratch, job)
	}
	if err == nil {
		found.Verified = job.base.ID
	}
	r.record(ctx, found)
	if errors.Is(err, backup.ErrNoKey) {
		err = errors.Join(err, keyErr)
	}
	if err != nil {
		return "", err
	}
	if newest := r.archive.Chains[len(r.archive.Chains)-1]; r.at.IsZero() && newest.ID != r.chain.ID && !r.chain.Open() {
		r.notes = append(r.notes, "later writes cannot be restored, because no base backup was completed after the archive was interrupted")
	}
	return strings.Join(append([]string{detail}, r.notes...), "; "), nil
}

// replayJob is a base backup with the WAL to replay onto it.
type replayJob struct {
	base   state.BaseBackup
	pieces []piece
	// stop is the end of the last record to replay.
	stop      state.LSN
	container string
	// library is the C library in the label of the base backup.
	library string
}

// start fills and starts the scratch container from the newest intact base backup. An
// older one leads to the same result, with more WAL.
func (r *Replay) start(ctx context.Context, s state.Service, scratch Scratch, found *state.RecordReplay) (job replayJob, err error) {
	r.Progress.Enter("list")
	listed, listErr := listPieces(ctx, r.targets(r.chain.Targets()), chainDir(r.place, r.chain.ID))
	r.listed = ownPieces(r.chain, listed)
	var errs []error
	for _, job.base = range r.bases {
		var gap *state.WALGap
		if job.pieces, gap = r.needed(job.base); gap != nil {
			if listErr != nil {
				return job, listErr
			}
			found.Gaps = append(found.Gaps, *gap)
			return job, errors.Join(append(errs, gapError(*gap))...)
		}
		if job.stop, err = r.findStop(ctx, job.base, job.pieces); err != nil {
			return job, r.checkDamage(err, listErr, found)
		}
		damaged := true
		for _, t := range r.targets(job.base.Copies) {
			used := false
			m, err := r.manifest(ctx, t, job.base)
			if err == nil {
				job.library, err = libraryIn(m)
			}
			if r.Progress.Enter("restore"); err == nil {
				err = backup.Read(ctx, t, r.place, m, r.keys, r.Progress, func(base io.Reader) (err error) {
					used = true
					job.container, err = r.fill(ctx, s, scratch, base, job)
					return err
				})
			}
			if used {
				return job, r.checkDamage(err, listErr, found)
			}
			errs = append(errs, err)
			damaged = damaged && isDamage(err)
			r.notes = append(r.notes, fmt.Sprintf("skipped %s in %s: %s", job.base.ID, t, summary(err)))
		}
		if damaged {
			found.Damaged = append(found.Damaged, job.base.ID)
		}
	}
	return job, errors.Join(errs...)
}

// checkDamage returns err. If err reports damaged WAL, checkDamage records that as a gap, unless a
// target that could not be listed may have the WAL.
func (r *Replay) checkDamage(err, listErr error, found *state.RecordReplay) error {
	damage, ok := errors.AsType[pieceError](err)
	switch {
	case !ok:
		return err
	case listErr != nil:
		return errors.Join(listErr, damage.error)
	}
	gap := state.WALGap{From: damage.from, To: damage.to, After: lastBefore(r.listed, damage.from)}
	found.Gaps = append(found.Gaps, gap)
	return errors.Join(gapError(gap), damage.error)
}

// needed returns the pieces that lead from a base backup to the point, or the gap in them.
func (r *Replay) needed(b state.BaseBackup) ([]piece, *state.WALGap) {
	run, gap := cover(r.listed, r.chain.Source.SegmentStart(b.Start), max(r.chain.Head().End, b.End))
	if r.at.IsZero() {
		return run, gap
	}
	// Only a later transaction proves that none is missing.
	if k := slices.IndexFunc(run, func(p piece) bool { return p.last.After(r.at) && p.to > b.End }); k >= 0 {
		return run[:k+1], nil
	}
	return run, gap
}

// fill starts the scratch container with a base backup and WAL in its data directory.
func (r *Replay) fill(ctx context.Context, s state.Service, scratch Scratch, base io.Reader, job replayJob) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	from, to := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := r.writeSeed(ctx, to, s, base, job)
		// A truncated archive must not look complete.
		_ = to.CloseWithError(err)
		written <- err
	}()
	// An HTTP client would close the pipe.
	container, err := scratch.Start(ctx, r.chain.Source.Mount, io.NopCloser(from))
	if err == nil {
		// Docker may stop reading at the archive's end marker.
		_, err = io.Copy(io.Discard, from)
	}
	cancel()
	_ = from.CloseWithError(context.Canceled)
	failed := <-written
	if failed != nil && !errors.Is(failed, context.Canceled) {
		return "", failed
	}
	return container, errors.Join(err, failed)
}

// outcome is the state of a server that has replayed WAL.
type outcome struct {
	System     string    `json:"system"`
	Recovering bool      `json:"recovering"`
	Replayed   state.LSN `json:"replayed"`
	// Last is the time of the last transaction that was replayed.
	Last time.Time `json:"last"`
	// Invalid lists the databases whose DROP DATABASE has started but not committed.
	Invalid []string `json:"invalid"`
	// Library is the server's C library. Localized is set if a database has a locale that depends on it.
	Library   string `json:"library"`
	Localized bool   `json:"localized"`
}

const outcomeQuery = `SELECT json_build_object('system', (SELECT system_identifier::text FROM pg_control_system()),
	'recovering', pg_is_in_recovery(), 'replayed', pg_last_wal_replay_lsn() - '0/0', 'last', pg_last_xact_replay_timestamp(),
	'library', ` + libraryExpression + `,
	'localized', EXISTS (SELECT FROM pg_database WHERE datcollate NOT IN ('C', 'POSIX')),
	'invalid', (SELECT json_agg(datname ORDER BY datname) FROM pg_database WHERE datconnlimit = -2));`

// resetQuery removes the settings of the replay, and those that would make the server
// wait for a standby of its earlier life.
const resetQuery = `SELECT 'ALTER SYSTEM RESET ' || name FROM unnest(ARRAY['restore_command', 'hot_standby', 'recovery_target_time',
	'recovery_target_inclusive', 'recovery_target_timeline', 'recovery_target_action', 'synchronous_standby_names', 'primary_conninfo',
	'primary_slot_name']) name \gexec
CHECKPOINT;`

const (
	// A replay may take minReplayTimeout, and one more second for each slowestReplay bytes.
	minReplayTimeout = 30 * time.Minute
	slowestReplay    = 256 << 10
	replayPoll       = 500 * time.Millisecond
)

// finish waits for the server to complete its replay, and checks where it has stopped.
func (r *Replay) finish(ctx context.Context, s state.Service, scratch Scratch, job replayJob) (string, error) {
	r.Progress.Enter("replay")
	p, err := newServer(r.Containers, job.container, s)
	if err != nil {
		return "", err
	}
	size := job.stop - r.chain.Source.SegmentStart(job.base.Start)
	waiting, cancel := context.WithTimeout(ctx, minReplayTimeout+time.Duration(size/slowestReplay)*time.Second)
	defer cancel()
	var got outcome
	for {
		if got, err = p.ask[outcome](waiting, outcomeQuery); err == nil && !got.Recovering {
			break
		}
		if exited := scratch.Exited(ctx, err); exited != nil {
			return "", exited
		}
		if late := ctxtime.Sleep(waiting, replayPoll); late != nil {
			return "", fmt.Errorf("the server did not complete the replay: %w", errors.Join(late, err))
		}
	}
	if err := errors.Join(r.check(got, job), checkLibrary(got, job)); err != nil {
		return "", err
	}
	if _, err := p.Query(ctx, checkpointTimeout, resetQuery); err != nil {
		return "", fmt.Errorf("remove the settings of the replay: %w", err)
	}
	if r.copies() {
		if err := r.detach(ctx, p); err != nil {
			return "", err
		}
	}
	detail := fmt.Sprintf("replayed the WAL from %s up to %s", job.base.ID, got.Replayed)
	if !got.Last.IsZero() {
		detail += "; the last transaction is from " + stamp(got.Last)
	}
	return detail, nil
}

// check returns an error unless the server has replayed all that it was given, and has all of its databases.
func (r *Replay) check(got outcome, job replayJob) error {
	invalid := strings.Join(got.Invalid, ", ")
	switch {
	case got.System != r.chain.Source.System:
		return fmt.Errorf("the server did not start on the restored data: its data directory must be %s", r.chain.Source.DataDir)
	case got.Replayed < job.stop:
		return fmt.Errorf("the replay stopped at %s, but must reach %s", got.Replayed, job.stop)
	case !r.at.IsZero() && got.Last.After(r.at):
		return fmt.Errorf("the replay continued to %s, after the target time", stamp(got.Last))
	case invalid == "":
	case !r.at.IsZero():
		return fmt.Errorf("database %s was being dropped at %s and is invalid; choose a time before DROP DATABASE started", invalid, stamp(r.at))
	case r.Task.Kind == state.TaskRestoreTest:
		return fmt.Errorf("database %s is invalid, which prevents restores to a time; run DROP DATABASE for it again", invalid)
	default:
		// The original was in this state too, and the archive may be all that is left of the other databases.
		r.notes = append(r.notes, fmt.Sprintf("database %s is invalid, because its DROP DATABASE was interrupted", invalid))
	}
	return nil
}
