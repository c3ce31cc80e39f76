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

var (
	markPattern  = regexp.MustCompile(`line (\d+)(?:, column (\d+))?`)
	leadPattern  = regexp.MustCompile(`^(?:while [a-z ]+ at (?:line \d+(?:, column \d+)?|<unknown position>): )?(?:(?:line \d+(?:, column \d+)?|<unknown position>|offset \d+): )?`)
	parseProblem = regexp.MustCompile(`did not find|found incompatible|found duplicate %|found undefined tag`)
)

// syntaxError extracts the position from a parser error. The parser counts
// lines from 0 in grammar errors and from 1 in scanner errors. If it gives two
// positions, the last is that of the problem.
func syntaxError(file string, data []byte, err error) *Error {
	text := strings.TrimPrefix(err.Error(), "yaml: ")
	e := &Error{File: file, Line: 1, Col: 1, Problem: "invalid YAML"}
	lead := leadPattern.FindString(text)
	if marks := markPattern.FindAllStringSubmatch(lead, -1); len(marks) > 0 {
		last := marks[len(marks)-1]
		e.Line, _ = strconv.Atoi(last[1])
		if col, err := strconv.Atoi(last[2]); err == nil {
			e.Col = col
		}
	}
	if parseProblem.MatchString(text) && lead != "" {
		e.Line = grammarLine(lead)
	}
	e.Line = min(max(e.Line, 1), lineCount(data))
	switch rest := clean(text[len(lead):]); {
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

// grammarLine returns the 1-based line of the last position in lead.
func grammarLine(lead string) int {
	if strings.HasSuffix(lead, "<unknown position>: ") {
		return 1
	}
	marks := markPattern.FindAllStringSubmatch(lead, -1)
	if len(marks) == 0 {
		return 1
	}
	n, err := strconv.Atoi(marks[len(marks)-1][1])
	if err != nil {
		return 1
	}
	return n + 1
}
