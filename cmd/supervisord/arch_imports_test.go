package main

// mayImport returns, for each package, the packages of this module that it may
// import. Test files and test helper packages are exempt.
func mayImport() map[string][]string {
	return map[string][]string{
		"autoscale":                  nil,
		"backup":                     {"internal/textfile"},
		"backup/dump":                {"internal/excerpt", "backup"},
		"backup/sink":                {"internal/ctxtime", "internal/textfile", "backup"},
		"lbconfig":                   nil,
		"lbconfig/nginx":             {"internal/ctxtime", "lbconfig"},
		"lbconfig/accesslog":         nil,
		"lbconfig/logfile":           nil,
		"raftstore":                  {"raftstore/internal/raftlog"},
		"raftstore/internal/raftlog": nil,
		"raftstore/pki":              nil,
		"raftstore/wire":             {"raftstore/internal/raftlog", "raftstore/pki"},
		"internal/excerpt":           nil,
		"internal/xattr":             nil,
		"systemd":                    nil,
		"supervisor/probe":           {"internal/excerpt", "internal/quote"},
		"supervisor/seal":            nil,
		"supervisor/tick":            nil,
		"supervisor/session":         nil,
		"supervisor/relay":           {"internal/ctxtime", "internal/helper/vip", "raftstore/pki"},
		"supervisor/mirror":          {"internal/xattr"},
		"supervisor/compose/values":  nil,
		// The replicated state holds policies and sites as values.
		"supervisor/state":         {"autoscale", "backup", "lbconfig"},
		"supervisor/plan":          {"autoscale", "backup", "lbconfig/accesslog", "supervisor/capacity", "supervisor/state"},
		"supervisor/capacity":      {"autoscale"},
		"supervisor/history":       {"autoscale", "lbconfig/accesslog", "supervisor/capacity", "supervisor/exchange", "supervisor/internal/served", "supervisor/state"},
		"supervisor/forecast":      {"autoscale", "supervisor/capacity", "supervisor/exchange", "supervisor/internal/served", "supervisor/state"},
		"supervisor/notify":        {"internal/ctxtime", "internal/excerpt", "internal/textfile", "internal/quote", "supervisor/exchange", "supervisor/internal/redact", "supervisor/problems", "supervisor/state", "supervisor/tick", "supervisor/wording"},
		"supervisor/wording":       {"supervisor/state"},
		"supervisor/problems":      {"autoscale", "supervisor/capacity", "supervisor/internal/served", "supervisor/state"},
		"supervisor/sample":        {"autoscale", "lbconfig/accesslog", "lbconfig/logfile", "supervisor/exchange"},
		"supervisor/compose":       {"autoscale", "backup", "backup/sink", "internal/textfile", "lbconfig", "supervisor/compose/values", "supervisor/plan", "supervisor/problems", "supervisor/state"},
		"supervisor/compose/watch": {"supervisor/compose", "supervisor/state"},
		"supervisor/compose/draft": {"internal/textfile", "supervisor/compose", "supervisor/compose/internal/proxyconf", "supervisor/state"},

		"supervisor/compose/internal/proxyconf": nil,
		"supervisor/internal/stateformat":       nil,
		// Values that hosts exchange and that the API returns.
		"supervisor/exchange": {"autoscale", "lbconfig/accesslog", "supervisor/capacity", "supervisor/plan", "supervisor/problems", "supervisor/state"},
		// The daemon's components do not import each other, except that engine
		// uses the types of its callers.
		"supervisor/replica":            {"raftstore", "supervisor/exchange", "supervisor/internal/redact", "supervisor/state"},
		"supervisor/lead":               {"autoscale", "supervisor/capacity", "supervisor/exchange", "supervisor/plan", "supervisor/state", "supervisor/tick"},
		"supervisor/membership":         {"internal/ctxtime", "raftstore", "raftstore/pki", "raftstore/wire", "supervisor/exchange", "supervisor/seal", "supervisor/state", "supervisor/tick"},
		"supervisor/internal/volumes":   {"supervisor/state"},
		"supervisor/internal/dbversion": {"supervisor/state"},
		"supervisor/specsync":           {"supervisor/internal/dbversion", "supervisor/internal/redact", "supervisor/state"},
		"supervisor/telemetry":          {"autoscale", "lbconfig/accesslog", "supervisor/capacity", "supervisor/exchange", "supervisor/history", "supervisor/plan", "supervisor/problems", "supervisor/internal/served", "supervisor/state", "supervisor/tick"},
		"supervisor/tasks":              {"internal/excerpt", "supervisor/internal/redact", "backup", "backup/dump", "backup/sink", "internal/ctxtime", "internal/quote", "internal/helper/volumetool", "supervisor/exchange", "supervisor/internal/postgres/pitr", "supervisor/internal/witness", "supervisor/plan", "supervisor/state", "supervisor/tick"},
		"supervisor/appmetric":          {"internal/excerpt", "internal/quote", "supervisor/internal/redact", "supervisor/state"},
		"supervisor/statuspage":         {"supervisor/exchange", "supervisor/problems", "supervisor/internal/served", "supervisor/state"},
		"supervisor/databases":          {"internal/excerpt", "backup/dump", "supervisor/exchange", "supervisor/plan", "supervisor/state"},
		"supervisor/certs":              {"internal/textfile", "lbconfig", "supervisor/exchange", "supervisor/internal/dnszone", "supervisor/internal/hook", "supervisor/plan", "supervisor/seal", "supervisor/state"},
		"supervisor/adoption":           {"supervisor/exchange", "supervisor/state"},
		"supervisor/balance":            {"internal/excerpt", "lbconfig", "lbconfig/accesslog", "lbconfig/logfile", "lbconfig/nginx", "supervisor/exchange", "supervisor/state"},
		"supervisor/instances":          {"supervisor/exchange", "supervisor/session", "supervisor/state"},
		"supervisor/idle":               {"supervisor/exchange", "supervisor/state", "supervisor/tick"},
		"supervisor/images":             {"supervisor/exchange", "supervisor/state"},
		"supervisor/release":            {"backup/sink", "supervisor/exchange", "supervisor/internal/dbversion", "supervisor/plan", "supervisor/state"},
		"supervisor/health":             {"lbconfig", "supervisor/exchange", "supervisor/probe", "supervisor/state", "supervisor/tick"},
		"supervisor/agent":              {"internal/excerpt", "internal/ctxtime", "lbconfig", "supervisor/internal/redact", "supervisor/state", "supervisor/tick"},
		"supervisor/network":            {"internal/ctxtime", "supervisor/plan", "supervisor/relay", "supervisor/state", "supervisor/tick"},
		"supervisor/engine/relays":      {"internal/helper/selfimage", "internal/helper/vip", "supervisor/engine", "supervisor/engine/internal/helper", "supervisor/internal/names", "supervisor/internal/sidecar", "supervisor/network", "supervisor/relay", "supervisor/state"},
		"supervisor/engine":             {"internal/ctxtime", "supervisor/internal/redact", "internal/imagestream", "internal/quote", "internal/helper/volumetool", "supervisor/adoption", "supervisor/agent", "supervisor/engine/internal/helper", "supervisor/engine/progress", "supervisor/exchange", "supervisor/release", "supervisor/session", "supervisor/state"},
		"supervisor/peer":               {"lbconfig/accesslog", "supervisor/exchange", "supervisor/session", "supervisor/state"},
		"supervisor/api/page":           nil,
		"supervisor/api/signin":         nil,
		"supervisor/api/runbook":        {"docs"},
		"docs":                          nil,
		"supervisor/api":                {"internal/excerpt", "internal/textfile", "autoscale", "internal/ctxtime", "internal/imagestream", "internal/logfilter", "lbconfig", "lbconfig/accesslog", "supervisor/api/page", "supervisor/api/runbook", "supervisor/api/series", "supervisor/api/signin", "supervisor/capacity", "supervisor/exchange", "supervisor/internal/audit", "supervisor/internal/dbversion", "supervisor/internal/diff", "supervisor/internal/openapi", "supervisor/internal/peercred", "supervisor/internal/redact", "supervisor/internal/scalekeys", "supervisor/internal/served", "supervisor/internal/symptoms", "supervisor/plan", "supervisor/problems", "supervisor/session", "supervisor/state", "supervisor/wording"},
		"supervisor/listen":             {"internal/textfile", "raftstore/pki", "supervisor/api", "supervisor/api/signin", "supervisor/internal/audit"},
		"supervisor/api/series":         {"autoscale", "supervisor/capacity", "supervisor/exchange", "supervisor/internal/served", "supervisor/internal/scalekeys", "supervisor/state", "supervisor/wording"},

		"supervisor/internal/scalekeys": {"autoscale"},
		"internal/logfilter":            nil,

		"supervisor/internal/postgres/pitr":   {"internal/excerpt", "backup", "internal/ctxtime", "supervisor/internal/sidecar", "supervisor/internal/postgres/admin", "supervisor/internal/postgres/tunnel", "supervisor/internal/witness", "supervisor/plan", "supervisor/state", "supervisor/tick"},
		"supervisor/internal/witness":         {"backup", "internal/ctxtime", "supervisor/plan", "supervisor/state"},
		"supervisor/internal/sidecar":         nil,
		"supervisor/internal/postgres/tunnel": {"supervisor/internal/sidecar", "supervisor/plan", "supervisor/relay", "supervisor/state", "supervisor/tick"},
		"supervisor/internal/dnszone":         {"internal/textfile", "backup/sink", "supervisor/state"},
		"supervisor/internal/hook":            nil,
		"supervisor/internal/publish":         {"internal/ctxtime", "internal/excerpt", "supervisor/internal/dnszone", "supervisor/internal/hook", "supervisor/problems", "supervisor/state", "supervisor/tick"},

		"supervisor/internal/project":           {"supervisor/compose", "supervisor/exchange", "supervisor/seal", "supervisor/state"},
		"internal/helper/lease":                 {"internal/ctxtime"},
		"supervisor/internal/postgres/admin":    {"backup/dump", "supervisor/state"},
		"supervisor/internal/postgres/failover": {"supervisor/internal/postgres/admin", "supervisor/state"},
		"supervisor/internal/postgres/standby":  {"internal/excerpt", "backup/dump", "internal/ctxtime", "internal/helper/lease", "supervisor/internal/postgres/admin", "supervisor/internal/postgres/failover", "supervisor/internal/sidecar", "supervisor/internal/postgres/tunnel", "supervisor/state"},

		"internal/helper/vip":       nil,
		"supervisor/internal/names": {"internal/ctxtime", "internal/helper/vip", "supervisor/plan", "supervisor/state", "supervisor/tick"},

		"supervisor/internal/unapplied": {"supervisor/state"},
		"internal/composebuild":         {"supervisor/compose", "supervisor/engine/build"},

		"supervisor/internal/audit":    {"supervisor/state"},
		"supervisor/internal/openapi":  {"autoscale"},
		"supervisor/internal/peercred": nil,

		"internal/helper/volumetool": {"internal/xattr", "internal/ctxtime"},

		"supervisor/internal/redact": {"internal/excerpt", "internal/textfile", "internal/quote", "supervisor/state"},

		"internal/quote": {"internal/excerpt"},

		"supervisor/engine/progress": {"supervisor/exchange"},
		"supervisor/engine/build":    {"supervisor/engine", "supervisor/engine/progress"},

		"supervisor/engine/internal/helper": nil,

		"supervisor/internal/direct": {"lbconfig", "lbconfig/accesslog", "supervisor/agent", "supervisor/internal/served", "supervisor/state"},
		"supervisor/internal/served": {"autoscale", "lbconfig", "lbconfig/accesslog", "supervisor/state"},

		"supervisor/internal/symptoms": {"supervisor/exchange", "supervisor/problems", "supervisor/state"},

		"supervisor": {
			"supervisor/internal/redact",
			"autoscale", "backup", "backup/dump", "lbconfig/accesslog", "lbconfig/nginx", "raftstore", "raftstore/pki", "raftstore/wire", "systemd",
			"supervisor/internal/names", "supervisor/internal/postgres/pitr", "supervisor/internal/postgres/tunnel", "supervisor/internal/witness",
			"supervisor/internal/publish",
			"supervisor/internal/direct", "supervisor/internal/served",
			"supervisor/adoption", "supervisor/agent", "supervisor/api", "supervisor/appmetric", "supervisor/balance", "supervisor/certs", "supervisor/compose", "supervisor/compose/watch", "supervisor/databases", "supervisor/engine", "supervisor/engine/relays",
			"supervisor/exchange", "supervisor/forecast", "supervisor/health", "supervisor/history", "supervisor/idle", "supervisor/images", "supervisor/instances", "supervisor/internal/symptoms", "supervisor/lead", "supervisor/listen", "supervisor/membership", "supervisor/network", "supervisor/notify", "supervisor/peer",
			"supervisor/plan", "supervisor/probe", "supervisor/problems", "supervisor/relay", "supervisor/release", "supervisor/replica", "supervisor/sample", "supervisor/seal", "supervisor/session",
			"supervisor/internal/postgres/standby",
			"supervisor/internal/unapplied",
			"supervisor/internal/project",
			"supervisor/internal/volumes", "supervisor/specsync", "supervisor/state", "supervisor/statuspage", "supervisor/tasks", "supervisor/telemetry",
		},
		"cmd/supervisord": {"cmd/supervisord/internal/commands"},
		"cmd/supervisord/internal/commands": {"supervisor/wording",
			"internal/textfile", "internal/helper/volumetool", "internal/ctxtime", "cmd/supervisord/internal/cli", "cmd/supervisord/internal/console", "cmd/supervisord/internal/firewall",
			"cmd/supervisord/internal/preview", "cmd/supervisord/internal/progress", "cmd/supervisord/internal/ratefile",
			"cmd/supervisord/internal/remote", "internal/imagestream",
			"internal/composebuild", "internal/demo", "internal/helper/lease", "internal/logfilter", "internal/rig", "internal/helper/vip", "supervisor/tasks",
			"autoscale", "lbconfig", "systemd", "cmd/supervisord/internal/kubernetes",
			"supervisor", "supervisor/api", "supervisor/capacity", "supervisor/compose", "supervisor/compose/draft",
			"supervisor/engine", "supervisor/engine/build", "supervisor/exchange", "supervisor/idle", "supervisor/membership",
			"supervisor/mirror", "supervisor/problems", "supervisor/relay", "supervisor/replica", "supervisor/session", "supervisor/state",
		},
		"cmd/supervisord/internal/console":   nil,
		"cmd/supervisord/internal/remote":    {"internal/excerpt", "internal/textfile"},
		"cmd/supervisord/internal/cli":       {"cmd/supervisord/internal/remote", "cmd/supervisord/internal/console", "supervisor/api", "supervisor/membership"},
		"cmd/supervisord/internal/progress":  {"cmd/supervisord/internal/cli", "cmd/supervisord/internal/console", "internal/ctxtime", "supervisor/api", "supervisor/state"},
		"cmd/supervisord/internal/preview":   {"autoscale", "supervisor/api", "supervisor/capacity", "supervisor/state"},
		"cmd/supervisord/internal/firewall":  nil,
		"cmd/supervisord/internal/ratefile":  {"internal/textfile"},
		"cmd/supervisord/internal/reference": nil,

		"cmd/supervisord/internal/kubernetes": {"autoscale", "lbconfig", "supervisor/compose", "supervisor/state"},

		// The demo and the end-to-end tests set up a private installation and
		// observe it through the API.
		"internal/demo":             {"internal/helper/selfimage", "lbconfig"},
		"internal/helper/selfimage": nil,
		"internal/rig":              {"supervisor/api", "internal/ctxtime", "internal/demo", "internal/freeport"},
		"internal/ctxtime":          nil,
		"internal/freeport":         nil,
		"internal/textfile":         nil,

		"internal/imagestream":     nil,
		"supervisor/internal/diff": {"supervisor/state"},

		"examples/backend": nil,
	}
}
