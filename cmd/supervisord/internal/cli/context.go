package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/remote"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/supervisor/api"
)

func CheckContextName(name string) error {
	if !compose.IsContextName(name) {
		return Usage(fmt.Errorf("name %q: expected up to 63 letters, digits, dots, dashes and underscores", name))
	}
	return nil
}

// SaveContext stores a context with the ID of the cluster that its hosts report.
func SaveContext(ctx context.Context, e Env, c remote.Context) (remote.Context, error) {
	all, err := e.Contexts()
	if err != nil {
		return c, err
	}
	d, err := e.Dialer(c)
	if err != nil {
		return c, err
	}
	if c.Cluster, err = d.Cluster(ctx); err != nil {
		err = &api.UnreachableError{Where: "context " + c.Name, Err: err}
	}
	if err := errors.Join(err, d.Close()); err != nil {
		return c, err
	}
	return c, all.With(c).Write(remote.ContextsFile(e.Lookup))
}

// DirectoryContext returns the x-context of the compose file in the working directory, or the default context.
func DirectoryContext() (string, error) {
	text, err := text.ReadFile(DefaultFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	return cmp.Or(compose.ContextOf(string(text)), DefaultContext), nil
}
