package imagestream

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
)

// ErrInvalid means that a stream is malformed or truncated.
var ErrInvalid = errors.New("invalid image stream")

// maxSize limits the total size of a stream's layers.
const maxSize = 100 << 30

// Upload is a stream whose layers have not been read yet.
type Upload struct {
	// Omitted lists the digests of the lowest layers, which the stream does not have.
	Omitted []string

	layers int
	config []byte
	plain  io.Reader
	in     *tar.Reader
	// next is the header of the next layer, or nil at the end.
	next *tar.Header
}

// Receive reads a stream up to its first layer. Its errors wrap ErrInvalid.
func Receive(from io.Reader) (*Upload, error) {
	plain, err := gzip.NewReader(from)
	if err != nil {
		return nil, invalid(err)
	}
	u := &Upload{plain: checked{plain}}
	u.in = tar.NewReader(u.plain)
	if err := u.advance(); err != nil {
		return nil, err
	}
	if u.next == nil || u.next.Name != configName {
		return nil, invalid(errors.New("it does not start with " + configName))
	}
	var c config
	if u.config, err = decode(configName, u.in, &c); err != nil {
		return nil, invalid(err)
	}
	if u.layers = len(c.RootFS.DiffIDs); u.layers > MaxLayers {
		return nil, invalid(fmt.Errorf("it has more than %d layers", MaxLayers))
	}
	if err := u.advance(); err != nil {
		return nil, err
	}
	omit := 0
	for omit < u.layers && (u.next == nil || u.next.Name != layerName(omit)) {
		omit++
	}
	u.Omitted = c.RootFS.DiffIDs[:omit]
	return u, nil
}

func invalid(err error) error {
	if errors.Is(err, ErrInvalid) {
		return err
	}
	// Wrapping err would make a truncated stream look like a lost connection to Docker.
	return fmt.Errorf("%w: %v", ErrInvalid, err)
}

// checked marks the errors of a reader as ErrInvalid.
type checked struct{ io.Reader }

func (c checked) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = invalid(err)
	}
	return n, err
}

func (u *Upload) advance() (err error) {
	if u.next, err = u.in.Next(); err != nil && !errors.Is(err, io.EOF) {
		return invalid(err)
	}
	return nil
}

// Archive writes an archive that docker load imports under the given name. The manifest
// comes last and only if the stream was intact, so a broken upload loads nothing.
//
// If base is nil, the archive omits the same layers as the stream. Otherwise they are
// copied from the archive that base opens, which docker save wrote for an image that
// starts with these layers.
func (u *Upload) Archive(to io.Writer, name string, base func() (io.ReadCloser, error)) error {
	out := tar.NewWriter(to)
	m := manifest{Config: configName, RepoTags: []string{name}, Layers: make([]string, u.layers)}
	for n := range m.Layers {
		m.Layers[n] = layerName(n)
	}
	if err := writeFile(out, configName, u.config); err != nil {
		return err
	}
	if err := u.copyLayers(out); err != nil {
		return err
	}
	if base != nil && len(u.Omitted) > 0 {
		from, err := base()
		if err != nil {
			return err
		}
		err = copyBase(out, from, m.Layers[:len(u.Omitted)])
		if err := errors.Join(err, from.Close()); err != nil {
			return fmt.Errorf("copy the layers that this host has: %w", err)
		}
	}
	text, err := json.Marshal([]manifest{m})
	if err != nil {
		return err
	}
	if err := writeFile(out, manifestName, text); err != nil {
		return err
	}
	return out.Close()
}

func (u *Upload) copyLayers(out *tar.Writer) error {
	left := int64(maxSize)
	for n := len(u.Omitted); n < u.layers; n++ {
		if u.next == nil || u.next.Name != layerName(n) || u.next.Typeflag != tar.TypeReg {
			return invalid(errors.New("it has no " + layerName(n)))
		}
		if left -= u.next.Size; left < 0 {
			return invalid(fmt.Errorf("it exceeds %d GiB", maxSize>>30))
		}
		if err := writeEntry(out, layerName(n), u.next.Size, u.in); err != nil {
			return err
		}
		if err := u.advance(); err != nil {
			return err
		}
	}
	if u.next != nil {
		return invalid(fmt.Errorf("unexpected entry %q", u.next.Name))
	}
	// gzip verifies its checksum at the end. Some tools pad an archive.
	const maxPadding = 1 << 20
	switch _, err := io.CopyN(io.Discard, u.plain, maxPadding); {
	case err == nil:
		return invalid(errors.New("it has trailing data"))
	case !errors.Is(err, io.EOF):
		return err
	}
	return nil
}

// copyBase copies an archive into a subdirectory of out, and sets layers to the paths of
// its lowest layers. It copies all entries, because the manifest may come last.
func copyBase(out *tar.Writer, from io.Reader, layers []string) error {
	const dir = "base"
	var all []manifest
	for in := tar.NewReader(from); ; {
		h, err := in.Next()
		switch {
		case errors.Is(err, io.EOF):
			if len(all) == 0 || len(all[0].Layers) < len(layers) {
				return errors.New("the base image's archive lacks layers")
			}
			for n := range layers {
				layers[n] = path.Join(dir, all[0].Layers[n])
			}
			return nil
		case err != nil:
		case path.Clean(h.Name) == manifestName:
			_, err = decode(manifestName, in, &all)
		case h.Typeflag == tar.TypeReg:
			err = writeEntry(out, path.Join(dir, h.Name), h.Size, in)
		case h.Typeflag == tar.TypeSymlink:
			err = out.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: path.Join(dir, h.Name), Linkname: h.Linkname, Mode: 0o777})
		}
		if err != nil {
			return err
		}
	}
}
