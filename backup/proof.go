package backup

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Proof is the record of a backup that the cluster stores outside the targets.
// Anyone with write access to a target can replace the archive and the
// manifest, but not the proof.
type Proof struct {
	// Manifest and Archive are the hex SHA-256 checksums of the manifest file
	// and the archive.
	Manifest string `json:"manifest"`
	Archive  string `json:"archive"`
	// Size and DumpSize are the sizes in bytes of the archive and of the dump
	// inside it.
	Size     int64 `json:"size"`
	DumpSize int64 `json:"dump_size"`
	// Recipients are the age public keys that the archive is encrypted to. It
	// is empty if the archive is not encrypted.
	Recipients []string `json:"recipients,omitempty"`
}

// IsZero reports whether there is no proof, as with legacy backups.
func (p Proof) IsZero() bool { return p.Manifest == "" }

// ErrReplaced indicates that the backup in a target differs from what the
// cluster recorded. It wraps ErrDamaged.
var ErrReplaced = fmt.Errorf("%w or was replaced", ErrDamaged)

// Proof returns the proof to record for the backup.
func (m Manifest) Proof() (Proof, error) {
	text, err := m.seal()
	if err != nil {
		return Proof{}, err
	}
	sum := sha256.Sum256(text)
	return Proof{Manifest: hex.EncodeToString(sum[:]), Archive: m.SHA256, Size: m.Size, DumpSize: m.DumpSize, Recipients: m.Recipients}, nil
}

// Check returns an error describing how a manifest read from a target differs
// from the proof, or nil if it matches.
func (p Proof) Check(m Manifest) error {
	got, err := m.Proof()
	switch {
	case err != nil:
		return err
	case len(p.Recipients) > 0 && (len(got.Recipients) == 0 || !strings.HasSuffix(m.File, ".age")):
		return fmt.Errorf("%w: the original was encrypted, but the stored copy is not", ErrReplaced)
	case !slices.Equal(got.Recipients, p.Recipients):
		return fmt.Errorf("%w: the stored copy is encrypted to different keys than the original", ErrReplaced)
	case got.Archive != p.Archive || got.Size != p.Size || got.DumpSize != p.DumpSize:
		return fmt.Errorf("%w: the manifest describes a different archive than the original", ErrReplaced)
	case got.Manifest != p.Manifest:
		return fmt.Errorf("%w: the manifest differs from the original", ErrReplaced)
	}
	return nil
}

// Signer signs manifests, so that a cluster's backups can be recognized after
// its state is lost.
type Signer struct{ key ed25519.PrivateKey }

// NewSigner returns a signer derived deterministically from a secret 32-byte
// seed.
func NewSigner(seed []byte) (Signer, error) {
	if len(seed) != ed25519.SeedSize {
		return Signer{}, fmt.Errorf("a signing key must have %d bytes, got %d", ed25519.SeedSize, len(seed))
	}
	return Signer{ed25519.NewKeyFromSeed(seed)}, nil
}

// String returns the public key. The private key is never printed.
func (s Signer) String() string {
	if s.key == nil {
		return ""
	}
	return signerPrefix + base64.RawURLEncoding.EncodeToString(s.key.Public().(ed25519.PublicKey))
}

// GoString returns the same as String.
func (s Signer) GoString() string { return s.String() }

const signerPrefix = "backup-key-"

// ErrSignature indicates that a manifest is not signed with the requested key.
var ErrSignature = errors.New("the backup is not signed with this key")

// SignedBy verifies that the manifest was signed with the given public key, in
// the format of Signer.String.
func (m Manifest) SignedBy(public string) error {
	key, err := parseSigner(public)
	if err != nil {
		return err
	}
	signed, err := json.Marshal(m)
	if err != nil {
		return fmt.Errorf("read manifest: %w", err)
	}
	if !ed25519.Verify(key, signed, m.signature) {
		return ErrSignature
	}
	return nil
}

// parseSigner parses the result of Signer.String.
func parseSigner(public string) (ed25519.PublicKey, error) {
	text, ok := strings.CutPrefix(strings.TrimSpace(public), signerPrefix)
	key, err := base64.RawURLEncoding.DecodeString(text)
	if !ok || err != nil || len(key) != ed25519.PublicKeySize {
		return nil, fmt.Errorf("invalid key %q: expected %s…, as printed by supervisord backup key", public, signerPrefix)
	}
	return key, nil
}
