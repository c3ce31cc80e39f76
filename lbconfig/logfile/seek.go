package logfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
)

// Last returns up to most of the last lines that keep accepts, oldest first.
// The next Read continues after them. keep is called from the end backward, and
// stops the search by returning more as false.
func (f *File) Last(most int, keep func(line []byte) (accept, more bool)) ([]string, error) {
	f.begun = false
	if err := errors.Join(f.Close(), f.open()); err != nil || f.file == nil {
		return nil, err
	}
	var found []string
	var rest []byte // tail of a line whose start is unread
	more := true
	take := func(line []byte) {
		if len(line) == 0 || !more || len(found) == most {
			return
		}
		var accept bool
		if accept, more = keep(line); accept {
			found = append(found, string(line))
		}
	}
	// Leave an incomplete last line for the next Read.
	whole := f.at
	for end := f.at; end > 0 && more && len(found) < most; {
		begin := max(0, end-block)
		data := make([]byte, end-begin)
		if _, err := f.file.ReadAt(data, begin); err != nil && !errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("read log: %w", err)
		}
		if end == whole {
			cut := bytes.LastIndexByte(data, '\n') + 1
			f.rest = slices.Clone(data[cut:])
			data = data[:cut]
		}
		data = append(data, rest...)
		end = begin
		lines := bytes.Split(data, []byte("\n"))
		for _, line := range slices.Backward(lines[1:]) {
			take(line)
		}
		if rest = lines[0]; len(rest) > block {
			rest = nil
		}
	}
	take(rest)
	slices.Reverse(found)
	return found, nil
}

// slack is how far lines may be out of order, since nginx's workers flush about
// once a second.
const slack = 5 * time.Second

// From makes the next Read start at or slightly before the lines for since. A
// zero time selects the entire file. at returns the time of a line, or zero if
// it has none.
func (f *File) From(since time.Time, at func(line []byte) time.Time) error {
	f.begun = true
	if err := errors.Join(f.Close(), f.open()); err != nil || f.file == nil || since.IsZero() {
		return err
	}
	end, err := f.file.Seek(0, io.SeekEnd)
	if err != nil {
		return fmt.Errorf("read log: %w", err)
	}
	since = since.Add(-slack)
	data := make([]byte, block)
	begin := int64(0)
	for end-begin > block {
		middle := begin + (end-begin)/2
		n, err := f.file.ReadAt(data, middle)
		if err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("read log: %w", err)
		}
		cut := bytes.IndexByte(data[:n], '\n') + 1
		if first := firstTime(data[cut:n], at); !first.IsZero() && first.Before(since) {
			begin = middle + int64(cut)
		} else {
			end = middle
		}
	}
	f.at = begin
	return nil
}

// firstTime returns the time of the first line that has one.
func firstTime(data []byte, at func([]byte) time.Time) time.Time {
	for line := range bytes.Lines(data) {
		if t := at(bytes.TrimSuffix(line, []byte("\n"))); !t.IsZero() {
			return t
		}
	}
	return time.Time{}
}
