package console

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// JSON prints value as indented JSON.
func JSON(w io.Writer, value any) error {
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(value)
}

// Style is the color of text on a terminal.
type Style string

// Styles, as parameters of the terminal's color sequence.
const (
	Plain Style = ""
	Good  Style = "32"
	Warn  Style = "33"
	Bad   Style = "31"
	Faint Style = "2"
)

// Screen prints human-readable output. It uses color and line wrapping only on
// terminals, so that piped output is stable.
type Screen struct {
	w      io.Writer
	colour bool
	// width is in columns. 0 disables wrapping.
	width int
	// hints may be nil; see WithHints.
	hints func(string) string
}

// NewScreen returns a Screen that prints to w. lookup reads the environment, in
// which NO_COLOR and TERM control color.
func NewScreen(w io.Writer, lookup func(name string) (string, bool)) Screen {
	s := Screen{w: w}
	t, ok := w.(*Terminal)
	if !ok {
		return s
	}
	_, never := lookup("NO_COLOR")
	kind, _ := lookup("TERM")
	s.colour = !never && kind != "dumb"
	s.width = t.Width()
	return s
}

// WithHints returns a Screen that passes paragraphs and the last column of tables through
// rewrite, which adapts the commands that they suggest.
func (s Screen) WithHints(rewrite func(string) string) Screen {
	s.hints = rewrite
	return s
}

// Hint adapts the commands that a text suggests, for use with Printf.
func (s Screen) Hint(text string) string {
	if s.hints == nil {
		return text
	}
	return s.hints(text)
}

// Printf prints as fmt.Printf does.
func (s Screen) Printf(format string, args ...any) { fmt.Fprintf(s.w, format, args...) }

// Paragraph prints text wrapped to the terminal width.
func (s Screen) Paragraph(text string, as Style) {
	for _, line := range s.wrap(s.Hint(text), s.width) {
		s.Printf("%s\n", s.paint(line, as))
	}
}

func (s Screen) paint(text string, as Style) string {
	if !s.colour || as == Plain || text == "" {
		return text
	}
	return "\x1b[" + string(as) + "m" + text + "\x1b[0m"
}

// wrap splits text into lines, of at most room columns on a terminal.
func (s Screen) wrap(text string, room int) []string {
	if s.width > 0 {
		// A tab has no fixed width, and does not erase what it skips.
		text = strings.ReplaceAll(text, "\t", " ")
	}
	var lines []string
	for line := range strings.SplitSeq(strings.TrimSuffix(text, "\n"), "\n") {
		if s.width == 0 || utf8.RuneCountInString(line) <= room {
			lines = append(lines, line)
		} else {
			lines = append(lines, wrapLine(line, room)...)
		}
	}
	return lines
}

// wrapLine wraps one line, between words if possible.
func wrapLine(text string, room int) []string {
	var lines []string
	line := strings.Builder{}
	used := 0
	end := func() {
		lines = append(lines, line.String())
		line.Reset()
		used = 0
	}
	for word := range strings.SplitSeq(text, " ") {
		length := utf8.RuneCountInString(word)
		if used > 0 && used+1+length > room {
			end()
		} else if used > 0 {
			line.WriteByte(' ')
			used++
		}
		for length > room {
			runes := []rune(word)
			line.WriteString(string(runes[:room]))
			end()
			word = string(runes[room:])
			length = length - room
		}
		line.WriteString(word)
		used += length
	}
	end()
	return lines
}
