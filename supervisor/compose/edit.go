package compose

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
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

// AddKeys inserts lines before the first key of a service.
//
// Deprecated: Use draft.Convert, SetImage or SetAutoscale to edit a file.
func AddKeys(file string, data []byte, service string, lines []string) ([]byte, error) {
	of, err := serviceNode(file, data, service)
	if err != nil {
		return nil, err
	}
	first := of.Content[0]
	begin := offset(data, first.Line, first.Column)
	separator := "\n" + strings.Repeat(" ", first.Column-1)
	return slices.Concat(data[:begin], []byte(strings.Join(lines, separator)+separator), data[begin:]), nil
}

// RemoveKey removes a service's key and the lines of its value. It returns
// ErrCannotEdit if the service inherits the key.
//
// Deprecated: Use draft.Convert, SetImage or SetAutoscale to edit a file.
func RemoveKey(file string, data []byte, service, key string) ([]byte, error) {
	of, err := serviceNode(file, data, service)
	if err != nil {
		return nil, err
	}
	for n := 0; n+1 < len(of.Content); n += 2 {
		if of.Content[n].Value != key {
			continue
		}
		begin := offset(data, of.Content[n].Line, 1)
		end := offset(data, lastLine(of.Content[n+1])+1, 1)
		return slices.Concat(data[:begin], data[end:]), nil
	}
	return nil, fmt.Errorf("%w: %s: services.%s does not set %s directly", ErrCannotEdit, file, service, key)
}

// lastLine returns the line on which a node ends, ignoring the closing bracket
// of a multi-line list.
func lastLine(node *yaml.Node) int {
	last := node.Line
	for _, part := range node.Content {
		last = max(last, lastLine(part))
	}
	return last
}

// serviceNode returns the node of a service, which must have each key on its
// own line.
func serviceNode(file string, data []byte, service string) (*yaml.Node, error) {
	root, problem := decode(file, data)
	if problem != nil {
		return nil, problem
	}
	node := root
	for _, key := range []string{"services", service} {
		if node = field(node, key); node == nil {
			return nil, fmt.Errorf("%w: %s has no services.%s", ErrCannotEdit, file, service)
		}
	}
	if node.Kind != yaml.MappingNode || node.Style&yaml.FlowStyle != 0 || len(node.Content) == 0 {
		return nil, fmt.Errorf("%w: %s:%d:%d: expected a service with each key on its own line", ErrCannotEdit, file, node.Line, node.Column)
	}
	return node, nil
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
	at := len(data) - len(bytes.TrimPrefix(data, []byte("\ufeff")))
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
