package dump

import (
	"context"
	"io"
	"strings"
)

// Working exposes the stall limit's probe to the tests with real servers.
func Working(ctx context.Context, e Engine) bool {
	d := e.(watched).driver
	defer d.base().shell.close()
	return d.working(ctx, d.base())
}

// RunSQL runs statements the way that a restore does.
func RunSQL(ctx context.Context, e Engine, text string) error {
	defer e.(watched).driver.base().shell.close()
	_, err := e.(watched).driver.(interface {
		sql(ctx context.Context, database, text string) (string, error)
	}).sql(ctx, "shop", text)
	return err
}

// NewUnshared is New with one Exec for each script, so that an Execer can interrupt a script.
func NewUnshared(o Options, at Execer) (Engine, error) { return newWatched(o, at, nil) }

// TextOf returns a command's input without consuming it, unless the input is a stream.
func TextOf(stdin io.Reader) (text string, finite bool) {
	counting, _ := stdin.(countingReader)
	r, finite := counting.r.(*strings.Reader)
	if !finite {
		return "", false
	}
	data, err := io.ReadAll(io.NewSectionReader(r, 0, r.Size()))
	return string(data), err == nil
}
