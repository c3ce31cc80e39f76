package specsync

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// Placeholder is a compose file that counts as missing. Earlier versions wrote it to let a
// daemon wait for its first deploy.
const Placeholder = "# supervisord writes the compose file here when you first deploy.\n"

// Project is this host's project directory apart from the compose file. An error with a
// Temporary method is not the project's fault.
type Project interface {
	// Follow writes the active revision's files, and returns the paths under which it
	// has saved conflicting edits.
	Follow(c state.Cluster) (conflicts []string, err error)
	// Edits identifies the changes since Follow or Committed, or returns "" if there are
	// none.
	Edits(c state.Cluster) (string, error)
	// ResolveEdit parses a text with the active revision's files and the edits.
	ResolveEdit(ctx context.Context, c state.Cluster, text string) (spec state.Spec, warnings []string, err error)
	// Finish makes the hashes of a pinned spec cover its files.
	Finish(c state.Cluster, spec state.Spec) state.Spec
	// Committed records that the result of ResolveEdit is the given revision.
	Committed(revision uint64) error
}

// pending describes the edits of the project's files when the watcher last reported, which
// it does once an editor has finished. It spares reading them at every change of the state.
type pending struct {
	revision uint64
	edits    string
	// resolved is nil until the edits are parsed.
	resolved *Edit
}

// follow brings the project's files up to date, and reports conflicts.
func (s *Sync) follow(ctx context.Context, c state.Cluster) error {
	if s.inherited == nil {
		s.inherited = new(c.Spec.Revision)
	}
	if s.Project == nil {
		return nil
	}
	conflicts, err := s.Project.Follow(c)
	for _, path := range conflicts {
		s.log.WarnContext(ctx, "a file differs from the active revision; this host's version was saved separately", "revision", c.Spec.Revision, "saved", path)
		file, _, _ := strings.Cut(path, ".conflict-")
		err = errors.Join(err, s.cluster.Propose(ctx, state.Note{Event: state.Event{
			Kind: state.EventSpecConflict, Host: s.host, Revision: c.Spec.Revision, Object: path, Target: file,
		}}))
	}
	return err
}

// filesEdited reports whether any of the project's files was edited.
func (s *Sync) filesEdited(c state.Cluster) (bool, error) {
	if s.Project == nil {
		return false, nil
	}
	if s.pending == nil || s.pending.revision != c.Spec.Revision {
		edits, err := s.Project.Edits(c)
		if err != nil {
			return false, err
		}
		s.pending = &pending{revision: c.Spec.Revision, edits: edits}
	}
	return s.pending.edits != "", nil
}

// resolve returns the latest edit with the project's files. It returns nil if they are
// being edited again, in which case the watcher will report.
func (s *Sync) resolve(ctx context.Context, c state.Cluster) (*Edit, error) {
	if s.Project == nil {
		return s.last, nil
	}
	if _, err := s.filesEdited(c); err != nil {
		return nil, err
	}
	if s.pending.resolved != nil {
		return s.pending.resolved, nil
	}
	if edits, err := s.Project.Edits(c); err != nil || edits != s.pending.edits {
		return nil, err
	}
	spec, warnings, err := s.Project.ResolveEdit(ctx, c, s.last.Text)
	if isTemporary(err) {
		return nil, err
	}
	s.pending.resolved = &Edit{Text: s.last.Text, Spec: &spec, Warnings: warnings, Err: err}
	return s.pending.resolved, nil
}

func isTemporary(err error) bool {
	var temporary interface{ Temporary() bool }
	return errors.As(err, &temporary) && temporary.Temporary()
}

// pin returns a parsed spec in the form in which it is committed.
func (s *Sync) pin(ctx context.Context, c state.Cluster, spec state.Spec) state.Spec {
	if s.Pin != nil {
		spec = s.Pin(ctx, c, spec)
	}
	if spec.Inputs != nil {
		spec = s.Project.Finish(c, spec)
	}
	return spec
}

// compareOnce reports, after a start of the daemon, whether this version reads the active
// revision differently. A project that this host cannot parse matters only if it is edited.
func (s *Sync) compareOnce(ctx context.Context, c state.Cluster, text string) error {
	if s.compared || *s.inherited != c.Spec.Revision {
		return nil
	}
	s.compared = true
	for e := range c.Events.Values() {
		if e.Kind == state.EventSpecReinterpreted && e.Host == s.host && e.Revision == c.Spec.Revision {
			return nil
		}
	}
	if spec, _, err := s.Project.ResolveEdit(ctx, c, text); err == nil && spec.Inputs.Dir == c.Spec.Inputs.Dir {
		return s.reinterpreted(ctx, c, spec)
	}
	return nil
}

// record stores the sync record. The text may hold passwords, so it is left out of the state
// directory once revisions are encrypted there.
func (s *Sync) record(c state.Cluster, synced Synced) error {
	if s.Project != nil {
		synced.Text = digestOf(synced.Text)
	}
	return s.file.Sync(synced)
}

func digestOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "sha256:" + hex.EncodeToString(sum[:])
}
