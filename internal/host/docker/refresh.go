package docker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"

	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/internal/helper/volumetool"
	"github.com/supervisord/supervisord/internal/state"
)

// Refresh brings the files of a new image into a volume, if this host has that volume. It returns some of the
// changed files that it has left alone, because they are the application's. Calls must not overlap.
func (d Data) Refresh(ctx context.Context, r imagefiles.Refresh) (kept []string, err error) {
	e := d.engine
	if _, exists, err := e.VolumePath(ctx, r.Volume); err != nil || !exists {
		return nil, err
	}
	err = e.withImage(ctx, r.Image, func(image string) error {
		plan, err := e.planRefresh(ctx, image, r)
		if err != nil || len(plan) == 0 {
			return err
		}
		text, err := json.Marshal(plan)
		if err != nil {
			return err
		}
		return e.readDirectory(ctx, image, r.Dir, func(archive io.Reader) error {
			kept, err = d.runRefresh(ctx, r, io.MultiReader(bytes.NewReader(text), archive))
			return err
		})
	})
	return kept, err
}

// planRefresh compares the directory in the container image with that of each earlier image on this host.
func (e *Engine) planRefresh(ctx context.Context, image string, r imagefiles.Refresh) (volumetool.RefreshPlan, error) {
	sums, err := e.sumDirectory(ctx, image, r.Dir)
	if err != nil || len(sums) == 0 {
		return nil, err
	}
	var earlier []volumetool.Sums
	for _, source := range r.Earlier {
		name, _ := nameAndDigest(source)
		has, err := e.Has(ctx, name)
		if err == nil && has {
			err = e.withImage(ctx, source, func(id string) error {
				old, err := e.sumDirectory(ctx, id, r.Dir)
				earlier = append(earlier, old)
				return err
			})
		}
		if err != nil {
			return nil, err
		}
	}
	return volumetool.PlanRefresh(sums, earlier, r.OnlyAdds), nil
}

// sumDirectory returns no checksums if a container lacks the directory.
func (e *Engine) sumDirectory(ctx context.Context, id, dir string) (sums volumetool.Sums, err error) {
	err = e.readDirectory(ctx, id, dir, func(archive io.Reader) (err error) {
		sums, err = volumetool.SumArchive(archive)
		return err
	})
	if errors.Is(err, imagefiles.ErrNoDirectory) {
		return nil, nil
	}
	return sums, err
}

func (d Data) runRefresh(ctx context.Context, r imagefiles.Refresh, input io.Reader) (kept []string, err error) {
	const target = "/data"
	// Hosts that share a volume need different working directories.
	host, err := helperHostname()
	if err != nil {
		return nil, err
	}
	argv, err := volumetool.Request{Op: volumetool.OpRefresh, Stage: "refresh-" + host, Roots: []volumetool.Root{{Dir: target}}}.Argv()
	if err != nil {
		return nil, err
	}
	id, err := d.StartHelper(ctx, "", "", []state.Mount{{Type: "volume", Source: r.Volume, Target: target}})
	if err != nil {
		return nil, err
	}
	late, cancel := outlive(ctx, settleFor)
	defer cancel()
	defer func() { err = errors.Join(err, d.engine.RemoveScratch(late, id)) }()
	var reports volumetool.Reports
	code, err := d.engine.Run(ctx, id, Command{Argv: argv, Stdin: input, Stdout: io.Discard, Stderr: &reports})
	if err != nil {
		return nil, err
	}
	result, err := reports.Outcome(code)
	return result.Notes, err
}
