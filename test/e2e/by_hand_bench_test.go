package e2e_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/go-connections/nat"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/host/docker"
)

// byHand measures the time from creation to first response of an additional
// container, cloned from the running one with plain Docker calls. The container
// is created at the given delay after the same load step that makes supervisord
// scale out.
func byHand(b *testing.B, after time.Duration) time.Duration {
	b.Helper()
	s := plain(b, strings.Replace(scaled, "max: 4", "max: 1", 1))
	defer s.close()
	like := s.ready(1)[0].Container
	load, end := s.load(demo.LoadOptions{Open: true, Rate: 5, Fresh: 1})
	defer end()
	time.Sleep(2 * time.Second)
	if err := load.SetRate(70); err != nil {
		b.Fatal(err)
	}
	time.Sleep(after)
	return s.another(b, like)
}

// another starts a clone of a running container and returns the time until it
// responds.
func (s *site) another(b *testing.B, like string) time.Duration {
	b.Helper()
	api, err := docker.NewClient("")
	if err != nil {
		b.Fatal(err)
	}
	defer api.Close()
	c, err := api.ContainerInspect(s.ctx, like)
	if err != nil {
		b.Fatal(err)
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	address := free.Addr().String()
	if err := free.Close(); err != nil {
		b.Fatal(err)
	}
	// Without labels, supervisord ignores the container.
	c.Config.Labels, c.Config.Hostname = nil, ""
	_, port, _ := net.SplitHostPort(address)
	for p := range c.HostConfig.PortBindings {
		c.HostConfig.PortBindings[p] = []nat.PortBinding{{HostIP: "127.0.0.1", HostPort: port}}
	}
	begin := time.Now()
	made, err := api.ContainerCreate(s.ctx, c.Config, c.HostConfig, &network.NetworkingConfig{}, nil, "")
	if err != nil {
		b.Fatal(err)
	}
	defer func() {
		if err := api.ContainerRemove(context.WithoutCancel(s.ctx), made.ID, container.RemoveOptions{Force: true}); err != nil {
			b.Error(err)
		}
	}()
	if err := api.ContainerStart(s.ctx, made.ID, container.StartOptions{}); err != nil {
		b.Fatal(err)
	}
	wait.Until(b, "the container responds", func(context.Context) error {
		answer, err := http.Get("http://" + address + "/")
		if err != nil {
			return err
		}
		return errors.Join(answer.Body.Close(), wait.Expect(answer.StatusCode == http.StatusOK, "%s", answer.Status))
	}, wait.Every(time.Millisecond))
	return time.Since(begin)
}
