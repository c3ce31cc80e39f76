package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// openLog opens the Raft log in dir.
func openLog(dir string, meta types.MetaStore, log hclog.Logger) (*wal.WAL, error) {
	files := segment.NewFiler(dir, privateFS{walfs.New()})
	if err := repairTail(dir, meta, files); err != nil {
		return nil, fmt.Errorf("check the last segment: %w", err)
	}
	return wal.Open(dir, wal.WithSegmentSize(segmentSize), wal.WithMetaStore(meta), wal.WithLogger(log), wal.WithSegmentFiler(files))
}

// repairTail completes an interrupted rotation. The library seals a full segment by appending an
// index with the last entries, and records that in the metadata later. If the process exits or
// the disk is full in between, the library opens the log but rejects every write.
func repairTail(dir string, meta types.MetaStore, files *segment.Filer) (err error) {
	stored, err := meta.Load(dir)
	if err != nil || len(stored.Segments) == 0 {
		return err
	}
	tail := &stored.Segments[len(stored.Segments)-1]
	// The index also has the entries that were compacted.
	whole := *tail
	whole.MinIndex = whole.BaseIndex
	w, err := files.RecoverTail(whole)
	if errors.Is(err, fs.ErrNotExist) {
		// The library creates the file.
		return nil
	} else if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	sealed, indexStart, err := w.Sealed()
	if err != nil || !sealed {
		return err
	}
	index, err := indexOf(w, *tail)
	if err != nil {
		return err
	}
	if kept, err := settleIndex(filepath.Join(dir, segment.FileName(*tail)), int64(indexStart), index); err != nil || !kept {
		return err
	}
	tail.SealTime, tail.MaxIndex, tail.IndexStart = time.Now(), w.LastIndex(), indexStart
	stored.Segments = append(stored.Segments, types.SegmentInfo{
		ID: stored.NextSegmentID, BaseIndex: tail.MaxIndex + 1, MinIndex: tail.MaxIndex + 1,
		Codec: tail.Codec, SizeLimit: segmentSize, CreateTime: tail.SealTime,
	})
	stored.NextSegmentID++
	return meta.CommitState(stored)
}

// indexOf returns the index that a segment's committed entries require: their offsets in the file.
func indexOf(w types.SegmentWriter, info types.SegmentInfo) (index []byte, err error) {
	entries, ok := w.(*segment.Writer)
	if !ok {
		return nil, fmt.Errorf("unexpected segment writer %T", w)
	}
	for i := info.BaseIndex; i <= w.LastIndex(); i++ {
		offset, err := entries.OffsetForFrame(i)
		if err != nil {
			return nil, fmt.Errorf("entry %d: %w", i, err)
		}
		index = binary.LittleEndian.AppendUint32(index, offset)
	}
	return index, nil
}

// frameHeaderSize is the size of the header that precedes the index in a segment.
const frameHeaderSize = 8

// settleIndex reports whether a segment's file has the wanted index at start. If it does not, the
// write that sealed the segment was torn and never acknowledged, and settleIndex erases the
// header of the index so that the segment accepts entries again. Either result is durable.
func settleIndex(path string, start int64, want []byte) (kept bool, err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	got := make([]byte, len(want))
	n, err := f.ReadAt(got, start)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	if kept = n > 0 && bytes.Equal(got[:n], want); !kept {
		if _, err := f.WriteAt(make([]byte, frameHeaderSize), start-frameHeaderSize); err != nil {
			return false, err
		}
	}
	return kept, f.Sync()
}
