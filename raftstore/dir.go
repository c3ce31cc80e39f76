package raftstore

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/metadb"

	"github.com/supervisord/supervisord/internal/base/durable"
)

// Files in a data directory. The Raft library stores the snapshots in
// "snapshots".
const (
	idFile   = "server-id"
	lockFile = "lock"
	logDir   = "log"
)

// segmentSize is the disk space that the Raft log preallocates.
const segmentSize = 8 << 20

// directory is the open data directory of one server.
type directory struct {
	Stores
	id   string
	lock *os.File
	disk *disk
	// meta is the Raft log's metadata store. The log does not close it, and its
	// file stays locked until it is closed.
	meta *metadb.BoltMetaDB
}

func openDirectory(c Config, rc *raft.Config) (d *directory, err error) {
	d = &directory{}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("open %s: %w", c.Dir, err), d.close())
			d = nil
		}
	}()
	if err := durable.MkdirAll(filepath.Join(c.Dir, logDir)); err != nil {
		return d, err
	}
	// A preexisting directory may be accessible to other users.
	if err := os.Chmod(c.Dir, 0o700); err != nil {
		return d, err
	}
	if d.lock, err = lock(filepath.Join(c.Dir, lockFile)); err != nil {
		return d, err
	}
	if d.id, err = serverID(filepath.Join(c.Dir, idFile), c.ID); err != nil {
		return d, err
	}
	if err := checkFreeSpace(c.Dir, minFreeSpace); err != nil {
		return d, err
	}
	d.meta = &metadb.BoltMetaDB{}
	w, err := openLog(filepath.Join(c.Dir, logDir), d.meta, rc.Logger)
	if err != nil {
		return d, fmt.Errorf("the Raft log cannot be read (restore the directory, or start over with an empty one): %w", err)
	}
	d.disk = newDisk(w, c.Dir)
	d.Log, d.Stable = d.disk, d.disk
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(c.Dir, snapshotsKept, rc.Logger)
	if err != nil {
		return d, fmt.Errorf("snapshots: %w", err)
	}
	snapshotDir := filepath.Join(c.Dir, "snapshots")
	d.Snapshots = privateSnapshots{snapshots, snapshotDir}
	if err := d.repair(snapshotDir); err != nil {
		return d, err
	}
	return d, restrict(c.Dir)
}

// close closes the directory. It does nothing if d is nil, in which case the
// caller owns the stores.
func (d *directory) close() error {
	if d == nil {
		return nil
	}
	var errs []error
	if d.disk != nil {
		errs = append(errs, d.disk.Close())
	}
	if d.meta != nil {
		errs = append(errs, d.meta.Close())
	}
	if d.lock != nil {
		errs = append(errs, d.lock.Close())
	}
	return errors.Join(errs...)
}

// lock locks the directory for this process. The kernel releases the lock
// however the process exits.
func lock(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		err = ErrLocked
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", path, err), f.Close())
	}
	return f, nil
}

// serverID reads the server ID, or stores a new one. An ID never changes,
// because the other servers would treat a different ID as a different server.
func serverID(path, wanted string) (string, error) {
	data, err := os.ReadFile(path)
	id := strings.TrimSpace(string(data))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if wanted == "" {
			wanted = strings.ToLower(rand.Text())[:16]
		}
		return wanted, durable.WriteFile(path, []byte(wanted+"\n"), 0o600)
	case err != nil:
		return "", err
	case id == "":
		return "", fmt.Errorf("%s is empty: expected this server's ID", path)
	case wanted != "" && wanted != id:
		return "", fmt.Errorf("%s contains %q, but the configuration has %q: a server's ID cannot change", path, id, wanted)
	}
	return id, nil
}
