package text

import (
	"bytes"
	"os"
	"regexp"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// This file decodes text as editors, shells and spreadsheets save it.

// Decode converts text with a byte order mark to UTF-8 without one. Other text is unchanged.
func Decode[T ~string | ~[]byte](data T) T {
	// These transformers replace invalid input, and never fail.
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), []byte(data))
	return T(text)
}

var loneCR = regexp.MustCompile(`\r+([^\r\n]|$)`)

// EndLines replaces the line end CR with LF, for parsers that know only LF and CRLF.
func EndLines(text []byte) []byte {
	return loneCR.ReplaceAllFunc(text, func(end []byte) []byte { return bytes.ReplaceAll(end, []byte("\r"), []byte("\n")) })
}

// TrimLines removes the spaces and tabs around each line, which copying and pasting adds.
func TrimLines(text []byte) []byte {
	lines := bytes.Split(EndLines(text), []byte("\n"))
	for n, line := range lines {
		lines[n] = bytes.Trim(line, " \t\r")
	}
	return bytes.Join(lines, []byte("\n"))
}

// ReadFile returns the decoded content of a file. Its errors name the file.
func ReadFile(name string) ([]byte, error) {
	data, err := os.ReadFile(name)
	return Decode(data), err
}
