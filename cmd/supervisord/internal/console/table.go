package console

import (
	"strings"
	"unicode/utf8"
)

// Cell is one field of a table.
type Cell struct {
	Text string
	As   Style
}

// Cells returns a row without colors.
func Cells(texts ...string) []Cell {
	row := make([]Cell, len(texts))
	for i, t := range texts {
		row[i] = Cell{Text: t}
	}
	return row
}

const (
	between = "  "
	// minRoom is the minimum width for wrapping the last column in place. A
	// narrower column moves below the row.
	minRoom = 28
	// overflowIndent is the indentation of a last column that has moved below its row.
	overflowIndent = 4
)

// Table prints rows in aligned columns. The last column wraps at the width of
// the terminal.
func (s Screen) Table(rows [][]Cell) {
	var widths []int
	for _, row := range rows {
		for i, c := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], utf8.RuneCountInString(c.Text))
		}
	}
	for _, row := range rows {
		s.row(row, widths)
	}
}

func (s Screen) row(row []Cell, widths []int) {
	// Drop trailing empty cells to avoid trailing spaces.
	for len(row) > 1 && row[len(row)-1].Text == "" {
		row = row[:len(row)-1]
	}
	last := len(row) - 1
	var b strings.Builder
	column := 0
	for i, c := range row[:last] {
		b.WriteString(s.paint(c.Text, c.As))
		b.WriteString(strings.Repeat(" ", widths[i]-utf8.RuneCountInString(c.Text)) + between)
		column += widths[i] + len(between)
	}
	c := row[last]
	c.Text = s.Hint(c.Text)
	room := s.width - column
	var lines []string
	switch {
	case s.width == 0 || utf8.RuneCountInString(c.Text) <= room || room >= minRoom:
		lines = s.wrap(c.Text, room)
	default:
		lines = append([]string{""}, s.wrap(c.Text, max(s.width-overflowIndent, minRoom))...)
		column = overflowIndent
	}
	s.Printf("%s\n", strings.TrimRight(b.String()+s.paint(lines[0], c.As), " "))
	for _, line := range lines[1:] {
		s.Printf("%s%s\n", strings.Repeat(" ", column), s.paint(line, c.As))
	}
}
