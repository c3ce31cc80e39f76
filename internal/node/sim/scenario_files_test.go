package sim

import (
	"context"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/internal/ingress/files"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// In some scenarios, nginx serves the assets of "web" from its image. The invariants are:
//
//   - assets-first: a release or canary places no instance before every host has its files.
//   - pages-follow-release: every host serves the pages of a release that becomes healthy.
//   - assets-remain: in the end, every host serves the files of each retained healthy release.
const (
	keyFiles    = "x-ingress.files"
	imageAssets = "[{path: /assets/, image_dir: /dist}]"
	// missingDir is in no image.
	missingDir = "/missing"
)

// withImageFiles adds such files to some scenarios, from a separate random stream.
func withImageFiles(sc scenario, g generator, forced bool) scenario {
	if g.random = rand.New(rand.NewPCG(sc.seed, 22)); (!g.chance(0.15) && !forced) || sc.project.of("web", "x-ingress.hosts") == "" {
		return sc
	}
	sc.project = sc.project.with(composeKeys{"services.web." + keyFiles: imageAssets})
	if g.chance(0.5) {
		full := step{action: "no-space-for-files", host: g.intn(len(sc.hosts)), lasts: g.between(time.Second, 20*time.Second)}
		sc.steps = slices.Insert(sc.steps, afterAimed(sc.steps, g.intn(len(sc.steps))+1), full)
	}
	return sc
}

func imageFileScenarios(on func(int, int, composeKeys, ...step) scenario, web func(...string) composeKeys) map[string]scenario {
	site := web(keyReplicas, "2", keyFiles, imageAssets)
	second := step{action: "deploy", edit: web("image", "web:2")}
	soon := second
	soon.after = time.Second
	return map[string]scenario{
		"files through two deploys and a rollback": on(3, 15, site, second, step{action: "deploy", edit: web("image", "web:3")}, step{action: "rollback"}),
		"files of a canary":                        on(3, 30, site, step{action: "canary-promote", n: 20, lasts: time.Minute, edit: second.edit}),
		"files on a full disk":                     on(3, 15, site, step{action: "no-space-for-files", host: 2, lasts: 30 * time.Second}, soon),
		"files while a host is lost":               on(3, 15, site, step{action: "lose-host", host: 2}, soon),
		"files through an election":                on(3, 15, site, step{action: "kill-leader", lasts: 10 * time.Second, background: true}, soon),
		"files that are added to a site":           on(3, 15, web(keyReplicas, "2"), step{action: "deploy", edit: web("image", "web:2", keyFiles, imageAssets)}),
		"files that the image lacks": on(3, 15, site,
			step{action: "deploy", edit: web("image", "web:2", keyFiles, "[{path: /assets/, image_dir: "+missingDir+"}]")}),
	}
}

func namesMissingDir(s state.Service) bool {
	return slices.ContainsFunc(imagefiles.Entries(s), func(f lbconfig.Files) bool { return f.ImageDir == missingDir })
}

// filesDisk is one host's files.Disk. It outlives the daemon.
type filesDisk struct {
	mu        sync.Mutex
	sites     map[string]imagefiles.Layout
	fullUntil time.Time
}

func (d *filesDisk) Prune(sites []string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.sites, func(name string, _ imagefiles.Layout) bool { return !slices.Contains(sites, name) })
	return nil
}

func (d *filesDisk) layout(site string) imagefiles.Layout {
	d.mu.Lock()
	defer d.mu.Unlock()
	return imagefiles.Layout{Copies: maps.Clone(d.sites[site].Copies), Served: d.sites[site].Served}
}

func (d *filesDisk) Layout(site string) (imagefiles.Layout, error) { return d.layout(site), nil }

func (d *filesDisk) Dir(site string) string {
	if d.layout(site).Front() == "" {
		return ""
	}
	return "/files/" + site
}

func (d *filesDisk) Arrange(site string, was, is imagefiles.Layout) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	l := d.sites[site]
	maps.DeleteFunc(l.Copies, func(id string, _ time.Time) bool { return was.Has(id) })
	maps.Copy(l.Copies, is.Copies)
	d.sites[site] = imagefiles.Layout{Copies: l.Copies, Served: is.Served}
	return nil
}

func (d *filesDisk) Put(site string, k imagefiles.Copy, _ string, _ io.Reader) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Now().Before(d.fullUntil) {
		return syscall.ENOSPC
	}
	if d.sites[site].Copies == nil {
		d.sites[site] = imagefiles.Layout{Copies: map[string]time.Time{}}
	}
	d.sites[site].Copies[k.ID] = time.Time{}
	return nil
}

// filesModel holds the disks of all hosts.
type filesModel struct {
	*world
	disksMu sync.Mutex
	disks   map[string]*filesDisk
}

