package pitr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/data/witness"
	"github.com/supervisord/supervisord/internal/state"
)

func placeOf(cluster, service string) backup.Place { return witness.ArchivePlace(cluster, service) }

func chainDir(p backup.Place, chain string) string { return path.Join(p.Cluster, p.Service, chain) }

// The name of a piece has its range and the time of its last transaction. After the chain's first
// timeline, it also has the timeline and its start.
const (
	pieceFormat      = "%016X-%016X-%d.wal"
	laterPieceFormat = "%016X-%016X-%d-%08X-%016X.wal"
)

// name returns the file name of the piece with this range.
func (s span) name() string {
	micros := int64(0)
	if !s.last.IsZero() {
		micros = s.last.UnixMicro()
	}
	if t := s.timeline; t.ID != 0 {
		return fmt.Sprintf(laterPieceFormat, uint64(s.from), uint64(s.to), micros, t.ID, uint64(t.Start))
	}
	return fmt.Sprintf(pieceFormat, uint64(s.from), uint64(s.to), micros)
}

const (
	// pieceSize is the size at which a piece ends, after the current record.
	pieceSize = 8 << 20
	// maxPiece allows for the largest record, followed by the unused rest of the largest segment.
	maxPiece = pieceSize + 2*maxRecord + maxRecord/64
)

func parsePiece(name string) (s span, ok bool) {
	var from, to uint64
	var micros int64
	_, err := fmt.Sscanf(name, pieceFormat, &from, &to, &micros)
	if err != nil {
		_, err = fmt.Sscanf(name, laterPieceFormat, &from, &to, &micros, &s.timeline.ID, &s.timeline.Start)
	}
	if err != nil || state.LSN(from) < s.timeline.Start {
		return s, false
	}
	if s.from, s.to = state.LSN(from), state.LSN(to); micros != 0 {
		s.last = time.UnixMicro(micros).UTC()
	}
	return s, from < to && to-from <= maxPiece && s.name() == name
}

// piece is a file of WAL and the targets that list it.
type piece struct {
	span
	targets []backup.Target
	// file is set if a failover has abandoned the end of the file. span is then the rest, without a time.
	file *span
}

// listPieces returns the pieces in a directory of the targets, ordered by position. The
// error names the targets that could not be listed.
func listPieces(ctx context.Context, targets []backup.Target, dir string) (all []piece, err error) {
	index := map[string]int{}
	for _, t := range targets {
		names, failed := t.Names(ctx, dir, "")
		if failed != nil && !errors.Is(failed, fs.ErrNotExist) {
			err = errors.Join(err, fmt.Errorf("list the WAL in %s: %w", t, failed))
		}
		for _, name := range names {
			s, ok := parsePiece(name)
			if !ok {
				continue
			}
			if _, seen := index[name]; !seen {
				index[name] = len(all)
				all = append(all, piece{span: s})
			}
			all[index[name]].targets = append(all[index[name]].targets, t)
		}
	}
	slices.SortFunc(all, func(a, b piece) int { return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(b.to, a.to)) })
	return all, err
}

// cover returns the pieces that lead from a position to the first gap or to the end. Pieces
// overlap if an upload was repeated, or if they come from several targets. The gap is nil
// if the pieces reach end and no other piece follows them.
func cover(sorted []piece, from, end state.LSN) (run []piece, gap *state.WALGap) {
	at := from
	for k := 0; k < len(sorted); {
		best := piece{to: at}
		for ; k < len(sorted) && sorted[k].from <= at; k++ {
			if sorted[k].to > best.to {
				best = sorted[k]
			}
		}
		if best.to == at {
			if k < len(sorted) {
				return run, &state.WALGap{From: at, To: sorted[k].from, After: lastBefore(sorted, at)}
			}
			break
		}
		run = append(run, best)
		at = best.to
	}
	if at < end {
		return run, &state.WALGap{From: at, To: end, After: lastBefore(sorted, at)}
	}
	return run, nil
}

// lastBefore returns the time of the last transaction in the pieces that end by a position.
func lastBefore(pieces []piece, at state.LSN) time.Time {
	var newest span
	for _, p := range pieces {
		if p.to <= at && p.to > newest.to && !p.last.IsZero() {
			newest = p.span
		}
	}
	return newest.last
}

// gapsIn returns all gaps between two positions.
func gapsIn(sorted []piece, from, end state.LSN) (all []state.WALGap) {
	for from < end {
		_, gap := cover(sorted, from, end)
		if gap == nil {
			break
		}
		all = append(all, *gap)
		from = gap.To
	}
	return all
}

// isDamage reports whether err means that a file is missing or damaged, as opposed to
// unreachable or encrypted to another key.
func isDamage(err error) bool {
	return errors.Is(err, backup.ErrDamaged) || (errors.Is(err, fs.ErrNotExist) && !errors.Is(err, backup.ErrNoKey))
}

// read returns the WAL in a piece from the first target that has it intact. If it fails,
// damaged reports whether every copy is missing or damaged.
func (p piece) read(ctx context.Context, dir, signer string, keys backup.Keys) (data []byte, damaged bool, err error) {
	file := cmp.Or(p.file, &p.span)
	name := path.Join(dir, file.name())
	size := int64(file.to - file.from)
	damaged = true
	for _, t := range p.targets {
		// Data that does not compress grows slightly.
		object, failed := readObject(ctx, t, name, size+size/64+64<<10)
		if failed == nil {
			data, failed = backup.Unpack(name, object, int(size), signer, keys)
		}
		if failed == nil {
			return data[:p.to-p.from], false, nil
		}
		damaged = damaged && isDamage(failed)
		err = errors.Join(err, fmt.Errorf("%s: %w", t, failed))
	}
	return nil, damaged, err
}

func readObject(ctx context.Context, t backup.Source, name string, limit int64) (object []byte, err error) {
	r, err := t.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	return io.ReadAll(io.LimitReader(r, limit))
}
