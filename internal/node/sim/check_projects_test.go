package sim

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
)

// Every invariant of the generated simulation holds in each project. Side projects add these:
//
//   - isolation: a command for one project changes nothing of another, and no volume has another project's writes.
//   - production-wins: no preview changes which service a hostname of the main project leads to, or keeps the main
//     project from deploying what the preview has.
//   - eviction: only previews and stateless instances of other side projects are evicted, and only from a
//     host that is short of memory. Only the main project evicts the latter.
//   - expiry: a preview is removed when its lifetime ends, and not before.
//   - removal-ends: every available host confirms a removal.
//   - nothing-left: neither the state nor a host has anything of a project after its removal.

// projectFacts is what the checks remember about one project.
type projectFacts struct {
	lineage
	// releaseBegan is the start time of the last release, and evicted is the time of the last eviction.
	releaseBegan, evicted time.Time
	// failedShare maps each service of a release that has failed and is paused to the fraction
	// of its instances that had the new definition at that time. It is nil otherwise.
	failedShare map[string]float64
	// progress is the best score that the release with the revision progressOf has reached.
	progress   int
	progressOf uint64
	// fewest is the lowest number of instances that this release has had to provide.
	fewest int
}

// of returns the facts of a view's project. The caller must hold the guard.
func (w *world) of(c state.Cluster) *projectFacts {
	if w.projects[c.Scope()] == nil {
		w.projects[c.Scope()] = &projectFacts{}
	}
	return w.projects[c.Scope()]
}

func serviceIn(c state.Cluster, name string) state.Service {
	s, _ := c.Service(name)
	return s
}

// projectIn returns the project of a simulated service, even if that project no longer exists.
func projectIn(service string) string {
	if project, _, qualified := strings.Cut(service, "."); qualified {
		return project
	}
	return ""
}

// unwrap returns the project of a command, and the command without InProject. scoped is false for a
// command that concerns the entire cluster.
func unwrap(c state.Cluster, cmd state.Command) (project string, inner state.Command, scoped bool) {
	switch cmd := cmd.(type) {
	case state.InProject:
		return cmd.Project, cmd.Command, true
	case state.RemoveProject:
		return cmd.Project, cmd, true
	case state.ConfirmRemoval:
		return cmd.Project, cmd, true
	case state.SetSpec, state.RollBack, state.FinishRollout, state.PauseRollout, state.StartCanary, state.Promote:
		return "", cmd, true
	}
	if service := reflect.ValueOf(cmd).FieldByName("Service"); service.IsValid() {
		return projectIn(service.String()), cmd, service.String() != ""
	}
	i, found := c.Instances.Get(reflect.ValueOf(cmd).FieldByName("ID").String())
	return projectIn(i.Service), cmd, found
}

// projectRows is the part of the state that belongs to one project.
type projectRows struct {
	Spec      state.Spec
	Rollout   state.Rollout
	Releases  state.Table[state.Release]
	Instances []state.Instance
	Scales    []state.Scale
	Storage   []state.Storage
	Homes     []state.Home
	Backups   []state.BackupRecord
	Tasks     []state.Task
}

func rowsOf(c state.Cluster, project string) projectRows {
	c = c.Only(project)
	return projectRows{
		c.Spec, c.Rollout, c.Releases, slices.Collect(c.Instances.Values()), slices.Collect(c.Scales.Values()),
		slices.Collect(c.Storage.Values()), slices.Collect(c.Homes.Values()), slices.Collect(c.Backups.Values()),
		slices.Collect(c.Tasks.Values()),
	}
}

// accepted checks an accepted command in the view of its project.
func (k *checker) accepted(before, after state.Cluster, outer state.Command) {
	project, cmd, scoped := unwrap(before, outer)
	var displaced map[string]string
	if set, ok := cmd.(state.SetSpec); ok {
		displaced = before.In(project).PreviewsInTheWay(set.Spec)
	}
	for view := range before.Views() {
		if other := view.Scope(); displaced[other] != "" && k.sim.cfg.world != nil {
			k.sim.cfg.world.committed(view, after.In(other), state.RemoveProject{Project: other})
		} else if scoped && other != project && !reflect.DeepEqual(rowsOf(before, other), rowsOf(after, other)) {
			k.sim.fail("isolation", "%s in project %q changes project %q", short(cmd), project, other)
		}
	}
	before, after = before.In(project), after.In(project)
	if _, deploys := cmd.(state.SetSpec); deploys && after.InPreview(state.Qualify(project, "any")) {
		k.checkProductionWins(before.Main(), after)
	}
	if !isEviction(cmd) {
		k.command(before, after, cmd)
		k.lifecycle(before, after, cmd)
	}
	if w := k.sim.cfg.world; w != nil {
		w.locked(func() { w.reached[state.Kind(outer)] = true })
		w.committed(before, after, cmd)
	}
}

