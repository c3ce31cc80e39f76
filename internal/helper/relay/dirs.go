package relay

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
)

// Dirs is the directory that holds a daemon's relay directories, which are
// named by definition.
type Dirs string

// Path returns a relay's directory.
func (d Dirs) Path(definition string) string { return filepath.Join(string(d), definition) }

// Configure applies a configuration. It may be called before the relay starts.
func (d Dirs) Configure(definition string, c Config) error { return Write(d.Path(definition), c) }

// Configured reports whether a relay has a directory.
func (d Dirs) Configured(definition string) bool {
	_, err := os.Stat(d.Path(definition))
	return err == nil
}

// Ask returns the status of a relay.
func (d Dirs) Ask(ctx context.Context, definition string) (Status, error) {
	return Ask(ctx, d.Path(definition))
}

// Forget removes the directory of a relay that has stopped.
func (d Dirs) Forget(definition string) error {
	if err := os.RemoveAll(d.Path(definition)); err != nil {
		return fmt.Errorf("remove the directory of a relay: %w", err)
	}
	return nil
}
