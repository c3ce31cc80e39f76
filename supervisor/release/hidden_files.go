package release

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/supervisor/state"
)

// hiddenFiles warns about the shared volumes that hide files which a new image changes. Docker fills a volume
// from an image only once.
func (r *Releases) hiddenFiles(ctx context.Context, c state.Cluster, spec state.Spec) (warnings []string) {
	if r.ReadImageDirectory == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		s, old := spec.Services[name], c.Spec.Services[name]
		for _, m := range s.Container.Mounts {
			filled := m.Type == "volume" && m.Source != "" && !m.NoCopy && m.Within(old.Container.Mounts)
			if !filled || s.Container.Image == old.Container.Image || !isPublished(spec, name, m.Source) {
				continue
			}
			switch changed, err := r.changesFiles(ctx, old.Container.Image, s.Container.Image, m.Target); {
			case err != nil:
				warnings = append(warnings, fmt.Sprintf("services.%s: cannot compare %s in the images: %v", name, m.Target, err))
			case changed:
				warnings = append(warnings, fmt.Sprintf("services.%s: the new image changes files in %s, but the volume %s hides "+
					"them unless the container copies them there; if it holds only static files, remove that mount and "+
					"set x-ingress.files to [{path: /static/, image_dir: %[2]s}] with your path", name, m.Target, m.Source))
			}
		}
	}
	return warnings
}

var isWebServer = regexp.MustCompile(`nginx|caddy|httpd`)

// isPublished reports whether nginx serves a volume of a service, or another service seems to.
func isPublished(spec state.Spec, service, volume string) bool {
	for name, s := range spec.Services {
		reads := func(m state.Mount) bool {
			return m.Source == volume && (m.ReadOnly || isWebServer.MatchString(s.Container.Image))
		}
		if name != service && slices.ContainsFunc(s.Container.Mounts, reads) {
			return true
		}
		if s.Ingress == nil {
			continue
		}
		for _, f := range s.Ingress.Files {
			if strings.Contains(f.Dir, "/volumes/"+volume+"/_data") || (f.Dir != "" && f.Dir == deviceOf(spec, volume)) {
				return true
			}
		}
	}
	return false
}

func deviceOf(spec state.Spec, volume string) string {
	for _, v := range spec.Volumes {
		if v.Name == volume {
			return v.Options["device"]
		}
	}
	return ""
}

// changesFiles reports whether an image adds or changes a file in a directory. It reports false if this host
// lacks one of the images, or one of them lacks the directory.
func (r *Releases) changesFiles(ctx context.Context, before, after, dir string) (bool, error) {
	is, err := r.fileSums(ctx, after, dir)
	var was map[string][sha256.Size]byte
	if err == nil && len(is) > 0 {
		was, err = r.fileSums(ctx, before, dir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	maps.DeleteFunc(is, func(name string, sum [sha256.Size]byte) bool { return was[name] == sum })
	return len(is) > 0, err
}

// fileSums returns the checksums of the first files in an image's directory, by name.
func (r *Releases) fileSums(ctx context.Context, image, dir string) (map[string][sha256.Size]byte, error) {
	const maxFiles = 100_000
	sums := map[string][sha256.Size]byte{}
	return sums, r.ReadImageDirectory(ctx, image, dir, func(from io.Reader) error {
		for archive := tar.NewReader(from); len(sums) < maxFiles; {
			h, err := archive.Next()
			if err == io.EOF {
				break
			}
			if err != nil {
				return err
			}
			sum := sha256.New()
			if _, err := io.Copy(sum, archive); err != nil {
				return err
			}
			if h.Typeflag == tar.TypeReg {
				sums[h.Name] = [sha256.Size]byte(sum.Sum(nil))
			}
		}
		return nil
	})
}
