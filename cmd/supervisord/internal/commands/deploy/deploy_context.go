package deploy

import (
	"context"
	"errors"
	"fmt"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/supervisor/api"
)

// withCluster calls do with a client for the cluster that a compose file is meant for.
// The file's x-context selects the cluster if the flags do not, and must match otherwise.
func (f *deployFlags) withCluster(ctx context.Context, text string, do func(*api.Client) error) error {
	name := compose.ContextOf(text)
	if name == "" || name == f.To.Context() {
		return f.WithClient(do)
	}
	f.To.DropImpliedContext()
	if other := f.To.Context(); other != "" {
		return cli.Refused(fmt.Sprintf("the file has x-context: %s, but context %s is selected", name, other), "nothing was changed; check --context and SUPERVISORD_CONTEXT")
	}
	all, err := f.Contexts()
	if err != nil {
		return err
	}
	known, defined := all.Get(name)
	if defined && f.To.Local() {
		fmt.Fprintf(f.Err, "using context %s\n", name)
		f.To.UseContext(name)
		return f.WithClient(do)
	}
	return f.WithClient(func(client *api.Client) error {
		err := checkContext(ctx, client, name, known.Cluster)
		if errors.Is(err, api.ErrUnreachable) && f.To.Local() {
			if !cli.Installed() {
				return cli.NoContext(name)
			}
			if f.isFirstStart() {
				return do(client)
			}
		}
		if err != nil {
			return err
		}
		return do(client)
	})
}

// checkContext returns an error unless the daemon belongs to the named context. cluster
// is the ID that the context records. If it is empty, the daemon must run a file with the
// same x-context, or no file yet.
func checkContext(ctx context.Context, client *api.Client, name, cluster string) error {
	if client.Project() != "" {
		// A token that is limited to projects works in only one cluster, and cannot read the main project.
		if who, err := (api.Access{Client: client}).WhoAmI(ctx); err != nil || who.Projects != "" {
			return err
		}
	}
	status, err := client.Status(ctx)
	if (client.Project() != "" && errors.Is(err, api.ErrNotFound)) || (status.Project != nil && status.Project.Services == 0) {
		// The side project is new or removed, so the main project identifies the cluster.
		client = client.InProject("")
		status, err = client.Status(ctx)
	}
	switch {
	case err != nil:
		return err
	case cluster != "" && cluster != status.Cluster:
		return cli.Refused(fmt.Sprintf("the file has x-context: %s, which is cluster %s, but %s belongs to cluster %s", name, cluster, status.Host, status.Cluster),
			"nothing was changed; check --url and SUPERVISORD_URL")
	case cluster != "", status.Spec.Revision == 0:
		return nil
	}
	active, err := client.Release(ctx, status.Spec.Revision)
	// A revision from before releases were recorded is older than x-context.
	if err != nil && !errors.Is(err, api.ErrNotFound) {
		return err
	}
	has := "no x-context"
	switch running := compose.ContextOf(active.Text); running {
	case name:
		return nil
	case "":
	default:
		has = "x-context: " + running
	}
	return cli.Refused(fmt.Sprintf("the file has x-context: %s, but %s runs a file with %s", name, status.Host, has),
		"nothing was changed; if this is the right cluster, run supervisord context create "+name+" ssh://USER@HOST, or edit the file on a host")
}
