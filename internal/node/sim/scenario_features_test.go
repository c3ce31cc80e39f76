package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Keys of a service that several features use.
const (
	keyCPUs     = "deploy.resources.limits.cpus"
	keyMemory   = "deploy.resources.limits.memory"
	keyReplicas = "deploy.replicas"
	keyUpdate   = "deploy.update_config."
	keyCheck    = "healthcheck.test"
	passingTest = "[CMD, check]"
)

// replicated returns the services that may have several instances.
func replicated() []string { return []string{"web", "api", "worker"} }

// optional returns a feature that adds services to the first revision, or adds or removes
// them with an edit.
func optional(name string, chance float64, service string, keys func(g *generator, k composeKeys)) feature {
	return feature{
		name: name, chance: chance,
		draw: func(g *generator) {
			if g.chance(0.85) {
				keys(g, g.project)
			}
		},
		edit: func(g *generator) composeKeys {
			edit := composeKeys{}
			if g.some(service) == "" {
				keys(g, edit)
			} else if g.chance(0.15) {
				edit["services."+service] = ""
			}
			return edit
		},
	}
}

// serviceFeatures returns the features that determine the hosts and the services.
func serviceFeatures() []feature {
	return []feature{
		{name: "three hosts", chance: 0.2, draw: func(g *generator) { g.hosts = slices.Repeat(g.hosts, 3) }},
		{name: "short of memory", chance: 0.25, draw: func(g *generator) {
			for n := range g.hosts {
				g.hosts[n].spareMiB = g.pick[int64](0, 64, 128, 256)
			}
		}},
		{name: "short of CPU", chance: 0.1, draw: func(g *generator) {
			for n := range g.hosts {
				g.hosts[n].cpus = g.pick(1.0, 2)
			}
		}},
		{name: "web", chance: 1, draw: func(g *generator) { addSite(g, g.project, "web") }},
		{name: "clients", chance: 0.75, draw: func(g *generator) { g.rate = g.pick(5, 15, 30, 60) }},
		{name: "busy site", chance: 0.12, draw: func(g *generator) {
			g.rate = 130
			g.project.set("web", keyReplicas, strconv.Itoa(3+g.intn(5)))
		}},
		optional("second site", 0.3, "api", func(g *generator, k composeKeys) {
			addSite(g, k, "api")
			if g.chance(0.6) {
				k.set("web", "depends_on.api.condition", g.pick("service_started", "service_healthy"))
				k.set("web", "depends_on.api.restart", g.pick("", "", "true"))
				k.set("api", keyCheck, passingTest)
			}
		}),
		optional("worker", 0.4, "worker", addWorker),
		optional("database", 0.45, "db", addDatabase),
		optional("migration", 0.4, "migrate", addMigration),
		optional("scheduled job", 0.15, "report", addScheduledJob),
		optional("global service", 0.15, "agent", func(g *generator, k composeKeys) {
			addService(k, "agent", "agent:1")
			k.set("agent", "deploy.mode", "global")
			k.set("agent", keyUpdate+"order", g.pick("", "stop-first"))
		}),
	}
}

func addSite(g *generator, k composeKeys, name string) {
	addService(k, name, name+":1")
	k.set(name, "x-ingress.hosts", "["+name+".test]")
	k.set(name, "x-ingress.port", "4000")
	k.set(name, keyReplicas, strconv.Itoa(1+g.intn(4)))
}

func addWorker(g *generator, k composeKeys) {
	addService(k, "worker", "worker:1")
	if g.chance(0.25) {
		k.set("worker", "restart", "on-failure")
		return
	}
	k.set("worker", keyReplicas, strconv.Itoa(1+g.intn(3)))
	k.set("worker", keyCheck, g.pick("", passingTest))
}

func addDatabase(g *generator, k composeKeys) {
	addService(k, "db", "postgres:16")
	k["volumes.dbdata"] = "{}"
	k.set("db", "volumes", "[dbdata:/var/lib/postgresql/data]")
	k.set("db", keyCheck, passingTest)
	k.set("db", "environment.STARTS_IN", g.pick("", "", "10s", "80s"))
	for _, name := range replicated() {
		k.set(name, "depends_on.db.condition", g.pick("", "service_started", "service_healthy"))
	}
}

