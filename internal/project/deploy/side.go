package deploy

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// In returns the Releases whose methods act on the target's project.
func (r *Releases) In(target state.DeployTarget) *Releases {
	scoped := *r
	scoped.target = target
	return &scoped
}

// current returns the view of the target's project.
func (r *Releases) current() state.Cluster {
	c, _ := r.Cluster.Current()
	return c.In(r.target.Project)
}

// propose commits commands to the target's project.
func (r *Releases) propose(ctx context.Context, cmds ...state.Command) error {
	c := r.current()
	scoped := make([]state.Command, len(cmds))
	for n, cmd := range cmds {
		scoped[n] = c.Scoped(cmd)
	}
	return r.Cluster.Propose(ctx, scoped...)
}

// admit checks that the target's project accepts a deploy. It returns the Releases that resolves the
// project's files, and the deploy with qualified service names.
func (r *Releases) admit(c state.Cluster, d exchange.Deploy) (*Releases, exchange.Deploy, error) {
	if r.target == (state.DeployTarget{}) {
		return r, d, nil
	}
	if err := r.checkTarget(d); err != nil {
		return nil, d, &exchange.Error{Status: http.StatusBadRequest, Message: err.Error()}
	}
	if r.SideProjects == nil {
		return nil, d, conflict(errors.New("this daemon does not run side projects"))
	}
	p, err := c.ProjectWith(r.target.Options)
	if err != nil {
		return nil, d, conflict(err)
	}
	side := *r
	side.project, side.side = p, r.SideProjects(p, r.target.Restricted)
	side.Projects = side.side
	if p.IsPreview() {
		// The project stays a preview if its declaration or the project itself is removed before the commit.
		side.target.Options = state.ProjectOptions{Expire: &p.Expire, Idle: &p.Idle}
	}
	return &side, withQualifiedNames(p.Name, d), nil
}

func (r *Releases) checkTarget(d exchange.Deploy) error {
	switch {
	case r.target.Project == "" && r.target.Restricted:
		return errors.New("a token that is limited to projects requires --project")
	case r.target.Project == "":
		return errors.New("--expire and --idle require --project")
	case d.Canary != 0:
		return errors.New("only the main project supports canaries")
	case d.Restore != nil:
		return errors.New("only the main project supports a rebuild; deploy, and then run supervisord backup restore ID")
	}
	return state.CheckProjectName(r.target.Project)
}

func withQualifiedNames(project string, d exchange.Deploy) exchange.Deploy {
	qualify := func(name string) string { return state.Qualify(project, state.Unqualify(project, name)) }
	images := map[string]string{}
	for name, image := range d.Images {
		images[qualify(name)] = image
	}
	d.Images = images
	if given := d.Confirm; given != nil {
		d.Confirm = &state.Confirmation{Project: given.Project}
		for _, name := range given.Storage {
			d.Confirm.Storage = append(d.Confirm.Storage, qualify(name))
		}
	}
	return d
}

// renew applies the options of a deploy that creates no revision, and restarts a preview's lifetime.
// A preview always has options; see admit.
func (r *Releases) renew(ctx context.Context, c state.Cluster) error {
	if r.target.Options == (state.ProjectOptions{}) {
		return nil
	}
	return r.propose(ctx, state.SetSpec{Spec: c.Spec, Base: c.Spec.Revision, Options: r.target.Options})
}

// checkRollback returns an error if the target could not deploy a retained spec.
func (r *Releases) checkRollback(ctx context.Context, c state.Cluster, to state.Spec) error {
	r, _, err := r.admit(c, exchange.Deploy{})
	if err != nil || !r.target.Restricted {
		return err
	}
	if !reflect.DeepEqual(to.Previews, c.Spec.Previews) {
		return conflict(errors.New("a token that is limited to projects cannot change x-supervisor.previews"))
	}
	earlier := c
	earlier.Spec = to
	if _, _, err := r.specOf(ctx, earlier, exchange.Deploy{}); err != nil {
		return err
	}
	return r.checkNeighbors(c, to)
}

func conflict(err error) error {
	return &exchange.Error{Status: http.StatusConflict, Message: err.Error(), Hint: "nothing was changed"}
}

// isSideBuild reports whether an image was built for a side project. Such an image is named
// PROJECT.SERVICE whatever the image key is, so that it shares no tag with another project.
func isSideBuild(project, image string) bool {
	return project != "" && builtFrom(image) != "" && !strings.Contains(image, "/") &&
		strings.HasPrefix(image, state.Qualify(project, ""))
}

// lastSideBuilds is lastBuilds for a side project. Without it, the services would get the image that
// the file names, which may be production's.
func lastSideBuilds(active, spec state.Spec, given map[string]string) (images map[string]string, notes []string) {
	images = map[string]string{}
	names := slices.Sorted(maps.Keys(spec.Services))
	for _, builder := range names {
		built := spec.Services[builder]
		last := imageOf(active.Services[builder])
		if !built.HasBuild || built.PullPolicy == "always" || !isSideBuild(built.Project, last) {
			continue
		}
		for _, name := range names {
			own := imageOf(active.Services[name])
			shares := imageOf(spec.Services[name]) == imageOf(built)
			// With --build --only, the builder's new image hides which services share its image key.
			leftBehind := given[builder] != "" && repository(own) == repository(last)
			switch {
			case given[name] != "":
			case leftBehind, shares && isSideBuild(built.Project, own):
				images[name] = own
			case shares:
				images[name] = last
			}
		}
		if given[builder] == "" {
			notes = append(notes, keepsBuild(builder, last))
		}
	}
	return images, notes
}
