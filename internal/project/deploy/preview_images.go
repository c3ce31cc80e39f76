package deploy

import (
	"archive/tar"
	"context"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// imageSearchTimeout limits reading all files of one image.
	imageSearchTimeout = 5 * time.Minute
	// maxSecretFile is the size in bytes above which a file in an image is not searched.
	maxSecretFile = 256 << 10
)

// checkPreviewImages rejects a preview that would run an image of a permanent project into which the build has
// copied that project's secrets, as COPY . . does.
func (r *Releases) checkPreviewImages(ctx context.Context, c state.Cluster, spec state.Spec, d exchange.Deploy) error {
	if !r.project.IsPreview() || r.ReadImageDirectory == nil {
		return nil
	}
	unchecked, names := permanentImages(c)
	for _, s := range c.Spec.Services {
		delete(unchecked, s.Container.Image)
	}
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		image := spec.Services[name].Container.Image
		if !unchecked[image] {
			continue
		}
		delete(unchecked, image)
		files, err := r.filesNamed(ctx, spec.Services[name].Container, names)
		if err != nil {
			return fmt.Errorf("look for secrets in the image of %s: %w", name, err)
		}
		if err := r.side.CheckImageFiles(c, spec, d.Project, imageOf(spec.Services[name]), files); err != nil {
			return err
		}
	}
	return nil
}

// permanentImages returns the application images that permanent projects retain, and the kinds of their
// env files, secrets and keys by base name.
func permanentImages(c state.Cluster) (images map[string]bool, names map[string]state.InputKind) {
	images, names = map[string]bool{}, map[string]state.InputKind{}
	for view := range c.Views() {
		if p, side := c.Projects.Get(view.Scope()); side && p.IsPreview() {
			continue
		}
		for _, spec := range view.RetainedSpecs() {
			for _, s := range spec.Services {
				images[s.Container.Image] = images[s.Container.Image] || s.Database == nil || s.HasBuild
			}
		}
		if view.Spec.Inputs == nil {
			continue
		}
		for _, f := range view.Spec.Inputs.Files {
			if f.Kind == state.InputEnv || f.Kind == state.InputSecret || f.Kind == state.InputKey || path.Ext(f.Name) == ".key" {
				names[path.Base(f.Name)] = f.Kind
			}
		}
	}
	names[".env"] = state.InputEnv
	return images, names
}

// filesNamed returns the files of a container's image that have one of the base names.
func (r *Releases) filesNamed(ctx context.Context, k state.Container, names map[string]state.InputKind) (files []state.InputFile, err error) {
	ctx, cancel := context.WithTimeout(ctx, imageSearchTimeout)
	defer cancel()
	if err := r.Images.Fetch(ctx, k.Source()); err != nil {
		return nil, err
	}
	err = r.ReadImageDirectory(ctx, k.Image, "/", func(from io.Reader) error {
		for archive := tar.NewReader(from); ; {
			h, err := archive.Next()
			if err == io.EOF {
				return nil
			}
			if err != nil {
				return err
			}
			kind, wanted := names[path.Base(h.Name)]
			if !wanted || h.Typeflag != tar.TypeReg || h.Size > maxSecretFile {
				continue
			}
			data, err := io.ReadAll(archive)
			if err != nil {
				return err
			}
			files = append(files, state.InputFile{Name: path.Join("/", h.Name), Data: data, Kind: kind})
		}
	})
	return files, err
}
