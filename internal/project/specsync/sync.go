package specsync

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/dbversion"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
)

// Edit is the result of reading the operator's file: a spec or an error.
type Edit struct {
	// Text is the file's text.
	Text string
	// Spec is nil if Err is set.
	Spec     *state.Spec
	Warnings []string
	Err      error
	// Inputs maps everything but Text that Spec was computed from, such as env files,
	// to a checksum. If it is nil, every change of Spec counts as an edit.
	Inputs map[string]string
}

// Cluster provides this host's copy of the replicated state.
type Cluster interface {
	follow.Writable
	// Settled reports whether this host has the cluster's current spec. Until
	// then, the state may be as old as the last snapshot.
	Settled() bool
}

// Sync keeps this host's file and the cluster's spec in sync.
//
// An edit is based on the revision that the file was last in sync with. If the
// cluster has a different revision by then, two operators have edited
// concurrently. The second edit does not replace the first: it is saved next to
// the file, and the file gets the cluster's text.
type Sync struct {
	host    string
	cluster Cluster
	file    File
	log     *slog.Logger
	// Pin resolves the image names of an edit to fixed images. If it is nil,
	// the names are used unchanged.
	Pin func(ctx context.Context, c state.Cluster, spec state.Spec) state.Spec
	// CheckVersions rejects an edit that gives a database an image that cannot open its
	// data. It may be nil.
	CheckVersions func(ctx context.Context, c state.Cluster, spec state.Spec) error
	// CheckStorage rejects an edit that would lose or miss files, and returns the commands that must precede
	// its revision. It may be nil.
	CheckStorage func(ctx context.Context, c state.Cluster, spec state.Spec) ([]state.Command, error)
	// Project syncs the project's other files. It may be nil.
	Project Project

	// last is the latest edit, or nil before the first.
	last *Edit
	// heldUntil is the end of the latest edit's removalDelay, or zero if none has started.
	heldUntil time.Time
	// reported is the last problem that was logged, and failedWith is its system error, or 0.
	reported   string
	failedWith syscall.Errno
	// pending describes the edits of the project's files as of last, or is nil if they have
	// not been looked at since.
	pending *pending
	// inherited is the revision that was active at the start, and compared is set once this
	// version has parsed it.
	inherited *uint64
	compared  bool
}

// New returns a Sync. Call Run to start it.
func New(host string, c Cluster, f File, log *slog.Logger) *Sync {
	return &Sync{host: host, cluster: c, file: f, log: log}
}

// retryDelay is the delay before retrying a failed step.
const retryDelay = time.Second

// Run processes edits and cluster changes until ctx is canceled. A failed
// commit or write is retried until it succeeds or a newer edit supersedes it.
func (s *Sync) Run(ctx context.Context, edits <-chan Edit) error {
	failing := ""
	for {
		settled := s.cluster.Settled()
		c, changed := s.cluster.Current()
		var again <-chan time.Time
		began := time.Now()
		if !settled || c.ID == "" {
			again = time.After(retryDelay)
		} else if err := s.step(ctx, c); err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if failing != err.Error() {
				failing = err.Error()
				s.log.WarnContext(ctx, "cannot sync the compose file with the cluster, retrying", "err", err)
			}
			again = time.After(retryDelay)
		} else {
			failing = ""
			if s.heldUntil.After(began) {
				again = time.After(time.Until(s.heldUntil))
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case e := <-edits:
			s.last = &e
			s.pending = nil
			s.failedWith = 0
			s.heldUntil = time.Time{}
		case <-changed:
			// Most state changes do not affect the spec.
			if now, _ := s.cluster.Current(); now.Spec.Revision == c.Spec.Revision && now.Hosts == c.Hosts && again == nil {
				continue
			}
		case <-again:
		}
	}
}

