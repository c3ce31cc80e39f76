package pitr

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// segmentName returns PostgreSQL's name for the file that has a position.
func segmentName(s state.ChainSource, t state.Timeline, at state.LSN) string {
	return fmt.Sprintf("%08X%08X%08X", timelineNumber(s, t), uint64(at>>32), uint32(at)/uint32(s.SegmentSize))
}

// partialSuffix marks the segment that pg_receivewal is writing.
const partialSuffix = ".partial"

// spool is the directory into which pg_receivewal writes the segments of a chain.
type spool struct {
	dir    string
	source state.ChainSource
	// timelines are as in state.Chain.
	timelines []state.Timeline
}

func (s spool) history() state.Chain { return state.Chain{Timelines: s.timelines} }

// segment is a file in a spool.
type segment struct {
	path     string
	timeline state.Timeline
	// start is the position of the file's first byte. end is the end of the file or, if that comes
	// first, of its timeline.
	start, end state.LSN
}

// files returns the segments of the chain's timelines, ordered by timeline and position.
func (s spool) files() (all []segment, err error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	known := append([]state.Timeline{{}}, s.timelines...)
	for _, e := range entries {
		name := strings.TrimSuffix(e.Name(), partialSuffix)
		if len(name) != 24 {
			continue
		}
		number, err := strconv.ParseUint(name[8:], 16, 64)
		at := state.LSN(number>>32<<32 + uint64(uint32(number))*uint64(s.source.SegmentSize))
		// The receiver may follow a promotion before the state does.
		k := slices.IndexFunc(known, func(t state.Timeline) bool { return name == segmentName(s.source, t, at) })
		if err == nil && k >= 0 {
			end := min(at+state.LSN(s.source.SegmentSize), s.history().TimelineEnd(known[k].ID))
			all = append(all, segment{path: filepath.Join(s.dir, e.Name()), timeline: known[k], start: at, end: end})
		}
	}
	return all, nil
}

// segments returns the start positions of the chain's segments, in order.
func (s spool) segments() (all []state.LSN, err error) {
	files, err := s.files()
	for _, f := range files {
		if f.start < f.end {
			all = append(all, f.start)
		}
	}
	return slices.Compact(all), err
}

// trim removes the segments that end at or before a position. It leaves the newest two,
// because pg_receivewal resumes from the files that it finds.
func (s spool) trim(before state.LSN) error {
	all, err := s.files()
	for _, f := range all[:max(len(all)-2, 0)] {
		if f.end > before {
			break
		}
		if failed := os.Remove(f.path); !errors.Is(failed, fs.ErrNotExist) {
			err = errors.Join(err, failed)
		}
	}
	return err
}

// rewind makes pg_receivewal resume in the segment of a promotion. If it has received later segments
// from the old primary, it would request WAL that is not in the new primary's history.
func (s spool) rewind() error {
	all, err := s.files()
	if err != nil {
		return err
	}
	for _, f := range all {
		switch {
		case f.end <= f.start:
			err = errors.Join(err, s.ensureSegment(f.timeline, f.end-1), os.Remove(f.path))
		case f.end < f.start+state.LSN(s.source.SegmentSize) && !strings.HasSuffix(f.path, partialSuffix):
			err = errors.Join(err, os.Rename(f.path, f.path+partialSuffix))
		}
	}
	return err
}

// ensureSegment creates an empty partial segment for a position whose segment was trimmed.
func (s spool) ensureSegment(t state.Timeline, at state.LSN) error {
	name := filepath.Join(s.dir, segmentName(s.source, t, at))
	if _, err := os.Stat(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(name+partialSuffix, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(s.source.SegmentSize), f.Close())
}

// lastError returns what pg_receivewal printed before it last exited, or "".
func (s spool) lastError() string {
	text, err := os.ReadFile(filepath.Join(s.dir, "error"))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(text))
}

// spoolReader reads the WAL of one timeline in a spool. The caller must close it.
type spoolReader struct {
	spool
	timeline state.Timeline
	// file is the segment that starts at fileAt, or nil.
	file   *os.File
	fileAt state.LSN
}

func (r *spoolReader) close() {
	if r.file != nil {
		// The file was only read.
		_ = r.file.Close()
		r.file = nil
	}
}

func (r *spoolReader) open(at state.LSN) (err error) {
	start := r.source.SegmentStart(at)
	if r.file != nil && r.fileAt == start {
		return nil
	}
	r.close()
	// The file may be renamed at any moment, so the final name comes last.
	name := filepath.Join(r.dir, segmentName(r.source, r.timeline, start))
	if r.file, err = os.Open(name + partialSuffix); errors.Is(err, fs.ErrNotExist) {
		r.file, err = os.Open(name)
	}
	if r.fileAt = start; errors.Is(err, fs.ErrNotExist) {
		return io.EOF
	}
	return err
}

// readPage implements pageReader. It also reads any other range.
func (r *spoolReader) readPage(at state.LSN, into []byte) error {
	for len(into) > 0 {
		if err := r.open(at); err != nil {
			return err
		}
		offset := int64(at - r.fileAt)
		n, err := r.file.ReadAt(into[:min(int64(len(into)), r.source.SegmentSize-offset)], offset)
		if err != nil {
			return err
		}
		into = into[n:]
		at = at + state.LSN(n)
	}
	return nil
}

// next returns the complete records from a position on, up to about limit bytes or the end
// of the timeline.
func (s spool) next(from state.LSN, limit int64) (span, []byte, error) {
	r := &spoolReader{spool: s, timeline: s.history().TimelineAt(from)}
	defer r.close()
	limit = int64(min(state.LSN(limit), s.history().TimelineEnd(r.timeline.ID)-from))
	found, err := scan(r, s.source.SegmentSize, from, limit)
	found.timeline = r.timeline
	if err != nil {
		return span{}, nil, fmt.Errorf("read WAL at %s: %w", found.to, err)
	}
	data := make([]byte, found.to-from)
	if err := r.readPage(from, data); err != nil {
		return span{}, nil, fmt.Errorf("read WAL at %s: %w", from, err)
	}
	return found, data, nil
}

// reach returns how far the complete records after a position extend. It stops at limit or soon after.
func (s spool) reach(at, limit state.LSN) (state.LSN, error) {
	for at < limit {
		found, data, err := s.resume(at)
		if err != nil || len(data) == 0 {
			return at, err
		}
		at = found.to
	}
	return at, nil
}

// resume returns the next piece after a position. The piece starts at a later segment if the
// position is 0, or if the spool can never continue from it: segments were trimmed while
// a target was down, or were lost or damaged.
func (s spool) resume(at state.LSN) (span, []byte, error) {
	// The listing comes first, so that WAL that arrives in between is not taken for a gap.
	segments, err := s.segments()
	if err != nil {
		return span{}, nil, err
	}
	r := &spoolReader{spool: s, timeline: s.history().TimelineAt(at)}
	defer r.close()
	missing := errors.Is(r.open(at), io.EOF)
	found, data, err := s.next(at, pieceSize)
	if err != nil || len(data) > 0 {
		return found, data, err
	}
	// The receiver may still be writing a record that ends in the last segment.
	if !missing {
		segments = segments[:max(len(segments)-1, 0)]
	}
	for _, start := range segments {
		if start <= at {
			continue
		}
		if found, data, err = s.next(start, pieceSize); err != nil || len(data) > 0 {
			break
		}
	}
	// A record that is longer than a segment may have been completed in the meantime.
	if again, late, failed := s.next(at, pieceSize); len(data) > 0 && (failed != nil || len(late) > 0) {
		return again, late, failed
	}
	return found, data, err
}
