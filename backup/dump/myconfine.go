package dump

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"regexp"
	"strings"
)

// confined rewrites a MySQL dump so that it affects only the session's database. A dump names its original
// database in triggers, column defaults and ALTER DATABASE, and its events would run as soon as they exist.
//
// It works on lines. A row never looks like a definition, because the dump escapes line breaks in values.
type confined struct {
	from *bufio.Reader
	// source is the database that was dumped. parent, if set, returns the database that foreign keys must
	// reference instead of the given database.
	source string
	parent func(database string) string
	// events collects the names of the events that were enabled in the dump.
	events []string

	pending []byte
	// midLine is set within a long line of rows, and inCode within triggers, routines and events.
	midLine, inCode bool
	err             error
}

func confine(dump io.Reader) *confined { return &confined{from: bufio.NewReaderSize(dump, 64<<10)} }

// Read implements io.Reader.
func (c *confined) Read(p []byte) (n int, err error) {
	for n < len(p) && (len(c.pending) > 0 || c.err == nil) {
		if len(c.pending) == 0 {
			c.next()
		}
		copied := copy(p[n:], c.pending)
		c.pending = c.pending[copied:]
		n += copied
	}
	if len(c.pending) > 0 {
		return n, nil
	}
	return n, c.err
}

func (c *confined) next() {
	c.pending, c.err = c.from.ReadSlice('\n')
	partial := errors.Is(c.err, bufio.ErrBufferFull)
	if partial {
		c.err = nil
	}
	if c.midLine || bytes.HasPrefix(c.pending, []byte("(")) || bytes.HasPrefix(c.pending, []byte("INSERT ")) {
		c.midLine = partial
		return
	}
	c.pending = []byte(c.rewrite(c.readThrough(string(c.pending), "\n")))
}

// readThrough appends lines to text until it has the given ending.
func (c *confined) readThrough(text, ending string) string {
	var all strings.Builder
	all.WriteString(text)
	for c.err == nil && !strings.HasSuffix(all.String(), ending) {
		text, c.err = c.from.ReadString('\n')
		all.WriteString(text)
	}
	return all.String()
}

const myQuotedName = "`(?:[^`]|``)*`"

var (
	myAlterDatabase = regexp.MustCompile(`^ALTER DATABASE .* (CHARACTER SET \w+ COLLATE \w+ ;;?\n?)$`)
	myParent        = regexp.MustCompile(`^  CONSTRAINT .*\) REFERENCES (` + myQuotedName + `)\.`)
	// myToken matches the start of a versioned comment, a comment (group 1), a quoted text, a word or a symbol.
	myToken = regexp.MustCompile(`(?s)/\*M?!\d*|(/\*.*?\*/|(?:#|--[ \t\r])[^\n]*|--\n)|` + myQuotedName +
		`|"(?:[^"]|"")*"|'(?:[^'\\]|\\.)*'|[\w$[:^ascii:]]+|\*/|\S`)
)

func (c *confined) rewrite(line string) string {
	switch {
	case strings.HasPrefix(line, "DELIMITER ;"):
		c.inCode = strings.HasPrefix(line, "DELIMITER ;;")
	case strings.HasPrefix(line, "ALTER DATABASE "):
		return myAlterDatabase.ReplaceAllString(line, "ALTER DATABASE $1")
	case strings.HasPrefix(line, "/*!50003 CREATE"):
		return unqualifyTrigger(c.readThrough(line, ";;\n"))
	case strings.HasPrefix(line, "/*!50106 CREATE"):
		return c.disableEvent(line)
	case c.inCode:
	case strings.HasPrefix(line, "  `"):
		// This covers nextval, lastval and setval.
		return strings.ReplaceAll(line, "val("+quoteName(c.source)+".", "val(")
	case c.parent != nil:
		if at := myParent.FindStringSubmatchIndex(line); at != nil {
			return line[:at[2]] + quoteName(c.parent(unquoteName(line[at[2]:at[3]]))) + line[at[3]:]
		}
	}
	return line
}

// sqlToken is a token and its offset in a statement.
type sqlToken struct {
	text  string
	start int
}

// tokensBefore returns the tokens that precede a keyword, without comments.
func tokensBefore(statement, keyword string) (tokens []sqlToken) {
	previous := ""
	for _, at := range myToken.FindAllStringSubmatchIndex(statement, -1) {
		text := statement[at[0]:at[1]]
		if strings.EqualFold(text, keyword) && previous != "." {
			break
		}
		if comment := at[2] >= 0; !comment {
			tokens = append(tokens, sqlToken{text, at[0]})
			previous = text
		}
	}
	return tokens
}

// unqualifyTrigger removes the database from the names of a trigger and its table. The body is unchanged.
func unqualifyTrigger(statement string) string {
	var out strings.Builder
	copied := 0
	tokens := tokensBefore(statement, "FOR")
	for i := 1; i+1 < len(tokens); i++ {
		switch tokens[i].text {
		case "(":
			// Old tools start a routine in the same way.
			return statement
		case ".":
			database := tokens[i-1]
			name := tokens[i+1]
			if database.start < copied {
				// A name with three parts is invalid, which the server reports.
				return statement
			}
			// A reserved word needs no quotes only after a dot.
			out.WriteString(statement[copied:database.start] + quoteName(unquoteName(name.text)))
			copied = name.start + len(name.text)
		}
	}
	return out.String() + statement[copied:]
}

func (c *confined) disableEvent(statement string) string {
	name := ""
	tokens := tokensBefore(statement, "DO")
	for i, token := range tokens {
		if i > 0 && tokens[i-1].text == "EVENT" {
			name = unquoteName(token.text)
		} else if token.text == "ENABLE" {
			c.events = append(c.events, name)
			return statement[:token.start] + "DISABLE" + statement[token.start+len(token.text):]
		}
	}
	return statement
}

func unquoteName(name string) string {
	for _, quote := range []string{"`", `"`} {
		if len(name) > 1 && strings.HasPrefix(name, quote) {
			return strings.ReplaceAll(name[1:len(name)-1], quote+quote, quote)
		}
	}
	return name
}
