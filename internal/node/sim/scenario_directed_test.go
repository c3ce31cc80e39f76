package sim

import (
	"maps"
	"time"
)

// directedScenarios returns the scenarios that run alongside the seeds, by name. They cover what
// too few seeds reach for the coverage test to rely on, and defects that need a rare coincidence.
func directedScenarios() map[string]scenario {
	web := func(keys ...string) composeKeys {
		k := composeKeys{}
		for n := 0; n < len(keys); n += 2 {
			k.set("web", keys[n], keys[n+1])
		}
		return k
	}
	on := func(hosts, rate int, keys composeKeys, steps ...step) scenario {
		sc := scenario{rate: rate, project: web("x-ingress.hosts", "[web.test]", "x-ingress.port", "4000"), steps: steps}
		addService(sc.project, "web", "web:1")
		maps.Copy(sc.project, keys)
		for range hosts {
			sc.hosts = append(sc.hosts, roomyHost())
		}
		for n := range sc.steps {
			sc.steps[n].settled = steps[n].after == 0
		}
		return sc
	}
	withVolume := composeKeys{"services.web.volumes": "[data:/data]", "volumes.data": "{}"}
	withReport := composeKeys{"services.report.image": "report:1", "services.report.x-schedule.cron": `"* * * * *"`}
	withTLS := composeKeys{
		"services.web.x-ingress.tls": "auto", "x-supervisor.tls.ca": "https://127.0.0.1:1/directory", "x-supervisor.tls.email": "ops@web.test",
	}
	all := map[string]scenario{
		"busy and recycling workers": workScenario(8),
		"customer domains":           customersScenario(),
		"rollback on a full host":    rollbackOnFullHost(),

		"scheduled job whose database cannot be replaced":        jobBehindStalledRelease(),
		"rollback with data whose backup stayed on another host": rollbackOfMovedService(),

		"bad canary": on(1, 30, web(keyReplicas, "2"), step{action: "canary", n: 30, lasts: time.Minute, edit: web("image", "web:2-errors")}),
		"release that breaks a route": on(3, 55, web(keyReplicas, "3"),
			step{action: "deploy", after: time.Minute, edit: web("image", "web:2-route")}),
		"good canary of a busy site": on(1, 130, web(keyReplicas, "7"),
			step{action: "canary-promote", n: 20, lasts: time.Minute, edit: web("image", "web:2")}),
		"learned capacity through an election and a deploy": on(3, 100,
			web(keyCPUs, "16", "x-autoscale.min", "1", "x-autoscale.max", "2", "x-autoscale.scale_out.stabilization", "15s"),
			step{action: "load", after: 2 * time.Minute, n: 230, lasts: time.Minute},
			step{action: "kill-leader", after: 2 * time.Minute, lasts: 10 * time.Second},
			step{action: "deploy", edit: web("image", "web:2", "x-autoscale.max", "3")},
			step{action: "slow", lasts: 8 * time.Second}),
		"round of maintenance": on(3, 15, web(keyReplicas, "2").with(composeKeys{"x-supervisor.maintenance.exec": "[/bin/true]"}),
			step{action: "maintain"}),
		"restart without room": on(1, 0, web("deploy.placement.max_replicas_per_node", "1"), step{action: "restart", service: "web"}),
		"release that fails only its healthcheck": on(1, 0, web(keyCheck, "[CMD, check]"),
			step{action: "deploy", edit: web("image", "web:2-mute")}),
		"failed release deployed again": on(1, 0, web(keyUpdate+"failure_action", "pause"),
			step{action: "deploy", edit: web("image", "web:2-crash")}, step{action: "deploy"}),
		"paused release that adds a scheduled job": on(1, 0, web(keyUpdate+"failure_action", "pause"),
			step{action: "deploy", edit: web("image", "web:2-mute").with(withReport)}),
		"new limits":   on(1, 0, nil, step{action: "deploy", edit: web(keyMemory, "256M")}),
		"failed order": on(1, 0, withTLS, step{action: "fail-order", service: "web"}),
		"limits change again during a resize": on(1, 0, nil,
			step{action: "restart-engine", lasts: 4 * time.Second},
			step{action: "deploy", after: time.Millisecond, edit: web(keyMemory, "256M")},
			step{action: "deploy", after: time.Millisecond, edit: web(keyMemory, "300M")}),
		"rollback from stateless to stateful": on(1, 0, withVolume,
			step{action: "deploy", n: 1, edit: web("volumes", "", keyReplicas, "2", "image", "web:2-mute", keyUpdate+"parallelism", "2")}),
		"job that was briefly a service": on(1, 0, withReport,
			step{action: "deploy", edit: composeKeys{"services.report.x-schedule.cron": "", "services.web.image": "web:2-crash"}}),
		"formerly stateful service loses a host": on(3, 0, withVolume,
			step{action: "deploy", n: 1, edit: web("volumes", "", keyReplicas, "3")},
			step{action: "lose-host", host: 1}),
		"job is due while its overdue run stops": on(1, 0,
			withReport.with(composeKeys{
				"services.report.x-schedule.timeout": "90s", "services.report.environment.RUNS_FOR": "2m",
				"services.report.environment.STOPS_IN": "8s",
			}),
			step{action: "deploy", after: 4 * time.Minute, edit: composeKeys{"services.report.environment.RUNS_FOR": ""}}),
		"job changes as its run is assigned": on(1, 0, withReport,
			step{action: "deploy-when-due", service: "report", lasts: 3 * time.Second, edit: composeKeys{"services.report.image": "report:2"}}),
		"faulty migration that exits with code 0": on(1, 0,
			composeKeys{"services.migrate.image": "migrate:1", "services.web.depends_on.migrate.condition": "service_completed_successfully"},
			step{action: "deploy", background: true, edit: composeKeys{"services.migrate.image": "migrate:2-crash", "services.web.image": "web:2"}},
			step{action: "exit", service: "migrate", during: migrationKind, after: time.Second}),
	}
	maps.Copy(all, verdictScenarios())
	maps.Copy(all, restoredDataScenarios())
	maps.Copy(all, reserveScenarios(on, web))
	maps.Copy(all, sharedStorageScenarios())
	maps.Copy(all, rewindScenarios())
	maps.Copy(all, wayBackScenarios())
	maps.Copy(all, tierScenarios())
	maps.Copy(all, repeatScenarios())
	maps.Copy(all, turnScenarios())
	maps.Copy(all, hookScenarios(on))
	maps.Copy(all, sickScenarios(on, web))
	maps.Copy(all, restoreFaultScenarios())
	maps.Copy(all, linkScenarios())
	maps.Copy(all, fitnessScenarios())
	maps.Copy(all, upScenarios())
	maps.Copy(all, imageFileScenarios(on, web))
	return all
}

