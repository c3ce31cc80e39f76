package compose

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// gatherSide resolves a file for a side project in /srv/app. files alternates names and contents.
func gatherSide(t *testing.T, side Side, text string, files ...string) (*Project, error) {
	root := fstest.MapFS{}
	g := Gathering{
		FS: root, Side: side, Environ: []string{"COMPOSE_PROJECT_NAME=shop"},
		Identify: func(data []byte) string { return checksum(string(data)) },
	}
	for pair := range slices.Chunk(files, 2) {
		root[path.Join("srv/app", pair[0])] = &fstest.MapFile{Data: []byte(pair[1]), Mode: 0o644}
		if pair[0] == "override.yml" {
			g.Overrides = []string{"/srv/app/override.yml"}
		}
	}
	p, _, err := Gather(t.Context(), "/srv/app/compose.yml", []byte(text), g)
	return p, err
}

func TestSideProjectQualifiesReferences(t *testing.T) {
	p, err := gatherSide(t, Side{Name: "staging"}, `
name: shop
x-supervisor:
  tls: {email: "${EMAIL:?}"}
  backup: {age_identity_file: age.key}
services:
  web:
    build: .
    depends_on: [db]
    networks: [default, proxy]
    x-ingress: {hosts: ["${SITE}"], port: 80, tls: auto, nginx: ./site.conf}
  agent: {image: agent, network_mode: "service:web"}
  worker:
    image: worker
    x-autoscale: {min: 0, max: 2, metric: {command: [count], in: db, per_instance: 5}}
  db: {image: postgres, volumes: ["data:/data"], x-backup: {to: [/backups]}}
volumes: {data: {}}
networks: {proxy: {external: true}}
`, ".env", "SITE=${COMPOSE_PROJECT_NAME}.test", "age.key", "key",
		"site.conf", "location /service_web { proxy_pass http://service_web; }")
	if err != nil {
		t.Fatal(err)
	}
	all := p.Spec.Services
	web, db := all["staging.web"], all["staging.db"]
	for n, pair := range [][2]string{
		{p.Spec.Project, "staging"}, {web.Project, "staging"}, {web.Name, "staging.web"},
		{web.Container.Image, "staging-web"}, {p.Builds[0].Service, "web"},
		{web.DependsOn[0].Service, "staging.db"}, {web.Ingress.Hosts[0], "staging.test"},
		{web.Ingress.Directives.Text, "location /service_web { proxy_pass http://service_staging.web; }"},
		{fmt.Sprint(web.Container.Networks[0].Aliases, web.Container.Networks[1].Aliases), "[web] [staging.web]"},
		{all["staging.agent"].SidecarOf(), "staging.web"}, {all["staging.worker"].OwnMetric.In, "staging.db"},
		{db.Database.Name, "staging.db"}, {db.Container.Mounts[0].Source, "staging_data"},
		{db.Backup.To[0], "/backups"}, {p.Spec.Backup.Identity, "/srv/app/age.key"},
	} {
		if pair[0] != pair[1] {
			t.Errorf("value %d is %q, want %q", n, pair[0], pair[1])
		}
	}
	if p.Spec.TLS != nil || !strings.Contains(fmt.Sprint(p.Warnings), "x-supervisor.tls: ignored") {
		t.Errorf("TLS is %v, with the warnings %v", p.Spec.TLS, p.Warnings)
	}
}

func TestPreviewOmitsBackupsSchedulesAndStandbys(t *testing.T) {
	p, err := gatherSide(t, Side{Name: "pr-1", Preview: true, Restricted: true}, `
x-supervisor: {backup: {age_identity_file: missing.key}}
services:
  web: {image: web, depends_on: [invoices], stop_grace_period: 1h}
  invoices: {image: web, x-schedule: "@daily"}
  db:
    image: postgres
    volumes: ["data:/data"]
    x-database: {standby: true}
    x-backup: {to: [/backups], encrypt_to: ["${KEY:?}"]}
volumes: {data: {}}
`)
	if err != nil {
		t.Fatal(err)
	}
	web, db := p.Spec.Services["pr-1.web"], p.Spec.Services["pr-1.db"]
	if len(p.Spec.Services) != 2 || len(web.DependsOn) > 0 || web.Container.StopGrace != maxPreviewStop {
		t.Errorf("the services are %+v", p.Spec.Services)
	}
	if db.Backup != nil || db.HasStandby() || !db.Stateful || !slices.Contains(db.Container.Networks[0].Aliases, "db-ro") {
		t.Errorf("the database is %+v", db)
	}
	for _, key := range []string{"x-supervisor", "x-backup", "x-schedule", "standby", "stop_grace_period"} {
		if !strings.Contains(fmt.Sprint(p.Warnings), key) {
			t.Errorf("no warning about %s in %v", key, p.Warnings)
		}
	}
}

func TestSideProjectNames(t *testing.T) {
	text := "services: {" + strings.Repeat("w", 60) + ": {image: web}}"
	for project, want := range map[string]string{"staging": "too long", "../a": "lowercase"} {
		if _, err := gatherSide(t, Side{Name: project}, text); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", project, err, want)
		}
	}
}
