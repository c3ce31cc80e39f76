package docker_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"

	"github.com/supervisord/supervisord/internal/base/wait"
)

// BenchmarkLaunch measures create, start and inspect of a container with a
// published port. Removal is not timed.
func BenchmarkLaunch(b *testing.B) {
	e := kit.New(b)
	for b.Loop() {
		c, err := e.Engine.Launch(b.Context(), e.Published(e.Container("serve", "80")))
		if err != nil {
			b.Fatal(err)
		}
		b.StopTimer()
		if err := e.Remove(b.Context(), c.ID); err != nil {
			b.Fatal(err)
		}
		b.StartTimer()
	}
}

// BenchmarkLaunchToServing measures a launch until the container accepts
// connections.
func BenchmarkLaunchToServing(b *testing.B) {
	e := kit.New(b)
	for b.Loop() {
		c, err := e.Engine.Launch(b.Context(), e.Published(e.Container("serve", "80")))
		if err != nil {
			b.Fatal(err)
		}
		wait.Until(b, "the server listens", func(context.Context) error {
			conn, err := net.Dial("tcp", c.Address)
			if err != nil {
				return err
			}
			return conn.Close()
		}, wait.Every(time.Millisecond))
		b.StopTimer()
		if err := e.Remove(b.Context(), c.ID); err != nil {
			b.Fatal(err)
		}
		b.StartTimer()
	}
}

// BenchmarkEngineFloor measures create and start with the bare Docker client, a
// lower bound for Launch.
func BenchmarkEngineFloor(b *testing.B) {
	e := kit.New(b)
	for b.Loop() {
		l := e.Published(e.Container("serve", "80"))
		c, err := e.Docker.ContainerCreate(b.Context(), &container.Config{Image: e.Image}, &container.HostConfig{}, &network.NetworkingConfig{}, nil, l.Name)
		if err != nil {
			b.Fatal(err)
		}
		if err := e.Docker.ContainerStart(b.Context(), c.ID, container.StartOptions{}); err != nil {
			b.Fatal(err)
		}
		b.StopTimer()
		if err := e.Docker.ContainerRemove(b.Context(), c.ID, container.RemoveOptions{Force: true}); err != nil {
			b.Fatal(err)
		}
		b.StartTimer()
	}
}

// BenchmarkInspect measures inspecting a running container, the last step of
// each Launch.
func BenchmarkInspect(b *testing.B) {
	e := kit.New(b)
	c := e.Run(e.Published(e.Container("serve", "80")))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := e.Inspect(b.Context(), c.ID); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkList measures listing ten containers.
func BenchmarkList(b *testing.B) {
	e := kit.New(b)
	for range 10 {
		e.Run(e.Launch(e.Container("serve", "80")))
	}
	for b.Loop() {
		if _, err := e.List(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
}
