package imagefiles

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Layout is what one host has of a site.
type Layout struct {
	// Copies maps the ID of each copy on the disk to when its use ended. The time is zero while it is in use.
	Copies map[string]time.Time `json:"copies"`
	// Served lists the copies that nginx serves, by precedence. It is empty until the host has a front.
	Served []string `json:"served"`
	// Links maps the ID of a copy to the symbolic links that its directory has in the image.
	Links map[string][]state.ImageLink `json:"-"`
}

// Has reports whether a copy is on the disk.
func (l Layout) Has(id string) bool {
	_, has := l.Copies[id]
	return has
}

// Front returns the ID of the copy that supplies the pages, or "".
func (l Layout) Front() string {
	if len(l.Served) == 0 {
		return ""
	}
	return l.Served[0]
}

// Equal reports whether two layouts are the same.
func (l Layout) Equal(other Layout) bool {
	return slices.Equal(l.Served, other.Served) && maps.EqualFunc(l.Copies, other.Copies, time.Time.Equal)
}

// inUse returns the copies that clients need now or soon.
func (s Site) inUse() []Copy {
	if s.Front.ID == "" {
		return slices.Concat(s.Required, s.Running)
	}
	return slices.Concat([]Copy{s.Front}, s.Required, s.Running)
}

// Missing returns the copies that a host should make now. Those of earlier releases wait for the front.
func (s Site) Missing(l Layout) []Copy {
	isPresent := func(k Copy) bool { return l.Has(k.ID) }
	if !isPresent(s.Front) {
		return slices.DeleteFunc(slices.Clone(s.inUse()), isPresent)
	}
	return slices.DeleteFunc(slices.Concat(s.inUse(), s.Recent), isPresent)
}

// Arrange returns the layout that a host should have, given the one that it has. It adds no copy.
func (s Site) Arrange(was Layout, now time.Time) Layout {
	front := s.Front.ID
	if s.Active && !was.Has(front) {
		// The pages of another release are better than none.
		front = was.Front()
	}
	is := Layout{Copies: map[string]time.Time{}, Links: was.Links}
	for id, ended := range was.Copies {
		switch {
		case id == front || slices.ContainsFunc(s.inUse(), func(k Copy) bool { return k.ID == id }):
			ended = time.Time{}
		case slices.Contains(s.Withdrawn, id) && (ended.IsZero() || now.Sub(ended) < Retention):
			ended = now.Add(-Retention)
		case ended.IsZero():
			ended = now
		}
		served := ended.IsZero() || now.Sub(ended) < Retention
		if served || slices.Contains(s.Retained, id) {
			is.Copies[id] = ended
		}
		if served && id != front {
			is.Served = append(is.Served, id)
		}
	}
	if !is.Has(front) {
		is.Served = nil
		return is
	}
	lastUse := func(id string) time.Time { return cmp.Or(is.Copies[id], now.Add(Retention)) }
	slices.SortFunc(is.Served, func(a, b string) int { return cmp.Or(lastUse(b).Compare(lastUse(a)), cmp.Compare(a, b)) })
	is.Served = slices.Insert(is.Served, 0, front)
	return is
}
