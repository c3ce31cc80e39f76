package tasks

import (
	"context"
	"errors"
	"fmt"
	"path"
	"regexp"

	"github.com/supervisord/supervisord/internal/helper/volumetool"
	"github.com/supervisord/supervisord/internal/state"
)

// stager creates the new storage for one place of a swap.
type stager struct {
	swapper swapper
	helper  *swapHelper
	service string
	place   *swapPlace
	// dir is the place's directory in helper containers.
	dir string
	// save records the place on disk.
	save func() error
}

func (s stager) suffix() string { return "_before_" + s.place.Swap.Tag }

// volume stages a volume next to the live one in Docker's directory.
func (s stager) volume(ctx context.Context) error {
	p := s.place
	live, exists, err := s.swapper.storage.VolumePath(ctx, p.Live.Source)
	if err != nil {
		return err
	}
	v := s.swapper.declaredVolume(s.service, p.Live.Source)
	if !exists && v.External {
		return fmt.Errorf("it is external and does not exist on this host: run docker volume create %s", v.Name)
	}
	staged, err := s.newVolume(ctx, p.Live.Source+s.suffix())
	if err != nil {
		return err
	}
	// A plain volume is created only after its services have been stopped. Until then, its
	// absence keeps them from starting without data.
	absent := !exists && (v.Driver == "" || v.Driver == "local") && len(v.Options) == 0
	parent := path.Dir(path.Dir(staged))
	if !absent && (live == "" || path.Dir(path.Dir(live)) != parent) {
		if err := s.swapper.createLive(ctx, s.service, p.Live.Source); err != nil {
			return err
		}
		s.inside()
		return nil
	}
	p.Mounts = []state.Mount{{Type: "bind", Source: parent, Target: s.dir}}
	p.Swap.Live, p.Swap.Staged = path.Join(s.dir, p.Live.Source, path.Base(staged)), path.Join(s.dir, p.Staged.Source, path.Base(staged))
	if err := s.probe(ctx); err != nil || !p.Swap.Inside {
		return err
	}
	s.inside()
	return s.swapper.createLive(ctx, s.service, p.Live.Source)
}

var notInVolumeNames = regexp.MustCompile(`[^a-zA-Z0-9_.-]+`)

// directory stages a directory next to the live one.
func (s stager) directory(ctx context.Context) error {
	p := s.place
	live := path.Clean(p.Live.Source)
	if live == "/" {
		return errors.New("the root directory cannot be replaced")
	}
	p.Staged = p.Live
	p.Staged.Source = live + s.suffix()
	p.Staged.MustExist = true
	p.Mounts = []state.Mount{{Type: "bind", Source: path.Dir(live), Target: s.dir}}
	p.Swap.Live, p.Swap.Staged, p.Swap.Create = path.Join(s.dir, path.Base(live)), path.Join(s.dir, path.Base(p.Staged.Source)), true
	if err := s.probe(ctx); err != nil || !p.Swap.Inside {
		return err
	}
	p.Mounts = nil
	if _, err := s.newVolume(ctx, "svd"+notInVolumeNames.ReplaceAllString(live, "-")+"_restore_"+p.Swap.Tag); err != nil {
		return err
	}
	s.inside()
	return nil
}

// newVolume creates the staged volume and returns its directory.
func (s stager) newVolume(ctx context.Context, name string) (dir string, err error) {
	if _, exists, err := s.swapper.storage.VolumePath(ctx, name); err != nil {
		return "", err
	} else if exists {
		return "", fmt.Errorf("volume %s already exists", name)
	}
	s.place.Staged = state.Mount{Type: "volume", Source: name, Target: s.place.Live.Target, NoCopy: s.place.Live.NoCopy}
	if err := s.save(); err != nil {
		return "", err
	}
	if err := s.swapper.storage.CreateVolume(ctx, state.Volume{Name: name}.OwnedBy(s.swapper.current(s.service).Scope()), ""); err != nil {
		return "", err
	}
	dir, _, err = s.swapper.storage.VolumePath(ctx, name)
	return dir, err
}

// probe prepares the staged directory, and finds out whether it can be exchanged with the live one.
func (s stager) probe(ctx context.Context) error {
	if err := s.save(); err != nil {
		return err
	}
	result, err := s.helper.run(ctx, volumetool.OpStage, *s.place)
	if err != nil {
		return err
	}
	s.place.Swap = result.Swaps[0]
	return nil
}

// inside sets the place up for a swap within the live directory.
func (s stager) inside() {
	p := s.place
	p.Swap = volumetool.Swap{Live: s.dir + "/live", Staged: s.dir + "/staged", Inside: true, Tag: p.Swap.Tag}
	p.Mounts = []state.Mount{helperMount(p.Live, p.Swap.Live, false), helperMount(p.Staged, p.Swap.Staged, true)}
}

// stage creates empty storage for the places. Each step is recorded before it is taken, so that
// discardSwap finds all of it.
func (sw swapper) stage(ctx context.Context, h *swapHelper, t state.Task, places []state.Mount) (note swapNote, err error) {
	note.Places = make([]swapPlace, 0, len(places))
	for n, m := range places {
		note.Places = append(note.Places, swapPlace{Live: m, Swap: volumetool.Swap{Tag: t.Began.UTC().Format("20060102-150405")}})
		s := stager{sw, h, t.Service, &note.Places[n], helperDir(n), func() error { return sw.saveSwapNote(t.ID, note) }}
		if m.Type == "volume" {
			err = s.volume(ctx)
		} else {
			err = s.directory(ctx)
		}
		if err == nil {
			err = s.save()
		}
		if err != nil {
			return note, fmt.Errorf("create new storage for %s: %w", m.Place(), err)
		}
	}
	return note, nil
}

// createLive creates a missing volume as the compose file defines it.
func (sw swapper) createLive(ctx context.Context, service, name string) error {
	if _, exists, err := sw.storage.VolumePath(ctx, name); err != nil || exists {
		return err
	}
	return sw.storage.CreateVolume(ctx, sw.declaredVolume(service, name), "")
}

func (sw swapper) declaredVolume(service, name string) state.Volume {
	c := sw.current(service)
	for _, v := range c.Spec.Volumes {
		if v.Name == name {
			return v.OwnedBy(c.Scope())
		}
	}
	return state.Volume{Name: name}.OwnedBy(c.Scope())
}