// checkProductionWins checks the view of a preview after its deploy, given the main project's view before.
func (k *checker) checkProductionWins(main, preview state.Cluster) {
	routes := func(c state.Cluster) lbconfig.Router {
		cfg, _ := agent.Sites(c, nil, "", c.Time)
		return lbconfig.NewRouter(cfg.Sites)
	}
	was, is := routes(main), routes(preview.Main())
	for name, s := range main.Spec.Services {
		if s.Ingress != nil && slices.ContainsFunc(s.Ingress.Hosts, func(host string) bool { return was.Service(host, "/") != is.Service(host, "/") }) {
			k.sim.fail("production-wins", "%s takes a hostname of %s", preview.Scope(), name)
		}
	}
	// This is production's revision after the branch is merged.
	merged := state.Spec{Project: main.Spec.Project, Services: map[string]state.Service{}, Networks: preview.Spec.Networks, Volumes: preview.Spec.Volumes}
	declared, _ := preview.Declaration()
	for _, s := range preview.Spec.Services {
		merged.Services[s.LocalName()] = s
		if declared != nil && s.Ingress != nil && slices.ContainsFunc(s.Ingress.Hosts, func(host string) bool { return !strings.HasSuffix(host, "."+declared.Domain) }) {
			k.sim.fail("production-wins", "%s has %v outside of %s", s.Name, s.Ingress.Hosts, declared.Domain)
		}
	}
	if err := preview.Main().CheckIsolation(merged); err != nil {
		k.sim.fail("production-wins", "%s blocks a deploy: %v", preview.Scope(), err)
	}
}

// The reasons for evicting an instance of a preview, and of a permanent side project.
const (
	evictionReason     = "a permanent project needs its memory"
	displacementReason = "the main project needs its memory"
)

func isEviction(cmd state.Command) bool {
	drain, _ := cmd.(state.Drain)
	return drain.Why == evictionReason || drain.Why == displacementReason
}

// isDisplaceable reports whether the main project may have the memory of a permanent side project's instance.
func isDisplaceable(c state.Cluster, i state.Instance) bool {
	view := c.For(i.Service)
	stateful := slices.ContainsFunc(view.Spec.Sidecars(i.Service), func(s state.Service) bool { return s.Stateful })
	permanent := view.Scope() != "" && !c.InPreview(i.Service)
	return permanent && i.Role == state.RoleServing && i.Owner == "" && !c.HoldsData(i) && !stateful
}

func isRemoved(c state.Cluster, service string) bool {
	p, _ := c.Projects.Get(projectIn(service))
	return p.Removed()
}

// checkProjectCommand checks evictions and expiry. The caller must hold the guard.
func (w *world) checkProjectCommand(c state.Cluster, cmd state.Command) {
	p, _ := c.Projects.Get(c.Scope())
	if !w.reclaimed.IsZero() && !p.IsPreview() {
		w.reclaimed = time.Now()
	}
	switch cmd := cmd.(type) {
	case state.RemoveProject:
		if cmd.Expired && time.Until(p.Expires) > state.MaxSkew && w.calmSince.Before(p.Created) {
			w.fail("expiry", "%s is removed %s early", p.Name, time.Until(p.Expires))
		}
		// A new project with this name starts at revision 1 again.
		*w.of(c) = projectFacts{}
		for name := range w.completed {
			if c.Owns(name) {
				delete(w.completed, name)
			}
		}
	case state.Drain:
		if !isEviction(cmd) {
			return
		}
		if w.of(c).evicted = time.Now(); p.IsPreview() {
			w.reached["eviction"], w.reclaimed = true, time.Now()
		} else {
			w.reached["displacement"] = true
		}
		// The release advances again from what the eviction has left.
		w.of(c).progressOf = 0
		i, _ := c.Instances.Get(cmd.ID)
		host := w.hostNamed(i.Host)
		free := w.machines[host].memory - setAsideOn(c, host)
		for _, other := range c.OnHost(i.Host) {
			free -= w.memoryOf(other)
		}
		if (!p.IsPreview() && !isDisplaceable(c, i)) || free >= awaitedBefore(c, p) {
			w.fail("eviction", "%s is evicted from %s, which has %d MiB free", i.ID, i.Host, free>>20)
		}
	}
}

