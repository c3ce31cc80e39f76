// Package seal stores the keys that encrypt secrets in the replicated state,
// each in its own file that only root can read. It never transmits a key, and
// never includes one in an error or a log.
package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"github.com/supervisord/supervisord/internal/base/durable"
)

// Size is the size of an AES-256 key in bytes.
const Size = 32

// MissingKeyError reports that data is sealed with a key that this host does
// not have.
type MissingKeyError struct{ ID string }

func (e *MissingKeyError) Error() string {
	return fmt.Sprintf("this host does not have the cluster's key %s; wait for it to arrive from another host, or restore it to the state directory as %s/%s", e.ID, Dir, e.ID)
}

// ErrAltered means that the sealed data was modified or was sealed under a
// different label.
var ErrAltered = errors.New("the sealed data was altered or belongs to something else")

// Dir is the subdirectory of the state directory that holds the keys.
const Dir = "keys"

// Ring is one host's set of keys. It is safe for concurrent use, because each
// call reads the files.
type Ring struct{ dir string }

// New returns the Ring for a state directory, which need not exist yet.
func New(stateDir string) *Ring { return &Ring{dir: filepath.Join(stateDir, Dir)} }

// Make generates and stores a key, and returns its ID.
func (r *Ring) Make() (id string, err error) {
	key := make([]byte, Size)
	// crypto/rand.Read never fails.
	_, _ = rand.Read(key)
	return r.Add(key)
}

// Add stores a key and returns its ID, which is derived from the key.
func (r *Ring) Add(key []byte) (id string, err error) {
	if len(key) != Size {
		return "", fmt.Errorf("store a key: it has %d bytes, expected %d", len(key), Size)
	}
	sum := sha256.Sum256(append([]byte("supervisord key id\x00"), key...))
	id = hex.EncodeToString(sum[:8])
	if err := durable.WriteFile(filepath.Join(r.dir, id), key, 0o600); err != nil {
		return "", fmt.Errorf("store a key: %w", err)
	}
	return id, nil
}

var idForm = regexp.MustCompile(`^[0-9a-f]{16}$`)

// Key returns a key, for passing to another host of the cluster.
func (r *Ring) Key(id string) ([]byte, error) {
	if !idForm.MatchString(id) {
		return nil, fmt.Errorf("read a key: %q is not a key ID", id)
	}
	key, err := os.ReadFile(filepath.Join(r.dir, id))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, &MissingKeyError{id}
	}
	if err != nil {
		return nil, fmt.Errorf("read a key: %w", err)
	}
	if len(key) != Size {
		return nil, fmt.Errorf("read a key: %s has %d bytes, expected %d", id, len(key), Size)
	}
	return key, nil
}

// Has reports whether this host has a key.
func (r *Ring) Has(id string) bool {
	_, err := r.Key(id)
	return err == nil
}

// Seal encrypts plain with a key and binds it to the label as, which Open must
// be given too. The cipher is AES-256-GCM with a random nonce (NIST SP
// 800-38D), which is safe for 2^32 messages per key.
func (r *Ring) Seal(id string, plain []byte, as string) ([]byte, error) {
	aead, err := r.cipher(id)
	if err != nil {
		return nil, fmt.Errorf("seal %s: %w", as, err)
	}
	return aead.Seal(nil, nil, plain, []byte(as)), nil
}

// Open decrypts data that was sealed under the label as. Its errors wrap a
// *MissingKeyError or ErrAltered.
func (r *Ring) Open(id string, sealed []byte, as string) ([]byte, error) {
	aead, err := r.cipher(id)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", as, err)
	}
	plain, err := aead.Open(nil, nil, sealed, []byte(as))
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", as, ErrAltered)
	}
	return plain, nil
}

func (r *Ring) cipher(id string) (cipher.AEAD, error) {
	key, err := r.Key(id)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
