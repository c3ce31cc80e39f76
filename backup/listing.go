package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
)

// Listing is the backups that a place in a target had at one moment, complete or not.
type Listing struct {
	target Target
	place  Place
	names  []string
}

// List returns the backups of a place in a target. It reads only the names of the files.
func List(ctx context.Context, t Target, p Place) (Listing, error) {
	if err := p.validate(); err != nil {
		return Listing{}, err
	}
	names, err := t.Names(ctx, p.dir(), "")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Listing{}, fmt.Errorf("list the backups in %s: %w", t, err)
	}
	return Listing{t, p, names}, nil
}

// idOf returns the ID in the name of a manifest or note, or "" for any other file.
func idOf(name string) string {
	for _, ext := range []string{manifestExt, noteExt} {
		if id, ok := strings.CutSuffix(name, ext); ok && idPattern.MatchString(id) {
			return id
		}
	}
	return ""
}

// IDs returns the sorted IDs of the backups that have a manifest or a note.
func (l Listing) IDs() (ids []string) {
	for _, name := range l.names {
		if id := idOf(name); id != "" {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Only returns the listing with only the backups for which keep returns true.
func (l Listing) Only(keep func(id string) bool) Listing {
	l.names = slices.DeleteFunc(slices.Clone(l.names), func(name string) bool { return idOf(name) == "" || !keep(idOf(name)) })
	return l
}

// Signed reports whether the note or the manifest of a backup belongs to the place and is signed
// with a public key. It returns an error only if the target fails.
func (l Listing) Signed(ctx context.Context, id, public string) (bool, error) {
	// A job writes the manifest before it removes the note, so this order misses neither.
	for _, name := range []string{l.place.note(id), l.place.manifest(id)} {
		text, err := readAll(ctx, l.target, name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, fmt.Errorf("read %s in %s: %w", name, l.target, err)
		}
		// A manifest of a later format is an error, but its signature may still match.
		m, invalid := parseManifest(text)
		if !errors.Is(invalid, ErrDamaged) && l.place.owns(m, id) && m.SignedBy(public) == nil {
			return true, nil
		}
	}
	return false, nil
}