// step performs the next action needed to sync the file and the cluster's spec.
func (s *Sync) step(ctx context.Context, c state.Cluster) error {
	if err := s.follow(ctx, c); err != nil {
		return errors.Join(err, s.problem(ctx, c, err))
	}
	was, err := s.file.Synced()
	if err != nil {
		return err
	}
	content, err := s.file.Read()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return s.problem(ctx, c, fmt.Errorf("read compose file: %w", err))
	}
	missing := err != nil
	if was.Text == digestOf(content) {
		was.Text = content
	}
	switch {
	case content == Placeholder, missing && c.Spec.Revision == 0:
		return s.write(ctx, c)
	case c.Spec.Revision == 0:
		return s.commitEdit(ctx, c, content)
	case was == (Synced{}) && c.Spec.Source == "":
		// The spec has no stored text, so the file is its only source.
		return s.commitEdit(ctx, c, content)
	case content == was.Text && was.Revision == c.Spec.Revision:
		return s.checkUnchangedText(ctx, c, was, content)
	case content == text.Decode(c.Spec.Source):
		// A stored text may have a byte order mark.
		return s.record(c, Synced{Revision: c.Spec.Revision, Text: content})
	case !missing && was.Revision > c.Spec.Revision:
		// The cluster was recovered from a host with an older revision.
		return s.conflict(ctx, c, was, content)
	case content == was.Text, missing && was.Revision != c.Spec.Revision:
		return s.write(ctx, c)
	case missing:
		return s.problem(ctx, c, fmt.Errorf("read compose file: %w", err))
	case !s.seen(content):
		// The watcher will deliver the edit when the editor has finished.
		return nil
	case was.Revision != c.Spec.Revision:
		return s.conflict(ctx, c, was, content)
	}
	return s.commitEdit(ctx, c, content)
}

// seen reports whether the latest edit has the given text.
func (s *Sync) seen(text string) bool {
	return s.last != nil && s.last.Text == text
}

// checkUnchangedText handles a file whose text matches the cluster's. The files that it
// refers to may still have changed.
func (s *Sync) checkUnchangedText(ctx context.Context, c state.Cluster, was Synced, text string) error {
	if !s.seen(text) {
		return nil
	}
	switch edited, err := s.filesEdited(c); {
	case err != nil:
		return err
	case edited:
		return s.commitEdit(ctx, c, text)
	case s.Project != nil && c.Spec.Inputs != nil:
		return errors.Join(s.compareOnce(ctx, c, text), s.resolved(ctx, c))
	}
	switch p := s.last.Spec; {
	case p == nil && was.Hash == "":
		// The text came from another host that has files that this host lacks.
		// That matters only if the file is edited here.
		return s.resolved(ctx, c)
	case p == nil:
		return s.problem(ctx, c, s.last.Err)
	case was.Hash == "", was.Hash == p.Hash:
	case inputsChanged(was, *s.last):
		return s.commitEdit(ctx, c, text)
	default:
		// Only the daemon's version changed, and an upgrade makes no revision.
		if err := s.reinterpreted(ctx, c, *s.last.Spec); err != nil {
			return err
		}
	}
	now := was
	now.Hash = s.last.Spec.Hash
	now.Inputs = encodeInputs(s.last.Inputs)
	if now == was {
		return s.resolved(ctx, c)
	}
	return errors.Join(s.record(c, now), s.resolved(ctx, c))
}

// commitEdit commits an edit as the cluster's spec.
func (s *Sync) commitEdit(ctx context.Context, c state.Cluster, text string) error {
	if !s.seen(text) || time.Now().Before(s.heldUntil) {
		return nil
	}
	edit, err := s.resolve(ctx, c)
	switch {
	case err != nil, edit == nil:
		return err
	case edit.Err != nil:
		return s.problem(ctx, c, edit.Err)
	case s.postpones(ctx, c.Spec, *edit.Spec):
		return nil
	}
	read := edit.Spec.Hash
	spec := c.WithSupportedBackups(s.pin(ctx, c, *edit.Spec))
	for _, w := range slices.Concat(edit.Warnings, state.PasswordWarnings(c.Spec, spec)) {
		s.log.WarnContext(ctx, "compose file", "warning", w)
	}
	var first []state.Command
	if err = s.checkEdit(ctx, c, spec); err == nil && s.CheckStorage != nil {
		first, err = s.CheckStorage(ctx, c, spec)
	}
	if isTemporary(err) {
		return errors.Join(err, s.problem(ctx, c, err))
	} else if err != nil {
		return s.problem(ctx, c, err)
	}
	err = s.cluster.Propose(ctx, append(first, state.SetSpec{Spec: spec, Base: c.Spec.Revision, Host: s.host, By: editAuthor + s.host})...)
	if err != nil {
		return err
	}
	s.reported = ""
	revision := c.Spec.Revision + 1
	if now, _ := s.cluster.Current(); now.Spec.Same(spec) {
		revision = now.Spec.Revision
	}
	if spec.Inputs != nil {
		s.pending = nil
		if err := s.Project.Committed(revision); err != nil {
			return err
		}
	}
	err = s.record(c, Synced{Revision: revision, Text: text, Hash: read, Inputs: encodeInputs(s.last.Inputs)})
	return errors.Join(err, s.warnOfUndoneDeploys(ctx, c, spec, revision))
}

