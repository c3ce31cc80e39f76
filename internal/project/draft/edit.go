package draft

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/supervisord/supervisord/internal/project/compose"
)

// A change returns the new value of a key, given a copy of the old value or nil.
// It returns nil to remove the key.
type change func(old *yaml.Node) *yaml.Node

// edit changes the key at path. It rewrites only the lines of the innermost
// entry that contains the key, so other comments and formatting are preserved.
// Lines must end with LF.
func edit(text []byte, path []string, f change) ([]byte, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil || len(doc.Content) != 1 || doc.Content[0].Kind != yaml.MappingNode {
		return nil, fmt.Errorf("%s %w: the file is not a mapping", strings.Join(path, "."), compose.ErrCannotEdit)
	}
	in := doc.Content[0]
	whole := path
	if !isBlock(in) {
		return encode(changed(in, path, f))
	}
	lines := slices.Collect(bytes.Lines(text))
	for len(path) > 1 && own(in, path[0]) >= 0 && isBlock(in.Content[own(in, path[0])+1]) {
		i := own(in, path[0])
		if key, v := in.Content[i], in.Content[i+1]; v.Anchor != "" {
			return edit(nestAnchor(lines, key, v), whole, f)
		}
		in = in.Content[i+1]
		path = path[1:]
	}
	if i := own(in, path[0]); i >= 0 {
		if alias := aliasInto(&doc, in.Content[i+1]); alias != nil {
			text, err := inline(lines, alias)
			if err != nil {
				return nil, err
			}
			return edit(text, whole, f)
		}
	}
	return rewrite(lines, in, path, f)
}

// rewrite replaces or inserts the entry path[0] of a block mapping.
func rewrite(lines [][]byte, in *yaml.Node, path []string, f change) ([]byte, error) {
	first := in.Content[0].Line - 1
	last := in.Content[0].Line - 1
	comment := ""
	if i := own(in, path[0]); i >= 0 {
		first = in.Content[i].Line - 1
		comment = in.Content[i].LineComment
		last = entryEnd(lines, first, in.Content[i].Column-1)
	}
	var entry []byte
	if v := changed(lookup(in, path[0]), path[1:], f); v != nil {
		key := word(path[0])
		key.LineComment = comment
		written, err := encode(&yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{key, v}})
		if err != nil {
			return nil, err
		}
		for line := range bytes.Lines(written) {
			entry = append(append(entry, strings.Repeat(" ", in.Content[0].Column-1)...), line...)
		}
	}
	return slices.Concat(slices.Concat(lines[:first]...), entry, slices.Concat(lines[last:]...)), nil
}

// nestAnchor moves an anchored block mapping under a merge key, so that keys can
// be added next to it without reaching the anchor's users.
func nestAnchor(lines [][]byte, key, v *yaml.Node) []byte {
	end := entryEnd(lines, key.Line-1, key.Column-1)
	head := bytes.Replace(slices.Concat(lines[key.Line-1:v.Line]...), []byte(" &"+v.Anchor), nil, 1)
	out := slices.Concat(slices.Concat(lines[:key.Line-1]...), head)
	out = fmt.Appendf(out, "%*s<<: &%s\n", v.Content[0].Column-1, "", v.Anchor)
	for _, line := range lines[v.Line:end] {
		if len(bytes.TrimSpace(line)) > 0 {
			out = append(out, "  "...)
		}
		out = append(out, line...)
	}
	return append(out, slices.Concat(lines[end:]...)...)
}

// aliasInto returns an alias in doc that refers to v or to a part of v, or nil.
func aliasInto(doc, v *yaml.Node) *yaml.Node {
	parts := map[*yaml.Node]bool{}
	find(v, func(n *yaml.Node) bool { parts[n] = true; return false })
	return find(doc, func(n *yaml.Node) bool { return parts[n.Alias] })
}

// find returns the first node at any depth that satisfies is, or nil.
func find(n *yaml.Node, is func(*yaml.Node) bool) *yaml.Node {
	if is(n) {
		return n
	}
	for _, child := range n.Content {
		if found := find(child, is); found != nil {
			return found
		}
	}
	return nil
}

