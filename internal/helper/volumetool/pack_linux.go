package volumetool

import (
	"archive/tar"
	"bufio"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"path"
	"strconv"

	"golang.org/x/sys/unix"
)

const (
	attributePrefix = "SCHILY.xattr."
	sparsePrefix    = "GNU.sparse."
	// linkBudget limits the memory for hard links whose other names have not been seen yet,
	// and linkOverhead estimates the cost of each in addition to its name.
	linkBudget   = 24 << 20
	linkOverhead = 160
	// rereads is how often a small file is read again if it changes while it is read.
	rereads = 5
)

// packer writes entries to an archive.
type packer struct {
	*session
	archive *tar.Writer
	headers *sparseHeaders
	buffer  []byte
	notes   notes
	// The remaining fields describe the current tree.
	root       string
	total      summary
	links      map[inode]*link
	linkMemory int
}

// link is an archived file that has more names.
type link struct {
	name           string
	body           digest
	size, modified int64
	unseen         uint64
}

// sparseHeaders lets archive/tar write GNU's sparse records, which it would drop. They are
// passed under a placeholder of the same length, and renamed on their way out.
type sparseHeaders struct {
	to          io.Writer
	placeholder string
	active      bool
}

func (h *sparseHeaders) Write(p []byte) (int, error) {
	if h.active {
		p = bytes.ReplaceAll(p, []byte(h.placeholder), []byte(sparsePrefix))
	}
	return h.to.Write(p)
}

// pack writes an archive of the trees, or of their capture if the request names one.
func (s *session) pack(to io.Writer, roots []Root) (trees []Tree, remarks []string, err error) {
	buffered := bufio.NewWriterSize(to, 256<<10)
	headers := &sparseHeaders{to: buffered, placeholder: rand.Text()[:len(sparsePrefix)]}
	p := &packer{session: s, archive: tar.NewWriter(headers), headers: headers, buffer: make([]byte, bufferSize)}
	for _, root := range roots {
		p.root, p.total, p.links, p.linkMemory = root.Name, summary{}, map[inode]*link{}, 0
		if s.Stage != "" {
			err = s.replay(root, p.add)
		} else {
			w := &walker{session: s, omitted: &p.notes}
			w.visit = func(f *file) error { return p.addLive(w, f) }
			err = w.walk(root)
		}
		if err != nil {
			return nil, nil, err
		}
		trees = append(trees, p.total.tree())
	}
	return trees, p.notes.list(), errors.Join(p.archive.Close(), buffered.Flush())
}

// addLive archives an entry that may be in use. A small file is read until it holds still.
func (p *packer) addLive(w *walker, f *file) (err error) {
	if f.kind() != unix.S_IFREG {
		return p.add(f.entry, nil)
	}
	for try := 0; try < rereads && f.Size <= bufferSize; try++ {
		data := make([]byte, f.Size)
		if _, err := f.content.ReadAt(data, 0); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if changed, err := f.modified(); err != nil {
			return err
		} else if !changed {
			return p.add(f.entry, bytes.NewReader(data))
		}
		if f, err = w.describe(f.content, f.Name); err != nil {
			return err
		}
	}
	if err := p.add(f.entry, f.content); err != nil {
		return err
	}
	changed, err := f.modified()
	if changed {
		p.notes.add("files that changed while they were read may be incomplete", f.Name)
	}
	return err
}

// add archives an entry. content is needed only for a regular file.
func (p *packer) add(e entry, content io.ReaderAt) error {
	h := p.header(e)
	b := newBody(e)
	if e.kind() != unix.S_IFREG {
		p.total.add(e, b.digest())
		return p.archive.WriteHeader(h)
	}
	// The number of a deleted file can be reused during the walk.
	if first := p.links[e.Inode]; first != nil && first.size == e.Size && first.modified == e.Modified.UnixNano() {
		if first.unseen--; first.unseen == 0 {
			p.linkMemory -= len(first.name) + linkOverhead
			delete(p.links, e.Inode)
		}
		h.Typeflag = tar.TypeLink
		h.Linkname = first.name
		h.Size = 0
		h.PAXRecords = nil
		p.total.add(e, first.body)
		return p.archive.WriteHeader(h)
	}
	if err := p.begin(h, e); err != nil {
		return err
	}
	err := p.readData(e, content, p.buffer, func(offset int64, data []byte) error {
		b.add(offset, data)
		_, err := p.archive.Write(data)
		return err
	})
	p.total.add(e, b.digest())
	p.remember(e, b.digest())
	return err
}

// remember records a file so that its other names become hard links.
func (p *packer) remember(e entry, body digest) {
	switch {
	case e.Links < 2:
	case p.linkMemory > linkBudget:
		p.notes.add("there are too many hard links, so some are stored as copies", e.Name)
	default:
		name := path.Join(p.root, e.Name)
		p.links[e.Inode] = &link{name, body, e.Size, e.Modified.UnixNano(), e.Links - 1}
		p.linkMemory += len(name) + linkOverhead
	}
}

func (p *packer) header(e entry) *tar.Header {
	h := &tar.Header{
		Name: path.Join(p.root, e.Name), Mode: int64(e.Mode &^ unix.S_IFMT), Uid: int(e.UID), Gid: int(e.GID),
		ModTime: e.Modified, Linkname: e.Link, Format: tar.FormatPAX, PAXRecords: map[string]string{},
	}
	switch e.kind() {
	case unix.S_IFDIR:
		h.Typeflag, h.Name = tar.TypeDir, h.Name+"/"
	case unix.S_IFLNK:
		h.Typeflag = tar.TypeSymlink
	case unix.S_IFIFO:
		h.Typeflag = tar.TypeFifo
	default:
		h.Typeflag = tar.TypeReg
		h.Size = e.Size
	}
	for name, value := range e.Attributes {
		h.PAXRecords[attributePrefix+name] = value
	}
	return h
}

// begin writes the header of a regular file. A file with holes is stored in GNU's sparse
// format 1.0: a map of its data, followed by that data.
func (p *packer) begin(h *tar.Header, e entry) error {
	var stored int64
	for _, part := range e.Data {
		stored += part.Length
	}
	if stored == e.Size {
		return p.archive.WriteHeader(h)
	}
	layout := fmt.Appendf(nil, "%d\n", len(e.Data)+1)
	for _, part := range e.Data {
		layout = fmt.Appendf(layout, "%d\n%d\n", part.Offset, part.Length)
	}
	layout = fmt.Appendf(layout, "%d\n0\n", e.Size)
	const tarBlock = 512
	layout = append(layout, make([]byte, -len(layout)&(tarBlock-1))...)
	for key, value := range map[string]string{"major": "1", "minor": "0", "name": h.Name, "realsize": strconv.FormatInt(e.Size, 10)} {
		h.PAXRecords[p.headers.placeholder+key] = value
	}
	h.Name = "GNUSparseFile.0/data"
	h.Size = int64(len(layout)) + stored
	p.headers.active = true
	err := p.archive.WriteHeader(h)
	p.headers.active = false
	if err == nil {
		_, err = p.archive.Write(layout)
	}
	return err
}