func addMigration(g *generator, k composeKeys) {
	addService(k, "migrate", "migrate:1")
	k.set("migrate", "restart", g.pick(`"no"`, "on-failure:2"))
	k.set("migrate", "environment.RUNS_FOR", g.pick("", "10s", "30s"))
	k.set("migrate", "depends_on.db.condition", g.pick("", "service_healthy", "service_healthy"))
	k.set(g.some(replicated()...), "depends_on.migrate.condition", "service_completed_successfully")
	for _, name := range append(replicated(), "agent") {
		if g.chance(0.4) {
			k.set(name, "depends_on.migrate.condition", "service_completed_successfully")
		}
	}
}

func addScheduledJob(g *generator, k composeKeys) {
	addService(k, "report", "report:1")
	k.set("report", "restart", `"no"`)
	k.set("report", "x-schedule.cron", g.pick(`"* * * * *"`, `"*/2 * * * *"`))
	k.set("report", "x-schedule.timeout", g.pick("", "30s", "90s"))
	k.set("report", "environment.RUNS_FOR", g.pick("", "20s", "70s"))
	k.set("report", "depends_on.db.condition", g.pick("", "service_healthy"))
}

// setting returns a feature that changes keys of one of the given services, both in the first
// revision and with edits.
func setting(name string, chance float64, among []string, keys func(g *generator, service string) composeKeys) feature {
	edit := func(g *generator) composeKeys {
		edit := composeKeys{}
		if service := g.some(among...); service != "" {
			for key, value := range keys(g, service) {
				edit.set(service, key, value)
			}
		}
		return edit
	}
	return feature{name: name, chance: chance, edit: edit, draw: func(g *generator) {
		for range 1 + g.intn(2) {
			g.project = g.project.with(edit(g))
		}
	}}
}

// oneOf returns the keys of a setting that gives one key one of several values.
func oneOf(key string, values ...string) func(*generator, string) composeKeys {
	return func(g *generator, _ string) composeKeys { return composeKeys{key: g.pick(values...)} }
}

// editOnly returns a feature without its part in the first revision.
func editOnly(f feature) feature {
	f.draw = nil
	return f
}

// policyFeatures returns the features that change the settings of services.
func policyFeatures() []feature {
	sites, servers := []string{"web", "api"}, append(replicated(), "db", "agent")
	return []feature{
		{name: "flaws", chance: 0.55},
		{name: "file edits", chance: 0.4},
		{name: "parking", chance: 0.35},
		setting("autoscaling", 0.45, sites, autoscaling),
		setting("stop-first", 0.3, replicated(), oneOf(keyUpdate+"order", "stop-first", "stop-first", "")),
		setting("pace", 0.35, replicated(), func(g *generator, _ string) composeKeys {
			return composeKeys{
				keyUpdate + "parallelism": g.pick("", "2", "0"), keyUpdate + "delay": g.pick("", "5s", "20s"),
				keyUpdate + "monitor": g.pick("", "15s", "40s"),
			}
		}),
		setting("failure action", 0.45, servers, func(g *generator, _ string) composeKeys {
			return composeKeys{
				keyUpdate + "failure_action":    g.pick("pause", "pause", "pause", "continue", "rollback"),
				keyUpdate + "max_failure_ratio": g.pick("", "", "0.5"),
			}
		}),
		setting("health path", 0.35, sites, func(g *generator, _ string) composeKeys {
			return composeKeys{"x-ingress.health.path": g.pick("/health", "/up", "/ready"), "x-ingress.health.every": g.pick("", "2s", "5s")}
		}),
		setting("slow start", 0.3, replicated(), oneOf("environment.STARTS_IN", "5s", "20s", "40s")),
		setting("slow stop", 0.3, servers, func(g *generator, _ string) composeKeys {
			return composeKeys{"environment.STOPS_IN": g.pick("8s", "25s", "1h"), "stop_grace_period": g.pick("", "30s")}
		}),
		setting("placement", 0.2, replicated(), placement),
		setting("limits", 0.3, servers, func(g *generator, _ string) composeKeys {
			return g.pick(composeKeys{keyMemory: g.pick("64M", "128M", "256M", "384M")}, composeKeys{keyCPUs: g.pick("0.5", "1", "2")})
		}),
		editOnly(setting("variables", 0.3, nil, oneOf("environment.MODE", "a", "b", "c"))),
		editOnly(setting("replicas", 0.3, replicated(), oneOf(keyReplicas, "1", "2", "3", "5"))),
		editOnly(setting("long migration", 0.35, []string{"migrate"}, oneOf("environment.RUNS_FOR", "1m", "2m", "5m", "14m"))),
		{name: "mounts", chance: 0.25, edit: toggleMount, draw: func(g *generator) {
			if g.chance(0.5) {
				g.project = g.project.with(toggleMount(g))
			}
		}},
		{name: "invalid edits", chance: 0.05, step: func(*generator) step {
			return step{action: "edit", edit: composeKeys{"services.web.no_such_key": "1"}}
		}},
	}
}

