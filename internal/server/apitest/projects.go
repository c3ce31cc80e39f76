package apitest

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// ProjectSpec returns the spec of a side project with the services web and db. Its hostname is
// NAME.example.org.
func ProjectSpec(project string) state.Spec {
	example := ExampleSpec()
	web, db := example.Services["backend"], example.Services["postgres"]
	web.Name, web.Project = state.Qualify(project, "web"), project
	web.Replicas, web.Autoscale.Min = 1, 1
	web.Container.Image = project + "/web:1"
	web.Container.Networks = []state.Attachment{{Network: project + "_default", Aliases: []string{"web"}}}
	web.Ingress.Hosts = []string{project + ".example.org"}
	db.Name, db.Project = state.Qualify(project, "db"), project
	db.Database.Name, db.Container.Mounts[0].Source = db.Name, project+"_data"
	return state.Spec{Hash: project, Project: project, Services: map[string]state.Service{web.Name: web, db.Name: db}}
}

// AddProject upgrades the example's host and adds a side project with ProjectSpec. Each of its
// services has a ready instance with one log line.
func (b *Backend) AddProject(name string, o state.ProjectOptions) {
	b.Must(state.RegisterHost{
		Name: "alpha", Server: "s1", Address: "10.0.0.1", CPUs: 8, Memory: 16 << 30, Version: "1.0.0", Format: state.Format,
	})
	b.Must(state.InProject{Project: name, Command: state.SetSpec{Host: "alpha", By: "root", Spec: ProjectSpec(name), Options: o}})
	b.launch(state.Qualify(name, "db"), 1)
	b.launch(state.Qualify(name, "web"), 1)
	c, _ := b.Current()
	b.Must(state.ConfirmRoutes{Host: "alpha", Index: c.Index})
	if c = c.Only(name); c.Rollout.Active() {
		b.Must(c.Scoped(state.FinishRollout{Revision: c.Spec.Revision}))
	}
	for i := range c.Instances.Values() {
		b.Say(i.ID, b.Now().Format(time.RFC3339Nano)+" "+i.Service+" has started")
	}
}

// DeployerFor implements api.ProjectBackend. A new project starts from ProjectSpec. A restricted
// deploy rejects a text that contains "privileged".
func (b *Backend) DeployerFor(target state.DeployTarget) server.Deployer { return deployer{b, target} }

type deployer struct {
	*Backend
	target state.DeployTarget
}

func (p deployer) Preview(ctx context.Context, c state.Cluster, d api.Deploy) (state.Spec, []string, error) {
	if p.target.Restricted && strings.Contains(d.Text, "privileged") {
		return state.Spec{}, nil, &api.Error{Status: http.StatusUnprocessableEntity, Message: "privileged is not allowed"}
	}
	project := p.target.Project
	if c = c.In(project); len(c.Spec.Services) == 0 {
		c.Spec = ProjectSpec(project)
	}
	images := map[string]string{}
	for service, image := range d.Images {
		images[state.Qualify(project, state.Unqualify(project, service))] = image
	}
	d.Images = images
	return p.Backend.Preview(ctx, c, d)
}

func (p deployer) Deploy(ctx context.Context, d api.Deploy) (exchange.Deployment, error) {
	c, _ := p.Current()
	c = c.In(p.target.Project)
	spec, _, err := p.Preview(ctx, c, d)
	if err != nil {
		return exchange.Deployment{}, err
	}
	cmd := state.SetSpec{Spec: spec, Base: c.Spec.Revision, Host: "alpha", By: d.By, Options: p.target.Options}
	err = p.Propose(ctx, c.Scoped(cmd))
	c, _ = p.Current()
	return exchange.Deployment{Revision: c.In(p.target.Project).Spec.Revision}, err
}
