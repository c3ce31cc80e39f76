package state

import (
	"path"
	"slices"
	"strings"
	"time"
)

// Blob is a small, sealed file replicated to all hosts and identified by a
// slash-separated path. ACME clients store their accounts and challenge
// responses in blobs.
type Blob struct {
	Key      string    `json:"key"`
	Data     Sealed    `json:"data"`
	Size     int64     `json:"size"`
	Modified time.Time `json:"modified"`
}

// PutBlob creates or replaces a blob. Size is the size of the plaintext.
type PutBlob struct {
	Key  string `json:"key"`
	Data Sealed `json:"data"`
	Size int64  `json:"size"`
}

// DeleteBlob removes a blob and all blobs under its path.
type DeleteBlob struct {
	Key string `json:"key"`
}

const (
	// maxBlob is the maximum size of a blob, which keeps Raft log entries
	// small.
	maxBlob = 64 << 10
	// maxBlobs is the maximum number of blobs.
	maxBlobs = 4096
)

func (cmd PutBlob) apply(ch *change) error {
	_, there := ch.Blobs.Get(cmd.Key)
	switch {
	case cmd.Key == "" || strings.HasPrefix(cmd.Key, "/") || strings.HasSuffix(cmd.Key, "/"):
		return refuse("%q is not a valid blob path", cmd.Key)
	case len(cmd.Data.Data) > maxBlob:
		return refuse("blob %s has %d bytes; the maximum is %d", cmd.Key, len(cmd.Data.Data), maxBlob)
	case !there && ch.Blobs.Len() >= maxBlobs:
		return refuse("there are %d blobs", maxBlobs)
	}
	ch.Blobs = ch.Blobs.Put(cmd.Key, Blob{Key: cmd.Key, Data: cmd.Data, Size: cmd.Size, Modified: ch.now})
	return nil
}

func (cmd DeleteBlob) apply(ch *change) error {
	ch.Blobs = ch.Blobs.Delete(cmd.Key)
	for key := range ch.Blobs.Prefix(cmd.Key + "/") {
		ch.Blobs = ch.Blobs.Delete(key)
	}
	return nil
}

// Lock is a lease that its owner must renew before it expires. Token increases
// with each new owner, so that work started under an earlier owner can be
// detected.
type Lock struct {
	Name    string    `json:"name"`
	Owner   string    `json:"owner"`
	Token   uint64    `json:"token"`
	Expires time.Time `json:"expires"`
}

// TakeLock acquires a free or expired lock, or renews it.
type TakeLock struct {
	Name  string        `json:"name"`
	Owner string        `json:"owner"`
	For   time.Duration `json:"for"`
}

// ReleaseLock releases a lock. It is not rejected if the owner has already lost
// the lock.
type ReleaseLock struct {
	Name  string `json:"name"`
	Owner string `json:"owner"`
}

// maxLease is the maximum lease, so that a crashed owner cannot block the
// other hosts for long.
const maxLease = 10 * time.Minute

func (cmd TakeLock) apply(ch *change) error {
	l, held := ch.Locks.Get(cmd.Name)
	switch {
	case cmd.Name == "" || cmd.Owner == "" || cmd.For <= 0 || cmd.For > maxLease:
		return refuse("a lock requires a name, an owner and a duration")
	case held && l.Owner != cmd.Owner && ch.now.Before(l.Expires):
		return refuse("lock %s is held by %s for %s", l.Name, l.Owner, Brief(l.Expires.Sub(ch.now)))
	case !held || l.Owner != cmd.Owner:
		l = Lock{Name: cmd.Name, Owner: cmd.Owner, Token: ch.index}
	}
	l.Expires = ch.now.Add(cmd.For)
	ch.Locks = ch.Locks.Put(cmd.Name, l)
	return nil
}

func (cmd ReleaseLock) apply(ch *change) error {
	if l, held := ch.Locks.Get(cmd.Name); held && l.Owner == cmd.Owner {
		ch.Locks = ch.Locks.Delete(cmd.Name)
	}
	return nil
}

// DatabaseStorage returns the local mounts that hold the data directory of a database. It
// returns nil if the service is no database, or if it is unclear which mounts those are.
func (s Spec) DatabaseStorage(service string) (all []Mount) {
	def := s.Services[service]
	if dumped := s.BackedUpStorage(service); def.Backup.OfDatabase() && len(dumped) == 1 {
		return dumped
	}
	found := false
	for _, dir := range append(def.dataDirectories(), "/data/db", "/bitnami/mongodb") {
		var innermost Mount
		for _, m := range def.Container.Mounts {
			if within(dir, m.Target) && len(m.Target) > len(innermost.Target) {
				innermost = m
			}
		}
		// Many applications mount /data, which is no sign of a database in /data/db.
		if innermost.Target == "" || (!def.isDatabase() && path.Clean(innermost.Target) == "/data") {
			continue
		}
		if found = true; slices.Contains(s.DataOf(service), innermost) && !slices.Contains(all, innermost) {
			all = append(all, innermost)
		}
	}
	if only := slices.DeleteFunc(s.lastingData(service), isSettings); !found && def.isDatabase() && len(only) == 1 {
		return only
	}
	return all
}

// DataDirectory returns the PostgreSQL data directory that the compose file selects.
func (s Service) DataDirectory() string { return dataSetting(s) }
