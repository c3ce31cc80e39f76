package deploy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/docker/build"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/project/composebuild"
	"github.com/supervisord/supervisord/supervisor/api"
)

// buildOptions configures how the images of a compose file are built.
type buildOptions struct {
	// Docker is the Docker daemon's address. If empty, DOCKER_HOST or the
	// default socket is used.
	Docker string
	// File is the compose file, whose build keys specify what to build.
	File string
	// Options specifies how File is loaded.
	compose.Options
	// Platform is the platform of builds that set none. If empty, it is Docker's.
	Platform string
	// Rehearsal is set if the images are only for a rehearsal.
	Rehearsal bool
	// NoCache disables the build cache.
	NoCache bool
	// Tell receives progress messages.
	Tell func(service, text string)
	// Warn receives the warnings about secrets in build contexts, before any build starts.
	Warn func(compose.Warning)
}

// buildAll builds the images of the services that have a build key, using this
// host's Docker, and returns their names by service. Each name ends with a
// prefix of the image ID, so a rebuild gets a new name and the earlier image
// remains available for a rollback.
func buildAll(ctx context.Context, o buildOptions) (map[string]string, error) {
	builds, err := compose.LoadBuilds(ctx, o.File, o.Options)
	if err != nil {
		return nil, err
	}
	if len(builds) == 0 {
		return nil, fmt.Errorf("%s has no service with a build key", o.File)
	}
	for _, w := range composebuild.Warnings(builds) {
		o.Warn(w)
	}
	images := map[string]string{}
	bases := composebuild.Bases{}
	for _, b := range builds {
		if len(b.Unknown) > 0 {
			return nil, fmt.Errorf("%s: services.%s.build: %s: not supported here; build the image with docker build and deploy it by name", o.File, b.Service, strings.Join(b.Unknown, ", "))
		}
		if strings.Contains(b.Image, "@") {
			return nil, fmt.Errorf("%s: services.%s.image: %s has a digest, so a build cannot be tagged with it; remove the digest", o.File, b.Service, b.Image)
		}
		options := composebuild.Options(b)
		tags := options.Tags
		if err := bases.Apply(&options); err != nil {
			return nil, fmt.Errorf("%s: %w", b.Service, err)
		}
		if o.Rehearsal {
			// No project's name has a dot.
			isolateBuild(&options, o.Side.Name+"."+api.RehearsalTag)
		} else if o.Side.Name != "" {
			isolateBuild(&options, o.Side.Name)
		}
		if options.Omit, _, err = composebuild.Screen(b); err != nil {
			return nil, fmt.Errorf("%s: %w", b.Service, err)
		} else if len(options.Omit) > 0 {
			o.Tell(b.Service, "omitting files with secrets from the build context: "+strings.Join(options.Omit, ", "))
		}
		options.NoCache = options.NoCache || o.NoCache
		options.Platform = cmp.Or(options.Platform, o.Platform)
		options.Tell = func(text string) { o.Tell(b.Service, text) }
		id, err := build.Image(ctx, o.Docker, options)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", b.Service, err)
		}
		images[b.Service] = uniqueImageName(imageName(o.Side.Name, b.Service, b.Image), id, o.Rehearsal)
		if len(options.Tags) == 0 {
			bases.Add(images[b.Service], tags)
		}
		if err := build.Tag(ctx, o.Docker, id, images[b.Service]); err != nil {
			return nil, fmt.Errorf("%s: %w", b.Service, err)
		}
	}
	return images, nil
}

// isolateBuild keeps a build from writing the tags and the cache mounts that production's builds use.
func isolateBuild(o *build.Options, owner string) {
	args := map[string]string{}
	maps.Copy(args, o.Args)
	args["BUILDKIT_CACHE_MOUNT_NS"] = "supervisord-" + owner
	o.Args = args
	o.Tags = nil
}

// uniqueImageName returns the name under which a built or uploaded image is deployed or rehearsed.
func uniqueImageName(image, id string, rehearsal bool) string {
	name := docker.Unique(image, id)
	if rehearsal {
		return docker.Unique(name[:strings.LastIndex(name, ":")+1]+api.RehearsalTag, id)
	}
	return name
}
