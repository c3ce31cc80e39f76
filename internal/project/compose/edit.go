package compose

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/supervisord/supervisord/internal/base/text"
)

// ErrCannotEdit means that the file is written in a way that prevents replacing
// a value without changing anything else.
var ErrCannotEdit = errors.New("cannot be replaced")

// insertEntry inserts an entry before the first key of a mapping.
func insertEntry(data []byte, mapping *yaml.Node, entry string) []byte {
	first := mapping.Content[0]
	separator := cmp.Or(string(lineEnd.Find(data)), "\n") + strings.Repeat(" ", first.Column-1)
	if mapping.Style&yaml.FlowStyle != 0 {
		separator = ", "
	}
	begin := offset(data, first.Line, first.Column)
	return slices.Concat(data[:begin], []byte(entry+separator), data[begin:])
}

// field returns the value of a key in a mapping.
func field(node *yaml.Node, key string) *yaml.Node {
	if node.Kind == yaml.DocumentNode && len(node.Content) == 1 {
		node = node.Content[0]
	}
	if node.Kind != yaml.MappingNode {
		return nil
	}
	for n := 0; n+1 < len(node.Content); n += 2 {
		if node.Content[n].Value == key {
			return node.Content[n+1]
		}
	}
	return nil
}

var (
	lineEnd = regexp.MustCompile(`\r\n?|\n`)
	// lineBreak matches everything that the YAML parser counts as the end of a line.
	lineBreak = regexp.MustCompile(`\r\n?|[\n\x{85}\x{2028}\x{2029}]`)
)

// lineCount returns the number of the last line of a YAML file.
func lineCount(data []byte) int {
	return bytes.Count(data, []byte("\n")) + bytes.Count(data, []byte("\r")) - bytes.Count(data, []byte("\r\n")) + 1
}

// offset converts a 1-based line and column to a byte offset. Columns count
// characters.
func offset(data []byte, line, column int) int {
	at := 0
	for range line - 1 {
		next := lineBreak.FindIndex(data[at:])
		if next == nil {
			return len(data)
		}
		at += next[1]
	}
	for range column - 1 {
		if at >= len(data) {
			return len(data)
		}
		at++
		for at < len(data) && data[at]&0xc0 == 0x80 {
			at++
		}
	}
	return at
}

// SetAutoscale sets keys in a service's x-autoscale in the text of a compose file,
// preserving comments and formatting. Keys are dotted paths such as cpu.scale_in_below,
// and values are plain scalars. The error is an *Error or ErrCannotEdit.
func SetAutoscale(file string, data []byte, service string, values map[string]string) (_ []byte, err error) {
	data = text.Decode(data)
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if data, err = setValue(file, data, place{"services", service, "x-autoscale"}, strings.Split(key, "."), values[key]); err != nil {
			return nil, err
		}
	}
	return data, nil
}

// setValue sets the scalar at path below an existing mapping, and adds missing keys.
func setValue(file string, data []byte, base place, path []string, value string) ([]byte, error) {
	node, problem := decode(file, data)
	if problem != nil {
		return nil, problem
	}
	all := slices.Concat(base, path)
	for n, key := range all {
		child := field(node, key)
		switch {
		case child == nil && n < len(base):
			return nil, fmt.Errorf("%w: %s does not set %s directly", ErrCannotEdit, file, base)
		case child == nil:
			return addValue(file, data, node, all[n:], value)
		case child.Kind == yaml.AliasNode || child.Anchor != "":
			return nil, fmt.Errorf("%w: %s:%d:%d: %s is shared through a YAML anchor", ErrCannotEdit, file, child.Line, child.Column, all[:n+1])
		}
		node = child
	}
	quote := map[yaml.Style]string{yaml.DoubleQuotedStyle: `"`, yaml.SingleQuotedStyle: "'"}[node.Style]
	begin := offset(data, node.Line, node.Column)
	written := quote + node.Value + quote
	if node.Kind != yaml.ScalarNode || node.Value == "" || strings.Contains(node.Value, "$") || !bytes.HasPrefix(data[begin:], []byte(written)) {
		return nil, fmt.Errorf("%w: %s:%d:%d: %s must be a plain value without variables", ErrCannotEdit, file, node.Line, node.Column, all)
	}
	return slices.Concat(data[:begin], []byte(value), data[begin+len(written):]), nil
}

// addValue inserts nested keys before the first key of a mapping.
func addValue(file string, data []byte, mapping *yaml.Node, keys []string, value string) ([]byte, error) {
	// A new mapping would hide all keys of a merged mapping with the same name.
	if mapping.Kind != yaml.MappingNode || len(mapping.Content) == 0 || (len(keys) > 1 && field(mapping, "<<") != nil) {
		return nil, fmt.Errorf("%w: %s:%d:%d: expected a mapping with its own keys", ErrCannotEdit, file, mapping.Line, mapping.Column)
	}
	return insertEntry(data, mapping, strings.Join(keys, ": {")+": "+value+strings.Repeat("}", len(keys)-1)), nil
}
