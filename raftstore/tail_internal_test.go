package raftstore

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func TestLogAcceptsWritesAfterInterruptedRotation(t *testing.T) {
	// The sealing write ends with an index of four offsets and a commit frame.
	const commitFrame, index = 8, 16
	for name, tc := range map[string]struct {
		// lost is the number of bytes at the end of the sealing write that did not reach the disk.
		lost int
		last uint64
	}{
		"complete write": {0, 4},
		"no commit":      {commitFrame, 3},
		"torn index":     {commitFrame + index - 4, 3},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			entry := func(i uint64) *raft.Log {
				size := 100
				if i == 4 {
					size = segmentSize
				}
				return &raft.Log{Index: i, Term: 1, Data: bytes.Repeat([]byte{byte(i)}, size)}
			}
			must := func(errs ...error) {
				t.Helper()
				if err := errors.Join(errs...); err != nil {
					t.Fatal(err)
				}
			}
			open := func(last uint64) *directory {
				t.Helper()
				d, err := openDirectory(Config{Dir: dir}, &raft.Config{Logger: hclog.NewNullLogger()})
				must(err)
				if got, err := d.Log.LastIndex(); err != nil || got != last {
					t.Fatalf("the last entry is %d (%v), want %d", got, err, last)
				}
				for i := uint64(2); i <= last; i++ {
					var got raft.Log
					if err := d.Log.GetLog(i, &got); err != nil || !bytes.Equal(got.Data, entry(i).Data) {
						t.Fatalf("entry %d has changed (%v)", i, err)
					}
				}
				return d
			}

			d := open(0)
			must(d.Log.StoreLogs([]*raft.Log{entry(1), entry(2), entry(3)}), d.Log.DeleteRange(1, 1))
			// The rotation cannot be recorded without the metadata store.
			must(d.meta.Close(), d.Log.StoreLog(entry(4)), d.close())
			segments, err := filepath.Glob(filepath.Join(dir, logDir, "*.wal"))
			if err != nil || len(segments) != 1 {
				t.Fatalf("the segments are %v (%v)", segments, err)
			}
			data, err := os.ReadFile(segments[0])
			must(err)
			clear(data[len(data)-tc.lost:])
			must(os.WriteFile(segments[0], data, 0o600))

			for last := tc.last; last < 6; last++ {
				d = open(last)
				must(d.Log.StoreLog(entry(last+1)), d.close())
			}
			must(open(6).close())
		})
	}
}