func (m *filesModel) diskOf(host string) *filesDisk {
	m.disksMu.Lock()
	defer m.disksMu.Unlock()
	if m.disks[host] == nil {
		m.disks[host] = &filesDisk{sites: map[string]imagefiles.Layout{}}
	}
	return m.disks[host]
}

func attachImageFiles(w *world) hooks {
	m := &filesModel{world: w, disks: map[string]*filesDisk{}}
	return hooks{
		actions: map[string]func(step){"no-space-for-files": func(st step) {
			d := m.diskOf(w.host(st).name)
			d.mu.Lock()
			defer d.mu.Unlock()
			d.fullUntil = time.Now().Add(st.lasts)
		}},
		parts: func(h *simHost, p *node.Parts) {
			p.ImageFiles = &files.CopierOptions{Disk: m.diskOf(h.name), Read: func(ctx context.Context, _, dir string, read func(io.Reader) error) error {
				if err := ctxtime.Sleep(ctx, w.dice.Between("copy files/"+h.name, 200*time.Millisecond, 4*time.Second)); err != nil {
					return err
				}
				if dir == missingDir {
					return imagefiles.ErrNoDirectory
				}
				return read(strings.NewReader(""))
			}}
		},
		commit: m.checkCommit, end: m.checkEnd,
		obstacle: func(c state.Cluster, service string) string {
			for _, s := range c.For(service).Spec.Services {
				if failures := imagefiles.Failures(c, s); len(failures) > 0 {
					return failures[0].Host + " has no space for the files"
				}
			}
			return ""
		},
	}
}

// lacks returns a permanent host that is not lost, and whose layout for a definition fails a test.
func (m *filesModel) lacks(c state.Cluster, s state.Service, has func(l imagefiles.Layout, id string) bool) string {
	for _, f := range imagefiles.Entries(s) {
		for _, h := range c.PermanentHosts() {
			failed := h.Files[imagefiles.CopyID(s, f)].Error != ""
			excused := h.IsLost() || (failed && (h.Draining || c.Rollout.Back))
			if !excused && !has(m.diskOf(h.Name).layout(imagefiles.SiteName(s.Name, f.Path)), imagefiles.CopyID(s, f)) {
				return h.Name
			}
		}
	}
	return ""
}

func serves(l imagefiles.Layout, id string) bool { return slices.Contains(l.Served, id) }

func (m *filesModel) checkCommit(before, after state.Cluster, cmd state.Command) {
	good, _ := before.Releases.Get(state.ReleaseKey(before.Rollout.Good))
	isNew := func(s state.Service) bool {
		return !before.Rollout.Back && s.Container.Image != good.Spec.Services[s.Name].Container.Image
	}
	switch cmd := cmd.(type) {
	case state.AdvanceStage:
		was, _ := before.Progress.Get(cmd.Service)
		s := after.Spec.Services[cmd.Service]
		starts := !state.StageBackups.Before(was.Stage) && state.StageBackups.Before(cmd.Stage) && before.Rollout.Of(s.Name)
		if host := m.lacks(after, s, imagefiles.Layout.Has); starts && good.Revision != 0 && isNew(s) && host != "" {
			m.fail("assets-first", "the update of %s starts, and %s lacks its files", s.Name, host)
		}
	case state.PlaceCanary:
		isFirst := !slices.ContainsFunc(slices.Collect(before.Of(cmd.Service)), func(i state.Instance) bool { return i.Role == state.RoleCanary })
		s := after.Canary.Spec.Services[cmd.Service]
		changed := s.Container.Image != after.Spec.Services[s.Name].Container.Image
		if host := m.lacks(after, s, imagefiles.Layout.Has); isFirst && changed && host != "" {
			m.fail("assets-first", "the canary of %s starts, and %s lacks its files", s.Name, host)
		}
	case state.FinishRollout:
		for _, s := range after.Spec.Services {
			host := m.lacks(before, s, func(l imagefiles.Layout, id string) bool { return l.Front() == id })
			if (isNew(s) || before.Rollout.Back) && host != "" {
				m.fail("pages-follow-release", "revision %d is healthy, and %s serves other pages of %s", cmd.Revision, host, s.Name)
			}
		}
	}
}

func (m *filesModel) checkEnd(c state.Cluster) {
	if len(imagefiles.Entries(c.Spec.Services["web"])) == 0 || c.Rollout.Revision != 0 || m.idled > imagefiles.Retention/2 {
		return
	}
	for r := range c.Releases.Values() {
		if r.State != state.ReleaseHealthy || c.Time.Sub(r.At) > imagefiles.Retention/2 {
			continue
		}
		if !m.holdsWithin(time.Minute, time.Second, func() bool { return m.lacks(c, r.Spec.Services["web"], serves) == "" }) {
			m.fail("assets-remain", "%s does not serve the files of revision %d", m.lacks(c, r.Spec.Services["web"], serves), r.Revision)
		}
	}
}
