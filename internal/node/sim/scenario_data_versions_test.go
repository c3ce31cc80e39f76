package sim

import (
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

// The service "ledger" is a MySQL server. A newer version upgrades the data files as it becomes
// ready, and an older version cannot open them afterward. In some scenarios it is a PostgreSQL server,
// whose files belong to the C library that first wrote them. The invariant is server-opens-data.

const (
	mysqlDirectory = "/var/lib/mysql"
	// ledgerPostgresDirectory is not the directory that the model of standbys and archives follows.
	ledgerPostgresDirectory = "/var/lib/ledger"
)

func drawLedger(g *generator) {
	images, dir := []string{"mysql:8.0", "mysql:8.4", "mysql:8.4", "mysql:8.4"}, mysqlDirectory
	if g.chance(0.3) {
		images, dir = []string{"postgres:16-alpine", "postgres:16-alpine", "postgres:16-bookworm"}, ledgerPostgresDirectory
	}
	g.add("ledger", images[0])
	if dir == ledgerPostgresDirectory {
		g.project.set("ledger", "environment.PGDATA", dir)
	}
	g.project["volumes.ledger"] = "{}"
	g.project.set("ledger", "volumes", "[ledger:"+dir+"]")
	g.project.set("ledger", keyCheck, passingTest)
	g.project.set("web", "depends_on.ledger.condition", "service_healthy")
	change := func(g *generator) step { return ledgerStep(g, images) }
	favor(g, change)
	favor(g, change)
}

// ledgerStep deploys a version of the server and often a new application, either of which may crash.
func ledgerStep(g *generator, images []string) step {
	if g.some("ledger") == "" || g.chance(0.15) {
		return step{action: "rollback"}
	}
	mayCrash := func() string { return g.pick("", "-"+string(crashes)) }
	g.versions++
	edit := composeKeys{"services.ledger.image": fmt.Sprintf("%s-%d%s", g.pick(images...), g.versions, mayCrash())}
	if g.chance(0.6) {
		edit.set("web", "image", fmt.Sprintf("web:1-%d%s", g.versions, mayCrash()))
	}
	return step{action: g.pick("deploy", "deploy", "deploy", "edit"), edit: edit, host: g.intn(len(g.hosts))}
}

// serverVersion returns the version of a MySQL server, or "" for any other container.
func (k *dataContainer) serverVersion() string {
	tag, isMySQL := strings.CutPrefix(k.launch.Spec.Image, "mysql:")
	if version, _, _ := strings.Cut(tag, "-"); isMySQL {
		return version
	}
	return ""
}

// serverLibrary returns the base system of the ledger's PostgreSQL server, or "" for any other container.
func (k *dataContainer) serverLibrary() string {
	variant, isPostgres := strings.CutPrefix(k.launch.Spec.Image, "postgres:16-")
	if system, _, _ := strings.Cut(variant, "-"); isPostgres && mountAt(k.mounts, ledgerPostgresDirectory).Target != "" {
		return system
	}
	return ""
}

// checkServerVersion checks that a server that starts can open its data.
func (d *dataModel) checkServerVersion(k *dataContainer) {
	if own, files := k.serverVersion(), k.host.local[pathOf(mountAt(k.mounts, mysqlDirectory))].server; own != "" && own < files {
		d.fail("server-opens-data", "%s starts MySQL %s on the files of MySQL %s", k.launch.Instance, own, files)
	}
	own, files := k.serverLibrary(), k.host.local[pathOf(mountAt(k.mounts, ledgerPostgresDirectory))].library
	if own != "" && files != "" && own != files {
		d.fail("server-opens-data", "%s starts PostgreSQL for %s on the files of PostgreSQL for %s", k.launch.Instance, own, files)
	}
}

// upgradeFiles lets a server that has become ready upgrade its data.
func (d *dataModel) upgradeFiles(cmd state.Observe) {
	k := d.containers[cmd.Container]
	if k == nil || cmd.Phase != state.Ready {
		return
	}
	if library := k.serverLibrary(); library != "" {
		path := pathOf(mountAt(k.mounts, ledgerPostgresDirectory))
		dir := k.host.local[path]
		dir.library = library
		k.host.local[path] = dir
	}
	if k.serverVersion() != "" {
		path := pathOf(mountAt(k.mounts, mysqlDirectory))
		dir := k.host.local[path]
		dir.server = max(dir.server, k.serverVersion())
		k.host.local[path] = dir
	}
}

// TestSimDataLibrary tries to change the C library under a PostgreSQL server, which few generated scenarios do.
func TestSimDataLibrary(t *testing.T) {
	project := dataProject(map[string]string{"ledger": "[data:" + ledgerPostgresDirectory + "]"})
	project.set("ledger", "image", "postgres:16-alpine")
	project.set("ledger", "environment.PGDATA", ledgerPostgresDirectory)
	for _, action := range []string{"deploy", "edit"} {
		t.Run(action, func(t *testing.T) {
			change := step{action: action, edit: composeKeys{"services.ledger.image": "postgres:16-bookworm"}}
			o := play(t, inTurn(1, project, change), func(string) bool { return true })
			for _, v := range o.violations {
				t.Errorf("%s%s", v, v.history())
			}
			if !o.reached["record_storage"] {
				t.Error("the server has not written its files")
			}
		})
	}
}