// awaitedBefore returns an upper bound of the memory that the projects with priority over p are waiting for.
func awaitedBefore(c state.Cluster, p state.Project) (memory int64) {
	for name, s := range c.Services() {
		if c.InPreview(name) || s.Project == p.Name || (s.Once() && !s.Scheduled() && isDone(c, name)) {
			continue
		}
		view, hosts := c.For(name), map[string]int{}
		good, _ := lastGood(view, name)
		count := mostDesired(view, name)
		_, busy := c.Tasks.Get(name)
		_, moving := c.MoveOf(name)
		for i := range c.Replicas(name) {
			// A second instance on a host may be about to move.
			h, _ := c.Hosts.Get(i.Host)
			hosts[i.Host]++
			stays := i.Phase == state.Ready && !isOutdated(s, i) && i.Unhealthy == "" && mayRunOn(c, s, h)
			if stays && !busy && !moving && !view.Canary.Of(name) && (hosts[i.Host] == 1 || c.Hosts.Len() == 1) {
				count--
			}
		}
		memory += int64(max(0, count)) * max(s.Container.Resources.Memory(), good.Container.Resources.Memory())
	}
	return memory
}

func isDone(c state.Cluster, job string) bool {
	run, _ := c.Jobs.Get(job)
	return run.State != ""
}

// withheldFrom returns the free memory of a host that a service may be denied. The caller must hold the guard.
func (w *world) withheldFrom(c state.Cluster, s state.Service, h *simHost) int64 {
	const cooldown = 150 * time.Second
	p, side := c.Projects.Get(s.Project)
	switch {
	case !side:
		return 0
	case p.IsPreview() && !w.reclaimed.IsZero() && (time.Since(w.reclaimed) < cooldown || c.Main().Rollout.Active()):
		return w.machines[h].memory
	}
	return awaitedBefore(c, p)
}

// givesWay reports whether an instance must give up its memory for a service.
func givesWay(c state.Cluster, i state.Instance, s state.Service) bool {
	parked := i.Phase == state.Parked && (s.Project == "" || s.Project == projectIn(i.Service))
	return i.Phase == state.Done || parked || (c.InPreview(i.Service) && !c.InPreview(s.Name))
}

// checkProjects checks that previews expire and that removals end. The caller must hold the guard.
func (w *world) checkProjects(c state.Cluster) {
	for name, p := range c.Projects.All() {
		if p.IsPreview() && !p.Removed() && p.Expire < longLifetime {
			const graceAfterDowntime = 16 * time.Minute
			w.owe("expiry", fmt.Sprint(name, p.Expires), p.Expire+graceAfterDowntime, func() string { return name + " has not expired" })
		}
		for _, host := range c.UnconfirmedHosts(p) {
			if !w.machines[w.hostNamed(host)].away {
				w.owe("removal-ends", name+" "+host, stallLimit, func() string { return host + " has not removed " + name })
			}
		}
	}
	w.checkLeftoversEnd(c)
	for _, what := range w.leftovers {
		w.owe("nothing-left", what, 5*time.Second, func() string { return what + " has been left" })
	}
}

// findLeftovers records what remains of the projects whose removal has ended.
func (w *world) findLeftovers(c state.Cluster) {
	if c.ProjectChanges == 0 {
		return
	}
	var found []string
	note := func(project, what string) {
		if p, exists := c.Projects.Get(project); project != "" && (!exists || p.Removal.Done) {
			found = append(found, what+" of "+project)
		}
	}
	for name, self := range c.Hosts.All() {
		if len(self.Leftovers) > 0 {
			// See checkLeftoversEnd.
			continue
		}
		h := w.hostNamed(name)
		for _, project := range h.engine.Projects() {
			note(project, "on "+name+", a network")
		}
		for _, k := range h.engine.Own() {
			note(projectIn(k.Service), "on "+name+", a container")
		}
		for _, site := range h.balance.Config().Sites {
			note(projectIn(site.Service), "on "+name+", a site")
		}
		w.locked(func() {
			for _, b := range w.machines[h].balancers {
				note(projectIn(b.Service), "on "+name+", a load balancer")
			}
		})
	}
	w.locked(func() {
		for project := range w.projects {
			p, exists := c.Projects.Get(project)
			if project == "" || (exists && !p.Removal.Done) {
				continue
			}
			kept := exists && !p.Removal.Volumes
			if rows := rowsOf(c, project); len(rows.Instances)+len(rows.Scales) > 0 || (!kept && len(rows.Storage)+len(rows.Homes) > 0) {
				note(project, "in the state, a row")
			}
		}
		w.leftovers = found
	})
}

