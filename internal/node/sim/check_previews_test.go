package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// Previews add these invariants:
//
//   - priority: exactly the containers of previews have the lowest CPU weight and the highest OOM score.
//   - fresh-start: no container finds the data of an earlier project that was removed with its data.
//   - migrates-again: if a preview's data is replaced or dropped, its migrations are due again.
//   - removal-ends: a preview's removal waits for no lost host, and that host cleans up when it returns.

func (w *world) checkPriority(l agent.Launch) {
	yields := l.Spec.Settings.CPUShares == 2 && l.Spec.Settings.OOMScoreAdjust == 1000
	if yields != strings.HasPrefix(l.SideProject, "pr-") {
		w.fail("priority", "%s starts with %d shares and the OOM score %d", l.Name, l.Spec.Settings.CPUShares, l.Spec.Settings.OOMScoreAdjust)
	}
}

// checkLeftoversEnd checks that every available host deletes its leftovers. The caller must hold the guard.
func (w *world) checkLeftoversEnd(c state.Cluster) {
	for name, h := range c.Hosts.All() {
		for _, l := range h.Leftovers {
			if w.reached["leftover"] = true; !w.machines[w.hostNamed(name)].away {
				w.owe("removal-ends", "leftover "+l.Project+" "+name, stallLimit, func() string { return name + " still has " + l.Project })
			}
		}
	}
}

// checkPreviewMigrations expects another run of the migrations of each preview whose data a command has
// replaced or dropped. The caller must hold the guard.
func (w *world) checkPreviewMigrations(before, after state.Cluster, cmd state.Command) {
	replaced := map[string]bool{}
	switch cmd := cmd.(type) {
	case state.FinishTask:
		r, _ := after.TaskResultOf(cmd.ID)
		live := r.To == "" || strings.HasPrefix(r.To, "service:")
		replaced[projectIn(cmd.Service)] = r.Error == "" && (r.Kind == state.TaskRecover || (r.Kind == state.TaskRestore && live))
	case state.RemoveHost:
		for home := range before.Homes.Values() {
			replaced[projectIn(home.Service)] = replaced[projectIn(home.Service)] || home.Host == cmd.Name
		}
	default:
		return
	}
	for name, s := range after.Services() {
		scale, _ := after.Scales.Get(name)
		if !replaced[s.Project] || !after.InPreview(name) || !isMigration(s) || scale.Desired == 0 || scale.Stopped() {
			continue
		}
		if after.Completed(name) {
			w.fail("migrates-again", "%s is not due after %s", name, short(cmd))
		}
		run := w.completed[name]
		run.rerun = true
		w.completed[name] = run
	}
}

// writesOf returns the writes of the matching services.
func (d *dataModel) writesOf(matches func(service string) bool) (all writeSet) {
	for n, w := range d.writes {
		if matches(w.service) {
			all = all.with(n)
		}
	}
	return all
}

func (d *dataModel) checkNothingInherited(k *dataContainer) {
	if i, _ := d.cluster.Instances.Get(k.launch.Instance); !i.Active() || isRemoved(d.cluster, i.Service) {
		return
	}
	for _, m := range k.mounts {
		if old := k.host.contents(m).intersect(d.deleted); m.Type == "volume" && old.count() > 0 {
			d.fail("fresh-start", "%s has %s of a removed project in %s", k.launch.Name, d.describe(old), m.Place())
		}
	}
}

// TestSimPreviewsOnLostHosts loses each host in turn, so that one of the runs hits the preview's data.
func TestSimPreviewsOnLostHosts(t *testing.T) {
	testenv.CI(t)
	project := composeKeys{}
	addService(project, "web", "web:1")
	project.set("web", "x-ingress", "{hosts: [web.test], port: 4000}")
	project.set("web", keyReplicas, "3")
	data := composeKeys{"volumes.data": "{}", "services.files.volumes": "[data:/data]"}
	addService(data, "files", "files:1")
	deploy := step{action: "deploy", project: "pr-1", settled: true, edit: data}
	for host := range 3 {
		for reaches, steps := range map[string][]step{
			"remove_host": {deploy, {action: "remove-host", settled: true, host: host}},
			"leftover": {
				deploy, {action: "reboot", settled: true, host: host, lasts: 4 * time.Minute},
				{action: "remove-project", project: "pr-1", after: 40 * time.Second},
				{action: "deploy", project: "pr-1", after: time.Minute, edit: data},
			},
		} {
			t.Run(reaches, func(t *testing.T) {
				inParallel(t)
				o := play(t, scenario{project: project, rate: 20, hosts: slices.Repeat([]hostSize{{16, 4096}}, 3), steps: steps}, isDecisive)
				for _, v := range o.violations {
					t.Errorf("%s\nThe end of the trace:%s", v, v.history())
				}
				if !o.reached[reaches] {
					t.Errorf("the scenario does not reach %s", reaches)
				}
			})
		}
	}
}
