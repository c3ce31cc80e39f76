package operate

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"strings"
	"sync"

	"github.com/moby/go-archive"
	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Copy returns the cp command.
func Copy(e cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "cp INSTANCE:PATH LOCAL | LOCAL INSTANCE:PATH",
		Short: "Copy files to or from an instance",
		Long: `cp copies a file or directory to or from an instance on any host. If the
destination is an existing directory, the source is copied into it. Otherwise
the destination is the name of the copy. If you specify a service, one of its
ready instances is used.

Files copied into an instance are lost when the instance is replaced, unless
they are in a volume.`,
		Example: `  supervisord cp backend-1:/app/log/app.log .
  supervisord cp dump.sql db:/tmp/`,
		Args: cli.Want("SOURCE", "TARGET"),
		RunE: func(cmd *cobra.Command, args []string) error {
			from, source := splitInstancePath(args[0])
			to, target := splitInstancePath(args[1])
			if (from == "") == (to == "") {
				return cli.Usage(errors.New("either SOURCE or TARGET must be in an instance, written as INSTANCE:PATH"))
			}
			return e.WithClient(func(client *api.Client) error {
				if from != "" {
					return copyFrom(cmd.Context(), client, session.Order{Instance: from, By: e.User()}, source, target)
				}
				return copyTo(cmd.Context(), client, session.Order{Instance: to, By: e.User()}, source, target)
			})
		},
	}
}

// splitInstancePath splits INSTANCE:PATH. A local path has no instance, and must start with
// a slash or a dot if it contains a colon.
func splitInstancePath(text string) (instance, where string) {
	instance, where, found := strings.Cut(text, ":")
	if !found || strings.HasPrefix(text, "/") || strings.HasPrefix(text, ".") {
		return "", text
	}
	if where == "" {
		where = "/"
	}
	return instance, where
}

// stat returns information about a path in an instance.
func stat(ctx context.Context, client *api.Client, o session.Order, where string) (f session.File, err error) {
	o.Stat = where
	var answer bytes.Buffer
	if err := talk(ctx, client, o, nil, &answer); err != nil {
		return f, err
	}
	if err := json.Unmarshal(answer.Bytes(), &f); err != nil {
		return f, fmt.Errorf("stat %s: %w", where, err)
	}
	return f, nil
}

// maxLinks is the maximum number of symbolic links to follow.
const maxLinks = 10

// resolveLinks resolves the symbolic links of a path in an instance.
func resolveLinks(ctx context.Context, client *api.Client, o session.Order, where string) (session.File, string, error) {
	for range maxLinks {
		f, err := stat(ctx, client, o, where)
		switch {
		case err != nil || f.Target == "":
			return f, where, err
		case path.IsAbs(f.Target):
			where = f.Target
		default:
			where = path.Join(path.Dir(where), f.Target)
		}
		o.Instance = f.Instance
	}
	return session.File{}, "", fmt.Errorf("%s: too many symbolic links", where)
}

// absolute makes a local path absolute. It preserves a trailing slash or dot,
// which marks a directory.
func absolute(where string) (string, error) {
	abs, err := filepath.Abs(where)
	return archive.PreserveTrailingDotOrSeparator(abs, where), err
}

// copyFrom copies a path from an instance to this host.
func copyFrom(ctx context.Context, client *api.Client, o session.Order, source, target string) error {
	f, err := stat(ctx, client, o, source)
	if err != nil {
		return err
	}
	if target, err = absolute(target); err != nil {
		return err
	}
	if !f.Exists {
		return &api.Error{Status: 404, Message: fmt.Sprintf("%s not found in %s", source, o.Instance)}
	}
	// Pin the instance, because a service name may resolve to another one next
	// time.
	o.Instance = f.Instance
	o.Read = source
	o.Stat = ""
	content, received := io.Pipe()
	var receiving sync.WaitGroup
	defer receiving.Wait()
	defer content.Close()
	receiving.Go(func() { _ = received.CloseWithError(talk(ctx, client, o, nil, received)) })
	return archive.CopyTo(content, archive.CopyInfo{Path: source, Exists: true, IsDir: f.Dir}, target)
}

// copyTo copies a local path to an instance.
func copyTo(ctx context.Context, client *api.Client, o session.Order, source, target string) error {
	source, err := absolute(source)
	if err != nil {
		return err
	}
	local, err := archive.CopyInfoSourcePath(source, false)
	if err != nil {
		return err
	}
	f, target, err := resolveLinks(ctx, client, o, target)
	if err != nil {
		return err
	}
	packed, err := archive.TarResource(local)
	if err != nil {
		return err
	}
	defer packed.Close()
	dir, content, err := archive.PrepareArchiveCopy(packed, local, archive.CopyInfo{Path: target, Exists: f.Exists, IsDir: f.Dir})
	if err != nil {
		return err
	}
	defer content.Close()
	o.Instance = f.Instance
	o.Write = dir
	o.Stat = ""
	return talk(ctx, client, o, content, io.Discard)
}

// talk runs a noninteractive session.
func talk(ctx context.Context, client *api.Client, o session.Order, input io.Reader, out io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var reading sync.WaitGroup
	in := make(chan session.Frame)
	var unread error
	if input != nil {
		reading.Go(func() {
			if unread = read(ctx, input, in); unread != nil {
				cancel()
			}
		})
	}
	end, err := api.Talk(ctx, client, o, in, output{out: out, errs: io.Discard})
	cancel()
	reading.Wait()
	if unread != nil {
		return unread
	}
	if err == nil && end.Error != "" {
		err = errors.New(end.Error)
	}
	return err
}
