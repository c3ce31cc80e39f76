package sim

import (
	"context"
	"slices"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/state"
)

// This file changes the store behind a bucket's URL, and deletes backups behind the cluster's back.
// The invariants are:
//
//   - backups-exist: the active store has every backup that the state offers from a bucket, once it has been listed.
//   - task-ends: a service whose newest backup is gone gets a new one.

const keyEndpoint = "x-supervisor.backup.s3.endpoint"

func drawStores(g *generator) {
	if g.has("clones") {
		return // the other copy of the state knows only one store
	}
	g.pick(drawBackups, drawContinuous)(g)
	favor(g, func(g *generator) step {
		name := pickDataService(g, "x-backup.to")
		if name == "" {
			return step{}
		}
		endpoint := composeKeys{keyEndpoint: g.pick("", "http://127.0.0.1:9001", "http://127.0.0.1:9002")}
		return g.pick(step{action: "deploy", edit: endpoint}, step{action: "lose-backup", service: name}, step{action: "backup", service: name})
	})
}

// loseBackup deletes the newest backup of a service from its targets. The daemon then restarts, because the
// next listing may be an hour away.
func (d *dataModel) loseBackup(st step) {
	c := d.w.state()
	all := slices.Collect(c.BackupsOf(st.service))
	home := d.homeOf(st.service)
	if len(all) == 0 || home == nil || all[len(all)-1].Host != home.name || d.w.anyHostDisturbed() {
		return
	}
	r := all[len(all)-1]
	unlock := d.lock()
	if b, exists := d.backups.stored[r.ID]; exists && len(r.Copies) > 0 {
		b.deleted = true
		d.backups.stored[r.ID] = b
	}
	unlock()
	for _, target := range d.targetsOn(c.BackupSettingsOf(st.service), r.Host, r.Copies...) {
		if err := backup.Remove(context.Background(), target, backup.Place{Cluster: c.ID, Service: st.service}, r.ID); err != nil {
			d.w.tracef("cannot delete %s: %v", r.ID, err)
		}
	}
	d.w.actions["kill-daemon"](step{host: slices.Index(d.w.hosts, home.simHost), lasts: time.Second})
}

// existsIn reports whether a backup can be read with the settings of c.
func (b storedBackup) existsIn(c state.Cluster, service string) bool {
	return !b.deleted && (b.store == "" || b.store == c.BackupSettingsOf(service).Store())
}

// checkStores checks that the state offers no backup from a former store.
func (d *dataModel) checkStores() {
	for r := range d.cluster.Backups.Values() {
		if b := d.backups.stored[r.ID]; len(r.Copies) > 0 && !b.deleted && !b.existsIn(d.cluster, r.Service) {
			d.fail("backups-exist", "the state offers %s, which is in the store %s", r.ID, b.store)
		}
	}
}

// unreplacedBackup returns a working service whose newest backup is gone, or "".
func (d *dataModel) unreplacedBackup(c state.Cluster) string {
	defer d.lock()()
	for _, name := range c.Spec.BackedUp() {
		all := slices.Collect(c.BackupsOf(name))
		if len(all) == 0 || c.Working(name) == 0 {
			continue
		}
		// A backup that keeps failing has a problem of its own.
		line, _ := c.BackupLines.Get(name)
		if last := all[len(all)-1]; line.Backup.Count == 0 && !d.backups.stored[last.ID].existsIn(c, name) {
			return "there is no backup in place of " + last.ID
		}
	}
	return ""
}
