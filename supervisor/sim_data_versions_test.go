package supervisor

import (
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/supervisor/state"
)

// The service "ledger" is a MySQL server. A newer version upgrades the data files as it becomes
// ready, and an older version cannot open them afterward. The invariant is server-opens-data.

const mysqlDirectory = "/var/lib/mysql"

func drawLedger(g *generator) {
	g.add("ledger", "mysql:8.0")
	g.project["volumes.ledger"] = "{}"
	g.project.set("ledger", "volumes", "[ledger:"+mysqlDirectory+"]")
	g.project.set("ledger", keyCheck, passingTest)
	g.project.set("web", "depends_on.ledger.condition", "service_healthy")
	favor(g, ledgerStep)
	favor(g, ledgerStep)
}

// ledgerStep deploys a version of the server and often a new application, either of which may crash.
func ledgerStep(g *generator) step {
	if g.some("ledger") == "" || g.chance(0.15) {
		return step{action: "rollback"}
	}
	mayCrash := func() string { return pick(g, "", "-"+string(crashes)) }
	g.versions++
	edit := composeKeys{"services.ledger.image": fmt.Sprintf("mysql:%s-%d%s", pick(g, "8.0", "8.4", "8.4", "8.4"), g.versions, mayCrash())}
	if g.chance(0.6) {
		edit.set("web", "image", fmt.Sprintf("web:1-%d%s", g.versions, mayCrash()))
	}
	return step{action: pick(g, "deploy", "deploy", "deploy", "edit"), edit: edit, host: g.intn(len(g.hosts))}
}

// serverVersion returns the version of a MySQL server, or "" for any other container.
func (k *dataContainer) serverVersion() string {
	tag, isMySQL := strings.CutPrefix(k.launch.Spec.Image, "mysql:")
	if version, _, _ := strings.Cut(tag, "-"); isMySQL {
		return version
	}
	return ""
}

// checkServerVersion checks that a server that starts can open its data.
func (d *dataModel) checkServerVersion(k *dataContainer) {
	if own, files := k.serverVersion(), k.host.local[pathOf(mountAt(k.mounts, mysqlDirectory))].server; own != "" && own < files {
		d.fail("server-opens-data", "%s starts MySQL %s on the files of MySQL %s", k.launch.Instance, own, files)
	}
}

// upgradeFiles lets a server that has become ready upgrade its data.
func (d *dataModel) upgradeFiles(cmd state.Observe) {
	if k := d.containers[cmd.Container]; k != nil && cmd.Phase == state.Ready && k.serverVersion() != "" {
		path := pathOf(mountAt(k.mounts, mysqlDirectory))
		dir := k.host.local[path]
		dir.server = max(dir.server, k.serverVersion())
		k.host.local[path] = dir
	}
}
