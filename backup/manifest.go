package backup

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"regexp"
	"strings"
	"time"
)

// Format is the manifest format version that this package writes. Format 2
// lists the databases of a dump and may be signed. In format 3 the dump itself
// may be compressed.
const Format = 3

// Manifest describes a backup. It is stored next to the archive, and a backup
// does not exist without it.
type Manifest struct {
	Format  int    `json:"format"`
	ID      string `json:"id"`
	Cluster string `json:"cluster"`
	Service string `json:"service"`
	// File is the archive's name in the manifest's directory. Its extensions
	// give its encoding: .tar, .rdb or (in legacy backups) .sql, then .zst,
	// then .age if it is encrypted.
	File  string    `json:"file"`
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended"`
	// Size and SHA256 describe the archive. DumpSize is the size of the dump
	// inside it, which may already have been compressed on the database side.
	Size     int64  `json:"size"`
	SHA256   string `json:"sha256"`
	DumpSize int64  `json:"dump_size"`
	// Recipients are the public keys that the archive is encrypted to.
	Recipients []string `json:"recipients,omitempty"`
	Content    Content  `json:"content"`

	// signer signs the manifest on writing. signature is the signature that was
	// read.
	signer    ed25519.PrivateKey
	signature []byte
}

// Content describes what a dump contains, as counted by the server in the same
// snapshot.
type Content struct {
	// Engine is "postgres", "mysql", "mariadb" or "redis". Version is the
	// version that the server reports.
	Engine  string `json:"engine"`
	Version string `json:"version,omitempty"`
	// Databases lists the databases in the dump by name. Legacy backups have a
	// single database, named in Database.
	Databases []Database `json:"databases,omitempty"`
	Database  string     `json:"database,omitempty"`
	// Settings holds the settings for creating the database of a legacy backup,
	// and Job.Labels.
	Settings map[string]string `json:"settings,omitempty"`
	Tables   []Table           `json:"tables,omitempty"`
	// Left lists what the server has but the dump omits, each by name and with
	// the reason.
	Left []string `json:"left,omitempty"`
}

// Database is one database of a server.
type Database struct {
	Name string `json:"name"`
	// Objects counts the objects other than tables by kind, such as "views" and
	// "functions".
	Objects map[string]int64 `json:"objects,omitempty"`
}

// Table is one table, or one numbered Redis database.
type Table struct {
	// Database is the database that contains the table.
	Database string `json:"database,omitempty"`
	Name     string `json:"name"`
	Rows     int64  `json:"rows"`
	// Expiring is the number of rows that may have expired by the time of a
	// restore.
	Expiring int64 `json:"expiring,omitempty"`
	// Sum is the server's checksum of a sample of the rows. It is empty if no
	// sample is reproducible after a restore.
	Sum string `json:"sum,omitempty"`
	// Uncounted is set if Rows is unknown.
	Uncounted bool `json:"uncounted,omitempty"`
}

// Rows returns the total number of rows in all tables.
func (c Content) Rows() int64 {
	var n int64
	for _, t := range c.Tables {
		n += t.Rows
	}
	return n
}

// Select returns the content restricted to one database.
func (c Content) Select(database string) (Content, error) {
	var names []string
	only := c
	only.Databases = nil
	only.Tables = nil
	for _, d := range c.Databases {
		if names = append(names, d.Name); d.Name == database {
			only.Databases = []Database{d}
		}
	}
	if only.Databases == nil {
		return c, fmt.Errorf("the backup has no database %q; it contains %s", database, strings.Join(names, ", "))
	}
	for _, t := range c.Tables {
		if t.Database == database {
			only.Tables = append(only.Tables, t)
		}
	}
	return only, nil
}

// sealed is a manifest with the checksum of its text and the signature of the
// cluster that wrote it.
type sealed struct {
	Manifest  json.RawMessage `json:"manifest"`
	SHA256    string          `json:"sha256"`
	Signature []byte          `json:"signature,omitempty"`
}

// ErrDamaged indicates that the data read differs from the data written.
var ErrDamaged = errors.New("the backup is damaged")

// seal returns the contents of the manifest file.
func (m Manifest) seal() ([]byte, error) {
	text, err := json.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("write manifest: %w", err)
	}
	sum := sha256.Sum256(text)
	s := sealed{Manifest: text, SHA256: hex.EncodeToString(sum[:]), Signature: m.signature}
	if m.signer != nil {
		s.Signature = ed25519.Sign(m.signer, text)
	}
	out, err := json.Marshal(s)
	if err != nil {
		return nil, fmt.Errorf("write manifest: %w", err)
	}
	return append(out, '\n'), nil
}

// maxManifest is the maximum size of a manifest, enough for a few hundred
// thousand tables.
const maxManifest = 32 << 20

