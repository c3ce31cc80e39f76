package compose

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// serviceHash identifies what an instance is created from: its container and
// the port published for the load balancer. It excludes the instance count and
// the other ingress settings.
func serviceHash(s state.Service) (string, error) {
	part := struct {
		Container state.Container `json:"container"`
		Port      int             `json:"port"`
		// The instances of a service with a standby are created without its names.
		Standby bool `json:"standby,omitempty"`
		// Callers keep their connections, which take another path only once the instances are replaced.
		Internal bool `json:"internal,omitempty"`
	}{Container: s.Container, Standby: s.HasStandby(), Internal: s.IsInternal()}
	if s.Ingress != nil {
		part.Port = s.Ingress.Port
	}
	// MustExist does not affect the container.
	part.Container.Mounts = withoutCopies(part.Container.Mounts)
	for i := range part.Container.Mounts {
		part.Container.Mounts[i].MustExist = false
	}
	return digest(part)
}

// specHash hashes a spec, excluding its revision, source text and inputs.
func specHash(s state.Spec) (string, error) {
	s.Revision = 0
	s.Hash = ""
	s.Source = ""
	s.Inputs = nil
	s.Services = maps.Clone(s.Services)
	for name, service := range s.Services {
		// Omitted so that an unchanged file keeps its hash across versions.
		service.ExplicitGrace = false
		service.ExplicitDrain = false
		service.SharedMounts = nil
		service.Container.Mounts = withoutCopies(service.Container.Mounts)
		s.Services[name] = service
	}
	return digest(s)
}

// digest returns the first half of the SHA-256 of v's JSON, as 32 hex digits.
// The JSON key order is deterministic.
func digest(v any) (string, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return "", fmt.Errorf("hash spec: %w", err)
	}
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:16]), nil
}

// Rehash returns an unpinned spec with its hashes computed as Parse computes them.
func Rehash(spec state.Spec) (state.Spec, error) {
	services := map[string]state.Service{}
	for name, s := range spec.Services {
		var err error
		if s.Hash, err = serviceHash(s); err != nil {
			return spec, err
		}
		services[name] = s
	}
	spec.Services = services
	var err error
	spec.Hash, err = specHash(spec)
	return spec, err
}

// withoutCopies returns the mounts as the compose file declares them.
func withoutCopies(mounts []state.Mount) []state.Mount {
	mounts = slices.Clone(mounts)
	for n := range mounts {
		mounts[n].Copy, mounts[n].Edit = state.FileCopy{}, ""
	}
	return mounts
}
