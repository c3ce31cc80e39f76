package helpers

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
)

// This file keeps a set of helper containers running. They belong to the daemon
// rather than to a service, and they outlive the daemon.

// Spec describes a helper container. It has a read-only root file system, and no
// capabilities unless it sets Firewall.
type Spec struct {
	// Name is the start of the container's name. It is unique within a set.
	Name string
	// Image is the container's image. If it is empty, the container has only the
	// supervisord binary, and Command holds the binary's arguments.
	Image   string
	Command []string
	Env     []string
	Mounts  []Mount
	// Outside gives the container a route to other hosts. Inside is the ID of a container
	// whose network namespace it shares. With neither, it has no network.
	Outside bool
	Inside  string
	// Firewall lets the container change the packet filter of its network namespace.
	Firewall bool
	// Generation replaces the container when it changes.
	Generation string
}

// Mount is a host directory in a container.
type Mount struct {
	Source, Target string
	ReadOnly       bool
}

// Definition returns a hash of the spec.
func (s Spec) Definition() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %v %t %q %q", s.Name, s.Image, s.Command, s.Env, s.Mounts, s.Outside, s.Inside, s.Generation))
	return hex.EncodeToString(sum[:6])
}

// Container is a helper container as reported by Docker.
type Container struct {
	ID, Definition string
	Running        bool
}

// Engine manages the containers of one set, and no others.
type Engine interface {
	// List returns the containers, running or not.
	List(ctx context.Context) ([]Container, error)
	// Start creates and starts a container.
	Start(ctx context.Context, s Spec) error
	// Remove kills and removes a container. It succeeds if the container does not exist.
	Remove(ctx context.Context, id string) error
}

// Sync removes the containers that are stopped or not wanted, and then starts the missing
// ones. It starts nothing unless all removals succeed, because a replacement may use the
// same files or ports.
func Sync(ctx context.Context, e Engine, wanted []Spec) error {
	found, err := e.List(ctx)
	if err != nil {
		return err
	}
	running := map[string]bool{}
	for _, c := range found {
		if c.Running && slices.ContainsFunc(wanted, func(s Spec) bool { return s.Definition() == c.Definition }) {
			running[c.Definition] = true
			continue
		}
		err = errors.Join(err, e.Remove(ctx, c.ID))
	}
	if err != nil {
		return err
	}
	for _, s := range wanted {
		if !running[s.Definition()] {
			err = errors.Join(err, e.Start(ctx, s))
		}
	}
	return err
}
