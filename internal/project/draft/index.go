package draft

import (
	"bytes"
	"slices"

	"go.yaml.in/yaml/v4"
)

// index caches the parsed text of a file. An edit within a service parses only that service and the
// lines before the first service, so that the number of services does not multiply its cost.
type index struct {
	text []byte
	// root is nil if the text is invalid. Its positions become outdated.
	root *yaml.Node
	// head is the offset of the first service.
	head int
	// spans has the services that define no anchor, and use only those before head.
	spans map[string]span
}

// span is a range of byte offsets.
type span struct{ begin, end int }

// of makes the index describe a text.
func (x *index) of(text []byte) *index {
	if bytes.Equal(text, x.text) {
		return x
	}
	*x = index{text: text, spans: map[string]span{}}
	var doc yaml.Node
	if yaml.Unmarshal(text, &doc) != nil || len(doc.Content) == 0 {
		return x
	}
	x.root = doc.Content[0]
	at := own(x.root, "services")
	if !isBlock(x.root) || at < 0 || !isBlock(x.root.Content[at+1]) || x.root.Content[at+1].Anchor != "" {
		return x
	}
	services := x.root.Content[at+1].Content
	lines := slices.Collect(bytes.Lines(text))
	offsets := []int{0}
	for n, line := range lines {
		offsets = append(offsets, offsets[n]+len(line))
	}
	if services[len(services)-2].Line > len(lines) {
		// The parser has counted other line breaks than LF.
		return x
	}
	x.head = offsets[services[0].Line-1]
	isLinked := func(n *yaml.Node) bool { return n.Anchor != "" || (n.Alias != nil && n.Alias.Line >= services[0].Line) }
	for pair := range slices.Chunk(services, 2) {
		if key := pair[0]; find(pair[1], isLinked) == nil {
			x.spans[key.Value] = span{offsets[key.Line-1], offsets[entryEnd(lines, key.Line-1, key.Column-1)]}
		}
	}
	return x
}

// edit is the function edit for a text, which the index then describes.
func (x *index) edit(text []byte, path []string, f change) ([]byte, error) {
	if len(path) < 3 || path[0] != "services" {
		return edit(text, path, f)
	}
	name := path[1]
	old, isLocal := x.of(text).spans[name]
	if !isLocal {
		return edit(text, path, f)
	}
	part, err := edit(slices.Concat(text[:x.head], text[old.begin:old.end]), path, f)
	if err != nil {
		return nil, err
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(part, &doc); err != nil {
		return nil, err
	}
	services := lookup(x.root, "services")
	services.Content[own(services, name)+1] = lookup(lookup(doc.Content[0], "services"), name)
	x.text = slices.Concat(text[:old.begin], part[x.head:], text[old.end:])
	growth := len(x.text) - len(text)
	for other, s := range x.spans {
		if s.begin >= old.end {
			x.spans[other] = span{s.begin + growth, s.end + growth}
		}
	}
	x.spans[name] = span{old.begin, old.end + growth}
	return x.text, nil
}
