package compose

import "testing"

func TestInheritedHealthCheckMakesNoServer(t *testing.T) {
	const head = "x-app: &app {image: a, healthcheck: {test: [CMD, check]}, expose: [80]}\nservices:\n"
	const web = "  web: {<<: *app, restart: always}\n"
	const job = "  job: {<<: *app, command: [seed], restart: \"no\"}\n"
	for services, want := range map[string]string{
		web + job: "job",
		web + "  job: {extends: web, command: [seed], restart: \"no\"}\n":                             "job",
		web + "  job: {<<: *app, command: [seed]}\n":                                                  "worker",
		"  web: {<<: *app, restart: \"no\"}\n" + job:                                                  "worker",
		web + "  job: {<<: *app, command: [work], restart: always}\n":                                 "server",
		web + "  job: {<<: *app, command: [admin], restart: \"no\", ports: [\"81:80\"]}\n":            "server",
		"  web: {<<: *app, restart: always, depends_on: {job: {condition: service_healthy}}}\n" + job: "server",
		job: "server",
	} {
		p, err := texts{"": head + services}.parse(t)
		if err != nil {
			t.Fatal(err)
		}
		s := p.Spec.Services["job"]
		if is := map[string]bool{"job": s.Once(), "worker": s.Worker(), "server": s.Job == nil}; !is[want] || p.Spec.Services["web"].Job != nil {
			t.Errorf("want a %s, got %+v for\n%s", want, s.Job, services)
		}
	}
}
