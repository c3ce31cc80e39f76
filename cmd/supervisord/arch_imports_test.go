package main

// mayImport returns, for each package, the packages of this module that it may
// import. Test files and test helper packages are exempt.
func mayImport() map[string][]string {
	return map[string][]string{
		"autoscale":                  nil,
		"backup":                     {"internal/textfile"},
		"backup/dump":                {"internal/ctxtime", "internal/excerpt", "internal/sqltext", "backup"},
		"backup/sink":                {"internal/diskspace", "internal/ctxtime", "internal/textfile", "backup"},
		"lbconfig":                   nil,
		"lbconfig/nginx":             {"internal/ctxtime", "lbconfig"},
		"lbconfig/accesslog":         nil,
		"lbconfig/logfile":           nil,
		"raftstore":                  {"internal/durable", "raftstore/internal/raftlog"},
		"raftstore/internal/raftlog": nil,
		"raftstore/pki":              {"internal/durable"},
		"raftstore/wire":             {"raftstore/internal/raftlog", "raftstore/pki"},
		"internal/durable":           nil,
		"internal/hostaddr":          nil,
		"internal/excerpt":           nil,
		"internal/provision":         nil,
		"internal/suggest":           nil,
		"internal/sqltext":           nil,
		"internal/helper/listener":   {"internal/ctxtime"},
		"internal/helper/handover":   nil,
		"internal/helper/origin":     {"internal/helper/listener"},
		"internal/xattr":             nil,
		"systemd":                    nil,
		"supervisor/probe":           {"internal/excerpt", "internal/quote"},
		"supervisor/seal":            {"internal/durable"},
		"supervisor/tick":            nil,
		"supervisor/session":         nil,
		"supervisor/relay": {
			"internal/durable", "internal/ctxtime", "internal/helper/listener", "internal/helper/origin", "internal/helper/vip", "raftstore/pki",
			"internal/helper/handover",
		},
		"supervisor/mirror":         {"internal/xattr"},
		"supervisor/compose/values": nil,
		// The replicated state holds policies and sites as values.
		"supervisor/state": {"autoscale", "backup", "internal/ctxtime", "lbconfig"},
		"supervisor/plan": {
			"supervisor/internal/ingress/routestats",
			"supervisor/plan/internal/pool", "supervisor/internal/containers/depends",
			"supervisor/internal/containers/hooks", "supervisor/internal/ingress/allowance",
			"supervisor/internal/maintenance/absence", "supervisor/internal/maintenance/proof", "supervisor/internal/storage/footprint",
			"autoscale", "backup", "lbconfig/accesslog", "supervisor/capacity", "supervisor/state",
		},
		"supervisor/capacity": {"autoscale"},
		"supervisor/history": {
			"internal/diskspace", "autoscale", "lbconfig/accesslog", "supervisor/capacity",
			"supervisor/exchange", "supervisor/internal/ingress/served", "supervisor/state",
		},
		"supervisor/forecast": {
			"autoscale", "supervisor/capacity", "supervisor/exchange", "supervisor/internal/ingress/served", "supervisor/state",
		},
		"supervisor/internal/about": nil,
		"supervisor/notify": {
			"supervisor/internal/about", "internal/suggest", "internal/ctxtime", "internal/excerpt", "internal/textfile", "internal/quote", "supervisor/exchange",
			"supervisor/internal/redact", "supervisor/problems", "supervisor/state", "supervisor/tick", "supervisor/wording",
		},
		"supervisor/wording": {"internal/suggest", "supervisor/state"},
		"supervisor/problems": {
			"internal/hostaddr", "supervisor/internal/about", "supervisor/internal/ingress/routestats", "supervisor/wording",
			"internal/suggest", "supervisor/internal/ingress/domains", "supervisor/internal/maintenance/absence",
			"internal/diskspace", "supervisor/internal/storage/footprint", "supervisor/plan",
			"autoscale", "supervisor/capacity", "supervisor/internal/ingress/served", "supervisor/state",
		},
		"supervisor/sample": {"autoscale", "lbconfig/accesslog", "lbconfig/logfile", "supervisor/exchange"},
		"supervisor/compose": {
			"internal/excerpt", "autoscale", "backup", "backup/sink", "internal/textfile", "lbconfig",
			"supervisor/compose/values", "supervisor/plan", "supervisor/problems", "supervisor/state",
		},
		"supervisor/compose/watch": {"supervisor/compose", "supervisor/state"},
		"supervisor/compose/draft": {"internal/textfile", "supervisor/compose", "supervisor/compose/internal/proxyconf", "supervisor/plan", "supervisor/state"},

		"supervisor/compose/internal/proxyconf": nil,
		"supervisor/internal/storage/tempname":  nil,
		"supervisor/internal/stateformat":       nil,
		"supervisor/internal/follow":            {"internal/ctxtime", "supervisor/state", "supervisor/tick"},
		// Values that hosts exchange and that the API returns.
		"supervisor/exchange": {
			"supervisor/internal/ingress/routestats",
			"autoscale", "lbconfig/accesslog", "supervisor/capacity", "supervisor/plan", "supervisor/problems", "supervisor/state",
		},
		// The daemon's components do not import each other, except that engine
		// uses the types of its callers.
		"supervisor/replica": {"supervisor/tick", "raftstore", "supervisor/exchange", "supervisor/internal/redact", "supervisor/state"},
		"supervisor/lead": {
			"autoscale", "supervisor/capacity", "supervisor/exchange", "supervisor/plan", "supervisor/state", "supervisor/tick",
		},
		"supervisor/membership": {
			"internal/hostaddr", "internal/durable", "internal/ctxtime", "raftstore", "raftstore/pki", "raftstore/wire",
			"supervisor/exchange", "supervisor/seal", "supervisor/state", "supervisor/tick",
		},
		"supervisor/internal/storage/volumes":   {"supervisor/internal/follow", "supervisor/state"},
		"supervisor/internal/storage/dbversion": {"supervisor/state"},
		"supervisor/specsync": {
			"internal/durable", "supervisor/internal/storage/dbversion", "supervisor/internal/redact", "supervisor/state",
		},
		"supervisor/telemetry": {
			"supervisor/internal/ingress/routestats",
			"autoscale", "lbconfig/accesslog", "supervisor/capacity", "supervisor/exchange", "supervisor/history",
			"supervisor/plan", "supervisor/problems", "supervisor/internal/ingress/served", "supervisor/state", "supervisor/tick",
		},
		"supervisor/internal/busy":               {"supervisor/exchange", "supervisor/state"},
		"supervisor/internal/storage/diskmark":   {"internal/durable", "supervisor/internal/follow", "supervisor/state"},
		"supervisor/internal/storage/swapcommit": {"supervisor/state"},
		"supervisor/tasks": {
			"supervisor/internal/busy", "supervisor/internal/storage/swapcommit",
			"supervisor/internal/postgres/rehearsal", "supervisor/internal/containers/hooks", "internal/diskspace",
			"supervisor/internal/storage/footprint", "supervisor/internal/storage/tempname", "internal/excerpt",
			"supervisor/internal/redact", "backup", "backup/dump", "backup/sink", "internal/ctxtime", "internal/quote",
			"internal/helper/volumetool", "supervisor/exchange", "supervisor/internal/postgres/pitr",
			"supervisor/internal/storage/witness", "supervisor/plan", "supervisor/state", "supervisor/tick",
			"internal/durable",
		},
		"supervisor/appmetric":  {"internal/excerpt", "internal/quote", "supervisor/internal/redact", "supervisor/state"},
		"supervisor/statuspage": {"supervisor/exchange", "supervisor/problems", "supervisor/internal/ingress/served", "supervisor/state"},
		"supervisor/databases": {
			"backup/dump", "internal/ctxtime", "internal/excerpt", "supervisor/exchange", "supervisor/internal/follow", "supervisor/plan",
			"supervisor/state",
		},
		"supervisor/certs": {
			"internal/ctxtime", "internal/durable", "internal/textfile", "lbconfig", "supervisor/exchange", "supervisor/internal/ingress/dnszone",
			"supervisor/internal/ingress/domains/keeper", "supervisor/internal/ingress/domains/serving",
			"supervisor/internal/follow", "supervisor/internal/hook", "supervisor/plan", "supervisor/seal", "supervisor/state",
		},
		"supervisor/adoption": {"supervisor/exchange", "supervisor/internal/follow", "supervisor/state"},
		"supervisor/balance": {
			"supervisor/internal/ingress/ranking",
			"supervisor/internal/ingress/served", "internal/excerpt", "lbconfig", "lbconfig/accesslog",
			"lbconfig/logfile", "lbconfig/nginx", "supervisor/exchange", "supervisor/state",
		},
		"supervisor/instances": {
			"supervisor/internal/containers/priority", "internal/diskspace", "internal/ctxtime",
			"supervisor/exchange", "supervisor/session", "supervisor/state",
		},
		"supervisor/idle":                     {"supervisor/exchange", "supervisor/state", "supervisor/tick"},
		"supervisor/images":                   {"supervisor/exchange", "supervisor/internal/follow", "supervisor/state"},
		"supervisor/internal/containers/tags": {"internal/durable", "supervisor/internal/follow", "supervisor/state"},
		"supervisor/release": {
			"supervisor/internal/containers/tags",
			"backup/sink", "lbconfig", "supervisor/exchange",
			"supervisor/internal/storage/dbversion", "supervisor/plan", "supervisor/state",
		},
		"supervisor/health": {"lbconfig", "supervisor/exchange", "supervisor/probe", "supervisor/state", "supervisor/tick"},
		"supervisor/agent": {
			"supervisor/internal/containers/hooks", "supervisor/internal/containers/priority", "internal/excerpt",
			"internal/ctxtime", "lbconfig", "supervisor/internal/redact", "supervisor/state", "supervisor/tick",
		},
		"supervisor/network": {
			"supervisor/internal/containers/depends", "internal/ctxtime",
			"supervisor/plan", "supervisor/relay", "supervisor/state", "supervisor/tick",
		},
		"supervisor/internal/containers/outdated": {"supervisor/state", "supervisor/tick"},
		"supervisor/engine/relays": {
			"internal/ctxtime", "supervisor/internal/containers/outdated",
			"internal/helper/selfimage", "internal/helper/vip", "supervisor/engine", "supervisor/engine/internal/helper",
			"supervisor/internal/names", "supervisor/internal/sidecar", "supervisor/network", "supervisor/relay", "supervisor/state",
		},
		"supervisor/engine": {
			"internal/ctxtime", "internal/diskspace", "internal/helper/volumetool", "internal/imagestream", "internal/quote",
			"internal/suggest", "supervisor/adoption", "supervisor/agent", "supervisor/engine/internal/helper",
			"supervisor/engine/progress", "supervisor/exchange", "supervisor/internal/follow", "supervisor/internal/redact",
			"supervisor/internal/storage/tempname", "supervisor/release", "supervisor/session", "supervisor/state",
		},
		"supervisor/peer":        {"lbconfig/accesslog", "supervisor/exchange", "supervisor/session", "supervisor/state"},
		"supervisor/api/page":    nil,
		"supervisor/api/signin":  nil,
		"supervisor/api/runbook": {"docs"},
		"docs":                   nil,
		"supervisor/api": {
			"supervisor/internal/about", "supervisor/internal/busy",
			"supervisor/internal/ingress/ranking",
			"supervisor/internal/ingress/routestats",
			"supervisor/internal/ingress/domains", "supervisor/internal/postgres/rehearsal", "supervisor/internal/ingress/allowance",
			"supervisor/internal/maintenance/absence", "supervisor/internal/maintenance", "internal/excerpt", "internal/textfile",
			"autoscale", "internal/ctxtime", "internal/imagestream", "internal/logfilter", "lbconfig", "lbconfig/accesslog",
			"supervisor/api/page", "supervisor/api/runbook", "supervisor/api/series", "supervisor/api/signin", "supervisor/capacity",
			"supervisor/exchange", "supervisor/internal/audit", "supervisor/internal/storage/dbversion", "supervisor/internal/diff",
			"supervisor/api/internal/openapi", "supervisor/api/internal/peercred", "supervisor/internal/redact",
			"supervisor/api/internal/scalekeys", "supervisor/internal/ingress/served", "supervisor/internal/symptoms", "internal/suggest",
			"supervisor/plan", "supervisor/problems", "supervisor/session", "supervisor/state", "supervisor/wording",
		},
		"supervisor/listen": {
			"internal/durable", "internal/textfile", "raftstore/pki",
			"supervisor/api", "supervisor/api/signin", "supervisor/internal/audit",
		},
		"supervisor/api/series": {
			"autoscale", "supervisor/capacity", "supervisor/exchange", "supervisor/internal/ingress/served",
			"supervisor/api/internal/scalekeys", "supervisor/state", "supervisor/wording",
		},

		"supervisor/api/internal/scalekeys": {"autoscale"},
		"internal/logfilter":                nil,

		"supervisor/internal/ingress/domains/serving": {"internal/durable", "lbconfig", "supervisor/internal/follow", "supervisor/state"},

		"supervisor/internal/postgres/pitr": {
			"backup", "internal/ctxtime", "internal/durable", "internal/excerpt", "supervisor/internal/follow",
			"supervisor/internal/maintenance/absence", "supervisor/internal/postgres/admin", "supervisor/internal/postgres/tunnel",
			"supervisor/internal/sidecar", "supervisor/internal/storage/witness", "supervisor/plan", "supervisor/state",
			"supervisor/tick",
		},
		"supervisor/internal/storage/witness": {"backup", "internal/ctxtime", "supervisor/plan", "supervisor/state"},
		"supervisor/internal/sidecar":         nil,
		"supervisor/internal/postgres/tunnel": {
			"supervisor/internal/follow", "supervisor/internal/sidecar", "supervisor/plan", "supervisor/relay", "supervisor/state",
			"supervisor/tick",
		},
		"supervisor/internal/ingress/dnszone": {"internal/textfile", "backup/sink", "supervisor/state"},
		"supervisor/internal/pool": {
			"internal/ctxtime", "internal/excerpt", "raftstore/pki", "supervisor/internal/follow", "supervisor/state",
			"supervisor/tick",
		},
		"supervisor/internal/hook":         {"internal/excerpt"},
		"supervisor/internal/pool/hetzner": {"internal/ctxtime", "internal/textfile", "supervisor/internal/pool", "supervisor/state"},
		"supervisor/internal/pool/program": {"supervisor/internal/hook", "supervisor/internal/redact"},
		"supervisor/internal/ingress/publish": {
			"internal/ctxtime", "internal/excerpt", "supervisor/internal/follow", "supervisor/internal/hook",
			"supervisor/internal/ingress/dnszone", "supervisor/problems", "supervisor/state",
		},

		"supervisor/internal/project": {
			"internal/durable", "supervisor/compose", "supervisor/exchange", "supervisor/internal/follow",
			"supervisor/internal/redact", "supervisor/seal", "supervisor/state",
		},
		"internal/helper/lease":                 {"internal/durable", "internal/ctxtime"},
		"supervisor/internal/postgres/admin":    {"internal/excerpt", "backup/dump", "supervisor/state"},
		"supervisor/internal/containers/owners": {"internal/helper/origin"},
		"supervisor/internal/postgres/locks": {
			"internal/ctxtime", "internal/excerpt", "internal/quote", "internal/sqltext", "supervisor/internal/follow",
			"supervisor/internal/postgres/admin", "supervisor/problems", "supervisor/state",
		},
		"supervisor/internal/postgres/failover": {"supervisor/internal/postgres/admin", "supervisor/state"},
		"supervisor/internal/postgres/standby": {
			"internal/diskspace", "internal/excerpt", "backup/dump", "internal/ctxtime", "internal/helper/lease",
			"supervisor/internal/postgres/admin", "supervisor/internal/postgres/failover",
			"supervisor/internal/sidecar", "supervisor/internal/postgres/tunnel", "supervisor/state",
		},

		"internal/helper/vip": {"internal/ctxtime", "internal/helper/handover", "internal/helper/listener", "internal/helper/origin"},
		"supervisor/internal/names": {
			"internal/ctxtime", "internal/durable", "internal/helper/vip", "lbconfig", "supervisor/internal/follow", "supervisor/plan",
			"supervisor/state",
		},

		"supervisor/internal/ingress/domains": {"internal/excerpt", "lbconfig", "supervisor/internal/ingress/allowance", "supervisor/state"},
		"supervisor/internal/ingress/domains/keeper": {
			"internal/ctxtime", "internal/excerpt", "lbconfig",
			"supervisor/internal/ingress/domains", "supervisor/internal/redact", "supervisor/state",
		},
		"supervisor/internal/postgres/rehearsal": {
			"supervisor/internal/containers/priority", "supervisor/internal/storage/footprint", "supervisor/plan", "supervisor/state",
		},
		"supervisor/internal/postgres/rehearsal/sandbox": {
			"backup", "backup/dump", "internal/ctxtime", "internal/diskspace", "internal/excerpt", "supervisor/exchange",
			"supervisor/internal/follow", "supervisor/internal/postgres/admin", "supervisor/internal/postgres/rehearsal",
			"supervisor/internal/storage/footprint", "supervisor/internal/storage/tempname", "supervisor/state",
		},

		"supervisor/internal/containers/priority": {"supervisor/state"},
		"supervisor/internal/containers/removal": {
			"internal/ctxtime", "internal/excerpt", "supervisor/internal/follow", "supervisor/state",
		},
		"supervisor/internal/containers/keep": {
			"internal/diskspace", "internal/durable", "supervisor/internal/follow", "supervisor/state",
		},
		"supervisor/internal/containers/unapplied": {"supervisor/internal/follow", "supervisor/state"},
		"internal/composebuild":                    {"supervisor/compose", "supervisor/engine/build"},

		"supervisor/internal/audit":        {"supervisor/state"},
		"supervisor/api/internal/openapi":  {"autoscale"},
		"supervisor/api/internal/peercred": nil,

		"internal/helper/volumetool": {"internal/diskspace", "internal/xattr", "internal/ctxtime"},

		"supervisor/internal/redact": {"internal/excerpt", "internal/textfile", "internal/quote", "supervisor/state"},

		"internal/diskspace":                    nil,
		"supervisor/internal/storage/footprint": {"supervisor/state"},
		"supervisor/internal/storage/filling": {
			"internal/diskspace", "supervisor/exchange", "supervisor/internal/storage/volumes",
			"supervisor/problems", "supervisor/state", "supervisor/tick",
		},

		"internal/quote": {"internal/excerpt"},

		"supervisor/engine/progress": {"supervisor/exchange"},
		"supervisor/engine/build":    {"internal/diskspace", "supervisor/engine", "supervisor/engine/progress"},

		"supervisor/engine/internal/helper": nil,

		"supervisor/internal/ingress/allowance": {"supervisor/state"},
		"supervisor/internal/ingress/direct": {
			"lbconfig", "lbconfig/accesslog", "supervisor/agent", "supervisor/internal/ingress/served", "supervisor/state",
		},
		"supervisor/internal/ingress/avoid":    {"internal/route", "lbconfig", "lbconfig/accesslog", "supervisor/problems", "supervisor/state"},
		"supervisor/internal/ingress/callback": nil,
		"supervisor/internal/ingress/gauge": {
			"autoscale", "lbconfig", "supervisor/internal/ingress/callback", "supervisor/peer", "supervisor/sample", "supervisor/state",
		},
		"supervisor/internal/ingress/wake":   {"internal/ctxtime", "lbconfig", "supervisor/internal/ingress/callback", "supervisor/state"},
		"supervisor/internal/ingress/served": {"autoscale", "lbconfig", "lbconfig/accesslog", "supervisor/internal/ingress/routestats", "supervisor/state"},

		"internal/route":                         {},
		"supervisor/internal/ingress/ranking":    {"internal/excerpt", "internal/route", "lbconfig/accesslog"},
		"supervisor/internal/ingress/routestats": {"internal/route", "lbconfig/accesslog", "supervisor/state"},

		"supervisor/internal/containers/depends": {"supervisor/state"},
		"supervisor/internal/containers/hooks":   {"internal/excerpt", "internal/quote", "supervisor/internal/redact", "supervisor/state"},
		"supervisor/internal/containers/ordered": {
			"supervisor/internal/containers/depends", "supervisor/internal/containers/hooks", "supervisor/agent", "supervisor/state",
		},
		"supervisor/internal/maintenance": {
			"backup", "internal/ctxtime", "internal/excerpt", "supervisor/internal/about", "supervisor/internal/follow",
			"supervisor/internal/maintenance/absence", "supervisor/internal/maintenance/proof", "supervisor/plan",
			"supervisor/problems", "supervisor/state",
		},
		"supervisor/internal/maintenance/absence": {"supervisor/state"},
		"supervisor/internal/maintenance/proof":   {"supervisor/state"},
		"supervisor/internal/maintenance/hostos": {
			"internal/durable", "supervisor/internal/follow", "supervisor/internal/hook", "supervisor/internal/maintenance",
			"supervisor/problems", "supervisor/state",
		},
		"supervisor/internal/symptoms": {"supervisor/exchange", "supervisor/problems", "supervisor/state"},

		"supervisor/internal/pool/checks": {"internal/ctxtime", "supervisor/peer", "supervisor/plan", "supervisor/state"},

		"supervisor/plan/internal/pool":      {"internal/ctxtime", "supervisor/state"},
		"supervisor/internal/pool/bootstrap": {"internal/excerpt", "internal/provision", "raftstore/pki", "raftstore/wire", "supervisor/state"},
		"supervisor": {
			"autoscale", "lbconfig/accesslog", "supervisor/adoption", "supervisor/agent", "supervisor/api", "supervisor/appmetric",
			"supervisor/certs", "supervisor/databases", "supervisor/exchange", "supervisor/internal/daemon", "supervisor/internal/node",
			"supervisor/lead", "supervisor/membership", "supervisor/network", "supervisor/plan", "supervisor/replica",
			"supervisor/sample", "supervisor/specsync", "supervisor/state", "supervisor/tasks", "systemd",
		},
		"supervisor/internal/node": {
			"supervisor/internal/follow",
			"supervisor/internal/containers/outdated",
			"supervisor/internal/storage/diskmark",
			"supervisor/internal/ingress/routestats",
			"autoscale", "backup", "internal/helper/origin", "lbconfig/accesslog", "raftstore", "raftstore/pki", "supervisor/adoption",
			"supervisor/agent", "supervisor/appmetric", "supervisor/balance", "supervisor/certs", "supervisor/databases",
			"supervisor/exchange", "supervisor/forecast", "supervisor/history", "supervisor/images", "supervisor/instances",
			"supervisor/internal/containers/ordered", "supervisor/internal/containers/owners", "supervisor/internal/containers/removal",
			"supervisor/internal/ingress/avoid", "supervisor/internal/ingress/gauge",
			"supervisor/internal/ingress/publish", "supervisor/internal/ingress/wake", "supervisor/internal/maintenance",
			"supervisor/internal/names", "supervisor/internal/pool", "supervisor/internal/postgres/locks",
			"supervisor/internal/postgres/pitr", "supervisor/internal/postgres/standby", "supervisor/internal/postgres/tunnel",
			"supervisor/internal/symptoms", "supervisor/lead", "supervisor/membership", "supervisor/network", "supervisor/notify",
			"supervisor/peer", "supervisor/problems", "supervisor/relay", "supervisor/release", "supervisor/replica",
			"supervisor/sample", "supervisor/specsync", "supervisor/state", "supervisor/tasks", "supervisor/telemetry",
		},
		"internal/portfilter":                   {"internal/durable"},
		"supervisor/internal/ingress/portguard": {"internal/portfilter", "supervisor/agent", "supervisor/state", "supervisor/tick"},
		"supervisor/internal/daemon": {
			"internal/portfilter", "supervisor/internal/ingress/portguard", "supervisor/plan",
			"backup", "backup/dump", "internal/helper/origin", "lbconfig/nginx", "raftstore", "raftstore/pki", "raftstore/wire",
			"supervisor/agent", "supervisor/api", "supervisor/balance", "supervisor/certs", "supervisor/compose",
			"supervisor/compose/watch", "supervisor/databases", "supervisor/engine", "supervisor/engine/relays", "supervisor/exchange",
			"supervisor/health", "supervisor/history", "supervisor/idle", "supervisor/images", "supervisor/instances",
			"supervisor/internal/containers/keep", "supervisor/internal/containers/ordered", "supervisor/internal/containers/removal",
			"supervisor/internal/containers/tags", "supervisor/internal/containers/unapplied", "supervisor/internal/ingress/direct",
			"supervisor/internal/ingress/served", "supervisor/internal/maintenance", "supervisor/internal/maintenance/hostos",
			"supervisor/internal/names", "supervisor/internal/node", "supervisor/internal/pool", "supervisor/internal/pool/bootstrap",
			"supervisor/internal/pool/checks", "supervisor/internal/pool/hetzner", "supervisor/internal/pool/program",
			"supervisor/internal/postgres/locks", "supervisor/internal/postgres/pitr", "supervisor/internal/postgres/rehearsal",
			"supervisor/internal/postgres/rehearsal/sandbox", "supervisor/internal/postgres/standby",
			"supervisor/internal/postgres/tunnel", "supervisor/internal/project", "supervisor/internal/redact",
			"supervisor/internal/storage/filling", "supervisor/internal/storage/tempname", "supervisor/internal/storage/volumes",
			"supervisor/internal/storage/witness", "supervisor/internal/symptoms", "supervisor/listen", "supervisor/membership",
			"supervisor/network", "supervisor/peer", "supervisor/probe", "supervisor/relay", "supervisor/release", "supervisor/replica",
			"supervisor/sample", "supervisor/seal", "supervisor/session", "supervisor/specsync", "supervisor/state",
			"supervisor/statuspage", "supervisor/tasks", "systemd",
		},
		"supervisor/internal/sim": nil,
		"cmd/supervisord":         {"cmd/supervisord/internal/commands"},
		"cmd/supervisord/internal/commands": {"internal/excerpt", "internal/suggest", "supervisor/wording",
			"internal/textfile", "internal/helper/volumetool", "internal/ctxtime", "cmd/supervisord/internal/cli",
			"cmd/supervisord/internal/console", "cmd/supervisord/internal/firewall",
			"cmd/supervisord/internal/preview", "cmd/supervisord/internal/progress", "cmd/supervisord/internal/ratefile",
			"cmd/supervisord/internal/remote", "cmd/supervisord/internal/setup", "internal/imagestream",
			"internal/composebuild", "internal/demo", "internal/helper/lease",
			"internal/logfilter", "internal/rig", "internal/helper/vip", "supervisor/tasks", "internal/portfilter",
			"autoscale", "lbconfig", "systemd", "cmd/supervisord/internal/kubernetes", "internal/helper/accept",
			"supervisor", "supervisor/api", "supervisor/capacity", "supervisor/compose", "supervisor/compose/draft",
			"supervisor/engine", "supervisor/engine/build", "supervisor/exchange", "supervisor/idle", "supervisor/membership",
			"supervisor/mirror", "supervisor/plan", "supervisor/problems", "supervisor/relay",
			"supervisor/replica", "supervisor/session", "supervisor/state",
			"internal/durable",
		},
		"cmd/supervisord/internal/console": {"internal/diskspace"},
		"cmd/supervisord/internal/setup":   {"internal/ctxtime", "internal/hostaddr", "internal/provision", "supervisor/api", "supervisor/exchange", "supervisor/membership", "supervisor/problems"},
		"cmd/supervisord/internal/remote":  {"internal/durable", "internal/excerpt", "internal/textfile"},
		"cmd/supervisord/internal/cli": {
			"internal/suggest", "cmd/supervisord/internal/remote", "cmd/supervisord/internal/console",
			"supervisor/api", "supervisor/membership", "supervisor/state",
		},
		"cmd/supervisord/internal/progress": {
			"internal/suggest", "cmd/supervisord/internal/cli", "cmd/supervisord/internal/console",
			"internal/ctxtime", "lbconfig", "supervisor/api", "supervisor/problems", "supervisor/state", "supervisor/wording",
		},
		"cmd/supervisord/internal/preview":   {"autoscale", "supervisor/api", "supervisor/capacity", "supervisor/state"},
		"cmd/supervisord/internal/firewall":  nil,
		"cmd/supervisord/internal/ratefile":  {"internal/textfile"},
		"cmd/supervisord/internal/reference": nil,

		"cmd/supervisord/internal/kubernetes": {"autoscale", "lbconfig", "supervisor/compose", "supervisor/state"},

		// The demo and the end-to-end tests set up a private installation and
		// observe it through the API.
		"internal/demo":             {"internal/helper/selfimage", "lbconfig"},
		"internal/helper/selfimage": nil,
		"internal/helper/accept":    nil,
		"internal/rig":              {"supervisor/api", "internal/demo", "internal/freeport", "internal/wait"},
		"internal/ctxtime":          nil,
		"internal/freeport":         nil,
		"internal/wait":             nil,
		"internal/textfile":         nil,

		"internal/imagestream":     nil,
		"supervisor/internal/diff": {"supervisor/state"},

		"examples/backend": nil,
	}
}