// parseManifest parses the output of seal. It returns ErrDamaged for any other
// text.
func parseManifest(text []byte) (Manifest, error) {
	var s sealed
	var m Manifest
	if err := strict(text, &s); err != nil {
		return m, fmt.Errorf("%w: invalid manifest: %w", ErrDamaged, err)
	}
	if sum := sha256.Sum256(s.Manifest); hex.EncodeToString(sum[:]) != s.SHA256 {
		return m, fmt.Errorf("%w: manifest checksum mismatch", ErrDamaged)
	}
	if err := json.Unmarshal(s.Manifest, &m); err != nil {
		return m, fmt.Errorf("%w: invalid manifest: %w", ErrDamaged, err)
	}
	m.signature = s.Signature
	// JSON parsing is lenient, so require the exact text that seal writes. Even
	// an equivalent change counts as damage.
	again, err := m.seal()
	switch {
	case m.Format > Format:
		return m, fmt.Errorf("the manifest has format %d, but this version supports only up to %d; upgrade supervisord", m.Format, Format)
	case err != nil || !bytes.Equal(again, text):
		return m, fmt.Errorf("%w: the manifest was modified", ErrDamaged)
	case m.Size < 0 || m.DumpSize < 0:
		return m, fmt.Errorf("%w: the manifest has a negative size", ErrDamaged)
	}
	return m, nil
}

func strict(text []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	return d.Decode(into)
}

// idPattern matches valid IDs, which become part of object names in targets.
var idPattern = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,120}$`)

// Place is the location in a target of the backups of one service of one
// cluster.
type Place struct {
	Cluster, Service string
}

func (p Place) dir() string { return path.Join(p.Cluster, p.Service) }

func (p Place) validate() error {
	for _, part := range []string{p.Cluster, p.Service} {
		if !idPattern.MatchString(part) {
			return fmt.Errorf("invalid cluster or service name %q", part)
		}
	}
	return nil
}

func (p Place) manifest(id string) string { return path.Join(p.dir(), id+manifestExt) }
func (p Place) note(id string) string     { return path.Join(p.dir(), id+noteExt) }

const (
	manifestExt = ".json"
	// A note marks an archive as in progress and identifies its owner. Without
	// a manifest, only files that a note names are removed.
	noteExt = ".begun"
)

// Source is a store that backups are read from. Names are slash-separated
// paths. All calls return when their context is done.
type Source interface {
	// String returns the store as the operator configured it, without
	// credentials.
	String() string
	// Open opens an object for reading. It returns fs.ErrNotExist if there is
	// none.
	Open(ctx context.Context, name string) (io.ReadCloser, error)
}

// Target is a store that backups are written to.
type Target interface {
	Source
	Writer
	// Names returns the base names of the objects directly in dir that start with prefix.
	Names(ctx context.Context, dir, prefix string) ([]string, error)
	// Remove deletes an object and any remains of an interrupted Create. It
	// succeeds if the object does not exist.
	Remove(ctx context.Context, name string) error
}

// Writer adds objects to a Target.
type Writer interface {
	// Create starts an upload. The name does not exist until Commit.
	Create(ctx context.Context, name string) (Upload, error)
	// Put writes a small object atomically and durably.
	Put(ctx context.Context, name string, data []byte) error
	// Sent returns a count that grows while a slow call makes progress. It is 0 if the target cannot measure that.
	Sent() int64
}

// Upload is an object being written. After an error it can only be aborted.
type Upload interface {
	// Append writes part to the end of the object. It must not retain part.
	Append(ctx context.Context, part []byte) error
	// Commit makes the object durable and gives it its name.
	Commit(ctx context.Context) error
	// Abort discards the upload. It does nothing after Commit.
	Abort(ctx context.Context) error
}

// ReadManifest reads the manifest of a backup. The error wraps fs.ErrNotExist
// if the target has no such backup, and ErrDamaged if the manifest is
// unreadable. A manifest of another cluster or service is also an error.
func ReadManifest(ctx context.Context, t Source, p Place, id string) (Manifest, error) {
	if !idPattern.MatchString(id) {
		return Manifest{}, fmt.Errorf("backup %q: %w", id, fs.ErrNotExist)
	}
	text, err := readAll(ctx, t, p.manifest(id))
	if err != nil {
		return Manifest{}, fmt.Errorf("backup %s in %s: %w", id, t, err)
	}
	m, err := parseManifest(text)
	if err != nil {
		return m, fmt.Errorf("backup %s in %s: %w", id, t, err)
	}
	if !p.owns(m, id) {
		return m, fmt.Errorf("backup %s in %s: the manifest belongs to service %s of cluster %s", id, t, m.Service, m.Cluster)
	}
	return m, nil
}

// owns reports whether a manifest or note belongs to this place and names a
// file that can only belong to backup id.
func (p Place) owns(m Manifest, id string) bool {
	return m.Cluster == p.Cluster && m.Service == p.Service && m.ID == id && len(m.File) > len(id)+1 &&
		m.File[:len(id)+1] == id+"." && path.Base(m.File) == m.File
}

func readAll(ctx context.Context, t Source, name string) (text []byte, err error) {
	r, err := t.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	return io.ReadAll(io.LimitReader(r, maxManifest))
}
