package docker

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"

	"github.com/supervisord/supervisord/internal/state"
)

// withSources prepares the bind mounts of a container, and returns it with the paths to
// mount; see Options.Source.
func (e *Engine) withSources(c creation) (creation, error) {
	if e.source == nil {
		return c, nil
	}
	host := *c.host
	host.Mounts, host.Binds, c.host = slices.Clone(host.Mounts), slices.Clone(host.Binds), &host
	for _, m := range c.mounts {
		if m.Type != string(mount.TypeBind) {
			continue
		}
		source, err := e.source(m)
		if err != nil {
			return c, err
		}
		for n, own := range host.Mounts {
			if own.Source == m.Source && own.Target == m.Target {
				host.Mounts[n].Source = source
			}
		}
		if text, ok := bind(m); ok {
			if n := slices.Index(host.Binds, text); n >= 0 {
				host.Binds[n] = source + strings.TrimPrefix(text, m.Source)
			}
		}
	}
	return c, nil
}

// checkRelabeled returns Docker's error for a relabeled source that must exist and does not.
// Only the legacy syntax relabels, and it creates what is missing, so Docker is first asked
// for a container with those mounts in the other syntax. The daemon cannot look itself,
// because its sandbox hides parts of the file system.
func (e *Engine) checkRelabeled(ctx context.Context, name string, c creation) error {
	host := *c.host
	host.Mounts, host.Binds, c.host = nil, nil, &host
	for _, m := range c.mounts {
		if _, legacy := bind(m); legacy && m.Type == string(mount.TypeBind) && m.MustExist && m.Copy == (state.FileCopy{}) {
			host.Mounts = append(host.Mounts, mount.Mount{Type: mount.TypeBind, Source: m.Source, Target: m.Target, ReadOnly: true})
		}
	}
	if len(host.Mounts) == 0 {
		return nil
	}
	id, err := createBare(ctx, e, name, c)
	if err != nil {
		return err
	}
	if err := e.delete(ctx, id); err != nil {
		return fmt.Errorf("check its mounts: %w", err)
	}
	return nil
}
