package upkeep

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/base/durable"
)

// ImageStore is a directory with copies of image archives. Each file of an archive is stored under its
// checksum, so images share their common layers. An index lists the files of one image, and is
// written last. Only Images writes to a Store.
type ImageStore struct{ Dir string }

// entry is a member of an archive.
type entry struct {
	Name string `json:"name"`
	Type byte   `json:"type"`
	Link string `json:"link,omitempty"`
	Size int64  `json:"size,omitempty"`
	// Sum names the file with the contents of a regular member.
	Sum string `json:"sum,omitempty"`
}

// indexPath returns the path of an image's index. A digest in the name is ignored.
func (s ImageStore) indexPath(image string) string {
	name, _, _ := strings.Cut(image, "@")
	return filepath.Join(s.Dir, fmt.Sprintf("%x.json", sha256.Sum256([]byte(name))))
}

func (s ImageStore) index(image string) (entries []entry, err error) {
	text, err := os.ReadFile(s.indexPath(image))
	if err == nil {
		err = json.Unmarshal(text, &entries)
	}
	if err != nil {
		return nil, fmt.Errorf("read the index of image %s: %w", image, err)
	}
	return entries, nil
}

// Has reports whether the store has a copy of an image.
func (s ImageStore) Has(image string) bool {
	_, err := os.Stat(s.indexPath(image))
	return err == nil
}

// Save writes the archive of an image.
func (s ImageStore) Save(ctx context.Context, image string, to io.Writer) error {
	entries, err := s.index(image)
	if err != nil {
		return err
	}
	archive := tar.NewWriter(to)
	for _, e := range entries {
		if err := errors.Join(ctx.Err(), s.write(archive, e)); err != nil {
			return fmt.Errorf("read the copy of image %s: %w", image, err)
		}
	}
	return archive.Close()
}

// Load passes the archive of an image to load.
func (s ImageStore) Load(ctx context.Context, image string, load func(io.Reader) error) error {
	return pipe(func(to io.Writer) error { return s.Save(ctx, image, to) }, load)
}

func (s ImageStore) write(archive *tar.Writer, e entry) (err error) {
	err = archive.WriteHeader(&tar.Header{Name: e.Name, Typeflag: e.Type, Linkname: e.Link, Size: e.Size, Mode: 0o755})
	if err != nil || e.Sum == "" {
		return err
	}
	f, err := os.Open(filepath.Join(s.Dir, e.Sum))
	if err != nil {
		return err
	}
	_, err = io.Copy(archive, f)
	return errors.Join(err, f.Close())
}

// put stores the archive of an image. After an error, retain deletes what is left.
func (s ImageStore) put(image string, from io.Reader) error {
	if err := durable.MkdirAll(s.Dir); err != nil {
		return err
	}
	var entries []entry
	for archive := tar.NewReader(from); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		e := entry{Name: h.Name, Type: h.Typeflag, Link: h.Linkname}
		if h.Typeflag == tar.TypeReg {
			e.Size = h.Size
			if e.Sum, err = s.putFile(archive, h.Size); err != nil {
				return fmt.Errorf("store %s: %w", h.Name, err)
			}
		}
		entries = append(entries, e)
	}
	text, err := json.Marshal(entries)
	if err != nil {
		return err
	}
	return durable.WriteFile(s.indexPath(image), text, 0o600)
}

// putFile stores a file unless the store has it, and returns its checksum.
func (s ImageStore) putFile(from io.Reader, size int64) (sum string, err error) {
	if err := diskspace.Check(diskspace.Visible(s.Dir), size); err != nil {
		return "", err
	}
	f, err := os.Create(filepath.Join(s.Dir, "incomplete"))
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	hash := sha256.New()
	if _, err := io.Copy(io.MultiWriter(&budgeted{file: f}, hash), from); err != nil {
		return "", err
	}
	sum = hex.EncodeToString(hash.Sum(nil))
	if _, err := os.Stat(filepath.Join(s.Dir, sum)); err == nil {
		return sum, os.Remove(f.Name())
	}
	if err := f.Sync(); err != nil {
		return "", err
	}
	return sum, os.Rename(f.Name(), filepath.Join(s.Dir, sum))
}

// budgeted writes to a file until its disk reaches the reserve.
type budgeted struct {
	file   *os.File
	budget diskspace.Budget
}

// Write implements io.Writer.
func (b *budgeted) Write(p []byte) (int, error) {
	if err := b.budget.Take(len(p), func() (diskspace.Usage, error) { return diskspace.MeasureFile(b.file) }); err != nil {
		return 0, err
	}
	return b.file.Write(p)
}

// retain deletes everything but the copies of the images.
func (s ImageStore) retain(images []string) error {
	files, err := os.ReadDir(s.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	needed := map[string]bool{}
	for _, image := range images {
		entries, err := s.index(image)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		needed[filepath.Base(s.indexPath(image))] = true
		for _, e := range entries {
			needed[e.Sum] = true
		}
	}
	// The indexes go first, so that an interruption leaves none without its files.
	for _, indexes := range []bool{true, false} {
		for _, f := range files {
			if needed[f.Name()] || strings.HasSuffix(f.Name(), ".json") != indexes {
				continue
			}
			if err := os.Remove(filepath.Join(s.Dir, f.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}
