package raftstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// termKey is the key under which the library stores the current term. bootstrapTerm is the term that
// only a bootstrap stores, because the first election starts the next one.
const (
	termKey       = "CurrentTerm"
	bootstrapTerm = 1
)

// repair completes or undoes the library's operations that consist of several writes, if the
// process has exited in between.
func (d *directory) repair(snapshotDir string) error {
	if err := removeIncompleteSnapshots(snapshotDir); err != nil {
		return fmt.Errorf("remove incomplete snapshots: %w", err)
	}
	snapshots, listErr := d.Snapshots.List()
	first, firstErr := d.Log.FirstIndex()
	last, lastErr := d.Log.LastIndex()
	term, termErr := d.Stable.GetUint64([]byte(termKey))
	if err := errors.Join(listErr, firstErr, lastErr, termErr); err != nil {
		return fmt.Errorf("read the Raft log: %w", err)
	}
	switch {
	case len(snapshots) == 0 && last == 0 && term == bootstrapTerm:
		// A bootstrap stores the term and then the members. With only the term, the server could
		// neither lead nor bootstrap again.
		term = 0
	case len(snapshots) > 0 && last > 0 && last < snapshots[0].Index:
		// A follower stores the leader's snapshot and then empties its log. The log allows no gap, so it
		// would reject the entry after the snapshot.
		if err := d.Log.DeleteRange(first, last); err != nil {
			return fmt.Errorf("remove the entries before an installed snapshot: %w", err)
		}
	}
	// This write also syncs a term or a vote that a killed process had only written.
	if err := d.disk.WAL.SetUint64([]byte(termKey), term); err != nil {
		return fmt.Errorf("store the term: %w", err)
	}
	return nil
}

// removeIncompleteSnapshots frees the space of interrupted snapshots, which the library only ignores.
func removeIncompleteSnapshots(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".tmp") {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	return err
}