// checkVolumeOwner checks that a container that has started finds no other project's writes in its volumes.
func (d *dataModel) checkVolumeOwner(k *dataContainer) {
	for _, m := range k.mounts {
		if has := k.host.contents(m); m.Type == "volume" && has.count() > 0 {
			if projectIn(d.writes[has.first()].service) != projectIn(k.launch.Service) {
				d.fail("isolation", "%s has %s in %s", k.launch.Name, d.describe(has), m.Place())
			}
		}
	}
}

// TestSimProjects plays fixed scenarios with side projects, and checks that each gets as far as intended.
func TestSimProjects(t *testing.T) {
	testenv.CI(t)
	project := composeKeys{"volumes.data": "{}", "services.files.volumes": "[data:/data]"}
	addService(project, "files", "files:1")
	addService(project, "web", "web:1")
	project.set("web", "x-ingress", "{hosts: [web.test], port: 4000}")
	project.set("web", keyReplicas, "2")
	image := func(name string) composeKeys { return composeKeys{"services.web.image": name} }
	admin := composeKeys{"services.web.x-ingress": "{hosts: [admin.example, web.test], port: 4000}"}
	media := composeKeys{"volumes.media": "{name: " + sharedVolumeName + "}", "services.media.volumes": "[media:/data]"}
	addService(media, "media", "files:1")
	for name, test := range map[string]struct {
		hosts    int
		spareMiB int64
		reaches  string
		steps    []step
	}{
		"a preview fails during a rollout": {1, 4096, "roll_back", []step{
			{action: "deploy", settled: true, edit: image("web:2")}, {action: "deploy", project: "pr-1", edit: image("web:3-errors")},
		}},
		"production needs the hostname of a preview": {3, 4096, "confirm_removal", []step{
			{action: "deploy", project: "pr-1", settled: true, edit: admin}, {action: "deploy", settled: true, edit: admin},
		}},
		"an edit takes the volume of a preview": {1, 4096, "confirm_removal", []step{
			{action: "deploy", project: "pr-2", settled: true, edit: media}, {action: "edit", settled: true, edit: media},
		}},
		"a declared preview has production's next hostname": {3, 4096, "confirm_removal", []step{
			{action: "deploy", settled: true, edit: composeKeys{"x-supervisor.previews": `{names: "pr-*", domain: preview.test}`}},
			{action: "deploy", project: "pr-2", settled: true, edit: admin}, {action: "deploy", settled: true, edit: admin},
			{action: "remove-project", project: "pr-2", settled: true},
		}},
		"a surge on a full host": {1, 384, "eviction", []step{{action: "deploy", settled: true, edit: image("web:2")}}},
		"a full host is lost":    {3, 128, "eviction", []step{{action: "lose-host", settled: true, host: 1}}},
		"production scales into the memory of staging": {1, 384, "displacement", []step{
			{action: "remove-project", project: "pr-1", settled: true},
			{action: "deploy", project: "staging", settled: true},
			{action: "deploy", settled: true, edit: composeKeys{"services.web." + keyReplicas: "4"}},
		}},
		"expiry while a host is down": {3, 4096, "confirm_removal", []step{
			{action: "deploy", project: "pr-2", lasts: 40 * time.Second},
			{action: "reboot", after: 20 * time.Second, host: 1, lasts: time.Minute},
		}},
		"a removed project gets its volumes back": {1, 4096, "confirm_removal", []step{
			{action: "deploy", project: "staging"},
			{action: "remove-project", project: "staging", settled: true}, {action: "deploy", project: "staging", settled: true},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inParallel(t)
			sc := scenario{project: project, rate: 20, hosts: slices.Repeat([]hostSize{{16, test.spareMiB}}, test.hosts)}
			sc.steps = append([]step{{action: "deploy", project: "pr-1", settled: true}}, test.steps...)
			o := play(t, sc, isDecisive)
			for _, v := range o.violations {
				t.Errorf("%s\nThe end of the trace:%s", v, v.history())
			}
			if !o.reached[test.reaches] {
				t.Errorf("the scenario does not reach %s", test.reaches)
			}
		})
	}
}
