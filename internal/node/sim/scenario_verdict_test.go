package sim

import "time"

// verdictScenarios returns the directed scenarios in which the leader cannot observe what it judges.
func verdictScenarios() map[string]scenario {
	slowSite := siteProject().with(composeKeys{"services.web.environment.STARTS_IN": "20s"})
	failing := step{action: "deploy", after: 2 * time.Minute, edit: webImage("web:2-errors")}
	return map[string]scenario{
		"verdict after a deploy to a stopped service": inTurn(1, siteProject(),
			step{action: "stop", service: "web", lasts: time.Minute},
			step{action: "deploy", after: 20 * time.Second, edit: webImage("web:2-crash")},
			step{action: "deploy", after: time.Minute, edit: webImage("web:3-crash")}),
		"verdict during a Docker outage": inTurn(1, siteProject().with(composeKeys{"services.web." + keyUpdate + "monitor": "1m"}),
			deployOf(webImage("web:2")),
			step{action: "restart-engine", after: 50 * time.Second, lasts: time.Minute},
			step{action: "crash", service: "web", after: time.Second}),
		"verdict after a restart of the daemon": underLoad(inTurn(1, siteProject(), failing,
			step{action: "kill-daemon", after: 4 * time.Second, lasts: time.Second})),
		"verdict after minutes without a daemon": underLoad(inTurn(1, siteProject(), failing,
			step{action: "kill-daemon", after: 4 * time.Second, lasts: 2 * time.Minute})),
		"verdict after an election": underLoad(inTurn(3, siteProject(), failing,
			step{action: "kill-leader", after: 4 * time.Second, lasts: 5 * time.Second})),
		"verdict after a partition of an old instance": underLoad(inTurn(3, siteProject().with(composeKeys{"services.web." + keyReplicas: "3"}),
			failing, step{action: "partition", service: "web", after: time.Second, lasts: 25 * time.Second})),
		"verdict on a silent daemon": underLoad(inTurn(3, slowSite,
			step{action: "kill-daemon", service: "web", during: atRest, lasts: time.Minute})),
		"verdict on a daemon that returns before the replacement": underLoad(inTurn(3, slowSite,
			step{action: "kill-daemon", service: "web", during: atRest, lasts: 22 * time.Second})),
	}
}
