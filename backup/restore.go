package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"sync/atomic"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"github.com/supervisord/supervisord/internal/base/text"
)

// ErrNoKey indicates that the archive is encrypted and no available key
// decrypts it.
var ErrNoKey = errors.New("none of the available keys decrypts the backup")

// Keys are age private keys.
type Keys []age.Identity

// Identities reads a file of age private keys.
func Identities(file string) (Keys, error) {
	text, err := text.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoKey, err)
	}
	ids, err := parseIdentities(text)
	if err != nil {
		// The parser's error may quote part of the secret file.
		return nil, fmt.Errorf("%w: %s is not an age identity file", ErrNoKey, file)
	}
	return ids, nil
}

// IsIdentity reports whether Identities accepts a file with this text.
func IsIdentity(text []byte) bool {
	_, err := parseIdentities(text)
	return err == nil
}

func parseIdentities(content []byte) (Keys, error) {
	return age.ParseIdentities(bytes.NewReader(text.TrimLines(content)))
}

// Read passes the dump of a backup to f. Before f gets the first byte, Read
// verifies the size and checksum of the entire archive against the manifest, as
// well as its decompressed size. It then reads the archive again for f and
// compares each part with the first pass, so that the archive cannot be swapped
// in between.
//
// The data passed to f is complete only if Read returns nil. f may stop early
// without an error.
func Read(ctx context.Context, t Source, p Place, m Manifest, keys Keys, progress *Progress, f func(dump io.Reader) error) error {
	if progress == nil {
		progress = &Progress{}
	}
	phase := progress.Phase()
	progress.Enter("verify")
	parts, err := m.verify(ctx, t, p, keys, &progress.Stored, new(atomic.Int64))
	if err != nil {
		return fmt.Errorf("read %s from %s: %w", m.ID, t, err)
	}
	progress.Enter(phase)
	if err := m.deliver(ctx, t, p, keys, parts, &progress.Dumped, f); err != nil {
		return fmt.Errorf("read %s from %s: %w", m.ID, t, err)
	}
	return nil
}

// Verify runs the first pass of Read over the entire backup, without restoring
// anything.
func Verify(ctx context.Context, t Source, p Place, m Manifest, keys Keys, progress *Progress) error {
	if progress == nil {
		progress = &Progress{}
	}
	if _, err := m.verify(ctx, t, p, keys, &progress.Stored, &progress.Dumped); err != nil {
		return fmt.Errorf("read %s from %s: %w", m.ID, t, err)
	}
	return nil
}

// verify reads the archive to its end and returns the checksums of its parts.
func (m Manifest) verify(ctx context.Context, t Source, p Place, keys Keys, stored, dumped *atomic.Int64) (parts partSums, err error) {
	r, err := t.Open(ctx, path.Join(p.dir(), m.File))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	// Read one extra byte to detect an oversized archive.
	sums := newSummer(checkedPart(m.Size))
	archive := io.TeeReader(io.LimitReader(r, m.Size+1), io.MultiWriter(sums, &counter{to: io.Discard, n: stored}))
	decoded := m.decode(archive, keys, dumped, func(dump io.Reader) error {
		_, err := io.Copy(io.Discard, dump)
		return damaged(err)
	})
	if ctx.Err() != nil {
		return nil, errors.Join(decoded, ctx.Err())
	}
	if errors.Is(decoded, ErrNoKey) && len(keys) == 0 {
		return nil, decoded
	}
	// A damaged archive would explain any other error, so check for that first.
	if _, err := io.Copy(io.Discard, archive); err != nil {
		return nil, err
	}
	whole, parts := sums.end()
	if err := m.compare(sums.size, whole); err != nil {
		return nil, errors.Join(err, decoded)
	}
	return parts, decoded
}

// deliver rereads a verified archive and passes its dump to f.
func (m Manifest) deliver(ctx context.Context, t Source, p Place, keys Keys, parts partSums, dumped *atomic.Int64, f func(io.Reader) error) (err error) {
	r, err := t.Open(ctx, path.Join(p.dir(), m.File))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	archive := &checkedReader{r: r, want: parts, every: checkedPart(m.Size)}
	err = m.decode(archive, keys, dumped, func(dump io.Reader) error {
		if err := f(dump); err != nil {
			return err
		}
		_, err := io.Copy(io.Discard, dump)
		return damaged(err)
	})
	if archive.err != nil {
		// An error from f about the truncated dump is only a symptom.
		err = archive.err
	}
	return errors.Join(err, ctx.Err())
}

// decode decrypts and decompresses an archive for f, which must read to the
// end. The output is limited to the size in the manifest.
func (m Manifest) decode(archive io.Reader, keys Keys, dumped *atomic.Int64, f func(dump io.Reader) error) error {
	plain, done, err := m.open(archive, keys)
	if err != nil {
		return err
	}
	defer done()
	dump := &meter{r: io.LimitReader(plain, m.DumpSize+1), n: dumped}
	if err := f(dump); err != nil {
		return err
	}
	if dump.size != m.DumpSize {
		return fmt.Errorf("%w: the dump does not have the expected size of %d bytes", ErrDamaged, m.DumpSize)
	}
	return nil
}

// maxWindow limits the memory that a compressed stream can request. Our
// archives need 1 MiB.
const maxWindow = 16 << 20

// open returns a reader that decrypts and decompresses r.
func (m Manifest) open(r io.Reader, keys Keys) (io.Reader, func(), error) {
	if strings.HasSuffix(m.File, ".age") {
		if len(keys) == 0 {
			return nil, nil, fmt.Errorf("%w: it is encrypted to %s, but no age identity file is configured", ErrNoKey, strings.Join(m.Recipients, ", "))
		}
		plain, err := age.Decrypt(r, keys...)
		if _, ok := errors.AsType[*age.NoIdentityMatchError](err); ok {
			return nil, nil, fmt.Errorf("%w: it is encrypted to %s", ErrNoKey, strings.Join(m.Recipients, ", "))
		}
		if err != nil {
			return nil, nil, fmt.Errorf("%w: decrypt: %w", ErrDamaged, err)
		}
		r = plain
	}
	return Decompress(r)
}

// Decompress returns a reader that decompresses the zstd stream r, and a
// function to call when done reading.
func Decompress(r io.Reader) (io.Reader, func(), error) {
	d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return nil, nil, fmt.Errorf("decompress: %w", err)
	}
	return d, d.Close, nil
}

func damaged(err error) error {
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrDamaged, err)
}

// meter counts the bytes read from the dump.
type meter struct {
	r    io.Reader
	size int64
	n    *atomic.Int64
}

func (m *meter) Read(p []byte) (int, error) {
	n, err := m.r.Read(p)
	m.size += int64(n)
	m.n.Add(int64(n))
	return n, err
}
