package pitr

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Given a target time, PostgreSQL replays everything up to the first commit after that time. DROP
// DATABASE removes its files before it commits, so the database would be gone. A replay therefore
// has no target, and gets only the WAL up to the end of the last transaction that it must include.

// findStop returns the position at which the replay of pieces onto a base backup must stop.
func (r *Replay) findStop(ctx context.Context, b state.BaseBackup, pieces []piece) (state.LSN, error) {
	if r.at.IsZero() {
		return pieces[len(pieces)-1].to, nil
	}
	candidates := stopCandidates(pieces, b.End)
	stop := candidates[0].from
	passed := false
	err := r.readPieces(ctx, candidates, func(p piece, data []byte) error {
		pages := piecePages{from: p.from, data: data}
		return walk(pages, r.chain.Source.SegmentSize, p.from, func(end state.LSN, ended time.Time) bool {
			switch {
			case passed || end > p.to:
				return false
			case end > b.End && ended.After(r.at):
				passed = true
			case end <= b.End || !ended.IsZero():
				stop = max(stop, end)
			}
			return true
		})
	})
	if err == nil && !passed {
		err = fmt.Errorf("the archive has no transaction after %s; use --at latest to restore all of it", stamp(r.at))
	}
	return stop, err
}

// stopCandidates returns the pieces that findStop must read. The last of the given pieces has the
// first transaction after the target time. The stop is in that piece, in the previous piece with a
// transaction, or at the position where the base backup is consistent.
func stopCandidates(pieces []piece, consistent state.LSN) (all []piece) {
	for k, p := range slices.Backward(pieces) {
		final := k == len(pieces)-1
		first := p.from < consistent
		if final || first || !p.last.IsZero() || p.file != nil {
			all = append(all, p)
		}
		if first || (!final && !p.last.IsZero()) {
			break
		}
	}
	slices.Reverse(all)
	return all
}

// piecePages reads the WAL of one piece.
type piecePages struct {
	from state.LSN
	data []byte
}

// readPage implements pageReader. It fills the parts of a page that are outside the piece with zeros.
func (p piecePages) readPage(at state.LSN, page []byte) error {
	if at >= p.from+state.LSN(len(p.data)) {
		return io.EOF
	}
	clear(page)
	if at >= p.from {
		copy(page, p.data[at-p.from:])
		return nil
	}
	// The page's header is in the previous piece. A scan from the middle of a page needs only the address.
	binary.LittleEndian.PutUint64(page[8:], uint64(at))
	copy(page[p.from-at:], p.data)
	return nil
}
