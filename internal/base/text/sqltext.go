package text

import (
	"regexp"
	"strings"
)

// This file removes the values from PostgreSQL statements.

var (
	word      = regexp.MustCompile(`^(?:[A-Za-z_]|[^\x00-\x7f])(?:[\w$]|[^\x00-\x7f])*`)
	dollarTag = regexp.MustCompile(`^\$(?:(?:[A-Za-z_]|[^\x00-\x7f])(?:\w|[^\x00-\x7f])*)?\$`)
	// number includes forms such as 0xFF, 1_000 and 1.5e-3.
	number = regexp.MustCompile(`^\.?\d(?:[eE][-+]|[\w.])*`)
	// kept matches a quoted identifier or a parameter.
	kept = regexp.MustCompile(`^(?:"[^"]*"|\$\d+)`)
	// plainText and escapedText match a string that is complete.
	plainText   = regexp.MustCompile(`^'(?:[^']|'')*'`)
	escapedText = regexp.MustCompile(`(?s)^[eE]'(?:[^'\\]|''|\\.)*'`)
)

// RedactSQL returns a statement on one line, without comments and with "?" for each literal. The statement
// may be truncated. If the end of a literal is missing or uncertain, the rest is omitted.
func RedactSQL(sql string) string {
	var out strings.Builder
	for sql != "" {
		n, shown := next(sql)
		out.WriteString(shown)
		sql = sql[n:]
	}
	return strings.Join(strings.Fields(out.String()), " ")
}

// next returns the length of the first token, and its replacement.
func next(sql string) (n int, shown string) {
	literal := func(text string) (int, string) {
		if text == "" {
			return len(sql), "?"
		}
		return len(text), "?"
	}
	switch {
	case strings.HasPrefix(sql, "--"):
		return strings.IndexAny(sql+"\n", "\r\n"), " "
	case strings.HasPrefix(sql, "/*"):
		return commentLength(sql), " "
	case strings.HasPrefix(sql, "E'"), strings.HasPrefix(sql, "e'"):
		return literal(escapedText.FindString(sql))
	case sql[0] == '\'':
		// The meaning of \' depends on standard_conforming_strings, and on whether this continues an E'' string.
		if text := plainText.FindString(sql); !strings.Contains(text, `\'`) {
			return literal(text)
		}
		return literal("")
	}
	if tag := dollarTag.FindString(sql); tag != "" {
		if end := strings.Index(sql[len(tag):], tag); end >= 0 {
			return end + 2*len(tag), "?"
		}
		return literal("")
	}
	if text := number.FindString(sql); text != "" {
		return literal(text)
	}
	if text := word.FindString(sql); strings.EqualFold(text, "true") || strings.EqualFold(text, "false") {
		return literal(text)
	} else if text != "" {
		return len(text), text
	}
	if text := kept.FindString(sql); text != "" {
		return len(text), text
	}
	if sql[0] == '"' {
		return literal("")
	}
	return 1, sql[:1]
}

// commentLength returns the length of a block comment, which may be nested.
func commentLength(sql string) int {
	for n, depth := 0, 0; n+2 <= len(sql); {
		switch sql[n : n+2] {
		case "/*":
			n = n + 2
			depth = depth + 1
		case "*/":
			if n, depth = n+2, depth-1; depth == 0 {
				return n
			}
		default:
			n++
		}
	}
	return len(sql)
}
