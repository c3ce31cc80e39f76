package specsync

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"

	"github.com/supervisord/supervisord/internal/state"
)

// An InputWatcher calls changed with the file's current spec and Edit.Inputs, and again on each
// change, until ctx is canceled. The spec is nil if err is set.
type InputWatcher func(ctx context.Context, changed func(spec *state.Spec, inputs map[string]string, warnings []string, err error)) error

// WatchInputs converts the file's changes to edits until ctx is canceled. The edits carry their
// inputs, which lets Sync distinguish an operator's change from an upgrade of the daemon.
func WatchInputs(ctx context.Context, watch InputWatcher, file File, edits chan<- Edit, log *slog.Logger) error {
	err := watch(ctx, func(spec *state.Spec, inputs map[string]string, warnings []string, err error) {
		e := Edit{Spec: spec, Inputs: inputs, Warnings: warnings, Err: err}
		if spec != nil {
			e.Text = spec.Source
		} else if e.Text, err = file.Read(); err != nil && !errors.Is(err, fs.ErrNotExist) {
			log.WarnContext(ctx, "cannot read the compose file", "err", err)
		}
		select {
		case edits <- e:
		case <-ctx.Done():
		}
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err == nil {
		err = errors.New("the watch ended")
	}
	return fmt.Errorf("watch the compose file: %w", err)
}
