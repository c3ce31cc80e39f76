package compose

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"go.yaml.in/yaml/v4"
)

// maxNodes limits the size of a file after alias expansion.
const maxNodes = 50_000

// maxDepth limits the nesting depth of a file.
const maxDepth = 64

// resolver turns YAML nodes into values.
type resolver struct {
	*report
	lookup func(string) (string, bool)
	// from is the file being read, or nil for the main file.
	from  *origin
	nodes int
	// active is the set of anchors being expanded, used to detect cycles.
	active map[*yaml.Node]bool
}

// resolve follows aliases and merge keys and interpolates scalars.
func (r *resolver) resolve(p place, n *yaml.Node) *value {
	v := r.mark(n)
	if r.exhausted(p, v, len(n.Value)) {
		return v
	}
	switch n.Kind {
	case yaml.AliasNode:
		return r.alias(p, v, n)
	case yaml.MappingNode:
		v.kind = mapKind
		r.checkTag(p, v, n, "!!map")
		r.mapping(p, v, n)
	case yaml.SequenceNode:
		v.kind = listKind
		r.checkTag(p, v, n, "!!seq")
		for i, item := range n.Content {
			next := r.resolve(p.child(index(i)), item)
			v.items, v.anchored = append(v.items, next), v.anchored || next.anchored
		}
	case yaml.ScalarNode:
		r.scalar(p, v, n)
	}
	return v
}

// mark returns an empty value with the position of n.
func (r *resolver) mark(n *yaml.Node) *value {
	return &value{from: r.from, line: max(n.Line, 1), col: max(n.Column, 1), anchored: n.Anchor != ""}
}

// exhausted counts a value with size bytes of text, and reports whether the
// project has exceeded a limit.
func (r *resolver) exhausted(p place, v *value, size int) bool {
	top := p[:min(len(p), 1)]
	switch r.nodes++; {
	case r.nodes > maxNodes:
		r.exceed(top, v.pos(), fmt.Sprintf("the project exceeds the limit of %d values, counting each use of an alias", maxNodes), "")
	case len(p) > maxDepth:
		r.exceed(top, v.pos(), fmt.Sprintf("nesting exceeds the limit of %d levels", maxDepth), "")
	}
	// Paths are built for every value, so long keys count too.
	for _, key := range p {
		size += len(key)
	}
	return !r.spend(top, v.pos(), valueCost+size)
}

func (r *resolver) alias(p place, v *value, n *yaml.Node) *value {
	if n.Alias == nil || r.active[n.Alias] {
		r.at(p, v, "alias *"+n.Value+" contains itself", "")
		return v
	}
	r.active[n.Alias] = true
	defer delete(r.active, n.Alias)
	return r.resolve(p, n.Alias)
}

// The name of a tag is not shown, because it may be a password that starts with "!".
const (
	tagProblem = "this YAML tag is not supported"
	wantNoTag  = `plain YAML, with quotes around a value that starts with "!"`
)

func (r *resolver) checkTag(p place, v *value, n *yaml.Node, want string) {
	if tag := n.ShortTag(); tag != want {
		r.at(p, v, tagProblem, wantNoTag)
	}
}

func (r *resolver) mapping(p place, v *value, n *yaml.Node) {
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		node := n.Content[i+1]
		k := r.mark(key)
		if key.ShortTag() == "!!merge" {
			continue
		}
		if key.Kind != yaml.ScalarNode || key.ShortTag() != "!!str" {
			r.at(p.child(key.Value), k, "the key is not a string", "a quoted string")
			continue
		}
		at := p.child(key.Value)
		if why := cmp.Or(r.side.ignores(at), r.allowlist.ignores(at)); why != "" {
			file, line := k.pos().in(r.report)
			r.warnings = append(r.warnings, Warning{file, line, k.col, at.shown().String(), "ignored: " + why})
			continue
		}
		if first := v.get(key.Value); first != nil {
			r.at(at, k, fmt.Sprintf("duplicate key, first defined on line %d", first.keyLine), "")
			continue
		}
		if node.Tag == "!reset" || node.Tag == "!override" {
			v.resets = append(v.resets, key.Value)
			if node.Tag == "!reset" {
				continue
			}
			untagged := *node
			untagged.Tag = ""
			node = &untagged
		}
		field := r.resolve(at, node)
		field.keyLine = k.line
		field.keyCol = k.col
		v.anchored = v.anchored || field.anchored
		v.set(key.Value, field)
	}
	r.merge(p, v, n)
}

