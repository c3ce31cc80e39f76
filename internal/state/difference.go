package state

import (
	"maps"
	"slices"
	"strings"
)

// Difference lists the services that differ between two specs.
type Difference struct {
	Added   []string `json:"added,omitempty"`
	Changed []string `json:"changed,omitempty"`
	Removed []string `json:"removed,omitempty"`
	// TextOnly reports whether only the file's text changed.
	TextOnly bool `json:"text_only,omitempty"`
	// Variables and Files are as in InputChange. They are set only if one of the specs
	// has Inputs, because older hosts must record the same event.
	Variables []string `json:"variables,omitempty"`
	Files     []string `json:"files,omitempty"`
}

func difference(old, now Spec) Difference {
	d := Difference{TextOnly: old.Hash == now.Hash}
	if old.Inputs != nil || now.Inputs != nil {
		change := ChangedInputs(old, now)
		d.Variables = change.Variables
		d.Files = change.Files
	}
	for _, name := range slices.Sorted(maps.Keys(now.Services)) {
		before, was := old.Services[name]
		switch {
		case !was:
			d.Added = append(d.Added, name)
		case before.Hash != now.Services[name].Hash:
			d.Changed = append(d.Changed, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(old.Services)) {
		if _, is := now.Services[name]; !is {
			d.Removed = append(d.Removed, name)
		}
	}
	return d
}

// String describes the difference, as in "new web; new definition of db, cache;
// without old". The text is stored in the state with releases and canaries, so
// its format must not change.
func (d Difference) String() string {
	if d.TextOnly {
		return "only its text changed"
	}
	var parts []string
	for _, p := range []struct {
		word  string
		names []string
	}{{"new", d.Added}, {"new definition of", d.Changed}, {"without", d.Removed}} {
		if len(p.names) > 0 {
			parts = append(parts, p.word+" "+strings.Join(p.names, ", "))
		}
	}
	if len(parts) == 0 {
		return "policies or sites changed, no container did"
	}
	return strings.Join(parts, "; ")
}
