package customers

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// fileCount is the number of files that the names are spread over, as in domains.lua.
const fileCount = 256

// store is the directory of certificates.
type store struct {
	dir  string
	open func(state.Domain) ([]byte, error)
	// sums has the checksum of each file, and fingerprints maps the file's names to their certificates.
	sums         [fileCount]uint32
	fingerprints [fileCount]map[string]string
	// current is set if update has run since the state or a file last changed.
	loaded, current bool
}

// ensureSecret returns the secret in dir. If there is none, it stores the known secret or a new one.
func ensureSecret(dir, known string) (string, error) {
	path := filepath.Join(dir, "secret")
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && len(text) == 0) {
		if text = []byte(known); known == "" {
			text = []byte(rand.Text())
		}
		err = durable.WriteFile(path, text, 0o600)
	}
	if err != nil {
		return known, fmt.Errorf("store the secret for customers' domains: %w", err)
	}
	return string(text), nil
}

func (s *store) path(n int) string { return filepath.Join(s.dir, fmt.Sprintf("%02x", n)) }

// load indexes the files once, and removes the keys that an interrupted write has left.
func (s *store) load() error {
	if s.loaded {
		return nil
	}
	temporary, err := fs.Glob(os.DirFS(s.dir), ".[0-9a-f][0-9a-f]*")
	for _, name := range temporary {
		err = errors.Join(err, os.Remove(filepath.Join(s.dir, name)))
	}
	for n := 0; n < fileCount && err == nil; n++ {
		_, _, err = s.read(n)
	}
	s.loaded = err == nil
	return err
}

// read returns the text of a file and its entries by name, and indexes it.
func (s *store) read(n int) (text []byte, entries map[string][]byte, err error) {
	text, err = os.ReadFile(s.path(n))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, fmt.Errorf("read the certificates of domains: %w", err)
	}
	sum := crc32.ChecksumIEEE(text)
	s.current = s.current && sum == s.sums[n]
	s.sums[n] = sum
	s.fingerprints[n] = map[string]string{}
	entries = map[string][]byte{}
	for rest := text; len(rest) > 0; {
		var name, fingerprint string
		var length int
		head, body, _ := bytes.Cut(rest, []byte("\n"))
		if _, err := fmt.Sscan(string(head), &name, &fingerprint, &length); err != nil || length <= 0 || length > len(body) {
			s.fingerprints[n][""] = "damaged" // no domain matches this, so update rewrites the file
			break
		}
		s.fingerprints[n][name] = fingerprint
		entries[name] = rest[:len(head)+1+length]
		rest = body[length:]
	}
	return text, entries, nil
}

// update rewrites the files that differ from the state. It omits the names that hosts match, and
// returns the first error.
func (s *store) update(ctx context.Context, c state.Cluster, hosts []string) (first error) {
	sites := lbconfig.NewRouter([]lbconfig.Site{{Service: "any", Ingress: lbconfig.Ingress{Hosts: hosts}}})
	var wanted [fileCount]map[string]string
	for name, d := range c.Domains.All() {
		if n := crc32.ChecksumIEEE([]byte(name)) % fileCount; d.Served() && sites.Service(name, "/") == "" {
			if wanted[n] == nil {
				wanted[n] = map[string]string{}
			}
			wanted[n][name] = d.Certificate.Fingerprint
		}
	}
	for n := 0; n < fileCount && ctx.Err() == nil; n++ {
		if maps.Equal(wanted[n], s.fingerprints[n]) {
			continue
		}
		if err := s.write(n, c, wanted[n]); first == nil {
			first = err
		}
	}
	s.current = true
	return first
}

// write replaces a file. A name whose new certificate cannot be served keeps its previous one.
func (s *store) write(n int, c state.Cluster, wanted map[string]string) (rejected error) {
	old, entries, err := s.read(n)
	if err != nil {
		return err
	}
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		if s.fingerprints[n][name] != wanted[name] {
			d, _ := c.Domains.Get(name)
			if key, err := s.open(d); err != nil {
				rejected = fmt.Errorf("%s: %w", name, err)
			} else {
				pem := d.Certificate.Chain + "\n" + string(key)
				entries[name] = fmt.Appendf(nil, "%s %s %d\n%s", name, wanted[name], len(pem), pem)
			}
		}
		text = append(text, entries[name]...)
	}
	if bytes.Equal(text, old) {
		return rejected
	}
	if err := durable.WriteFile(s.path(n), text, 0o600); err != nil {
		return fmt.Errorf("write the certificates of domains: %w", err)
	}
	_, _, err = s.read(n)
	return errors.Join(err, rejected)
}