func autoscaling(g *generator, service string) composeKeys {
	if g.project.has(service, "volumes") {
		return nil
	}
	least := 1 + g.intn(3)
	keys := composeKeys{
		"x-autoscale": "", keyReplicas: "",
		"x-autoscale.min": strconv.Itoa(least), "x-autoscale.max": strconv.Itoa(least + 1 + g.intn(6)),
	}
	maps.Copy(keys, g.pick(nil, nil, nil,
		composeKeys{"x-autoscale.cpu": "{scale_out_above: 70%, scale_in_below: 30%}"},
		composeKeys{"x-autoscale.requests": "{per_instance: 10/s}"},
		composeKeys{"x-autoscale.in_flight": "{per_instance: 4}"},
	))
	// The loader rejects parking for a service that another one calls by name.
	if g.has("parking") && !g.project.has("web", "depends_on."+service) {
		keys["x-autoscale.park"], keys["x-autoscale.spares"] = g.pick("30s", "10m"), g.pick("", "1")
	}
	return keys
}

func placement(g *generator, service string) composeKeys {
	if len(g.hosts) > 1 && g.chance(0.4) {
		return composeKeys{"deploy.placement.constraints": fmt.Sprintf("[node.hostname %s %s]", g.pick("==", "!="), g.pick("a", "b"))}
	}
	// The limit admits the instances that the service starts with, and at most one more on each host.
	count := cmp.Or(g.project.of(service, keyReplicas), g.project.of(service, "x-autoscale.min"), "1")
	perHost := (int(count[0]-'0') + len(g.hosts) - 1) / len(g.hosts)
	return composeKeys{"deploy.placement.max_replicas_per_node": strconv.Itoa(perHost + g.intn(2))}
}

// toggleMount makes a service stateful by giving it a volume, or stateless again.
func toggleMount(g *generator) composeKeys {
	edit, name := composeKeys{}, g.some(replicated()...)
	if g.project.has(name, "volumes") && !strings.HasSuffix(g.project.of(name, "volumes"), ":ro]") {
		edit.set(name, "volumes", g.pick("", "["+name+"data:/data:ro]"))
		if len(g.hosts) > 1 {
			// Readers would spread to hosts without the data, which is the defect shared-storage/read-only.
			edit.set(name, "volumes", "")
		}
		edit.set(name, keyReplicas, "2")
		return edit
	}
	edit["volumes."+name+"data"] = "{}"
	edit.set(name, "volumes", "["+name+"data:/data]")
	edit.set(name, keyReplicas, "")
	edit.set(name, "x-autoscale", "")
	return edit
}

// action returns a feature whose step is one of the given actions on a random service and host.
func action(name string, chance float64, among []string, actions ...string) feature {
	return feature{name: name, chance: chance, step: func(g *generator) step {
		if service := g.some(among...); service != "" {
			return step{action: g.pick(actions...), service: service}
		}
		return step{}
	}}
}

