// Package imagestream converts between Docker's image archives and the stream that
// uploads an image to a daemon.
//
// The stream is a gzipped tar archive. Its first entry is the image's configuration,
// config.json. The layers follow in order as layer-N.tar, counted from 0. The lowest
// layers are omitted if the receiver has them.
package imagestream

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"strconv"
)

const (
	configName   = "config.json"
	manifestName = "manifest.json"
	// maxJSON limits the size of a configuration or manifest.
	maxJSON = 8 << 20
	// MaxLayers is the maximum number of layers in an image.
	MaxLayers = 512
	// compression is the gzip level. Higher levels are slower than most uplinks.
	compression = 4
)

func layerName(n int) string { return "layer-" + strconv.Itoa(n) + ".tar" }

// manifest is an entry of manifest.json in an archive of docker save.
type manifest struct {
	Config   string
	RepoTags []string
	Layers   []string
}

// config is the part of an image's configuration that an upload needs.
type config struct {
	OS           string `json:"os"`
	Architecture string `json:"architecture"`
	RootFS       struct {
		DiffIDs []string `json:"diff_ids"`
	} `json:"rootfs"`
}

// Image is an image in an archive of docker save.
type Image struct {
	// Platform is "os/architecture".
	Platform string
	// Layers lists the digests of the uncompressed layers, lowest first.
	Layers []string

	config []byte
	files  []*io.SectionReader
}

// Open indexes an archive that docker save wrote for one image.
func Open(archive *io.SectionReader) (*Image, error) {
	files, err := index(archive)
	if err != nil {
		return nil, fmt.Errorf("read the image archive: %w", err)
	}
	var all []manifest
	if _, err := files.decode(manifestName, &all); err != nil {
		return nil, err
	}
	if len(all) != 1 {
		return nil, fmt.Errorf("the archive has %d images, expected 1", len(all))
	}
	var c config
	text, err := files.decode(all[0].Config, &c)
	if err != nil {
		return nil, err
	}
	if len(all[0].Layers) != len(c.RootFS.DiffIDs) {
		return nil, fmt.Errorf("the archive has %d of the image's %d layers", len(all[0].Layers), len(c.RootFS.DiffIDs))
	}
	i := &Image{Platform: c.OS + "/" + c.Architecture, Layers: c.RootFS.DiffIDs, config: text}
	for _, name := range all[0].Layers {
		file, ok := files[path.Clean(name)]
		if !ok {
			return nil, fmt.Errorf("the image archive has no %s", name)
		}
		i.files = append(i.files, file)
	}
	return i, nil
}

// entries maps the names in an archive to their contents.
type entries map[string]*io.SectionReader

func index(archive *io.SectionReader) (entries, error) {
	files := entries{}
	links := map[string]string{}
	for in := tar.NewReader(archive); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		switch name := path.Clean(h.Name); h.Typeflag {
		case tar.TypeReg:
			offset, err := archive.Seek(0, io.SeekCurrent)
			if err != nil {
				return nil, err
			}
			files[name] = io.NewSectionReader(archive, offset, h.Size)
		case tar.TypeSymlink:
			// Docker stores a repeated layer as a link.
			links[name] = path.Join(path.Dir(name), h.Linkname)
		}
	}
	for name, target := range links {
		if file, ok := files[target]; ok {
			files[name] = file
		}
	}
	return files, nil
}

func (e entries) decode(name string, into any) ([]byte, error) {
	file, ok := e[path.Clean(name)]
	if !ok {
		return nil, fmt.Errorf("the image archive has no %s", name)
	}
	return decode(name, io.NewSectionReader(file, 0, file.Size()), into)
}

// decode parses a JSON file and returns its text.
func decode(name string, from io.Reader, into any) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(from, maxJSON))
	if err == nil {
		err = json.Unmarshal(text, into)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return text, nil
}

// Size returns the size of the layers above the lowest omit ones, before compression.
func (i *Image) Size(omit int) (size int64) {
	for _, file := range i.files[omit:] {
		size += file.Size()
	}
	return size
}

// Send writes the stream without the lowest omit layers. It also copies the layers to
// progress, which receives Size(omit) bytes.
func (i *Image) Send(to io.Writer, omit int, progress io.Writer) error {
	packed, err := gzip.NewWriterLevel(to, compression)
	if err != nil {
		return err
	}
	out := tar.NewWriter(packed)
	if err := writeFile(out, configName, i.config); err != nil {
		return err
	}
	for n := omit; n < len(i.files); n++ {
		file := io.NewSectionReader(i.files[n], 0, i.files[n].Size())
		if err := writeEntry(out, layerName(n), file.Size(), io.TeeReader(file, progress)); err != nil {
			return err
		}
	}
	if err := out.Close(); err != nil {
		return err
	}
	return packed.Close()
}

func writeFile(out *tar.Writer, name string, data []byte) error {
	if err := out.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(data))}); err != nil {
		return err
	}
	_, err := out.Write(data)
	return err
}

func writeEntry(out *tar.Writer, name string, size int64, from io.Reader) error {
	if err := out.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: size}); err != nil {
		return err
	}
	_, err := io.Copy(out, from)
	return err
}
