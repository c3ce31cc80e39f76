package pitr

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Files reads the files of a container, which need not be running.
type Files interface {
	// ReadFile returns the content of a file of at most limit bytes. The error wraps fs.ErrNotExist if it is missing.
	ReadFile(ctx context.Context, container, path string, limit int64) ([]byte, error)
}

// The layout of the control file, whose start is the same from PostgreSQL 11 on. See pg_control.h in its source.
const (
	controlSize        = 8192
	controlSince       = 1100
	controlVersionAt   = 8
	controlStateAt     = 16
	controlTimeAt      = 24
	controlPositionAt  = 32
	controlTimelineAt  = 48
	stoppedInRecovery  = 2
	inArchiveRecovery  = 5
	defaultSegmentSize = 16 << 20
)

// checkpoint is the last checkpoint of a data directory.
type checkpoint struct {
	system   string
	timeline uint32
	position state.LSN
	at       time.Time
	// isPrimary is false for a standby, and during the replay of a restore.
	isPrimary bool
}

func parseControl(file []byte) (checkpoint, error) {
	order := binary.LittleEndian
	if len(file) != controlSize || order.Uint32(file[controlVersionAt:]) < controlSince {
		return checkpoint{}, errors.New("its control file has an unknown format")
	}
	phase := order.Uint32(file[controlStateAt:])
	return checkpoint{
		system: strconv.FormatUint(order.Uint64(file), 10), timeline: order.Uint32(file[controlTimelineAt:]),
		position: state.LSN(order.Uint64(file[controlPositionAt:])), at: time.Unix(int64(order.Uint64(file[controlTimeAt:])), 0).UTC(),
		isPrimary: phase != stoppedInRecovery && phase != inArchiveRecovery,
	}, nil
}

// LacksWAL reports whether the data of a stopped primary ends before known WAL, and then also the time of its last
// write. Data of another server or timeline lacks nothing, because it was replaced on purpose.
func LacksWAL(ctx context.Context, files Files, container string, known state.KnownWAL) (lacks bool, dataTime time.Time, err error) {
	control, err := files.ReadFile(ctx, container, path.Join(known.Directory, "global/pg_control"), controlSize)
	if err != nil {
		return false, dataTime, err
	}
	last, err := parseControl(control)
	isSameHistory := last.system == known.System && cmp.Or(known.Timeline, last.timeline) == last.timeline
	if err != nil || !isSameHistory || !last.isPrimary || last.position >= known.End {
		return false, dataTime, err
	}
	wal := &storedWAL{
		read: func(name string, limit int64) ([]byte, error) {
			return files.ReadFile(ctx, container, path.Join(known.Directory, "pg_wal", name), limit)
		},
		source: state.ChainSource{Timeline: last.timeline, SegmentSize: cmp.Or(known.SegmentSize, defaultSegmentSize)},
	}
	// The control file has the earlier timeline until the first checkpoint after a promotion.
	if _, err := wal.read(fmt.Sprintf("%08X.history", last.timeline+1), controlSize); !errors.Is(err, fs.ErrNotExist) {
		return false, dataTime, err
	}
	// Current data has the end of the known WAL, so the WAL before its segment is read only to confirm a loss.
	var found span
	for _, from := range []state.LSN{max(last.position, wal.source.SegmentStart(known.End-1)), last.position} {
		if found, err = scan(wal, wal.source.SegmentSize, from, int64(known.End-from)); err != nil || found.to >= known.End {
			return false, dataTime, err
		}
	}
	if found.to == last.position {
		return false, dataTime, errors.New("its last checkpoint is not in pg_wal")
	}
	return true, cmp.Or(found.last, last.at), nil
}

// storedWAL reads the segments of one timeline in a data directory.
type storedWAL struct {
	read   func(name string, limit int64) ([]byte, error)
	source state.ChainSource
	// segment is the content of the segment that starts at start, or nil.
	segment []byte
	start   state.LSN
}

func (w *storedWAL) readPage(at state.LSN, page []byte) error {
	if start := w.source.SegmentStart(at); w.segment == nil || w.start != start {
		name := segmentName(w.source, state.Timeline{}, at)
		segment, err := w.read(name, w.source.SegmentSize)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return io.EOF
		case err != nil:
			return err
		case int64(len(segment)) != w.source.SegmentSize:
			return fmt.Errorf("WAL segment %s has %d bytes instead of %d", name, len(segment), w.source.SegmentSize)
		}
		w.segment, w.start = segment, start
	}
	copy(page, w.segment[at-w.start:])
	return nil
}
