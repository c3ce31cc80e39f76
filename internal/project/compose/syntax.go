package compose

import (
	"bytes"
	"errors"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/supervisord/supervisord/internal/base/text"
)

// decode parses a file's single YAML document into nodes. Their positions refer to the decoded text.
func decode(file string, data []byte) (*yaml.Node, *Error) {
	if len(data) > MaxFileSize {
		return nil, tooLarge(file)
	}
	data = text.Decode(data)
	if e := readable(file, data); e != nil {
		return nil, e
	}
	dec := yaml.NewDecoder(bytes.NewReader(data))
	var doc yaml.Node
	err := guard(func() error { return dec.Decode(&doc) })
	if errors.Is(err, io.EOF) || (err == nil && len(doc.Content) == 0) {
		return nil, &Error{File: file, Line: 1, Col: 1, Problem: "the file is empty", Want: "services"}
	}
	if err != nil {
		return nil, syntaxError(file, data, err)
	}
	var second yaml.Node
	switch err := guard(func() error { return dec.Decode(&second) }); {
	case err == nil:
		return nil, &Error{File: file, Line: min(max(second.Line, 1), lineCount(data)), Col: max(second.Column, 1),
			Problem: "a second YAML document starts here", Want: "one document"}
	case !errors.Is(err, io.EOF):
		return nil, syntaxError(file, data, err)
	}
	return doc.Content[0], nil
}

// readable checks for bytes that are illegal in YAML. The parser would report
// them only by offset.
func readable(file string, data []byte) *Error {
	data = withLineFeeds(data)
	line := 1
	col := 1
	for i := 0; i < len(data); {
		c, size := utf8.DecodeRune(data[i:])
		switch {
		case c == utf8.RuneError && size == 1:
			return &Error{File: file, Line: line, Col: col, Problem: "not UTF-8", Want: "a text file in UTF-8"}
		case c < ' ' && c != '\t' && c != '\n', c == 0x7f:
			return &Error{File: file, Line: line, Col: col,
				Problem: "control character " + strconv.QuoteRune(c), Want: "a text file"}
		}
		if col++; c == '\n' {
			line = line + 1
			col = 1
		}
		i += size
	}
	return nil
}

// withLineFeeds converts the other line ends of YAML, CRLF and CR, to LF.
func withLineFeeds(data []byte) []byte {
	return bytes.ReplaceAll(bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n")), []byte("\r"), []byte("\n"))
}

// syntaxError returns a parser's error with its position.
func syntaxError(file string, data []byte, err error) *Error {
	e := &Error{File: file, Line: 1, Col: 1, Problem: "invalid YAML"}
	message := strings.TrimPrefix(err.Error(), "yaml: ")
	if load, ok := errors.AsType[*yaml.LoadError](err); ok {
		message = load.Message
		e.Line, e.Col = min(max(load.Mark.Line, 1), lineCount(data)), max(load.Mark.Column, 1)
	}
	switch rest := clean(message); {
	case strings.Contains(rest, "unknown anchor"):
		// The name may be a password that starts with "*".
		e.Problem = "invalid YAML: unknown anchor"
		e.Want = `an anchor defined above, or quotes around a value that starts with "*"`
	case rest != "":
		e.Problem += ": " + rest
	}
	explainSyntax(e, data)
	return e
}

// explainSyntax names the cause of a syntax error if the error is on or next to a
// line with a mistake that comes from an editor or from pasting.
func explainSyntax(e *Error, data []byte) {
	n := 0
	for line := range bytes.Lines(withLineFeeds(data)) {
		if n++; n < e.Line-1 || n > e.Line+1 || len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		rest := bytes.TrimLeft(line, " ")
		col := len(line) - len(rest) + 1
		switch space := misplacedSpace.Find(line); {
		case rest[0] == '\t':
			e.Problem = "invalid YAML: the line is indented with a tab"
			e.Want = "spaces"
		case space != nil:
			col = utf8.RuneCount(space)
			e.Problem = "invalid YAML: a no-break space"
			e.Want = "an ordinary space"
		case bytes.HasPrefix(line, []byte("```")):
			e.Problem = "invalid YAML: a Markdown code fence"
			e.Want = "only the lines between the fences"
		default:
			continue
		}
		e.Line = n
		e.Col = col
		return
	}
}

// misplacedSpace matches a line up to a no-break space in its indentation or
// after its key.
var misplacedSpace = regexp.MustCompile(`^ *(-|[\w.-]+:)?\x{a0}`)
