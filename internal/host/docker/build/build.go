// Package build builds images with Docker's BuildKit, as docker build does,
// without needing the docker command or its plugins.
package build

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	buildtypes "github.com/docker/docker/api/types/build"
	"github.com/moby/go-archive"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/supervisord/supervisord/internal/host/docker"
)

// Options describes an image build.
type Options struct {
	// Context is a repository URL or the absolute directory that is sent to
	// Docker, minus the files in its .dockerignore. Dockerfile is the
	// Dockerfile's path relative to it.
	Context    string
	Dockerfile string
	// Omit lists further files to exclude from the context, by their ContextFile.Name.
	Omit []string
	// Inline is the text of a Dockerfile, used instead of Dockerfile.
	Inline string
	// Tags lists the names for the image.
	Tags   []string
	Args   map[string]string
	Labels map[string]string
	Target string
	// Platform defaults to the engine's platform.
	Platform string
	// Secrets maps the IDs used in RUN --mount=type=secret to file paths, and
	// SecretValues maps further IDs to values.
	Secrets      map[string]string
	SecretValues map[string]string
	// Network is the network for RUN commands. ExtraHosts entries are
	// "name:address".
	Network    string
	ExtraHosts []string
	CacheFrom  []string
	// SharedMemory is the size of /dev/shm, or 0 for Docker's default.
	SharedMemory int64
	// NoCache rebuilds every step, and Pull checks for newer base images.
	NoCache, Pull bool
	// Tell receives progress lines. It may be nil.
	Tell func(line string)
}

// Image builds an image on the Docker engine at host, or at DOCKER_HOST if host
// is empty, and returns its ID, "sha256:…".
func Image(ctx context.Context, host string, o Options) (id string, err error) {
	api, err := docker.NewClient(host)
	if err != nil {
		return "", fmt.Errorf("dial engine: %w", err)
	}
	defer func() { err = errors.Join(err, api.Close()) }()
	request := o.request()
	source, err := o.source(&request)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, source.Close()) }()
	s, err := open(ctx, api, o.Secrets, o.SecretValues)
	if err != nil {
		return "", fmt.Errorf("build %s: %w", o.Context, err)
	}
	defer func() { err = errors.Join(err, s.close()) }()
	request.SessionID = s.id
	if err := withinSpace(ctx, api, o.Tell, func(ctx context.Context) (err error) {
		answer, err := api.ImageBuild(ctx, source, request)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, answer.Body.Close()) }()
		if id, err = read(answer.Body, o.Tell); err != nil {
			return errors.Join(err, s.failed())
		}
		return nil
	}); err != nil {
		return "", fmt.Errorf("build %s: %w", o.Context, err)
	}
	return id, nil
}

// Tag adds a name to an image on the Docker engine at host.
func Tag(ctx context.Context, host, image, name string) (err error) {
	api, err := docker.NewClient(host)
	if err != nil {
		return fmt.Errorf("dial engine: %w", err)
	}
	defer func() { err = errors.Join(err, api.Close()) }()
	if err := api.ImageTag(ctx, image, name); err != nil {
		return fmt.Errorf("tag %s: %w", name, err)
	}
	return nil
}

func (o Options) request() buildtypes.ImageBuildOptions {
	args := make(map[string]*string, len(o.Args))
	for name, value := range o.Args {
		args[name] = &value
	}
	return buildtypes.ImageBuildOptions{
		Version: buildtypes.BuilderBuildKit, Dockerfile: filepath.ToSlash(o.Dockerfile),
		Tags: o.Tags, BuildArgs: args, Labels: o.Labels, Target: o.Target, Platform: o.Platform,
		NetworkMode: o.Network, ExtraHosts: o.ExtraHosts, CacheFrom: o.CacheFrom, ShmSize: o.SharedMemory,
		NoCache: o.NoCache, PullParent: o.Pull,
	}
}

// inlineName is the name of an inline Dockerfile in the build context.
const inlineName = ".supervisord.Dockerfile"

