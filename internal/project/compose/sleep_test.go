package compose

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

func TestScaleToZero(t *testing.T) {
	const site = "x-ingress: {hosts: [web.test], port: 80}, "
	const queue = "x-autoscale: {min: 0, max: 4, metric: {command: [llen], per_instance: 5, in: %s}}"
	const sleeps = site + "x-autoscale: {min: 0, max: 4}"
	const night = `schedule: [{at: "0 20 * * *", min: 0}]}`
	for _, tc := range []struct{ web, other, want string }{
		{web: sleeps, want: "idle 15m0s, min 1, replicas 1"},
		{web: sleeps + ", deploy: {replicas: 0}", want: "idle 15m0s, min 1, replicas 1"},
		{web: site + "x-autoscale: {min: 0, max: 1, idle: 2s}", want: "idle 2s, min 1"},
		{web: site + "x-autoscale: {min: 2, max: 4, idle: 2s}", want: "idle 0s, min 2"},
		{web: site + "x-autoscale: {min: 0, max: 4, " + night, want: "idle 15m0s"},
		{web: sleeps, other: `network_mode: "service:web"`, want: "idle 15m0s"},
		{web: fmt.Sprintf(queue, "other"), want: "idle 15m0s, min 1, replicas 1, job false"},

		{web: site + "x-autoscale: {min: 1, max: 4, " + night, want: "0 is below the min"},
		{web: site + "x-autoscale: {min: 0, max: 4, idle: 0s}", want: "at least 1s"},
		{web: site + "x-autoscale: {min: 0, max: 0}", want: "from 1 to 1000"},
		{web: "x-autoscale: {min: 0, max: 4}", want: "nothing could wake"},
		{web: sleeps + `, ports: ["81"]`, want: "published port"},
		{web: sleeps, other: "depends_on: [web]", want: "cannot wake it"},
		{web: sleeps, other: `environment: ["API=http://web:80"]`, want: "cannot wake it"},
		{web: sleeps, other: `environment: ["PEERS=a:1,web:80"]`, want: "cannot wake it"},
		{web: sleeps, other: `environment: ["API_HOST=web"]`, want: "cannot wake it"},
		{web: sleeps, other: `command: [ssh, me@web]`, want: "cannot wake it"},
		{web: sleeps, other: `environment: ["ROLE=web", "A=http://web.test/web:1", "B=cobweb:80"]`, want: "idle 15m0s"},
		{web: "x-ingress: {hosts: [web.test], port: 80, idle_ignore: {paths: [robots.txt]}}", want: "is not a path"},
		{web: "x-ingress: {hosts: [web.test], port: 80, idle_ignore: {user_agents: ['*bot*']}}", want: "without wildcards"},
		{web: `x-ingress: {hosts: [web.test], port: 80, idle_ignore: {paths: ["/a/*"], user_agents: [bot]}}, x-autoscale: {min: 0, max: 1}`, want: "idle 15m0s"},
		{web: fmt.Sprintf(queue, "web"), want: "the service itself"},
		{web: fmt.Sprintf(queue, "redis"), want: `"redis" not found`},
		{web: fmt.Sprintf(queue, "other"), other: sleeps, want: "may be asleep"},
		{web: fmt.Sprintf(queue, "other"), other: `x-schedule: {cron: "@daily"}`, want: "is a job"},
		{web: site + "x-autoscale: {min: 0, max: 4, metric: {path: /m, name: n, per_instance: 5, in: other}}", want: "requires command"},
	} {
		text := fmt.Sprintf("services:\n  web: {image: web, cpus: 1, %s}\n  other: {image: other, cpus: 1, %s}\n", tc.web, tc.other)
		p, err := Parse(t.Context(), "/acme/compose.yml", []byte(text), Options{FS: fstest.MapFS{}})
		got := fmt.Sprint(err)
		if err == nil {
			s := p.Spec.Services["web"]
			got = fmt.Sprintf("idle %s, min %d, replicas %d, job %t", s.Idle, s.Autoscale.Min, s.Replicas, s.Job != nil)
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("%sgot %q, want %q", text, got, tc.want)
		}
	}
}

func TestCheckingSleepingServicesIsLinear(t *testing.T) {
	allocations := func(minimum int) float64 {
		text := "services:\n"
		for n := range 100 {
			text += fmt.Sprintf("  s%d: {image: web, cpus: 1, x-ingress: {hosts: [s%[1]d.test], port: 80}, x-autoscale: {min: %d, max: 2}}\n", n, minimum)
		}
		return testing.AllocsPerRun(1, func() {
			if _, err := Parse(t.Context(), "/acme/compose.yml", []byte(text), Options{FS: fstest.MapFS{}}); err != nil {
				t.Fatal(err)
			}
		})
	}
	if sleeping, running := allocations(0), allocations(1); sleeping > 1.2*running {
		t.Errorf("%.0f allocations with min: 0, and %.0f with min: 1", sleeping, running)
	}
}
