package nginx

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/supervisord/supervisord/lbconfig"
)

// texts returns the directory of operator-supplied files: nginx directives and
// pages. These files are never modified, because older generations may refer to
// them.
func (s store) texts() string { return filepath.Join(s.root, "texts") }

// writeTexts writes the operator-supplied files that the configuration refers
// to.
func (s store) writeTexts(c lbconfig.Config) error {
	for name, text := range lbconfig.Texts(c) {
		file := filepath.Join(s.texts(), name)
		if data, err := os.ReadFile(file); err == nil && string(data) == text.Text {
			continue
		}
		if err := os.MkdirAll(s.texts(), 0o755); err != nil {
			return fmt.Errorf("writing %s: %w", text.File, err)
		}
		if err := s.replace(file, []byte(text.Text)); err != nil {
			return err
		}
	}
	return nil
}

// textNames returns pairs of each operator-supplied file's path in nginx and
// its original name.
func (s store) textNames(c lbconfig.Config) []string {
	var pairs []string
	for name, text := range lbconfig.Texts(c) {
		pairs = append(pairs, filepath.Join(s.texts(), name), text.File)
	}
	return pairs
}

// cleanTexts removes the operator-supplied files that no generation refers to.
func (s store) cleanTexts() error {
	texts, err := os.ReadDir(s.texts())
	if errors.Is(err, fs.ErrNotExist) || (err == nil && len(texts) == 0) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("looking for old texts: %w", err)
	}
	sites, err := filepath.Glob(filepath.Join(s.root, dirForm+"*", lbconfig.SiteFile("*")))
	if err != nil {
		return fmt.Errorf("looking for old texts: %w", err)
	}
	var all []byte
	for _, file := range sites {
		data, err := os.ReadFile(file)
		if err != nil {
			return fmt.Errorf("looking for old texts: %w", err)
		}
		all = append(all, data...)
	}
	for _, t := range texts {
		if !bytes.Contains(all, []byte(t.Name())) {
			if err := os.Remove(filepath.Join(s.texts(), t.Name())); err != nil {
				return fmt.Errorf("removing an old text: %w", err)
			}
		}
	}
	return nil
}
