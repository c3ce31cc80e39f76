package sim

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/state"
)

// feature is a part of the product or a kind of fault that a seed may enable. All functions
// are optional.
type feature struct {
	name string
	// chance is the fraction of seeds that enable the feature.
	chance float64
	// draw adds services and keys to the first revision.
	draw func(g *generator)
	// edit returns an edit of g.project, or nil if the feature has none for that project.
	edit func(g *generator) composeKeys
	// step returns an operator's action or a fault. Its action is "" if there is none.
	step func(g *generator) step
	// arrange adds steps to a scenario whose other steps have been drawn.
	arrange func(g *generator, steps []step) []step
	// attach is called for every run, before the hosts start. A shrunk scenario does not
	// record which features it came from.
	attach func(w *world) hooks
}

// hooks connects a feature to a run. All fields are optional.
type hooks struct {
	actions map[string]func(step)
	// parts is called before a daemon is assembled, and assembled afterward. The loops that
	// it returns run as part of the daemon.
	parts     func(h *simHost, p *node.Parts)
	assembled func(h *simHost, n *node.Node) []func(context.Context) error
	// behave, canStart and deed are called with the engine locked.
	behave   func(h *simHost, l agent.Launch, b *agenttest.Behaviour)
	canStart func(container string) error
	deed     func(h *simHost, d agenttest.Deed)
	// commit is called once for each accepted command, with the checker locked.
	commit func(before, after state.Cluster, cmd state.Command)
	// tick is called every second.
	tick func(c state.Cluster)
	// unsettled returns why the run may not end yet.
	unsettled func(c state.Cluster) string
	// obstacle returns a legitimate reason why a service lacks instances or its release waits.
	obstacle func(c state.Cluster, service string) string
	end      func(c state.Cluster)
}

// allFeatures returns the features in the order in which they draw.
func allFeatures() []feature {
	return slices.Concat(
		serviceFeatures(), policyFeatures(), operatorFeatures(), faultFeatures(), certFeatures(), dataFeatures(), aimFeatures(), timeFeatures(),
	)
}

// generator draws a scenario.
type generator struct {
	random *rand.Rand
	// project is the file after the edits so far, as if all of them had been accepted.
	project composeKeys
	hosts   []hostSize
	rate    int
	enabled []feature
	// focus is the service that most settings, edits and faults concern, because defects lie where
	// they meet.
	focus string
	// versions counts the image tags, which are never reused.
	versions int
}

func (g *generator) chance(p float64) bool { return g.random.Float64() < p }

func (g *generator) intn(n int) int { return g.random.IntN(n) }

func (g *generator) between(low, high time.Duration) time.Duration {
	return (low + time.Duration(g.random.Int64N(int64(high-low)+1))).Round(100 * time.Millisecond)
}

func (g *generator) pick[T any](among ...T) T { return among[g.intn(len(among))] }

// has reports whether the seed enables a feature.
func (g *generator) has(name string) bool {
	return slices.ContainsFunc(g.enabled, func(f feature) bool { return f.name == name })
}

// add adds a long-running service.
func (g *generator) add(name, image string) { addService(g.project, name, image) }

func addService(k composeKeys, name, image string) {
	k.set(name, "image", image)
	k.set(name, "restart", "always")
	k.set(name, keyCPUs, "1")
	k.set(name, keyMemory, "128M")
}

// some returns a random service among the given ones that the project has, or "" if it has none.
func (g *generator) some(among ...string) string {
	names := g.project.services()
	if len(among) > 0 {
		names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(among, name) })
	}
	if len(names) == 0 {
		return ""
	}
	if slices.Contains(names, g.focus) && g.chance(0.65) {
		return g.focus
	}
	return g.pick(names...)
}

