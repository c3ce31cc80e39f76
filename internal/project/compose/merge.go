package compose

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/override"
)

// merge merges an override file into the preceding files by docker compose's
// rules. Every value retains its position in its own file.
func merge(base, over *value) (*value, error) { return mergeWith(override.Merge, 2, base, over) }

// extend merges a service into the service it extends, in the same way.
func extend(base, over *value) (*value, error) {
	return mergeWith(override.ExtendService, 0, base, over)
}

// mergeWith merges with the given rules, but handles x- keys separately because
// their lists are replaced rather than appended. It looks for x- keys in the
// mapping itself and depth levels below it.
func mergeWith(rules func(base, over map[string]any) (map[string]any, error), depth int, base, over *value) (*value, error) {
	switch {
	case base == nil || base.kind == nullKind:
		return over, nil
	case over == nil || over.kind == nullKind:
		return base, nil
	}
	base = base.without(over)
	a := base.standard(depth)
	b := over.standard(depth)
	x, okX := withoutPositions(a).(map[string]any)
	y, okY := withoutPositions(b).(map[string]any)
	if !okX || !okY {
		return nil, fmt.Errorf("cannot merge %s with %s", over.kind, base.kind)
	}
	var merged map[string]any
	err := guard(func() (err error) {
		merged, err = rules(x, y)
		return err
	})
	if err != nil {
		return nil, err
	}
	out := withPositions(merged, []*value{b, a})
	out.extensions(depth, base, over)
	return out, nil
}

// withoutPositions converts a value to the library's representation, which has no
// positions.
func withoutPositions(v *value) any { return v.plain(nil, func(place) bool { return false }) }

// without returns v without the keys that over resets.
func (v *value) without(over *value) *value {
	if v == nil || over == nil || v.kind != mapKind {
		return v
	}
	return mapped(v, func(name string, field *value) *value {
		if slices.Contains(over.resets, name) {
			return nil
		}
		return field.without(over.get(name))
	})
}

// standard returns v without the x- keys that mergeWith merges separately.
func (v *value) standard(depth int) *value {
	if v.kind != mapKind {
		return v
	}
	return mapped(v, func(name string, field *value) *value {
		switch {
		case strings.HasPrefix(name, "x-") && depth != 1:
			return nil
		case depth == 1 || (depth == 2 && name == "services"):
			return field.standard(depth - 1)
		}
		return field
	})
}

// extensions merges in the x- keys that standard removed.
func (v *value) extensions(depth int, base, over *value) {
	if v == nil || v.kind != mapKind {
		return
	}
	if depth != 1 {
		for _, from := range []*value{base, over} {
			if from == nil {
				continue
			}
			for _, name := range from.names {
				if strings.HasPrefix(name, "x-") {
					v.set(name, merged(v.get(name), from.fields[name], false))
				}
			}
		}
	}
	for _, name := range v.names {
		if depth == 1 || (depth == 2 && name == "services") {
			v.fields[name].extensions(depth-1, base.get(name), over.get(name))
		}
	}
}

// withPositions converts a merge result back to values. Each value gets the position
// of its source or of the nearest enclosing value. Earlier entries of from take
// precedence.
func withPositions(merged any, from []*value) *value {
	for _, f := range from {
		if reflect.DeepEqual(withoutPositions(f), merged) {
			same := *f
			same.names = slices.Clone(f.names)
			same.fields = maps.Clone(f.fields)
			return &same
		}
	}
	out := &value{line: 1, col: 1}
	if len(from) > 0 {
		f := from[0]
		out.from = f.from
		out.line = f.line
		out.col = f.col
		out.keyLine = f.keyLine
		out.keyCol = f.keyCol
	}
	switch merged := merged.(type) {
	case nil:
	case map[string]any:
		out.kind = mapKind
		items := scalarItems(from)
		for _, name := range inOrder(merged, from) {
			out.set(name, withPositions(merged[name], within(from, items, name)))
		}
	case []any:
		out.kind = listKind
		items := itemsByContent(from)
		for _, item := range merged {
			out.items = append(out.items, placedItem(item, from, items))
		}
	default:
		out.setScalar(merged)
	}
	return out
}

// setScalar stores a scalar that the merge generated, such as "NAME=value" for
// a mapping entry. Problems must not show the value, which may be a secret.
func (v *value) setScalar(merged any) {
	v.kind = scalarKind
	v.text = fmt.Sprint(merged)
	v.tag = "!!str"
	v.raw, _, _ = strings.Cut(v.text, "=")
	switch merged.(type) {
	case bool:
		v.tag = "!!bool"
	case int, int64, uint64:
		v.tag = "!!int"
	case float64:
		v.tag = "!!float"
	}
}

// inOrder returns the keys of a merged mapping in file order, with keys from
// later files last.
func inOrder(merged map[string]any, from []*value) []string {
	var names []string
	added := map[string]bool{}
	add := func(name string) {
		if _, ok := merged[name]; ok && !added[name] {
			names = append(names, name)
			added[name] = true
		}
	}
	for _, f := range slices.Backward(from) {
		for _, name := range f.names {
			add(name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(merged)) {
		add(name)
	}
	return names
}

// scalarItems maps the text of each list's scalar items to the first such item.
func scalarItems(lists []*value) []map[string]*value {
	out := make([]map[string]*value, len(lists))
	for i, list := range lists {
		for _, it := range slices.Backward(list.items) {
			if it.kind == scalarKind {
				put(&out[i], it.text, it)
			}
		}
	}
	return out
}

// within returns the values of a key in several files. The merge may have
// turned a list of names, given in items, into a mapping.
func within(from []*value, items []map[string]*value, name string) []*value {
	var out []*value
	for i, f := range from {
		if field := f.get(name); field != nil {
			out = append(out, field)
		}
		if it := items[i][name]; it != nil {
			out = append(out, it)
		}
	}
	if len(out) == 0 && len(from) > 0 {
		out = append(out, from[0].bare())
	}
	return out
}

// bare returns a copy of v without its children.
func (v *value) bare() *value {
	out := *v
	out.names = nil
	out.fields = nil
	out.items = nil
	return &out
}

// itemsByContent maps the content of each list item, in Go syntax, to the first
// such item.
func itemsByContent(lists []*value) map[string]*value {
	out := map[string]*value{}
	for _, list := range slices.Backward(lists) {
		for _, it := range slices.Backward(list.items) {
			out[fmt.Sprintf("%#v", withoutPositions(it))] = it
		}
	}
	return out
}

// placedItem finds the source of a merged list item, which is either one of
// items or a mapping key.
func placedItem(item any, from []*value, items map[string]*value) *value {
	if it := items[fmt.Sprintf("%#v", item)]; it != nil {
		return it
	}
	var near []*value
	for _, f := range from {
		if text, ok := item.(string); ok {
			name, _, _ := strings.Cut(text, "=")
			if field := f.get(name); field != nil {
				near = append(near, field)
			}
		}
	}
	if len(near) == 0 && len(from) > 0 {
		near = []*value{from[0].bare()}
	}
	return withPositions(item, near)
}
