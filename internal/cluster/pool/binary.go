package pool

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"sync"
)

// Binary is the daemon's executable. It is safe for concurrent use.
type Binary struct {
	// Path is a file whose content never changes, such as /proc/self/exe.
	Path string

	mu       sync.Mutex
	checksum string
	size     int64
}

// identify returns the binary's SHA-256 in hex and its size. It reads the file only once.
func (b *Binary) identify() (checksum string, size int64, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.checksum == "" {
		hash := sha256.New()
		if b.size, err = b.copyTo(hash); err != nil {
			return "", 0, fmt.Errorf("read the daemon's binary: %w", err)
		}
		b.checksum = hex.EncodeToString(hash.Sum(nil))
	}
	return b.checksum, b.size, nil
}

func (b *Binary) copyTo(w io.Writer) (int64, error) {
	f, err := os.Open(b.Path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return io.Copy(w, f)
}
