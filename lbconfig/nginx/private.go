package nginx

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/supervisord/supervisord/lbconfig"
)

// Modes of configuration files. Only nginx's master reads them, but in a container it
// may not be root, so only the files that can hold secrets are private.
const (
	publicMode  fs.FileMode = 0o644
	privateMode fs.FileMode = 0o600
)

// forConfig returns the store with the private files of a configuration: sites with
// request headers, which often carry keys, and the operator's own directives.
func (s store) forConfig(c lbconfig.Config) store {
	s.private = map[string]bool{}
	for _, site := range c.Sites {
		if len(site.Ingress.RequestHeaders) > 0 {
			s.private[lbconfig.SiteFile(site.Service)] = true
		}
	}
	for name := range lbconfig.Texts(c) {
		if filepath.Ext(name) == ".conf" {
			s.private[name] = true
		}
	}
	return s
}

func (s store) mode(name string) fs.FileMode {
	if s.private[name] || isUsersFile(name) {
		return privateMode
	}
	return publicMode
}

// restrict corrects the mode of private files that an earlier version has written.
func (s store) restrict() error {
	if len(s.private) == 0 {
		return nil
	}
	dirs, err := filepath.Glob(filepath.Join(s.root, dirForm+"*"))
	if err != nil {
		return fmt.Errorf("looking for generations: %w", err)
	}
	for _, dir := range append(dirs, s.texts()) {
		for name := range s.private {
			if err := os.Chmod(filepath.Join(dir, name), privateMode); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("restricting a file with secrets: %w", err)
			}
		}
	}
	return nil
}
