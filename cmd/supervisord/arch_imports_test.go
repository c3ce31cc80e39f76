package main

// mayImport are the packages of this module that each package may import,
// test files and packages for tests aside.
func mayImport() map[string][]string {
	return map[string][]string{
		"autoscale":                  nil,
		"backup":                     nil,
		"backup/dump":                {"backup"},
		"backup/sink":                {"backup"},
		"lbconfig":                   nil,
		"lbconfig/nginx":             {"lbconfig"},
		"lbconfig/accesslog":         nil,
		"lbconfig/logfile":           nil,
		"raftstore":                  {"raftstore/internal/raftlog"},
		"raftstore/internal/raftlog": nil,
		"raftstore/pki":              nil,
		"raftstore/wire":             {"raftstore/internal/raftlog", "raftstore/pki"},
		"systemd":                    nil,
		"supervisor/probe":           nil,
		"supervisor/seal":            nil,
		"supervisor/tick":            nil,
		"supervisor/session":         nil,
		"supervisor/relay":           {"raftstore/pki"},
		"supervisor/mirror":          nil,
		"supervisor/compose/values":  nil,
		// The replicated state holds policies and sites as values.
		"supervisor/state":         {"autoscale", "backup", "lbconfig"},
		"supervisor/plan":          {"autoscale", "backup", "lbconfig/accesslog", "supervisor/capacity", "supervisor/state"},
		"supervisor/capacity":      {"autoscale"},
		"supervisor/history":       {"autoscale", "lbconfig/accesslog", "supervisor/capacity", "supervisor/exchange", "supervisor/state"},
		"supervisor/forecast":      {"autoscale", "lbconfig/accesslog", "supervisor/capacity", "supervisor/exchange", "supervisor/state"},
		"supervisor/notify":        {"supervisor/exchange", "supervisor/problems", "supervisor/state", "supervisor/tick", "supervisor/wording"},
		"supervisor/wording":       {"supervisor/state"},
		"supervisor/problems":      {"autoscale", "supervisor/capacity", "supervisor/state"},
		"supervisor/sample":        {"autoscale", "lbconfig/accesslog", "lbconfig/logfile", "supervisor/exchange"},
		"supervisor/compose":       {"autoscale", "backup", "backup/sink", "lbconfig", "supervisor/compose/values", "supervisor/problems", "supervisor/state"},
		"supervisor/compose/watch": {"supervisor/compose", "supervisor/state"},
		"supervisor/compose/draft": {"supervisor/compose", "supervisor/state"},
		// Values that hosts exchange and that the API returns.
		"supervisor/exchange": {"autoscale", "lbconfig/accesslog", "supervisor/capacity", "supervisor/plan", "supervisor/problems", "supervisor/state"},
		// The rooms do not know each other, except that the engine has the types of
		// those who use it.
		"supervisor/replica":       {"raftstore", "supervisor/exchange", "supervisor/state"},
		"supervisor/lead":          {"autoscale", "supervisor/capacity", "supervisor/exchange", "supervisor/plan", "supervisor/state", "supervisor/tick"},
		"supervisor/membership":    {"raftstore", "raftstore/pki", "raftstore/wire", "supervisor/exchange", "supervisor/seal", "supervisor/state", "supervisor/tick"},
		"supervisor/specsync":      {"supervisor/state"},
		"supervisor/telemetry":     {"autoscale", "lbconfig/accesslog", "supervisor/capacity", "supervisor/exchange", "supervisor/history", "supervisor/plan", "supervisor/problems", "supervisor/state"},
		"supervisor/tasks":         {"backup", "backup/dump", "backup/sink", "supervisor/exchange", "supervisor/plan", "supervisor/state", "supervisor/tick"},
		"supervisor/appmetric":     {"supervisor/state"},
		"supervisor/statuspage":    {"supervisor/exchange", "supervisor/problems", "supervisor/state"},
		"supervisor/databases":     {"backup/dump", "supervisor/exchange", "supervisor/plan", "supervisor/state"},
		"supervisor/certs":         {"lbconfig", "supervisor/exchange", "supervisor/plan", "supervisor/seal", "supervisor/state"},
		"supervisor/adoption":      {"supervisor/exchange", "supervisor/state"},
		"supervisor/balance":       {"lbconfig", "lbconfig/accesslog", "lbconfig/logfile", "lbconfig/nginx", "supervisor/exchange", "supervisor/state"},
		"supervisor/instances":     {"supervisor/exchange", "supervisor/session", "supervisor/state"},
		"supervisor/idle":          {"supervisor/exchange", "supervisor/state", "supervisor/tick"},
		"supervisor/images":        {"supervisor/exchange", "supervisor/state"},
		"supervisor/release":       {"supervisor/exchange", "supervisor/plan", "supervisor/state"},
		"supervisor/health":        {"lbconfig", "supervisor/exchange", "supervisor/probe", "supervisor/state", "supervisor/tick"},
		"supervisor/agent":         {"lbconfig", "supervisor/state", "supervisor/tick"},
		"supervisor/network":       {"supervisor/plan", "supervisor/relay", "supervisor/state", "supervisor/tick"},
		"supervisor/engine/relays": {"supervisor/engine", "supervisor/network", "supervisor/relay", "supervisor/state"},
		"supervisor/engine":        {"supervisor/adoption", "supervisor/agent", "supervisor/engine/progress", "supervisor/exchange", "supervisor/release", "supervisor/session", "supervisor/state"},
		"supervisor/peer":          {"supervisor/exchange", "supervisor/session", "supervisor/state"},
		"supervisor/api/page":      nil,
		"supervisor/api/signin":    nil,
		"supervisor/api/runbook":   {"docs"},
		"docs":                     nil,
		"supervisor/api":           {"autoscale", "lbconfig/accesslog", "supervisor/api/page", "supervisor/api/runbook", "supervisor/api/series", "supervisor/api/signin", "supervisor/capacity", "supervisor/exchange", "supervisor/plan", "supervisor/problems", "supervisor/session", "supervisor/state", "supervisor/wording"},
		"supervisor/listen":        {"raftstore/pki", "supervisor/api", "supervisor/api/signin"},
		"supervisor/api/series":    {"autoscale", "lbconfig/accesslog", "supervisor/capacity", "supervisor/exchange", "supervisor/state", "supervisor/wording"},

		"supervisor/engine/progress": {"supervisor/exchange"},
		"supervisor/engine/build":    {"supervisor/engine", "supervisor/engine/progress"},

		"supervisor": {
			"autoscale", "backup", "backup/dump", "lbconfig/accesslog", "lbconfig/nginx", "raftstore", "raftstore/pki", "raftstore/wire", "systemd",
			"supervisor/adoption", "supervisor/agent", "supervisor/api", "supervisor/appmetric", "supervisor/balance", "supervisor/certs", "supervisor/compose", "supervisor/compose/watch", "supervisor/databases", "supervisor/engine", "supervisor/engine/relays",
			"supervisor/exchange", "supervisor/forecast", "supervisor/health", "supervisor/history", "supervisor/idle", "supervisor/images", "supervisor/instances", "supervisor/lead", "supervisor/listen", "supervisor/membership", "supervisor/network", "supervisor/notify", "supervisor/peer",
			"supervisor/plan", "supervisor/probe", "supervisor/problems", "supervisor/relay", "supervisor/release", "supervisor/replica", "supervisor/sample", "supervisor/seal",
			"supervisor/specsync", "supervisor/state", "supervisor/statuspage", "supervisor/tasks", "supervisor/telemetry",
		},
		// The program is a list of commands. Packages of commands do not know each
		// other; what they share is in cli, console and progress.
		"cmd/supervisord": {"cmd/supervisord/internal/commands"},
		"cmd/supervisord/internal/commands": {
			"cmd/supervisord/internal/adoption", "cmd/supervisord/internal/alerts", "cmd/supervisord/internal/backups", "cmd/supervisord/internal/certs",
			"cmd/supervisord/internal/cli", "cmd/supervisord/internal/console", "cmd/supervisord/internal/daemon",
			"cmd/supervisord/internal/demo/play", "cmd/supervisord/internal/inspect", "cmd/supervisord/internal/membership", "cmd/supervisord/internal/monitoring",
			"cmd/supervisord/internal/rollout", "cmd/supervisord/internal/shell",
		},
		"cmd/supervisord/internal/console":    nil,
		"cmd/supervisord/internal/monitoring": {"cmd/supervisord/internal/cli", "cmd/supervisord/internal/console", "supervisor/api"},
		"cmd/supervisord/internal/cli":        {"cmd/supervisord/internal/console", "supervisor/api", "supervisor/membership"},
		"cmd/supervisord/internal/progress": {
			"cmd/supervisord/internal/cli", "cmd/supervisord/internal/console", "supervisor/api", "supervisor/state",
		},
		// Commands print the values of the API, which are state's and
		// autoscale's; validate reads a file without a daemon, and asks systemd what
		// that may write.
		"cmd/supervisord/internal/preview": {"autoscale", "supervisor/api", "supervisor/api/series", "supervisor/capacity", "supervisor/state"},
		"cmd/supervisord/internal/inspect": {
			"cmd/supervisord/internal/cli", "cmd/supervisord/internal/console", "cmd/supervisord/internal/preview",
			"autoscale", "supervisor/api", "supervisor/capacity", "supervisor/compose", "supervisor/compose/draft", "supervisor/exchange", "supervisor/problems", "supervisor/state", "systemd",
		},
		// up starts the daemon of a host with its first file.
		"cmd/supervisord/internal/rollout": {
			"cmd/supervisord/internal/cli", "cmd/supervisord/internal/console", "cmd/supervisord/internal/progress",
			"supervisor/api", "supervisor/compose", "supervisor/engine", "supervisor/engine/build", "supervisor/state", "systemd",
		},
		"cmd/supervisord/internal/adoption": {
			"cmd/supervisord/internal/cli", "cmd/supervisord/internal/console", "cmd/supervisord/internal/progress",
			"supervisor/api", "supervisor/state",
		},
		"cmd/supervisord/internal/backups": {
			"cmd/supervisord/internal/cli", "cmd/supervisord/internal/console", "cmd/supervisord/internal/progress", "supervisor/api", "supervisor/state",
		},
		"cmd/supervisord/internal/alerts": {"cmd/supervisord/internal/cli", "cmd/supervisord/internal/console", "supervisor/api", "supervisor/state"},
		"cmd/supervisord/internal/shell":  {"cmd/supervisord/internal/cli", "cmd/supervisord/internal/console", "supervisor/api", "supervisor/session"},
		"cmd/supervisord/internal/certs":  {"cmd/supervisord/internal/cli", "cmd/supervisord/internal/console", "supervisor/api"},
		// install writes the unit and nginx's main file.
		"cmd/supervisord/internal/firewall": nil,
		"cmd/supervisord/internal/daemon":   {"cmd/supervisord/internal/cli", "cmd/supervisord/internal/firewall", "lbconfig", "supervisor", "supervisor/api", "supervisor/idle", "supervisor/mirror", "supervisor/relay", "systemd"},
		// A host that joins restarts its daemon.
		"cmd/supervisord/internal/membership": {
			"cmd/supervisord/internal/cli", "cmd/supervisord/internal/console", "cmd/supervisord/internal/daemon", "cmd/supervisord/internal/firewall",
			"supervisor", "supervisor/api", "supervisor/membership", "supervisor/replica",
		},
		// The demo and the tests of the whole bring an installation of their
		// own and watch it through the API.
		"cmd/supervisord/internal/demo": {"lbconfig"},
		"cmd/supervisord/internal/demo/play": {
			"cmd/supervisord/internal/cli", "cmd/supervisord/internal/console", "cmd/supervisord/internal/demo", "cmd/supervisord/internal/rig",
			"supervisor/api", "supervisor/state",
		},
		"cmd/supervisord/internal/hosts":     {"supervisor/api"},
		"cmd/supervisord/internal/hosts/vm":  {"cmd/supervisord/internal/hosts"},
		"cmd/supervisord/internal/rig":       {"supervisor/api", "cmd/supervisord/internal/demo"},
		"cmd/supervisord/internal/reference": nil,
		"examples/backend":                   nil,
	}
}
