package compose

import (
	"maps"
	"slices"
	"strings"
)

// A shape validates one value of the compose file.
type shape func(r *report, p place, v *value)

// rules specifies the keys that a mapping may have.
type rules struct {
	known table
	// refused maps docker compose keys that would have no effect here to an
	// optional hint on what to use instead.
	refused map[string]string
	// closed marks supervisord's own mappings. They reject other tools' x-
	// keys, and their errors list the known keys.
	closed bool
}

// extensionKeys maps each supervisord extension key to where it belongs.
func extensionKeys() map[string]string {
	return map[string]string{
		"x-autoscale": "a service", "x-ingress": "a service", "x-database": "a service",
		"x-backup":     "a service",
		"x-schedule":   "a service",
		"x-shared":     "a volume, or a bind mount in its long form",
		"x-supervisor": "the top level",
	}
}

// check is the shape of a mapping with these keys.
func (k rules) check(r *report, p place, v *value) {
	if v.kind == probeKind {
		k.describe(r, p, v)
		return
	}
	if !is(r, p, v, mapKind) {
		return
	}
	for _, name := range v.names {
		at := p.child(name)
		field := v.fields[name]
		if key, ok := k.known[name]; ok {
			key.read(r, at, field)
			continue
		}
		if hint, ok := k.refused[name]; ok {
			problem := "not supported"
			if hint != "" {
				problem += ": " + hint
			}
			r.key(at, field, problem, "")
			continue
		}
		k.unknown(r, at, name, field)
	}
}

func (k rules) unknown(r *report, at place, name string, field *value) {
	names := slices.Sorted(maps.Keys(k.known))
	if strings.HasPrefix(strings.ToLower(name), "x-") && !k.closed {
		checkForeignExtension(r, at, name, field, names)
		return
	}
	if near, ok := nearest(name, names); ok {
		r.key(at, field, `unknown key, did you mean "`+near+`"?`, "")
		return
	}
	want := ""
	if k.closed {
		want = "one of " + strings.Join(names, ", ")
	}
	r.key(at, field, "unknown key", want)
}

// checkForeignExtension accepts other tools' extension keys. It rejects supervisord
// extensions in the wrong place and likely misspellings of them.
func checkForeignExtension(r *report, at place, name string, field *value, here []string) {
	if len(at) == 1 && field.anchored {
		// A top-level key that only holds an anchor for services may have any
		// name.
		return
	}
	known, ok := nearest(name, slices.Sorted(maps.Keys(extensionKeys())))
	if !ok {
		warnSimilarExtension(r, at, name)
		return
	}
	problem := `unknown key, did you mean "` + known + `"?`
	if name == known && !slices.Contains(here, known) {
		problem = known + " has no effect here; it belongs under " + extensionKeys()[known]
	}
	if len(at) == 1 && !reserved(known) {
		r.warn(at, "ignored: "+problem)
		return
	}
	r.key(at, field, problem, "")
}

// reserved reports whether an extension's name, or a similar one, is an error at the
// top level. The list must not grow: files that earlier versions accepted may use
// the names of later extensions for their own purposes, and get a warning.
func reserved(extension string) bool {
	return slices.Contains([]string{"x-autoscale", "x-backup", "x-database", "x-ingress", "x-supervisor"}, extension)
}

// nearest returns the entry of names that is within one or two typos of name.
func nearest(name string, names []string) (string, bool) {
	best := ""
	at := 3
	for _, n := range names {
		if d := distance(strings.ToLower(name), n); d < at && d < len(n)/2 {
			best = n
			at = d
		}
	}
	return best, best != ""
}

// distance returns the Levenshtein distance between a and b, or 3 if their
// lengths differ by more than 2.
func distance(a, b string) int {
	if d := len(a) - len(b); d > 2 || d < -2 {
		return 3
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			diagonal, row[j+1] = row[j+1], min(diagonal+cost, row[j]+1, row[j+1]+1)
		}
	}
	return min(row[len(b)], 3)
}

// is reports whether v is of kind k, and records a problem if it is not.
func is(r *report, p place, v *value, k kind) bool {
	if v.kind == k {
		return true
	}
	r.wrongKind(p, v, k.String())
	return false
}

func (r *report) wrongKind(p place, v *value, want string) {
	problem := "found " + v.kind.String()
	if v.kind == scalarKind {
		problem = v.written()
	}
	r.at(p, v, problem, want)
}

// each returns the shape of a list.
func each(item shape) shape {
	return func(r *report, p place, v *value) {
		if v.kind == probeKind {
			item(r, p.child("[]"), v)
			return
		}
		if !is(r, p, v, listKind) {
			return
		}
		for i, it := range v.items {
			item(r, p.child(index(i)), it)
		}
	}
}

// every returns the shape of a mapping with user-chosen keys.
func every(field shape) shape {
	return func(r *report, p place, v *value) {
		if v.kind == probeKind {
			field(r, p.child("NAME"), v)
			return
		}
		if !is(r, p, v, mapKind) {
			return
		}
		for _, name := range v.names {
			field(r, p.child(name), v.fields[name])
		}
	}
}

// forms is the shape of a value with a short and a long form.
type forms struct {
	scalar, list, mapping shape
	null                  bool
	want                  string
}

func (f forms) check(r *report, p place, v *value) {
	if v.kind == probeKind {
		f.describe(r, p, v)
		return
	}
	var s shape
	switch v.kind {
	case scalarKind:
		s = f.scalar
	case listKind:
		s = f.list
	case mapKind:
		s = f.mapping
	case nullKind:
		if f.null {
			return
		}
	}
	if s == nil {
		r.wrongKind(p, v, f.want)
		return
	}
	s(r, p, v)
}