// operatorFeatures returns the features of an operator's commands.
func operatorFeatures() []feature {
	return []feature{
		{name: "rollback", chance: 0.3, step: func(g *generator) step { return step{action: "rollback", n: g.pick(0, 0, 0, 1, 2)} }},
		{name: "several rollbacks", chance: 0.06, draw: func(g *generator) {
			favor(g, func(g *generator) step { return step{action: "rollback", n: g.pick(0, 0, 1, 2)} })
			if g.chance(0.5) {
				g.enabled = append(g.enabled, feature{name: "flaws"})
				needMigration(g)
			}
		}},
		{name: "deploy again", chance: 0.25, step: func(*generator) step { return step{action: "deploy", settled: true} }},
		{name: "canary", chance: 0.3, step: func(g *generator) step {
			edit, name := composeKeys{}, g.some("web", "api")
			edit.set(name, "image", g.nextImage(name))
			if other := g.some(); g.chance(0.3) {
				edit.set(other, "image", g.nextImage(other))
			}
			// The operator decides after lasts. A canary may also be left running.
			then := g.pick("canary-promote", "canary-promote", "canary-abort", "canary")
			return step{action: then, n: 1 + g.intn(50), lasts: g.between(time.Second, 90*time.Second), edit: edit}
		}},
		action("restart", 0.25, append(replicated(), "db", "agent"), "restart"),
		{name: "deploy as a run is due", chance: 0.5, step: func(g *generator) step {
			if g.some("report") == "" {
				return step{}
			}
			edit := composeKeys{"services.report.image": g.nextImage("report")}
			return step{action: "deploy-when-due", service: "report", lasts: g.pick(0, 3*time.Second), edit: edit}
		}},
		action("run-job", 0.3, []string{"migrate", "report"}, "run-job"),
		{name: "stop", chance: 0.2, step: func(g *generator) step {
			return step{action: "stop", service: g.some(), lasts: g.pick(0, g.between(time.Second, time.Minute), 5*time.Second)}
		}},
		{name: "scale", chance: 0.25, step: func(g *generator) step {
			return step{action: "scale", service: g.some(replicated()...), n: g.intn(6), lasts: g.pick(0, 30*time.Second)}
		}},
		onCluster("drain", 0.4, func(g *generator) step {
			return step{action: "drain", lasts: g.pick(0, g.between(time.Second, time.Minute))}
		}),
		{name: "many releases", chance: 0.04, step: func(*generator) step { return step{action: "releases", service: "web", n: 11} }},
	}
}

// onCluster returns a feature whose step needs several hosts and affects a random one.
func onCluster(name string, chance float64, draw func(g *generator) step) feature {
	return feature{name: name, chance: chance, step: func(g *generator) step {
		if len(g.hosts) == 1 {
			return step{}
		}
		st := draw(g)
		st.host = g.intn(len(g.hosts))
		return st
	}}
}

// outage returns a feature whose step disturbs a random host for up to the given time.
func outage(name string, chance float64, longest time.Duration, actions ...string) feature {
	return feature{name: name, chance: chance, step: func(g *generator) step {
		return step{action: g.pick(actions...), host: g.intn(len(g.hosts)), lasts: g.between(100*time.Millisecond, longest)}
	}}
}

// faultFeatures returns the features of faults and load changes.
func faultFeatures() []feature {
	return []feature{
		action("crashes", 0.55, nil, "crash", "crash", "crash-all", "exit"),
		{name: "hangs", chance: 0.15, step: func(g *generator) step {
			return step{action: "hang", service: g.some(), n: g.pick(1, 1, 9), lasts: g.between(time.Second, 90*time.Second)}
		}},
		{name: "load changes", chance: 0.4, step: func(g *generator) step {
			return step{action: "load", n: g.pick(2, 15, 40, 80, 120), lasts: g.pick(0, g.between(time.Second, 30*time.Second))}
		}},
		{name: "slow responses", chance: 0.15, step: func(g *generator) step {
			return step{action: "slow", lasts: g.between(3*time.Second, 30*time.Second)}
		}},
		outage("daemon restarts", 0.25, 20*time.Second, "kill-daemon", "kill-leader", "restart-daemon"),
		outage("reboots", 0.12, time.Minute, "reboot"),
		outage("engine restarts", 0.08, 20*time.Second, "restart-engine"),
		outage("full disks", 0.08, 40*time.Second, "fill-disk"),
		{name: "clock jumps", chance: 0.08, step: clockStep},
		onCluster("partitions", 0.3, func(g *generator) step {
			return step{action: g.pick("partition", "partition", "crash-alone"), lasts: g.between(time.Second, time.Minute)}
		}),
		onCluster("lost hosts", 0.5, func(g *generator) step { return step{action: g.pick("lose-host", "lose-host", "remove-host")} }),
	}
}
