// Package composebuild converts the build key of a compose file to an image build.
// The commands and the conformance tests share the conversion.
package composebuild

import (
	"github.com/supervisord/supervisord/internal/host/docker/build"
	"github.com/supervisord/supervisord/internal/project/compose"
)

// Options returns the options that build a service's image.
func Options(b compose.Build) build.Options {
	return build.Options{
		Context: b.Context, Dockerfile: b.Dockerfile, Inline: b.Inline, Tags: append([]string{b.Image}, b.Tags...),
		Args: b.Args, Labels: b.Labels, Target: b.Target, Platform: b.Platform, Secrets: b.Secrets,
		Network: b.Network, ExtraHosts: b.ExtraHosts, CacheFrom: b.CacheFrom, SharedMemory: b.SharedMemory,
		NoCache: b.NoCache, Pull: b.Pull, SecretValues: b.SecretValues,
	}
}
