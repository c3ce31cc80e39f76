package backup

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
)

// An object is a file that is too small and too frequent for a manifest. It starts with a
// signature of its name and the rest of its content. The rest is one byte that selects
// the encoding, and then the data, compressed and possibly encrypted.
const (
	objectPlain     = 'z'
	objectEncrypted = 'a'
)

// objectDigest returns the message that the signature of an object covers. The prefix
// keeps it apart from manifests.
func objectDigest(name string, body []byte) []byte {
	return fmt.Appendf(nil, "supervisord object %q %x", name, sha256.Sum256(body))
}

// Pack compresses data, encrypts it if there are recipients, and signs the result together
// with the name under which it will be stored.
func (s Signer) Pack(name string, data []byte, recipients []string) ([]byte, error) {
	if s.key == nil {
		return nil, errors.New("no signing key is available")
	}
	keys, err := Recipients(recipients)
	if err != nil {
		return nil, err
	}
	out := bytes.NewBuffer(make([]byte, ed25519.SignatureSize, ed25519.SignatureSize+len(data)/4))
	var sealed io.WriteCloser = nopCloser{out}
	if len(keys) == 0 {
		out.WriteByte(objectPlain)
	} else {
		out.WriteByte(objectEncrypted)
		if sealed, err = age.Encrypt(out, keys...); err != nil {
			return nil, fmt.Errorf("encrypt: %w", err)
		}
	}
	squeezed, err := zstd.NewWriter(sealed, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(window), zstd.WithLowerEncoderMem(true))
	if err != nil {
		return nil, fmt.Errorf("compress: %w", err)
	}
	_, err = squeezed.Write(data)
	if err := errors.Join(err, squeezed.Close(), sealed.Close()); err != nil {
		return nil, fmt.Errorf("compress: %w", err)
	}
	object := out.Bytes()
	copy(object, ed25519.Sign(s.key, objectDigest(name, object[ed25519.SignatureSize:])))
	return object, nil
}

// Unpack verifies an object from Pack with a public key, in the format of Signer.String,
// and returns its data, which must have the given size. The error wraps ErrDamaged if
// the object was changed or was stored under another name.
func Unpack(name string, object []byte, size int, signer string, keys Keys) ([]byte, error) {
	key, err := parseSigner(signer)
	if err != nil {
		return nil, err
	}
	if len(object) <= ed25519.SignatureSize {
		return nil, fmt.Errorf("%w: %s is truncated", ErrDamaged, name)
	}
	body := object[ed25519.SignatureSize:]
	if !ed25519.Verify(key, objectDigest(name, body), object[:ed25519.SignatureSize]) {
		return nil, fmt.Errorf("%w: the signature of %s does not match", ErrDamaged, name)
	}
	var r io.Reader = bytes.NewReader(body[1:])
	if body[0] == objectEncrypted {
		if len(keys) == 0 {
			return nil, fmt.Errorf("%w: %s is encrypted, but no age identity file is configured", ErrNoKey, name)
		}
		// The signature matches, so only the key can be wrong.
		if r, err = age.Decrypt(r, keys...); err != nil {
			return nil, fmt.Errorf("%w: %s: %w", ErrNoKey, name, err)
		}
	}
	plain, done, err := Decompress(r)
	if err != nil {
		return nil, err
	}
	defer done()
	data := make([]byte, size)
	if _, err := io.ReadFull(plain, data); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrDamaged, name, err)
	}
	return data, nil
}
