package dump

import (
	"archive/tar"
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"sync"
)

// A server dump is a tar archive, so that it can be used without supervisord.
// It contains, in order:
//
//	server.json            roles and other objects outside any database
//	databases/NAME.json    the database's owner, grants and settings
//	databases/NAME.views   MySQL only: statements that create the views
//	databases/NAME.dump.N  the dump tool's output, in parts of partSize bytes
//	end                    marks the archive as complete
//
// NAME is the URL-escaped database name. A large PostgreSQL database has three
// sections: NAME.dump creates the tables, NAME.data1, NAME.data2 and so on hold
// the rows, and NAME.post creates the indexes and constraints. The parts of the
// row streams are interleaved.
//
// Members compressed on the database side have .zst before the number.
const (
	serverMember = "server.json"
	endMember    = "end"
	factsEnding  = "json"
	dumpEnding   = "dump"
	dataEnding   = "data"
	postEnding   = "post"
	viewsEnding  = "views"
	zstEnding    = ".zst"
	partSize     = 256 << 10
)

// member returns the name of an archive member for a database.
func member(database, ending string) string {
	return "databases/" + url.PathEscape(database) + "." + ending
}

// memberOf splits a member name into the escaped database name and the
// extension.
func memberOf(name string) (database, ending string) {
	database, ending, _ = strings.CutLast(strings.TrimPrefix(name, "databases/"), ".")
	return database, ending
}

// bundler writes the archive. Streams may be written concurrently.
type bundler struct {
	mu sync.Mutex
	to *tar.Writer
}

func newBundler(to io.Writer) *bundler { return &bundler{to: tar.NewWriter(to)} }

func (b *bundler) put(name string, data []byte) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.to.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(data))}); err != nil {
		return err
	}
	_, err := b.to.Write(data)
	return err
}

func (b *bundler) putJSON(name string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("write %s of the dump: %w", name, err)
	}
	return b.put(name, text)
}

// stream starts a member of unknown size, which is written in parts.
func (b *bundler) stream(name string) *parts { return &parts{to: b, name: name} }

func (b *bundler) end() error { return errors.Join(b.put(endMember, nil), b.to.Close()) }

// parts is a member that is being written.
type parts struct {
	to   *bundler
	name string
	n    int
	buf  []byte
}

// Write implements io.Writer.
func (p *parts) Write(data []byte) (int, error) {
	for rest := data; len(rest) > 0; {
		if p.buf == nil {
			p.buf = make([]byte, 0, partSize)
		}
		room := min(partSize-len(p.buf), len(rest))
		p.buf = append(p.buf, rest[:room]...)
		rest = rest[room:]
		if len(p.buf) == partSize {
			if err := p.flush(); err != nil {
				return 0, err
			}
		}
	}
	return len(data), nil
}

func (p *parts) flush() error {
	if len(p.buf) == 0 {
		return nil
	}
	if p.n++; p.n == 1 && bytes.HasPrefix(p.buf, zstdMagic) {
		p.name += zstEnding
	}
	err := p.to.put(fmt.Sprintf("%s.%09d", p.name, p.n), p.buf)
	p.buf = p.buf[:0]
	return err
}

// zstdMagic is the prefix of a zstd stream. No uncompressed dump starts with
// it.
var zstdMagic = []byte{0x28, 0xb5, 0x2f, 0xfd}

// errTruncated indicates a truncated archive.
var errTruncated = errors.New("the dump is truncated")

// isBundle reports whether dump is a tar archive. Legacy dumps are the tool's
// raw output.
func isBundle(dump *bufio.Reader) bool {
	head, _ := dump.Peek(262)
	return len(head) == 262 && string(head[257:]) == "ustar"
}

// unbundle passes each member of an archive to f as a single stream. Members
// are passed sequentially, except for the row streams of a database, which are
// passed concurrently. f need not read to the end.
func unbundle(dump io.Reader, f func(name string, r io.Reader) error) (err error) {
	t := tar.NewReader(dump)
	now := &group{f: f}
	defer func() { err = errors.Join(err, now.end(err)) }()
	for {
		h, err := t.Next()
		if err != nil {
			return cut(err)
		}
		name := h.Name
		if base, number, _ := strings.CutLast(name, "."); len(number) == 9 {
			name = base
		}
		if g := groupOf(name); g != now.name {
			if err := now.end(nil); err != nil {
				return err
			}
			now = &group{f: f, name: g}
		}
		if name == endMember {
			return nil
		}
		if err := now.write(name, t); err != nil {
			return err
		}
	}
}

func cut(err error) error {
	if errors.Is(err, io.EOF) {
		return errTruncated
	}
	return fmt.Errorf("%w: %w", errTruncated, err)
}

// groupOf returns the name shared by members that are read concurrently.
func groupOf(name string) string {
	plain := strings.TrimRight(strings.TrimSuffix(name, zstEnding), "0123456789")
	if strings.HasSuffix(plain, "."+dataEnding) {
		return plain
	}
	return name
}

// group is a set of members that are read concurrently, each by one call of f.
type group struct {
	f       func(name string, r io.Reader) error
	name    string
	streams map[string]*io.PipeWriter
	calls   sync.WaitGroup
	mu      sync.Mutex
	errs    []error
}

// errSkipMember indicates that a reader does not need the rest of a member.
var errSkipMember = errors.New("the reader needs no more data")

// write forwards a part of a member to its reader, and fails as soon as the
// reader fails.
func (g *group) write(name string, part io.Reader) error {
	w := g.streams[name]
	if w == nil {
		w = g.begin(name)
	}
	source := &noted{r: part}
	_, err := io.Copy(w, source)
	switch {
	case source.err != nil:
		return cut(source.err)
	case errors.Is(err, errFailed):
		return g.end(err)
	case errors.Is(err, errSkipMember):
		if _, err := io.Copy(io.Discard, part); err != nil {
			return cut(err)
		}
		return nil
	}
	return err
}

func (g *group) begin(name string) *io.PipeWriter {
	r, w := io.Pipe()
	if g.streams == nil {
		g.streams = map[string]*io.PipeWriter{}
	}
	g.streams[name] = w
	g.calls.Go(func() {
		err := g.f(name, r)
		if err == nil {
			r.CloseWithError(errSkipMember)
			return
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		g.errs = append(g.errs, err)
		r.CloseWithError(errFailed)
	})
	return w
}

// errFailed indicates that the reader of a member failed. The reader reports
// the cause separately.
var errFailed = errors.New("the reader failed")

// end waits for the readers. If the archive is truncated, they get why as the
// error, so that a tool does not mistake it for EOF.
func (g *group) end(why error) error {
	for _, w := range g.streams {
		w.CloseWithError(why)
	}
	g.calls.Wait()
	g.streams = nil
	errs := g.errs
	g.errs = nil
	return errors.Join(errs...)
}

// noted records a reader's error to distinguish it from the writer's.
type noted struct {
	r   io.Reader
	err error
}

// Read implements io.Reader.
func (n *noted) Read(p []byte) (int, error) {
	count, err := n.r.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		n.err = err
	}
	return count, err
}

// maxMember is the maximum size of a member that is read into memory.
const maxMember = 32 << 20

func readJSON(name string, r io.Reader, into any) error {
	data, err := readMember(name, r)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, into); err != nil {
		return fmt.Errorf("read %s of the dump: %w", name, err)
	}
	return nil
}

func readMember(name string, r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxMember+1))
	if err == nil && len(data) > maxMember {
		err = fmt.Errorf("larger than %d bytes", maxMember)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s of the dump: %w", name, err)
	}
	return data, nil
}
