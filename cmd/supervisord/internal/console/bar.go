package console

import (
	"fmt"
	"io"
	"strings"
	"time"
)

// Intervals between two updates of a Bar.
const (
	redrawInterval = 100 * time.Millisecond
	lineInterval   = 5 * time.Second
)

// Bar shows how many bytes of a total have been written to it. On a terminal it redraws
// one line. Elsewhere it prints a line every few seconds.
type Bar struct {
	w           io.Writer
	label       string
	done, total int64
	drawn       time.Time
}

// NewBar returns a Bar that prints to w.
func NewBar(w io.Writer, label string, total int64) *Bar {
	return &Bar{w: w, label: Printable(label), total: max(total, 1), drawn: time.Now()}
}

// Write counts the bytes of p.
func (b *Bar) Write(p []byte) (int, error) {
	b.done += int64(len(p))
	t, live := b.w.(*Terminal)
	switch since := time.Since(b.drawn); {
	case live && (since >= redrawInterval || b.done >= b.total):
		fmt.Fprint(t.file, "\r", b.line(t.Width()), clearLine)
	case !live && since >= lineInterval:
		fmt.Fprintf(b.w, "%s: %s of %s\n", b.label, Bytes(b.done), Bytes(b.total))
	default:
		return len(p), nil
	}
	b.drawn = time.Now()
	return len(p), nil
}

// line returns the bar for a terminal of the given width. A line that wraps cannot be
// redrawn, so the start of the label is dropped if necessary.
func (b *Bar) line(width int) string {
	const cells = 20
	filled := int(min(b.done*cells/b.total, cells))
	line := []rune(fmt.Sprintf("%s [%s%s] %s of %s", b.label, strings.Repeat("=", filled), strings.Repeat(" ", cells-filled), Bytes(b.done), Bytes(b.total)))
	if width > 0 && len(line) >= width {
		line = line[len(line)-width+1:]
	}
	return string(line)
}

// Clear removes the bar from a terminal.
func (b *Bar) Clear() {
	if t, live := b.w.(*Terminal); live {
		fmt.Fprint(t.file, "\r", clearLine)
	}
}
