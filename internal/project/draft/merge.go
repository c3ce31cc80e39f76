package draft

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/compose-spec/compose-go/v2/override"
	"go.yaml.in/yaml/v4"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/project/compose"
)

// withOverrides returns a source whose text includes its override files. Variables remain references.
func withOverrides(ctx context.Context, src Source) (Source, error) {
	if len(src.Options.Overrides) == 0 {
		return src, nil
	}
	tree, err := mappingIn(src.Text)
	if err != nil {
		return src, err
	}
	for _, name := range src.Options.Overrides {
		text, ok := disk{src.Options.FS}.read(name)
		if !ok {
			return src, fmt.Errorf("cannot read %s", name)
		}
		over, err := mappingIn([]byte(text))
		if err == nil {
			tree, err = merged(nil, tree, over)
		}
		if err != nil {
			return src, fmt.Errorf("merge %s: %w", name, err)
		}
	}
	if src.Text, err = encode(tree); err != nil {
		return src, err
	}
	src.Options.Overrides = nil
	single, err := compose.Parse(ctx, src.File, src.Text, src.Options)
	if err != nil || single.Spec.Hash != src.Project.Spec.Hash {
		return src, errors.Join(errors.New("cannot write these files as one: merge them with docker compose config --no-interpolate"), err)
	}
	src.Project = single
	return src, nil
}

// mappingIn returns the top level of a file, without aliases.
func mappingIn(content []byte) (*yaml.Node, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text.Decode(content), &doc); err != nil || len(doc.Content) != 1 || doc.Content[0].Kind != yaml.MappingNode {
		return nil, errors.Join(errors.New("the file is not a mapping"), err)
	}
	return withoutMergeKeys(expanded(doc.Content[0])), nil
}

// withoutMergeKeys replaces each "<<" in a tree without aliases with the keys that it supplies.
func withoutMergeKeys(n *yaml.Node) *yaml.Node {
	for _, child := range n.Content {
		withoutMergeKeys(child)
	}
	at := own(n, "<<")
	if n.Kind != yaml.MappingNode || at < 0 {
		return n
	}
	sources := []*yaml.Node{n.Content[at+1]}
	if sources[0].Kind == yaml.SequenceNode {
		sources = sources[0].Content
	}
	n.Content = slices.Delete(n.Content, at, at+2)
	for _, from := range sources {
		for pair := range slices.Chunk(from.Content, 2) {
			if own(n, pair[0].Value) < 0 {
				n.Content = append(n.Content, pair...)
			}
		}
	}
	return n
}

// merged returns the value at a path after an override, or nil if that resets it. base may be nil.
func merged(path []string, base, over *yaml.Node) (*yaml.Node, error) {
	switch {
	case over.Tag == "!reset":
		return nil, nil
	case over.Tag == "!override":
		over.Tag, over.Style = "", over.Style&^yaml.TaggedStyle
		return over, nil
	case base == nil:
		return over, nil
	case len(path) == 3 && slices.Contains([]string{"dns", "dns_search", "env_file", "logging", "tmpfs"}, path[2]):
		return mergedByCompose(path, base, over)
	case base.Kind == yaml.MappingNode && over.Kind == yaml.MappingNode:
		return mergedMappings(path, base, over)
	case base.Kind == yaml.ScalarNode && over.Kind == yaml.ScalarNode:
		return over, nil
	}
	return mergedByCompose(path, base, over)
}

func mergedMappings(path []string, base, over *yaml.Node) (*yaml.Node, error) {
	for pair := range slices.Chunk(over.Content, 2) {
		key := pair[0].Value
		v, err := merged(append(slices.Clip(path), key), lookup(base, key), pair[1])
		switch at := own(base, key); {
		case err != nil:
			return nil, err
		case at >= 0 && v == nil:
			base.Content = slices.Delete(base.Content, at, at+2)
		case at >= 0:
			base.Content[at+1] = v
		case v != nil:
			base.Content = append(base.Content, pair[0], v)
		}
	}
	return base, nil
}

// mergedByCompose leaves a list, whose rule depends on its key, to docker compose's library.
func mergedByCompose(path []string, base, over *yaml.Node) (*yaml.Node, error) {
	var files [2]map[string]any
	for n, v := range []*yaml.Node{base, over} {
		for _, key := range slices.Backward(path) {
			v = with(mapping(), key, v)
		}
		// The library would rewrite a date in another format.
		find(v, func(date *yaml.Node) bool {
			if date.Kind == yaml.ScalarNode && date.ShortTag() == "!!timestamp" {
				date.Tag, date.Style = "!!str", yaml.DoubleQuotedStyle
			}
			return false
		})
		if err := v.Decode(&files[n]); err != nil {
			return nil, err
		}
	}
	file, err := override.Merge(files[0], files[1])
	if err == nil {
		file, err = override.EnforceUnicity(file)
	}
	result := &yaml.Node{}
	if err == nil {
		err = result.Encode(file)
	}
	if err != nil {
		return nil, err
	}
	for _, key := range path {
		if result = lookup(result, key); result == nil {
			break
		}
	}
	return result, nil
}