// generate draws the scenario of a seed. Each seed enables a random subset of the features,
// because a run with all of them rarely gets far with any (Groce et al., "Swarm Testing").
// forced lists features that are enabled in any case.
func generate(seed uint64, forced []string) scenario {
	g := &generator{random: rand.New(rand.NewPCG(seed, 1)), project: composeKeys{}, hosts: []hostSize{roomyHost()}}
	g.focus = g.pick("web", "web", "web", "api", "worker", "db")
	for _, f := range allFeatures() {
		if g.chance(f.chance) || slices.Contains(forced, f.name) {
			g.enabled = append(g.enabled, f)
		}
	}
	for _, f := range g.enabled {
		if f.draw != nil {
			f.draw(g)
			g.project = g.project.with(nil)
		}
	}
	sc := scenario{seed: seed, hosts: g.hosts, project: g.project, rate: g.rate, hurried: seed%10 != 0}
	for count := 3 + g.intn(6); len(sc.steps) < count; {
		st := step{}
		if !g.has("operations") || g.chance(0.5) {
			st = g.nextStep()
		}
		if st.action == "" || (isFault(st.action) && g.chance(0.85)) {
			if aimed := g.aimed(st); aimed != nil || st.action == "" {
				sc.steps = append(sc.steps, aimed...)
				// The steps that start the operation do not count.
				count += min(1, len(aimed))
				continue
			}
		}
		switch {
		case len(sc.steps) == 0 && g.chance(0.9), g.chance(0.25):
			st.settled, st.after = true, g.between(0, 10*time.Second)
		case g.chance(0.4):
			st.after = g.between(0, 3*time.Second)
		default:
			st.after = g.between(0, 40*time.Second)
		}
		sc.steps = append(sc.steps, st)
		if len(st.edit) > 0 && g.chance(0.35) {
			sc.steps = append(sc.steps, g.duringRelease()...)
		}
	}
	for _, f := range g.enabled {
		if f.arrange != nil {
			sc.steps = f.arrange(g, sc.steps)
		}
	}
	sc = withOutgrownService(sc, *g)
	sc = withMaintenance(sc, *g, slices.Contains(forced, "maintenance"))
	sc = withSideProjects(sc, *g, slices.Contains(forced, "side projects"))
	sc = withSticky(sc, *g, slices.Contains(forced, "sticky"))
	sc = withCutLink(sc, *g, slices.Contains(forced, "cut link"))
	sc = withImageFiles(sc, *g, slices.Contains(forced, "files"))
	sc = withSleep(sc, *g, slices.Contains(forced, "sleep"))
	sc = withCalls(sc, *g, slices.Contains(forced, "calls"))
	sc = withRehearsal(sc, *g, slices.Contains(forced, "rehearsals"))
	sc = withHooks(sc, *g, slices.Contains(forced, "hooks"))
	sc = withDomains(sc, *g, slices.Contains(forced, "domains"))
	return withUp(sc, *g, slices.Contains(forced, "up"))
}

// withOutgrownService ends some scenarios that are short of memory with an edit that does not fit. Unlike a
// deploy, an edit is not rejected for that.
func withOutgrownService(sc scenario, g generator) scenario {
	if g.random = rand.New(rand.NewPCG(sc.seed, 5)); sc.hosts[0].spareMiB == roomyHost().spareMiB || !g.chance(0.3) {
		return sc
	}
	edit, name := composeKeys{}, cmp.Or(pickDataService(&g, "image"), g.some())
	edit.set(name, "image", g.nextImage(name))
	edit.set(name, keyMemory, "2G")
	sc.steps = append(sc.steps, step{action: "edit", edit: edit, settled: true})
	return sc
}

// duringRelease draws a fault that hits while a release is in progress or just after its
// verdict, or none if the seed enables no faults.
func (g *generator) duringRelease() []step {
	faults := slices.DeleteFunc(faultFeatures(), func(f feature) bool { return !g.has(f.name) })
	if len(faults) == 0 {
		return nil
	}
	st := g.pick(faults...).step(g)
	if st.action == "" {
		return nil
	}
	st.settled, st.after = g.chance(0.4), g.between(0, g.pick(2*time.Second, 20*time.Second))
	return []step{st}
}

// nextStep draws an edit, or else a step of an enabled feature.
func (g *generator) nextStep() step {
	if g.chance(0.6) {
		for range 40 {
			if f := g.pick(g.enabled...); f.step != nil {
				if st := f.step(g); st.action != "" {
					return st
				}
			}
		}
	}
	st := step{action: "deploy", host: g.intn(len(g.hosts)), n: min(1, g.intn(4)), edit: g.nextEdit()}
	if g.has("file edits") && g.chance(0.6) {
		st.action, st.n = "edit", 0
	}
	g.project = g.project.with(st.edit)
	return st
}

// nextEdit combines new images with the edits of up to two features.
func (g *generator) nextEdit() composeKeys {
	edit := composeKeys{}
	for wanted, tries := g.intn(3), 0; wanted > 0 && tries < 40; tries++ {
		if f := g.pick(g.enabled...); f.edit != nil {
			part := f.edit(g)
			maps.Copy(edit, part)
			wanted -= min(1, len(part))
		}
	}
	for len(edit) == 0 || g.chance(0.5) {
		if name := g.some(); name != "" && edit.of(name, "image") == "" {
			edit.set(name, "image", g.nextImage(name))
		}
	}
	return edit
}

// nextImage returns a new version of a service's image, which may have a flaw.
func (g *generator) nextImage(name string) string {
	g.versions++
	repository, tag, _ := strings.Cut(g.project.of(name, "image"), ":")
	major, _, _ := strings.Cut(tag, "-")
	image := fmt.Sprintf("%s:%s-%d", repository, major, g.versions)
	if !g.has("flaws") || !g.chance(0.5) {
		return image
	}
	flaws := []flaw{crashes, neverReady, needsMemory, crashesLater}
	switch {
	case name == "migrate":
		flaws = []flaw{crashes}
	case name == "report":
		flaws = []flaw{crashes, neverReady}
	case g.project.has(name, "x-ingress"):
		flaws = append(flaws, returnsErrors, returnsErrors, needsCPU)
	}
	return image + "-" + string(g.pick(flaws...))
}