// source returns the build context as an archive. For a remote context the
// archive is empty, because Docker fetches it itself.
func (o Options) source(request *buildtypes.ImageBuildOptions) (io.ReadCloser, error) {
	if IsRemote(o.Context) {
		if o.Inline != "" {
			return nil, fmt.Errorf("build %s: an inline Dockerfile requires a directory as its context", o.Context)
		}
		request.RemoteContext = o.Context
		return io.NopCloser(strings.NewReader("")), nil
	}
	recipe := o.recipe()
	excluded, err := ignored(o.Context, recipe)
	if err != nil {
		return nil, err
	}
	for _, name := range o.Omit {
		excluded = append(excluded, literalPattern(name))
	}
	// Like docker build, follow links to the context and to the Dockerfile.
	dir, err := filepath.EvalSymlinks(o.Context)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", o.Context, err)
	}
	text := []byte(o.Inline)
	if o.Inline == "" {
		if request.Dockerfile, text, err = locate(dir, recipe); err != nil {
			return nil, fmt.Errorf("build %s: %w", o.Context, err)
		}
	}
	if text == nil {
		excluded = append(excluded, "!"+request.Dockerfile)
	}
	// All files belong to root, as with docker build.
	all, err := archive.TarWithOptions(dir, &archive.TarOptions{ExcludePatterns: excluded, ChownOpts: &archive.ChownOpts{}})
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", o.Context, err)
	}
	if text == nil {
		return all, nil
	}
	// The Dockerfile is outside the context.
	request.Dockerfile = inlineName
	return withFile(all, inlineName, text), nil
}

// recipe returns the path of the Dockerfile.
func (o Options) recipe() string {
	if filepath.IsAbs(o.Dockerfile) {
		return o.Dockerfile
	}
	return filepath.Join(o.Context, o.Dockerfile)
}

// locate returns the path of a Dockerfile within the context, or else its text.
func locate(dir, recipe string) (inside string, text []byte, err error) {
	target, err := filepath.EvalSymlinks(recipe)
	if errors.Is(err, fs.ErrNotExist) && filepath.Base(recipe) == "Dockerfile" {
		// BuildKit also accepts the default name in lowercase.
		if lowercase, failed := filepath.EvalSymlinks(filepath.Join(filepath.Dir(recipe), "dockerfile")); failed == nil {
			target = lowercase
			err = nil
		}
	}
	if err != nil {
		return "", nil, err
	}
	if inside, err := filepath.Rel(dir, target); err == nil && filepath.IsLocal(inside) {
		return filepath.ToSlash(inside), nil, nil
	}
	text, err = os.ReadFile(target)
	return "", text, err
}

// IsRemote reports whether a build context is a repository or archive that
// Docker fetches itself, by the rules of docker build.
func IsRemote(context string) bool {
	for _, prefix := range []string{"http://", "https://", "git://", "ssh://", "git@", "github.com/"} {
		if strings.HasPrefix(context, prefix) {
			return true
		}
	}
	return false
}

// ignored returns the patterns to exclude from the context, read from the
// Dockerfile's own ignore file or else from the context's.
func ignored(dir, recipe string) (patterns []string, err error) {
	f, err := os.Open(recipe + ".dockerignore")
	if errors.Is(err, fs.ErrNotExist) {
		f, err = os.Open(filepath.Join(dir, ".dockerignore"))
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if patterns, err = ignorefile.ReadAll(f); err != nil {
		return nil, fmt.Errorf("read %s: %w", f.Name(), err)
	}
	return patterns, nil
}

// read consumes the build response and returns the image ID.
func read(from io.Reader, onProgress func(string)) (id string, err error) {
	steps := newTrace(onProgress)
	err = docker.ReadProgress(from, func(line docker.ProgressLine) {
		switch line.ID {
		case "moby.image.id":
			var made struct{ ID string }
			if json.Unmarshal(line.Aux, &made) == nil {
				id = made.ID
			}
		case "moby.buildkit.trace":
			var text []byte
			if json.Unmarshal(line.Aux, &text) == nil {
				steps.read(text)
			}
		}
	})
	if err == nil && id == "" {
		err = errors.New("the engine did not report an image ID")
	}
	return id, err
}

// Volumes returns the sorted paths that an image declares as volumes. It does not pull the image.
func Volumes(ctx context.Context, host, image string) (targets []string, err error) {
	api, err := docker.NewClient(host)
	if err != nil {
		return nil, fmt.Errorf("dial engine: %w", err)
	}
	defer func() { err = errors.Join(err, api.Close()) }()
	found, err := api.ImageInspect(ctx, image)
	if err != nil {
		return nil, fmt.Errorf("inspect %s: %w", image, err)
	}
	if found.Config == nil {
		return nil, nil
	}
	return slices.Sorted(maps.Keys(found.Config.Volumes)), nil
}
