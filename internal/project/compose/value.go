package compose

import (
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

// place is a path in the file. Its elements are keys, or indexes such as "[0]"
// for list items.
type place []string

func (p place) String() string {
	var b strings.Builder
	for i, part := range p {
		if i > 0 && !strings.HasPrefix(part, "[") {
			b.WriteByte('.')
		}
		b.WriteString(part)
	}
	return b.String()
}

// child returns p extended by parts.
func (p place) child(parts ...string) place {
	return append(append(make(place, 0, len(p)+len(parts)), p...), parts...)
}

type kind int

const (
	nullKind kind = iota
	scalarKind
	listKind
	mapKind
	// probeKind never occurs in a file. It makes each shape describe itself;
	// see Keys.
	probeKind
)

func (k kind) String() string {
	return [...]string{"nothing", "a single value", "a list", "a mapping", ""}[k]
}

// value is a node of the file after resolving aliases, merge keys and
// interpolation, with its source position.
type value struct {
	kind kind
	// from is the source file, or nil for the main file.
	from      *origin
	line, col int
	// anchored is set if the value has an anchor, so that it or its children
	// are used elsewhere.
	anchored bool
	// keyLine and keyCol locate the value's key in the enclosing mapping. They
	// are 0 for list items.
	keyLine, keyCol int
	// For scalars: text is the value after interpolation, raw is the value
	// before it, and tag is the short tag.
	text, raw, tag string
	// given is the value, in an included file's environment, of the variable
	// that the scalar names.
	given string
	style yaml.Style
	// unset lists the variables that the scalar uses without a value or default.
	unset []string
	// For mappings: names lists the keys in file order.
	names  []string
	fields map[string]*value
	// resets lists the keys tagged !reset or !override, whose values from
	// earlier files are dropped.
	resets []string
	// For lists.
	items []*value
}

// get returns the value of a key, or nil if there is none.
func (v *value) get(name string) *value {
	if v == nil {
		return nil
	}
	return v.fields[name]
}

func (v *value) set(name string, field *value) {
	if _, ok := v.fields[name]; !ok {
		v.names = append(v.names, name)
	}
	if v.fields == nil {
		v.fields = map[string]*value{}
	}
	v.fields[name] = field
}

// origin is a project file other than the main file.
type origin struct {
	name  string
	lines int
}

// spot is a position in a file.
type spot struct {
	from      *origin
	line, col int
}

func (v *value) pos() spot { return spot{v.from, v.line, v.col} }

func (v *value) keyPos() spot {
	if v.keyLine > 0 {
		return spot{v.from, v.keyLine, v.keyCol}
	}
	return v.pos()
}

// position returns the position of p or of its nearest existing ancestor. That
// is the position of the value for scalars, and of the key otherwise.
func (v *value) position(p place) spot {
	if v = v.closest(p); v.kind == scalarKind {
		return v.pos()
	}
	return v.keyPos()
}

// closest returns the value at p or at its nearest existing ancestor.
func (v *value) closest(p place) *value {
	for _, part := range p {
		next := v.get(part)
		if next == nil {
			next = v.item(part)
		}
		if next == nil {
			break
		}
		v = next
	}
	return v
}

// item returns the list item for a path element such as "[2]".
func (v *value) item(part string) *value {
	i, err := strconv.Atoi(strings.Trim(part, "[]"))
	if v == nil || err != nil || i < 0 || i >= len(v.items) || index(i) != part {
		return nil
	}
	return v.items[i]
}

// written returns the quoted scalar before interpolation, because the
// interpolated value may be a secret. Errors show it only if conceal permits.
func (v *value) written() string { return quote(v.raw) }

// plain converts v to what a YAML decoder would return, omitting the places for
// which drop returns true.
func (v *value) plain(p place, drop func(place) bool) any {
	switch v.kind {
	case mapKind:
		m := make(map[string]any, len(v.names))
		for _, name := range v.names {
			if at := p.child(name); !drop(at) {
				m[name] = v.fields[name].plain(at, drop)
			}
		}
		return m
	case listKind:
		list := make([]any, 0, len(v.items))
		for i, it := range v.items {
			if at := p.child(index(i)); !drop(at) {
				list = append(list, it.plain(at, drop))
			}
		}
		return list
	case scalarKind:
		return v.scalar()
	}
	return nil
}

// scalar decodes a scalar according to its tag. Dates and values that do not
// match their tag remain strings.
func (v *value) scalar() any {
	switch v.tag {
	case "!!int", "!!float", "!!bool":
		var out any
		n := yaml.Node{Kind: yaml.ScalarNode, Tag: v.tag, Value: v.text, Style: v.style}
		if err := n.Decode(&out); err == nil {
			return out
		}
	}
	return v.text
}

// merged merges a service into the service it extends. Mappings are merged key
// by key and scalars are replaced. Lists are appended as in docker compose,
// except under x- keys, where they are replaced because an extending service
// needs its own host names.
func merged(base, over *value, lists bool) *value {
	if base == nil || base.kind != over.kind {
		return over
	}
	out := *over
	switch {
	case over.kind == mapKind:
		out.names = nil
		out.fields = nil
		for _, name := range base.names {
			out.set(name, base.fields[name])
		}
		for _, name := range over.names {
			out.set(name, merged(base.get(name), over.fields[name], lists && !strings.HasPrefix(name, "x-")))
		}
	case over.kind == listKind && lists:
		out.items = append(append([]*value{}, base.items...), over.items...)
	}
	return &out
}
