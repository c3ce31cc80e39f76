package compose

import (
	"bytes"
	"cmp"
	"errors"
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