// checkEdit returns an error if an edit would separate a service from its data.
func (s *Sync) checkEdit(ctx context.Context, c state.Cluster, spec state.Spec) error {
	if s.CheckVersions != nil {
		err := s.CheckVersions(ctx, c, spec)
		if e, ok := errors.AsType[*dbversion.Error](err); ok {
			return fmt.Errorf("%w; %s", e, e.Hint())
		} else if err != nil {
			return err
		}
	}
	if err := errors.Join(c.CheckGroups(spec), c.CheckIsolation(spec)); err != nil {
		return err
	}
	if e := c.CheckChange(spec, nil); e != nil {
		return fmt.Errorf("%w; if this is intended, deploy the file with supervisord deploy -f FILE %s", e, e.Flags())
	}
	return nil
}

// write writes the cluster's text to the file.
func (s *Sync) write(ctx context.Context, c state.Cluster) error {
	if c.Spec.Source == "" {
		return s.resolved(ctx, c)
	}
	if err := s.file.Write(c.Spec.Source); err != nil {
		return errors.Join(err, s.problem(ctx, c, err))
	}
	s.last = nil
	s.log.InfoContext(ctx, "wrote the cluster's compose file", "revision", c.Spec.Revision)
	return errors.Join(s.record(c, Synced{Revision: c.Spec.Revision, Text: text.Decode(c.Spec.Source)}), s.resolved(ctx, c))
}

// conflict saves an edit that is not based on the active revision, and writes
// the cluster's text to the file.
func (s *Sync) conflict(ctx context.Context, c state.Cluster, was Synced, text string) error {
	if c.Spec.Source == "" {
		return s.problem(ctx, c, fmt.Errorf("the edit was based on revision %d, but revision %d is active; reapply it", was.Revision, c.Spec.Revision))
	}
	path, err := s.file.Aside(text, time.Now())
	if err != nil {
		return errors.Join(err, s.problem(ctx, c, err))
	}
	if err := s.write(ctx, c); err != nil {
		return err
	}
	s.log.WarnContext(ctx, "two edits of the compose file conflict; this host's edit was saved separately", "revision", c.Spec.Revision, "from", was.Revision, "saved", path)
	return s.cluster.Propose(ctx, state.Note{Event: state.Event{
		Kind: state.EventSpecConflict, Host: s.host, Revision: c.Spec.Revision, Previous: was.Revision, Object: path,
	}})
}

// problem reports to the cluster, once, why this host's file was not applied.
func (s *Sync) problem(ctx context.Context, c state.Cluster, err error) error {
	text := redact.Rejection(err)
	if failed, ok := errors.AsType[syscall.Errno](err); ok && s.reported != "" && failed == s.failedWith {
		// Each attempt to write a file names another temporary file.
		text = s.reported
	} else {
		s.failedWith = failed
	}
	if s.reported != text {
		s.log.ErrorContext(ctx, "the compose file is invalid, the previous configuration stays active", "err", text)
		s.reported = text
	}
	return s.report(ctx, c, redact.Of(c).Text(text))
}

// resolved clears the reported problem.
func (s *Sync) resolved(ctx context.Context, c state.Cluster) error {
	s.reported = ""
	return s.report(ctx, c, "")
}

func (s *Sync) report(ctx context.Context, c state.Cluster, problem string) error {
	if h, ok := c.Hosts.Get(s.host); !ok || h.SpecError == problem {
		return nil
	}
	return s.cluster.Propose(ctx, state.ReportSpecError{Host: s.host, Problem: problem})
}
