package compose

import (
	"bytes"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/supervisord/supervisord/internal/base/text"
)

// SetImage replaces or adds the image of a service in the text of a compose file, preserving
// comments and formatting. Services that share the image through an alias, a merge key or
// extends keep the old image. The error is an *Error or ErrCannotEdit.
func SetImage(file string, data []byte, service, image string) ([]byte, error) {
	if !imagePattern.MatchString(image) {
		return nil, fmt.Errorf("%w: %q is not the name of an image such as acme/backend:1.4", ErrCannotEdit, image)
	}
	data = text.Decode(data)
	before, err := writtenImages(file, data)
	if old, has := before[service]; err != nil || (has && old == image) {
		return data, err
	}
	edited, err := setOwnImage(file, data, service, image)
	for range len(before) + 1 {
		if err != nil {
			return nil, err
		}
		after, problem := writtenImages(file, edited)
		if problem != nil || after[service] != image {
			break
		}
		names := slices.Sorted(maps.Keys(before))
		n := slices.IndexFunc(names, func(name string) bool { return name != service && after[name] != before[name] })
		if n < 0 {
			return edited, nil
		}
		edited, err = setOwnImage(file, edited, names[n], before[names[n]])
	}
	return nil, fmt.Errorf("%w: %s: write the image of %s as a plain value on one line", ErrCannotEdit, file, service)
}

// writtenImages maps each service that has an image in the file to that image, before
// interpolation.
func writtenImages(file string, data []byte) (map[string]string, error) {
	root, problem := decode(file, data)
	if problem != nil {
		return nil, problem
	}
	// The resolver follows aliases and merge keys within the limits of a file.
	r := &resolver{report: &report{}, lookup: variables{}.lookup, active: map[*yaml.Node]bool{}}
	services := r.resolve(nil, root).get("services")
	images := map[string]string{}
	if services == nil {
		return images, nil
	}
	for _, name := range services.names {
		s := services.get(name)
		for range services.names {
			base := s.get("extends")
			if s.get("image") != nil || base == nil || base.get("file") != nil {
				break
			}
			if base.kind == mapKind {
				base = base.get("service")
			}
			if base != nil {
				s = services.get(base.text)
			}
		}
		if image := s.get("image"); image != nil && image.kind == scalarKind {
			images[name] = image.raw
		}
	}
	return images, nil
}

// setOwnImage writes an image key in a service's own mapping.
func setOwnImage(file string, data []byte, service, image string) ([]byte, error) {
	root, problem := decode(file, data)
	if problem != nil {
		return nil, problem
	}
	keys := field(root, "services")
	if keys != nil {
		keys = field(keys, service)
	}
	switch {
	case keys == nil:
		return nil, fmt.Errorf("%w: %s has no services.%s", ErrCannotEdit, file, service)
	case keys.Kind == yaml.AliasNode:
		return replaceNode(file, data, keys, "{<<: *"+keys.Value+", image: "+yamlString(image)+"}")
	case keys.Kind != yaml.MappingNode || len(keys.Content) == 0:
		return nil, fmt.Errorf("%w: %s:%d:%d: expected a service with its own keys", ErrCannotEdit, file, keys.Line, keys.Column)
	}
	old := field(keys, "image")
	if old == nil {
		return insertEntry(data, keys, "image: "+yamlString(image)), nil
	}
	alias := firstAlias(root, old)
	if alias == nil {
		return replaceNode(file, data, old, yamlString(image))
	}
	// The anchor moves to its first use, with the old value. That use comes later in the
	// text, so replacing it first leaves the image's position valid.
	data, err := replaceNode(file, data, alias, "&"+old.Anchor+" "+yamlString(old.Value))
	if err != nil {
		return nil, err
	}
	return replaceNode(file, data, old, yamlString(image))
}

// firstAlias returns the first alias of target in or below n, or nil.
func firstAlias(n, target *yaml.Node) *yaml.Node {
	if n.Alias == target {
		return n
	}
	for _, child := range n.Content {
		if alias := firstAlias(child, target); alias != nil {
			return alias
		}
	}
	return nil
}

// yamlString returns a string as a scalar that is valid in any context.
func yamlString(s string) string {
	if plain, problem := decode("", []byte(s)); problem == nil && imagePattern.MatchString(s) && plain.ShortTag() == "!!str" {
		return s
	}
	return strconv.Quote(s)
}

var (
	// nodeProperties matches the anchor and the tag before a value.
	nodeProperties = regexp.MustCompile(`^(?:[&!]\S*\s+)*`)
	// blockHeader matches the start of a literal or folded scalar, up to its text.
	blockHeader = regexp.MustCompile(`^[|>][^\r\n]*\s+`)
)

// replaceNode replaces an alias or a scalar, with its anchor and tag.
func replaceNode(file string, data []byte, n *yaml.Node, text string) ([]byte, error) {
	begin := offset(data, n.Line, n.Column)
	rest := data[begin+len(nodeProperties.Find(data[begin:])):]
	written := n.Value
	switch {
	case n.Kind == yaml.AliasNode:
		written = "*" + written
	case n.Style&yaml.DoubleQuotedStyle != 0:
		written = `"` + written + `"`
	case n.Style&yaml.SingleQuotedStyle != 0:
		written = "'" + written + "'"
	case n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0:
		written = string(blockHeader.Find(rest)) + strings.TrimSpace(written)
	case written == "" && bytes.HasSuffix(data[:begin], []byte(":")):
		text = " " + text
	}
	rest, found := bytes.CutPrefix(rest, []byte(written))
	if !found || (n.Kind != yaml.ScalarNode && n.Kind != yaml.AliasNode) {
		return nil, fmt.Errorf("%w: %s:%d:%d: the image must be a plain value on one line", ErrCannotEdit, file, n.Line, n.Column)
	}
	return slices.Concat(data[:begin], []byte(text), rest), nil
}
