package console

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"
)

// Terminal writes to a terminal and escapes control characters, like "cat -v",
// because the output includes container logs and messages from other hosts.
// Tabs, newlines and text colors are preserved. Colors are reset at the end of
// each line.
type Terminal struct {
	file *os.File
	shown
}

// Output wraps w in a Terminal if w is a terminal, and otherwise returns w.
func Output(w io.Writer) io.Writer {
	f, ok := w.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return w
	}
	return &Terminal{file: f, w: f}
}

// File returns the underlying terminal, for commands that draw on it directly.
func (t *Terminal) File() *os.File { return t.file }

// Width returns the width in columns, or 0 if unknown.
func (t *Terminal) Width() int {
	width, _, err := term.GetSize(int(t.file.Fd()))
	if err != nil {
		return 0
	}
	return width
}

// shown is the escaping writer that implements Terminal.
type shown struct {
	w io.Writer

	mu sync.Mutex
	// held is the start of an incomplete sequence.
	held []byte
	// coloured is set while a color is active.
	coloured bool
}

func (s *shown) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	data := append(s.held, p...)
	var out bytes.Buffer
	n := 0
	for n < len(data) {
		size := s.next(&out, data[n:])
		if size == 0 {
			break
		}
		n += size
	}
	s.held = bytes.Clone(data[n:])
	if _, err := s.w.Write(out.Bytes()); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Flush writes any held-back bytes. Call it at the end of the output.
func (s *shown) Flush() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out bytes.Buffer
	for _, b := range s.held {
		out.WriteString(visible(rune(b)))
	}
	s.held = nil
	_, err := s.w.Write(out.Bytes())
	return err
}

// next writes the first character or color sequence of data and returns its
// size, or 0 if it is incomplete.
func (s *shown) next(out *bytes.Buffer, data []byte) int {
	r, size := utf8.DecodeRune(data)
	switch {
	case !utf8.FullRune(data), r == '\r' && len(data) == 1:
		return 0
	case r == utf8.RuneError && size == 1:
		fmt.Fprintf(out, `\x%02x`, data[0])
	case r == '\r' && data[1] == '\n':
	case r == '\n' && s.coloured:
		s.coloured = false
		out.WriteString("\x1b[0m\n")
	case r == '\x1b':
		sequence, complete := colour(data)
		if !complete {
			return 0
		}
		if sequence > 0 {
			s.coloured = true
			out.Write(data[:sequence])
			return sequence
		}
		out.WriteString(visible(r))
	case r == '\n' || r == '\t' || !isControl(r):
		out.Write(data[:size])
	default:
		out.WriteString(visible(r))
	}
	return size
}

// isControl reports whether r affects a terminal beyond being displayed: control
// characters and text direction overrides.
func isControl(r rune) bool {
	bidiOverride := r >= 0x202a && r <= 0x202e
	bidiIsolate := r >= 0x2066 && r <= 0x2069
	return unicode.IsControl(r) || bidiOverride || bidiIsolate
}

// visible returns a printable form of a control character.
func visible(r rune) string {
	switch {
	case r < ' ':
		return "^" + string(r+'@')
	case r == 0x7f:
		return "^?"
	case r < 0x100:
		return fmt.Sprintf(`\x%02x`, r)
	}
	return fmt.Sprintf(`\u%04x`, r)
}

// maxColour is the maximum length of a color sequence.
const maxColour = 16

// colour returns the length of the color sequence at the start of data, or 0 if
// there is none. complete is false if more data is needed to decide.
func colour(data []byte) (length int, complete bool) {
	for i, b := range data[:min(len(data), maxColour)] {
		parameter := b == ';' || (b >= '0' && b <= '9')
		switch {
		case i == 0 || (i == 1 && b == '[') || (i > 1 && parameter):
		case i > 1 && b == 'm' && harmless(string(data[2:i])):
			return i + 1, true
		default:
			return 0, true
		}
	}
	return 0, len(data) >= maxColour
}

// harmless reports whether the parameters only style text and cannot hide it:
// reset, bold, faint, italic, underline and foreground colors.
func harmless(parameters string) bool {
	for p := range strings.SplitSeq(parameters, ";") {
		n, err := strconv.Atoi(p)
		style := n <= 4 || (n >= 22 && n <= 24)
		foreground := (n >= 31 && n <= 37) || n == 39 || (n >= 90 && n <= 97)
		switch {
		case p == "", err == nil && (style || foreground):
		default:
			return false
		}
	}
	return true
}