// merge adds the entries from merge keys that the mapping does not set itself.
func (r *resolver) merge(p place, v *value, n *yaml.Node) {
	seen := false
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		node := n.Content[i+1]
		if key.ShortTag() != "!!merge" {
			continue
		}
		k := r.mark(key)
		if seen {
			r.at(p.child("<<"), k, "duplicate key", `one "<<" with a list of aliases`)
			continue
		}
		seen = true
		brought := r.resolve(p, node)
		sources := []*value{brought}
		if brought.kind == listKind {
			sources = brought.items
		}
		for _, source := range sources {
			if source.kind != mapKind {
				r.at(p.child("<<"), k, "cannot merge "+source.kind.String(), "a mapping")
				continue
			}
			for _, name := range source.names {
				if v.get(name) == nil {
					v.set(name, source.fields[name])
				}
			}
		}
	}
}

func (r *resolver) scalar(p place, v *value, n *yaml.Node) {
	v.tag = n.ShortTag()
	v.style = n.Style
	v.raw = n.Value
	v.text = n.Value
	v.kind = scalarKind
	switch v.tag {
	case "!!null":
		v.kind = nullKind
	case "!!bool":
		v.text = strings.ToLower(v.text)
	case "!!int", "!!float", "!!timestamp", "!!merge":
	case "!!str":
		if strings.Contains(n.Value, "$") {
			r.interpolate(p, v)
		}
	default:
		v.tag = "!!str"
		r.at(p, v, tagProblem, wantNoTag)
	}
}

func (r *resolver) interpolate(p place, v *value) {
	if !r.spend(p, v.pos(), rescans(v.raw)) {
		return
	}
	var unset []string
	var used map[string]string
	uses := plainUses(v.raw)
	lookup := func(name string) (string, bool) {
		s, ok := r.lookup(name)
		r.usage.ask(name, ok)
		if !r.spend(p, v.pos(), len(s)) {
			return "", true
		}
		if s != "" {
			put(&used, name, s)
		}
		if !ok && uses[name] > 0 {
			unset = append(unset, shownVariable(v.raw, name))
			r.usage.noteEmptied(p, v.raw, name)
			delete(uses, name)
		}
		return s, ok
	}
	text, err := substitute(v.raw, lookup)
	var missing *template.MissingRequiredError
	switch {
	case errors.As(err, &missing):
		r.at(p, v, missing.Error(), "")
	case err != nil:
		r.at(p, v, `invalid use of "$"`, `${NAME}, or "$$" for a literal dollar sign`)
	}
	unset = slices.Compact(unset)
	for _, name := range unset {
		// The tree is still incomplete, so take the position from v.
		file, line := v.pos().in(r.report)
		warning := "variable " + name + " is not set; an empty string is used"
		if name == hiddenVariable {
			warning = `"$" starts a variable that is not set, so an empty string is used (write "$$" for a literal "$")`
		}
		r.warnings = append(r.warnings, Warning{file, line, v.col, p.String(), warning})
	}
	v.text = text
	v.unset = unset
	r.substituted(p, v, used)
}

// substitute performs docker compose's interpolation.
func substitute(text string, lookup func(string) (string, bool)) (string, error) {
	return template.SubstituteWithOptions(text, lookup, template.WithoutLogging)
}

// index returns the path element for list item i.
func index(i int) string { return "[" + strconv.Itoa(i) + "]" }
