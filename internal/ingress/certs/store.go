package certs

import (
	"context"
	"errors"
	"time"
)

// Store is storage shared by all hosts of a cluster. Implementations must be
// safe for concurrent use and provide read-your-writes consistency.
type Store interface {
	Records
	Locks
	Certificates
}

// Records stores the order data that all hosts need: accounts and challenge
// responses. Keys are slash-separated paths.
type Records interface {
	// Load returns a file. The error wraps fs.ErrNotExist if there is none.
	Load(key string) (File, error)
	// List returns the sorted files under a directory, including its
	// subdirectories.
	List(dir string) []string
	// Changed returns a channel that is closed when the files may have changed.
	Changed() <-chan struct{}
	Put(ctx context.Context, key string, value []byte) error
	// Delete removes a file, or everything under a directory. A missing key is
	// not an error.
	Delete(ctx context.Context, key string) error
}

// Locks ensures that only one host at a time orders a certificate.
type Locks interface {
	// Lock acquires or renews a lease. It returns ErrHeld if another owner
	// holds it. The token increases with each new owner.
	Lock(ctx context.Context, name, owner string, lease time.Duration) (token uint64, err error)
	Unlock(ctx context.Context, name, owner string) error
}

// Certificates stores the active certificates.
type Certificates interface {
	// Certificate returns the certificate for a host name. The error wraps
	// fs.ErrNotExist if there is none.
	Certificate(name string) (Bundle, error)
	// Keep activates a certificate, unless the lock under which it was ordered
	// has changed owners since.
	Keep(ctx context.Context, name string, b Bundle, lock string, token uint64) error
}

// ErrHeld means that another owner holds the lock.
var ErrHeld = errors.New("the lock is held by another owner")

// File is one file of a Store.
type File struct {
	Data     []byte
	Modified time.Time
}

// Bundle is a PEM certificate chain with its key and metadata.
type Bundle struct {
	Chain, Key []byte
	// CA is the ACME directory that issued the certificate. It is empty for an
	// imported certificate.
	CA string
	// Meta is certmagic's metadata.
	Meta []byte
}

// String omits the key, to keep it out of logs.
func (b Bundle) String() string { return "certificate of " + b.CA }

// GoString returns the same as String.
func (b Bundle) GoString() string { return b.String() }
