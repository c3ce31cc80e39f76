package pitr

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"path"
	"path/filepath"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/state"
)

const testSegment = 1 << 20

// spoolWith returns a spool whose second segment has records of the given sizes, and their ends.
func spoolWith(t *testing.T, sizes ...int) (s spool, ends []state.LSN) {
	s = spool{dir: t.TempDir(), source: state.ChainSource{Timeline: 1, SegmentSize: testSegment}}
	page, at, table := make([]byte, pageSize), longHeader, crc32.MakeTable(crc32.Castagnoli)
	binary.LittleEndian.PutUint64(page[8:], testSegment)
	for _, size := range sizes {
		record := page[at : at+size]
		binary.LittleEndian.PutUint32(record, uint32(size))
		binary.LittleEndian.PutUint32(record[crcOffset:], crc32.Update(crc32.Checksum(record[recordHeader:], table), table, record[:crcOffset]))
		at += size
		ends = append(ends, state.LSN(testSegment+at))
	}
	if err := os.WriteFile(filepath.Join(s.dir, segmentName(s.source, state.Timeline{}, testSegment)+partialSuffix), page, 0o600); err != nil {
		t.Fatal(err)
	}
	return s, ends
}

func signerOf(t *testing.T, seed byte) backup.Signer {
	signer, err := backup.NewSigner(slices.Repeat([]byte{seed}, 32))
	if err != nil {
		t.Fatal(err)
	}
	return signer
}

// putPiece stores a piece in which each byte is the low byte of its position.
func putPiece(t *testing.T, target backup.Target, signer backup.Signer, dir string, from, to state.LSN) (data []byte) {
	for at := from; at < to; at++ {
		data = append(data, byte(at))
	}
	name := path.Join(dir, span{from: from, to: to}.name())
	object, err := signer.Pack(name, data, nil)
	if err := errors.Join(err, target.Put(t.Context(), name, object)); err != nil {
		t.Fatal(err)
	}
	return data
}

func TestForeignPiece(t *testing.T) {
	s, ends := spoolWith(t, 64, 128, 64)
	ours := signerOf(t, 0)
	for name, c := range map[string]struct {
		from, to state.LSN
		signer   backup.Signer
		foreign  bool
	}{
		"recorded":                    {testSegment, ends[0], ours, false},
		"uploaded just before a kill": {ends[0], ends[1], ours, false},
		"trimmed from the spool":      {testSegment - 64, ends[1], ours, false},
		"other records":               {ends[0], ends[1] + 8, ours, true},
		"past the spool":              {ends[2], ends[2] + 64, ours, true},
		"many segments later":         {9 * testSegment, 9*testSegment + 64, ours, true},
		"another signature":           {ends[2], ends[2] + 64, signerOf(t, 1), false},
	} {
		target := sink.NewDir(t.TempDir())
		putPiece(t, target, c.signer, "chain", c.from, c.to)
		pieces, listErr := listPieces(t.Context(), []backup.Target{target}, "chain")
		if _, found, err := foreignPiece(t.Context(), pieces, "chain", ours.String(), s, ends[0]); found != c.foreign || errors.Join(listErr, err) != nil {
			t.Errorf("%s: foreign is %t: %v", name, found, errors.Join(listErr, err))
		}
	}
}

func TestDamagedPieceIsReadFromAnotherTarget(t *testing.T) {
	signer, first, second := signerOf(t, 0), sink.NewDir(t.TempDir()), sink.NewDir(t.TempDir())
	r := &Replay{place: placeOf("c", "db"), chain: state.Chain{ID: "one", Signer: signer.String()}}
	dir := chainDir(r.place, "one")
	want := slices.Concat(putPiece(t, first, signer, dir, 0, 30), putPiece(t, first, signer, dir, 30, 90), putPiece(t, first, signer, dir, 90, 120))
	for _, p := range [][2]state.LSN{{0, 20}, {20, 50}, {50, 70}, {70, 100}} {
		putPiece(t, second, signer, dir, p[0], p[1])
	}
	read := func(damaged span, in backup.Target) (got []byte, err error) {
		if err := in.Put(t.Context(), path.Join(dir, damaged.name()), []byte("noise")); err != nil {
			t.Fatal(err)
		}
		if r.listed, err = listPieces(t.Context(), []backup.Target{first, second}, dir); err != nil {
			t.Fatal(err)
		}
		run, _ := cover(r.listed, 0, 120)
		err = r.readPieces(t.Context(), run, func(p piece, data []byte) error { got = append(got[:p.from], data...); return nil })
		return got, err
	}
	if got, err := read(span{from: 30, to: 90}, first); err != nil || !bytes.Equal(got, want) || len(r.notes) != 1 {
		t.Errorf("read %v with the notes %q: %v", got, r.notes, err)
	}
	_, err := read(span{from: 50, to: 70}, second)
	if _, gap := errors.AsType[pieceError](err); !gap {
		t.Errorf("with both copies damaged, the error is %v", err)
	}
}
