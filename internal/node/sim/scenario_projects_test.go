package sim

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing/fstest"
	"time"

	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/state"
)

// Side projects start from the main project's first file. Projects whose names start with "pr-" are previews.

// withSideProjects interleaves the steps of side projects with those of some scenarios. It has a separate
// random stream, so that a seed's other steps do not depend on it.
func withSideProjects(sc scenario, g generator, forced bool) scenario {
	if g.random = rand.New(rand.NewPCG(sc.seed, 3)); !g.chance(0.2) && !forced {
		return sc
	}
	for n := range sc.hosts {
		if sc.hosts[n].spareMiB < roomyHost().spareMiB {
			// A deploy needs room for one instance of each service.
			sc.hosts[n].spareMiB += 128 * int64(1+len(sc.project.services())/len(sc.hosts))
		}
	}
	for _, project := range g.pick([]string{"pr-1"}, []string{"staging"}, []string{"staging", "pr-1"}, []string{"pr-1", "pr-2"}) {
		g.project = sc.project
		at := 0
		for n, st := range g.sideSteps() {
			st.project, st.settled, st.after = project, g.chance(0.3), g.between(0, g.pick(3*time.Second, 30*time.Second))
			if st.service != "" {
				st.service = state.Qualify(project, st.service)
			}
			at = afterAimed(sc.steps, min(len(sc.steps), at+min(1, n)+g.intn(2)))
			sc.steps = slices.Insert(sc.steps, at, st)
		}
	}
	return sc
}

// sideSteps draws the life of a side project. A deploy's lasts is the lifetime of a preview.
func (g *generator) sideSteps() []step {
	supported := []string{
		"deploy", "rollback", "restart", "run-job", "stop", "scale", "crash", "crash-all", "exit", "hang",
		"backup", "verify", "restore", "move", "recover", "switch", "failover",
	}
	steps := []step{{action: "deploy", lasts: g.pick(0, 0, 30*time.Second, 2*time.Minute)}}
	for count := 2 + g.intn(4); len(steps) < count; {
		st := g.nextStep()
		if st.action == "edit" {
			st.action = "deploy"
		}
		if slices.Contains(supported, st.action) {
			steps = append(steps, st)
		}
	}
	if g.chance(0.6) {
		steps = append(steps, step{action: "remove-project", n: g.intn(2)})
		if g.chance(0.3) {
			steps = append(steps, step{action: "deploy", n: 1})
		}
	}
	return steps
}

// longLifetime is the lifetime of a preview that outlasts its run.
const longLifetime = 72 * time.Hour

// deployTarget returns the project that a step deploys, and the text of its file after the step's edit.
func (w *world) deployTarget(st step) (target state.DeployTarget, text string) {
	if st.project == "" {
		return target, w.edited(st.edit).text
	}
	w.guard.Lock()
	defer w.guard.Unlock()
	keys, deployed := w.written[w.latest.In(st.project).Spec.Source]
	if !deployed {
		keys = w.scenario.project
	}
	if target.Project = st.project; strings.HasPrefix(st.project, "pr-") && !deployed {
		if target.Options.Expire = new(longLifetime); st.lasts > 0 {
			target.Options.Expire = &st.lasts
		}
	}
	keys = keys.with(st.edit).without("x-supervisor")
	maps.DeleteFunc(keys, func(path, _ string) bool { return strings.HasSuffix(path, ".tls") })
	if keys.has("wiki", "x-autoscale.idle") {
		target.Options.Idle = new(simIdle)
	}
	text = strings.NewReplacer(
		".test]", "."+st.project+".test]", "/srv", "/opt/"+st.project, networkRoot, networkRoot+"/"+st.project,
	).Replace(keys.yaml())
	w.written[text] = keys
	return target, text
}

// sideFiles is a deploy.Projects for side projects that consist of a compose file alone.
type sideFiles struct {
	deploy.Projects
	check *checker
	side  compose.Side
}

// Resolve implements deploy.Projects.
func (f sideFiles) Resolve(ctx context.Context, c state.Cluster, text []byte, _ *state.Bundle) (state.Spec, []string, error) {
	f.side.Declared, _ = c.Declaration()
	p, err := compose.Parse(ctx, composeFile().Path, text, compose.Options{Dir: "/etc/supervisord", FS: fstest.MapFS{}, Side: f.side})
	if err != nil {
		return state.Spec{}, nil, err
	}
	f.check.mu.Lock()
	defer f.check.mu.Unlock()
	f.check.good[p.Spec.Hash] = true
	return p.Spec, nil, nil
}

// TraceKeys implements deploy.Projects.
func (sideFiles) TraceKeys(_ context.Context, _ state.Cluster, spec state.Spec, _ *state.Bundle, _ map[string]string) (state.Spec, error) {
	return spec, nil
}

// Finish implements deploy.Projects.
func (sideFiles) Finish(_ state.Cluster, spec state.Spec) state.Spec { return spec }

// CheckImageFiles is never called, because simulated images have no files.
func (sideFiles) CheckImageFiles(state.Cluster, state.Spec, *state.Bundle, string, []state.InputFile) error {
	return errors.ErrUnsupported
}

func attachSideProjects(w *world) hooks {
	return hooks{
		actions: map[string]func(step){"remove-project": func(st step) {
			w.command(state.RemoveProject{Project: st.project, Volumes: st.n == 1, By: operator})
		}},
		parts: func(_ *simHost, p *node.Parts) {
			p.Releases.SideProjects = func(p state.Project, _ bool) deploy.SideProject {
				return sideFiles{check: w.check, side: compose.Side{Name: p.Name, Preview: p.IsPreview()}}
			}
		},
		tick: w.findLeftovers,
	}
}

// sharedVolumeName is the name of a volume that is the same in all projects.
const sharedVolumeName = "media"

// removeProject is a upkeep.RemovalStep that deletes a project's volumes.
func (h *dataHost) removeProject(_ context.Context, c state.Cluster, p state.Project) error {
	defer h.model.lock()()
	for _, s := range c.Storage.Prefix(state.Qualify(p.Name, "")) {
		if p.IsPreview() && s.Type == "volume" && s.Source == sharedVolumeName {
			maps.DeleteFunc(h.local, func(path string, _ directory) bool { return strings.HasPrefix(path, volumeRoot+s.Source) })
		}
	}
	maps.DeleteFunc(h.local, func(path string, _ directory) bool {
		return p.Removal.Volumes && strings.HasPrefix(path, volumeRoot+p.Name+"_")
	})
	return nil
}

// giveUpProject ends the claims of a project that is being removed with its data.
func (d *dataModel) giveUpProject(c state.Cluster) {
	if p, _ := c.Projects.Get(c.Scope()); p.Removal.Volumes {
		d.claims = slices.DeleteFunc(d.claims, func(k *claim) bool { return c.Owns(k.service) })
		d.deleted = d.deleted.union(d.writesOf(c.Owns))
	}
}