// inline replaces an alias with a copy of its value on one line.
func inline(lines [][]byte, alias *yaml.Node) ([]byte, error) {
	v := expanded(alias)
	find(v, func(n *yaml.Node) bool {
		n.HeadComment = ""
		n.LineComment = ""
		if n.Kind != yaml.ScalarNode {
			n.Style |= yaml.FlowStyle
		} else if n.ShortTag() == "!!str" {
			n.Style = yaml.DoubleQuotedStyle
		}
		return false
	})
	written, err := encode(v)
	line := []rune(string(lines[alias.Line-1]))
	rest, found := strings.CutPrefix(string(line[min(alias.Column-1, len(line)):]), "*"+alias.Value)
	if err != nil || !found {
		return nil, fmt.Errorf("the alias *%s on line %d %w: write its value instead", alias.Value, alias.Line, compose.ErrCannotEdit)
	}
	lines[alias.Line-1] = []byte(string(line[:alias.Column-1]) + string(bytes.TrimSpace(written)) + rest)
	return slices.Concat(lines...), nil
}

func isBlock(n *yaml.Node) bool {
	return n.Kind == yaml.MappingNode && n.Style&yaml.FlowStyle == 0 && len(n.Content) > 0
}

// entryEnd returns the index of the line after the entry whose key is at the
// given line and indentation. Comments and empty lines that follow are not part
// of the entry.
func entryEnd(lines [][]byte, first, indent int) int {
	end := first + 1
	for i := end; i < len(lines); i++ {
		rest := bytes.TrimLeft(lines[i], " ")
		if len(bytes.TrimSpace(rest)) == 0 || rest[0] == '#' {
			continue
		}
		depth := len(lines[i]) - len(rest)
		if depth < indent || (depth == indent && !bytes.HasPrefix(rest, []byte("- ")) && !bytes.ContainsAny(rest[:1], "]}")) {
			break
		}
		end = i + 1
	}
	return end
}

// own returns the index of a key that a mapping sets directly, or -1.
func own(mapping *yaml.Node, key string) int {
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return i
		}
	}
	return -1
}

// lookup returns the value of a key, following aliases and merge keys.
func lookup(n *yaml.Node, key string) *yaml.Node {
	switch n.Kind {
	case yaml.AliasNode:
		return lookup(n.Alias, key)
	case yaml.SequenceNode:
		for _, item := range n.Content {
			if v := lookup(item, key); v != nil {
				return v
			}
		}
	case yaml.MappingNode:
		if i := own(n, key); i >= 0 {
			return n.Content[i+1]
		}
		if i := own(n, "<<"); i >= 0 {
			return lookup(n.Content[i+1], key)
		}
	}
	return nil
}

// changed returns a copy of n in which f has changed the value at path.
func changed(n *yaml.Node, path []string, f change) *yaml.Node {
	if n != nil {
		n = expanded(n)
	}
	if len(path) == 0 {
		return f(n)
	}
	if n == nil || n.Kind != yaml.MappingNode {
		n = mapping()
	}
	v := changed(lookup(n, path[0]), path[1:], f)
	if i := own(n, path[0]); i >= 0 {
		n.Content = slices.Delete(n.Content, i, i+2)
	}
	if v != nil {
		n.Content = append(n.Content, word(path[0]), v)
	}
	return n
}

// expanded returns a copy of n without aliases and anchors.
func expanded(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return expanded(n.Alias)
	}
	out := *n
	out.Anchor = ""
	out.FootComment = ""
	out.Content = nil
	if out.Tag == "!!merge" {
		out.Tag = ""
	}
	for _, child := range n.Content {
		out.Content = append(out.Content, expanded(child))
	}
	return &out
}

func encode(n *yaml.Node) ([]byte, error) {
	return yaml.Dump(n, yaml.WithIndent(2), yaml.WithLineWidth(-1))
}

// scalar returns a plain scalar, whose type follows from its text.
func scalar(text string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Value: text} }

// plainWord matches the strings that YAML reads as such without quotes, except for its keywords.
var plainWord = regexp.MustCompile(`^[a-zA-Z_][\w.-]*$`)

// word returns a string that has quotes if it may need them, as 2048 does.
func word(text string) *yaml.Node {
	n := scalar(text)
	if !plainWord.MatchString(text) || slices.Contains([]string{"true", "false", "null"}, strings.ToLower(text)) {
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}

// quoted returns a string that is not interpolated.
func quoted(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: strings.ReplaceAll(text, "$", "$$")}
}

func list(items ...*yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle, Content: items}
}

func quotedList(items []string) *yaml.Node {
	out := list()
	for _, item := range items {
		out.Content = append(out.Content, quoted(item))
	}
	return out
}

func mapping() *yaml.Node { return &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle} }

// with adds a key to a mapping and returns the mapping.
func with(mapping *yaml.Node, key string, v *yaml.Node) *yaml.Node {
	mapping.Content = append(mapping.Content, word(key), v)
	return mapping
}
