package setup

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// Source locates the binaries and packages of the client's version.
type Source struct {
	// Self is the path of the client's binary, and Platform its "OS/ARCH".
	Self, Platform string
	// Dir has the files of make release, or is a binary for Linux. It may be empty.
	Dir string
}

// Files holds what the hosts of a plan receive.
type Files map[fileKind]file

type fileKind struct {
	architecture string
	packaged     bool
}

func kindOf(h *Host) fileKind { return fileKind{h.Architecture, h.Packaged} }

type file struct {
	compressed []byte
	checksum   string
}

// Load reads and verifies the files that a plan sends.
func (s Source) Load(p *Plan) (Files, []*Failure) {
	files := Files{}
	var failures []*Failure
	for _, h := range p.where(p.installs) {
		if _, loaded := files[kindOf(h)]; loaded || !h.Supported {
			continue
		}
		data, err := s.read(kindOf(h), p.Version)
		if err == nil {
			files[kindOf(h)], err = compress(data)
		}
		if err != nil {
			failures = append(failures, &Failure{URL: h.URL, Cause: err, Next: "run make release in the source of " + p.Version +
				", and pass its dist directory with --from; or pass the binary of GOOS=linux GOARCH=" + h.Architecture + " make build"})
		}
	}
	return files, failures
}

func compress(data []byte) (file, error) {
	var out bytes.Buffer
	w, err := gzip.NewWriterLevel(&out, gzip.BestSpeed)
	if err != nil {
		return file{}, err
	}
	_, err = w.Write(data)
	err = errors.Join(err, w.Close())
	return file{compressed: out.Bytes(), checksum: fmt.Sprintf("%x", sha256.Sum256(data))}, err
}

func (s Source) read(kind fileKind, version string) ([]byte, error) {
	info, err := os.Stat(s.Dir)
	switch isBinary := err == nil && info.Mode().IsRegular(); {
	case isBinary && !kind.packaged:
		// The host checks the version, and fails to run a binary for another platform.
		return os.ReadFile(s.Dir)
	case s.Dir != "" && kind.packaged:
		// The package's name has the commit's time, so the host checks its version.
		return s.readVerified("supervisord_*_" + kind.architecture + ".deb")
	case s.Dir != "":
		name := "supervisord-" + strings.TrimPrefix(version, "v") + "-linux-" + kind.architecture
		archive, err := s.readVerified(name + ".tar.gz")
		if err != nil {
			return nil, err
		}
		return extract(archive, name+"/supervisord")
	case kind.packaged:
		return nil, errors.New("the host needs a Debian package, because it was installed from one")
	case s.Platform != "linux/"+kind.architecture:
		return nil, fmt.Errorf("the host needs a binary for linux/%s, and this one is for %s", kind.architecture, s.Platform)
	}
	return os.ReadFile(s.Self)
}

// readVerified reads the file in SHA256SUMS that matches a pattern.
func (s Source) readVerified(pattern string) ([]byte, error) {
	list := filepath.Join(s.Dir, "SHA256SUMS")
	sums, err := os.ReadFile(list)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(sums)) {
		sum, name, _ := strings.Cut(strings.TrimSpace(line), "  ")
		if match, err := path.Match(pattern, name); err != nil {
			return nil, fmt.Errorf("find %s: %w", pattern, err)
		} else if !match {
			continue
		}
		data, err := os.ReadFile(filepath.Join(s.Dir, name))
		if err == nil && fmt.Sprintf("%x", sha256.Sum256(data)) != sum {
			return nil, fmt.Errorf("%s does not match its checksum in %s", name, list)
		}
		return data, err
	}
	return nil, fmt.Errorf("%s does not list %s", list, pattern)
}

func extract(archive []byte, name string) ([]byte, error) {
	plain, err := gzip.NewReader(bytes.NewReader(archive))
	if err != nil {
		return nil, fmt.Errorf("extract %s: %w", name, err)
	}
	entries := tar.NewReader(plain)
	for {
		header, err := entries.Next()
		if err != nil {
			return nil, fmt.Errorf("extract %s: %w", name, err)
		}
		if header.Name == name {
			return io.ReadAll(entries)
		}
	}
}
