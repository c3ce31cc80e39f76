package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
)

// Sweep removes what interrupted runs left in a target: archives with a note
// but no manifest, and complete backups that are still held and for which known
// returns false. It returns the IDs it cleaned up. No job for the place may be
// running.
func Sweep(ctx context.Context, t Target, p Place, known func(id string) bool) ([]string, error) {
	l, err := List(ctx, t, p)
	if err != nil {
		return nil, err
	}
	return l.Sweep(ctx, known)
}

// Sweep is like the function Sweep, but touches only the backups in the listing.
func (l Listing) Sweep(ctx context.Context, known func(id string) bool) ([]string, error) {
	t := l.target
	p := l.place
	var swept []string
	var errs []error
	for _, name := range l.names {
		id, isNote := strings.CutSuffix(name, noteExt)
		if !isNote {
			continue
		}
		if err := sweepOne(ctx, t, p, id, known(id)); err != nil {
			errs = append(errs, fmt.Errorf("clean up backup %s in %s: %w", id, t, err))
			continue
		}
		swept = append(swept, id)
	}
	return swept, errors.Join(errs...)
}

func sweepOne(ctx context.Context, t Target, p Place, id string, known bool) error {
	note, err := readNote(ctx, t, p, id)
	if err != nil {
		return err
	}
	switch _, err := ReadManifest(ctx, t, p, id); {
	case err == nil && known:
		// The run completed except for removing the note.
		return t.Remove(ctx, p.note(id))
	case err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrDamaged):
		return err
	}
	return discard(ctx, t, p, note)
}

// Release ends the hold on a backup once it has been recorded.
func Release(ctx context.Context, t Target, p Place, id string) error {
	if err := p.validate(); err != nil {
		return err
	}
	return t.Remove(ctx, p.note(id))
}

// readNote reads a note of this place. Any other file with that name is an
// error and is left in place.
func readNote(ctx context.Context, t Target, p Place, id string) (Manifest, error) {
	text, err := readAll(ctx, t, p.note(id))
	if err != nil {
		return Manifest{}, err
	}
	m, err := parseManifest(text)
	if err != nil {
		// Notes are written atomically, so an unparsable file is not one of
		// ours.
		return m, fmt.Errorf("%s was not written by supervisord: %w", p.note(id), err)
	}
	if !p.owns(m, id) {
		return m, fmt.Errorf("%s belongs to another cluster or service", p.note(id))
	}
	return m, nil
}

// discard removes a backup: the manifest first, so that the backup no longer
// exists, and the note last, so that any remains can be found.
func discard(ctx context.Context, t Target, p Place, m Manifest) error {
	for _, name := range []string{p.manifest(m.ID), path.Join(p.dir(), m.File), p.note(m.ID)} {
		if err := t.Remove(ctx, name); err != nil {
			return fmt.Errorf("remove %s: %w", name, err)
		}
	}
	return nil
}

// Remove deletes a backup from a target, or finishes an interrupted removal.
// Removing a backup that does not exist succeeds. Remove does not touch backups
// of other clusters or services, or backups whose manifest is damaged.
func Remove(ctx context.Context, t Target, p Place, id string) error {
	if err := p.validate(); err != nil {
		return err
	}
	m, err := ReadManifest(ctx, t, p, id)
	if errors.Is(err, fs.ErrNotExist) {
		// An earlier attempt may have removed the manifest but not the archive.
		if m, err = readNote(ctx, t, p, id); err == nil {
			return discard(ctx, t, p, m)
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	// Write a note first, so that Sweep finds the remains after a crash.
	note, err := m.seal()
	if err == nil {
		err = t.Put(ctx, p.note(id), note)
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, ErrStalled) {
		// The target may be full. If the archive goes first, the manifest lets the
		// next attempt find the remains.
		err = t.Remove(ctx, path.Join(p.dir(), m.File))
	}
	if err != nil {
		return fmt.Errorf("remove backup %s from %s: %w", id, t, err)
	}
	if err := discard(ctx, t, p, m); err != nil {
		return fmt.Errorf("backup %s in %s: %w", id, t, err)
	}
	return nil
}
