package raftstore

import (
	"fmt"
	"os"
	"path/filepath"
)

// ServerID returns the ID of the server whose data is in dir, and generates one
// if there is none. Open uses the same ID.
func ServerID(dir string) (string, error) {
	id, err := serverID(filepath.Join(dir, idFile), "")
	if err != nil {
		return "", fmt.Errorf("server id: %w", err)
	}
	return id, nil
}

// HasState reports whether dir holds a Raft log.
func HasState(dir string) (bool, error) {
	entries, err := os.ReadDir(filepath.Join(dir, logDir))
	if os.IsNotExist(err) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("check for a Raft log: %w", err)
	}
	return len(entries) > 0, nil
}
