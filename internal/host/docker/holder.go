package docker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/volume"

	"github.com/supervisord/supervisord/internal/helper/volumetool"
)

// HoldVolumes keeps volumes in use until a later call omits them, even while the daemon is down.
// It skips the volumes that do not exist, and those with a driver or options, which Docker never prunes.
func (d Data) HoldVolumes(ctx context.Context, names []string) error {
	e := d.engine
	e.holding.Lock()
	defer e.holding.Unlock()
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	list, err := e.api().VolumeList(short, volume.ListOptions{Filters: filters.NewArgs(filters.Arg("driver", "local"))})
	if err != nil {
		return failure(ctx, err, "list volumes")
	}
	var present []string
	for _, v := range list.Volumes {
		if len(v.Options) == 0 && slices.Contains(names, v.Name) {
			present = append(present, v.Name)
		}
	}
	slices.Sort(present)
	holders, err := e.holders(short)
	if err == nil {
		err = e.replaceHolders(short, holders, present, d.tool)
	}
	if err != nil {
		return failure(ctx, err, "hold volumes")
	}
	return nil
}

// RenewHolder replaces the container of HoldVolumes with one of this version. The volumes stay in use throughout.
func (d Data) RenewHolder(ctx context.Context) error {
	e := d.engine
	e.holding.Lock()
	defer e.holding.Unlock()
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	old, err := e.holders(short)
	if err == nil && len(old) > 0 {
		err = e.startHolder(short, heldBy(old...), d.tool)
	}
	if err == nil {
		err = e.replaceHolders(short, old, nil, d.tool)
	}
	if err != nil {
		return failure(ctx, err, "replace the container that holds volumes")
	}
	return nil
}

func (e *Engine) holders(ctx context.Context) ([]container.Summary, error) {
	return e.api().ContainerList(ctx, container.ListOptions{All: true, Filters: filters.NewArgs(filters.Arg("label", LabelHolder+"="+e.cluster))})
}

// heldBy returns the sorted names of the volumes that the holders mount.
func heldBy(holders ...container.Summary) (names []string) {
	for _, h := range holders {
		for _, m := range h.Mounts {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// replaceHolders leaves one holder of the sorted volumes, or none if there are no volumes. The new
// holder starts before the old ones are removed.
func (e *Engine) replaceHolders(ctx context.Context, old []container.Summary, volumes []string, image func(context.Context) (string, error)) (err error) {
	current := slices.IndexFunc(old, func(h container.Summary) bool {
		return h.State == container.StateRunning && slices.Equal(heldBy(h), volumes)
	})
	if current < 0 && len(volumes) > 0 {
		if err := e.startHolder(ctx, volumes, image); err != nil {
			return fmt.Errorf("start the container that holds volumes: %w", err)
		}
	}
	for n, h := range old {
		if n != current {
			err = errors.Join(err, e.deleteWith(ctx, h.ID, false))
		}
	}
	return err
}

func (e *Engine) startHolder(ctx context.Context, volumes []string, image func(context.Context) (string, error)) (err error) {
	h := HelperSpec{Name: "supervisord-volumes-" + strings.ToLower(rand.Text()[:10]), Restart: true, Config: container.Config{
		Entrypoint: []string{"/supervisord", volumetool.Command}, Env: []string{"GOMAXPROCS=1"}, User: "65534:65534",
		Labels: map[string]string{LabelHolder: e.cluster, labelRelay: ""},
	}}
	if h.Config.Image, err = image(ctx); err != nil {
		return err
	}
	for _, name := range volumes {
		h.Mounts = append(h.Mounts, mount.Mount{
			Type: mount.TypeVolume, Source: name, Target: path.Join(dataRoot, name), ReadOnly: true,
			VolumeOptions: &mount.VolumeOptions{NoCopy: true},
		})
	}
	id, err := CreateHelper(ctx, e.api(), h)
	if err != nil {
		return err
	}
	if err := e.api().ContainerStart(ctx, id, container.StartOptions{}); err != nil {
		return errors.Join(err, e.deleteWith(context.WithoutCancel(ctx), id, false))
	}
	return nil
}

// removeVolume removes a volume, even if it is held. Docker's error for the removal is returned unchanged.
func (e *Engine) removeVolume(ctx context.Context, name string) error {
	e.holding.Lock()
	defer e.holding.Unlock()
	holders, err := e.holders(ctx)
	if err != nil {
		return fmt.Errorf("find the container that holds volumes: %w", err)
	}
	held := heldBy(holders...)
	if at := slices.Index(held, name); at >= 0 {
		same := func(context.Context) (string, error) { return holders[0].ImageID, nil }
		if err := e.replaceHolders(ctx, holders, slices.Delete(held, at, at+1), same); err != nil {
			// The error must not match Docker's "not found", which callers take for success.
			return fmt.Errorf("release it: %v", err)
		}
	}
	return e.api().VolumeRemove(ctx, name, false)
}