// rollbackOnFullHost lowers a memory limit, lets a side project take the memory, and rolls back.
func rollbackOnFullHost() scenario {
	project := dataProject(map[string]string{"files": "[data:/data]"})
	project.set("files", keyMemory, "1024M")
	smaller := composeKeys{"services.files." + keyMemory: "128M", "services.files.image": "files:2"}
	sc := inTurn(1, project, deployOf(smaller), step{action: "deploy", project: "staging", edit: smaller}, step{action: "rollback"})
	sc.hosts[0].spareMiB = 0
	return sc
}

// jobBehindStalledRelease gives a database a memory limit that its host cannot meet.
func jobBehindStalledRelease() scenario {
	project := dataProject(map[string]string{"db": "[data:" + postgresDirectory + "]"})
	project.set("report", "image", "report:1")
	project.set("report", "x-schedule.cron", `"*/2 * * * *"`)
	project.set("report", "depends_on.db.condition", "service_healthy")
	sc := inTurn(1, project, deployOf(composeKeys{"services.db." + keyMemory: "2G"}), step{action: "wait", after: 12 * time.Minute})
	sc.hosts[0].spareMiB = 0
	return sc
}

// rollbackOfMovedService regrets a release of a service that may run on any host, and whose backups are in a directory.
func rollbackOfMovedService() scenario {
	project := withFileBackup(dataProject(map[string]string{"files": "[{type: bind, source: /mnt/nfs/files, target: /data, x-shared: any}]"}))
	project.set("files", "x-backup.to", "[/var/backups/sim]")
	return inTurn(3, project, step{action: "regret", service: "files", edit: composeKeys{"services.files.image": "files:1-2"}},
		step{action: "backup", service: "files"})
}
