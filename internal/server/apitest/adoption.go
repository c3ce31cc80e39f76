package apitest

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Runs adds an unmanaged container. A container without a project is found only
// by name, and belongs to the service given with that name.
func (b *Backend) Runs(k state.Candidate) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.foreign = append(b.foreign, k)
}

// All implements api.Backend.
func (b *Backend) All(ctx context.Context, named map[string]string) ([]state.Candidate, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	var all []state.Candidate
	for _, k := range slices.Clone(b.foreign) {
		for ref, service := range named {
			if ref == k.Name || strings.HasSuffix(ref, "/"+k.Name) {
				k.Service = service
			}
		}
		for i := range b.cluster.Instances.Values() {
			if i.Container == k.Container {
				k.Adopted = i.Name
			}
		}
		if k.Service != "" {
			all = append(all, k)
		}
	}
	return all, nil
}

// Reachable implements api.Backend. The images of all revisions are available.
func (b *Backend) Reachable(context.Context, uint64) error { return nil }

// AllPulls reports a completed pull for each image that was deployed by name.
func (b *Backend) AllPulls(context.Context) []api.ImagePull {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.pulls)
}

// HaveImages implements api.Backend. An image named "nowhere" is unavailable.
func (b *Backend) HaveImages(_ context.Context, services []string) error {
	c, _ := b.Current()
	for _, name := range services {
		if strings.HasPrefix(c.Spec.Services[name].Container.Image, "nowhere") {
			return &api.Error{Status: http.StatusConflict, Message: "not every host has the images"}
		}
	}
	return nil
}

// RunCompose adds the containers that docker compose would run for the example:
// two adoptable backends, a database that cannot be adopted, and a service
// missing from the compose file. It also adds a plain container named
// "old-backend".
func (b *Backend) RunCompose() {
	on := func(service, container, name, address string) state.Adoptee {
		return state.Adoptee{Service: service, Host: "alpha", Container: container, Name: name, Restart: "always", Address: address}
	}
	b.Runs(state.Candidate{Adoptee: on("backend", "c1", "acme_backend_1", "127.0.0.1:8001"), Image: "acme/backend:1.3",
		Differences: []string{"image acme/backend:1.3, the file specifies acme/backend:1.4", "without the variables API_KEY"}})
	b.Runs(state.Candidate{Adoptee: on("backend", "c2", "acme_backend_2", "127.0.0.1:8002"), Image: "acme/backend:1.4"})
	b.Runs(state.Candidate{Adoptee: on("postgres", "c3", "acme_postgres_1", ""), Image: "postgres:15"})
	b.Runs(state.Candidate{Adoptee: on("cache", "c4", "acme_cache_1", ""), Image: "redis:7", Cannot: `the compose file has no service "cache"`})
	b.Runs(state.Candidate{Adoptee: on("", "c5", "old-backend", "127.0.0.1:8009"), Image: "acme/backend:0.9"})
	b.Runs(state.Candidate{Adoptee: on("", "c6", "sick-backend", "127.0.0.1:8010"), Image: "acme/backend:0.8", Unhealthy: "GET /health: connection refused"})
}

// Settle completes all transitions in progress: starting instances become ready
// and leaving instances are removed.
func (b *Backend) Settle() {
	c, _ := b.Current()
	for i := range c.Instances.Values() {
		if i.Active() && i.Phase != state.Ready {
			b.Must(state.Observe{ID: i.ID, Phase: state.Ready, Container: i.Container, Address: i.Address})
		}
		if !i.Active() {
			b.Must(state.Gone{ID: i.ID})
		}
	}
}

// SetAutoscale implements server.ReleaseBackend.
func (*Backend) SetAutoscale(text []byte, service string, values map[string]string) ([]byte, error) {
	return compose.SetAutoscale("docker-compose.prod.yml", text, service, values)
}
