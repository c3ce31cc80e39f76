package kubernetes

import (
	"encoding/base64"
	"encoding/json"
	"flag"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"

	"github.com/supervisord/supervisord/internal/project/compose"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// parse reads a compose file in /srv/shop. files maps names in that directory to
// their contents, and override.yml is merged if it exists.
func parse(t *testing.T, text string, files map[string]string) *compose.Project {
	t.Helper()
	o, root := compose.Options{}, fstest.MapFS{}
	for name, content := range files {
		root["srv/shop/"+name] = &fstest.MapFile{Data: []byte(content)}
	}
	if o.FS = root; files["override.yml"] != "" {
		o.Overrides = []string{"/srv/shop/override.yml"}
	}
	p, err := compose.Parse(t.Context(), "/srv/shop/compose.yml", []byte(text), o)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func shop(t *testing.T) *compose.Project {
	t.Helper()
	text, err := os.ReadFile("testdata/shop.yml")
	if err != nil {
		t.Fatal(err)
	}
	return parse(t, string(text), map[string]string{".env": "TAG=1.4\nTOKEN=hunter2\n", "signing.key": "key", "gallery.ini": "a=b", "htpasswd": "a:b"})
}

func options(secrets bool, public ...string) Options {
	return Options{
		IncludeSecrets: secrets, Public: public, Issuer: "letsencrypt", StorageSize: "10Gi",
		Files: map[string]string{"/srv/shop/signing.key": "key"}, IsFile: func(path string) bool { return path == "/srv/shop/gallery.ini" },
	}
}

func TestShop(t *testing.T) {
	e := Convert(shop(t), options(false, "TAG", "LOG_LEVEL"))
	decode(t, e)
	golden(t, "testdata/shop.golden", e.YAML())
}

// golden compares got with a file, which it first writes if -update is set.
func golden(t *testing.T, file, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if diff := cmp.Diff(string(want), got); err != nil || diff != "" {
		t.Errorf("%s differs; if that is intended, run make generate: %v (-want +got):\n%s", file, err, diff)
	}
}

func TestEachServiceGetsTheRightObjects(t *testing.T) {
	all := decode(t, Convert(shop(t), options(true)))
	for _, key := range []string{
		"Deployment/web", "Service/web", "Service/www", "Ingress/web", "HorizontalPodAutoscaler/web", "Secret/web", "Deployment/cart-api", "Ingress/cart-api",
		"StatefulSet/db", "PersistentVolumeClaim/db-data", "DaemonSet/agent", "Job/migrate", "CronJob/report",
	} {
		if all[key] == nil {
			t.Errorf("no %s in %v", key, slices.Sorted(maps.Keys(all)))
		}
	}
	if all["Ingress/admin"] != nil || all["Ingress/staging"] != nil {
		t.Error("a protected site is public")
	}
	if got := all["Ingress/web"].GetAnnotations()["cert-manager.io/cluster-issuer"]; got != "letsencrypt" || len(all["Ingress/cart-api"].GetAnnotations()) > 0 {
		t.Errorf("the issuer is %q, or two Ingresses request one certificate", got)
	}
	if db := all.pod("StatefulSet/db").Spec.Containers[0]; db.LivenessProbe != nil || db.StartupProbe != nil || db.ReadinessProbe == nil {
		t.Errorf("a timer may kill the database: %+v", db)
	}
	// 70% of half a core, and 75% of 1 GiB.
	m := all["HorizontalPodAutoscaler/web"].(*autoscalingv2.HorizontalPodAutoscaler).Spec.Metrics
	if m[0].Resource.Target.AverageValue.MilliValue() != 350 || m[1].Resource.Target.AverageValue.Value() != 768<<20 || m[2].Pods.Target.AverageValue.Value() != 50 {
		t.Errorf("targets: %+v", m)
	}
}

func TestTheExampleFileConverts(t *testing.T) {
	text, err := os.ReadFile("../../../../docker-compose.prod.yml")
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{".env": "BACKUP_PUBLIC_KEY=age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p", "secrets/postgres_password": "", "secrets/redis.conf": ""}
	files["s3.key"], files["age.key"] = "", ""
	if all := decode(t, Convert(parse(t, string(text), files), options(false))); all["Deployment/backend"] == nil || all["StatefulSet/postgres"] == nil {
		t.Errorf("got %v", slices.Sorted(maps.Keys(all)))
	}
}

// leaky passes a secret to a container in every possible way. Each secret
// contains "xq".
const leaky = `
include: [other/compose.yml]
x-supervisor: {tls: {email: "${A}@example.com"}}
x-common: &common
  labels: ["token=${A}", "${A}=name"]
services:
  web:
    <<: *common
    image: registry.example.com/${A}:1
    command: serve --password ${SPLIT} --port 80
    entrypoint: ["/start", "--key=${A}"]
    working_dir: /home/${A}
    hostname: ${A}
    container_name: ${A}
    user: ${A}
    env_file: web.env
    environment: [LITERAL=xq-literal, A, "URL=https://u:${NESTED}@example.com"]
    extra_hosts: ["${HOST}"]
    dns_search: ["${A}.example.com"]
    tmpfs: ["/${A}"]
    volumes: ["./${A}/x:/in/${A}:ro", "${MOUNT}"]
    healthcheck: {test: "curl -H 'Token: ${A}' localhost"}
    configs: [inline]
    secrets: [from_variable, from_file]
    networks: {default: {aliases: ["alias-${A}"]}}
    x-ingress: {hosts: ["${UPPER}.example.com"], port: 80, tls: auto, health: {path: "/up?key=${A}", headers: {Authorization: "Bearer ${A}"}}}
  child:
    extends: {file: base.yml, service: base}
  merged:
    <<: [{image: merged}, {command: "run ${A}", labels: {key: "${A}"}}]
configs:
  inline: {content: xq-config}
secrets:
  from_variable: {environment: A}
  from_file: {file: ./signing.key}
`

func leakyProject(t *testing.T) *compose.Project {
	return parse(t, leaky, map[string]string{
		".env":              "A=xq1\nUPPER=XQ2\nNESTED=pre${A}\nSPLIT='xq3 \"xq4 x\"q5'\nHOST=xq6:10.0.0.1\nMOUNT=/xq7:/xq8:ro\n",
		"web.env":           "FROM_FILE=xq-file\n",
		"signing.key":       "key",
		"override.yml":      "services: {web: {labels: {more: 'with ${A}'}}}",
		"base.yml":          "services: {base: {image: base, command: [run, '${A}'], healthcheck: {test: [CMD, ping, -a, '${A}']}}}",
		"other/compose.yml": "services: {other: {image: other, command: 'run ${B}'}}",
		"other/.env":        "B=xq9",
	})
}

func TestSecretsAreWrittenOnlyOnRequest(t *testing.T) {
	e := Convert(leakyProject(t), options(false))
	asJSON, err := json.Marshal(e)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(e.YAML() + string(asJSON)) {
		if lower := strings.ToLower(line); strings.Contains(lower, "xq") || strings.Contains(lower, "q5") || strings.Contains(line, base64.StdEncoding.EncodeToString([]byte("xq1"))) {
			t.Errorf("a secret is written: %.200s", line)
		}
	}
	all := decode(t, e)
	web := all.pod("Deployment/web").Spec.Containers[0]
	want := []string{"serve", "--password", "$(SUPERVISORD_COMMAND_2)", "$(SUPERVISORD_COMMAND_3)", "--port", "80"}
	if all["Secret/web"] != nil || web.Image != "registry.example.com/${A}:1" || !slices.Equal(web.Args, want) {
		t.Errorf("image %s, arguments %q, Secret %v", web.Image, web.Args, all["Secret/web"])
	}

	all = decode(t, Convert(leakyProject(t), options(true)))
	got := map[string]string{}
	for key, value := range all["Secret/web"].(*corev1.Secret).Data {
		got[key] = string(value)
	}
	if diff := cmp.Diff(map[string]string{
		"A": "xq1", "FROM_FILE": "xq-file", "LITERAL": "xq-literal", "URL": "https://u:prexq1@example.com", "inline": "xq-config", "from_variable": "xq1", "from_file": "key",
		"SUPERVISORD_COMMAND_2": "xq3", "SUPERVISORD_COMMAND_3": "xq4 xq5", "SUPERVISORD_ENTRYPOINT_1": "--key=xq1", "SUPERVISORD_HEALTHCHECK_2": "curl -H 'Token: xq1' localhost",
	}, got); diff != "" {
		t.Errorf("Secret (-want +got):\n%s", diff)
	}
	if image := all.pod("Deployment/web").Spec.Containers[0].Image; image != "registry.example.com/xq1:1" {
		t.Errorf("image %s", image)
	}
}

// A short value occurs in many places by chance.
func TestUnrelatedValuesAreNotHidden(t *testing.T) {
	p := parse(t, `
services:
  a: {image: "postgres:15", command: "run -n 1", environment: {DEBUG: "${ONE}"}}
  b: {image: "app:${ONE}"}
`, map[string]string{".env": "ONE=1"})
	if c := decode(t, Convert(p, options(false))).pod("Deployment/a").Spec.Containers[0]; c.Image != "postgres:15" || !slices.Equal(c.Args, []string{"run", "-n", "1"}) {
		t.Errorf("image %s, arguments %q", c.Image, c.Args)
	}
}

func TestNamesAreValidAndUnique(t *testing.T) {
	long := strings.Repeat("n", 58)
	text := "services:\n"
	for _, name := range []string{"my_app", "my-app", "My.App", "1st", long + "a", long + "b"} {
		text += "  " + name + ": {image: app, volumes: ['./" + name + ":/data', '/etc/a/conf:/a:ro', '/etc/b/conf:/b:ro'], labels: {'not valid': x}}\n"
	}
	all := decode(t, Convert(parse(t, text, nil), options(false)))
	if len(all) != 3*6 || all["StatefulSet/my-app"] == nil || all["StatefulSet/x1st"] == nil {
		t.Errorf("got %v", slices.Sorted(maps.Keys(all)))
	}
}

func TestStringsSurviveYAML(t *testing.T) {
	p := parse(t, "services: {a: {image: app}}", nil)
	s := p.Spec.Services["a"]
	s.Container.Command = []string{"", "no", "On", "null", "~", "1e3", "0o7", "1:20", "a: b", "a:", "a #b", "- a", "a\n---\nb", "\t\"'\\", "é😀", "*a", "2026-01-02", "=", "<<"}
	p.Spec.Services["a"] = s
	if got := decode(t, Convert(p, options(false))).pod("Deployment/a").Spec.Containers[0].Args; !slices.Equal(got, s.Container.Command) {
		t.Errorf("got %q", got)
	}
}

func TestSchedules(t *testing.T) {
	for schedule, want := range map[string]string{
		"@weekly": "@weekly", "0 4 * * 7": "0 4 * * 0", "0 4 * * 1,5-7": "0 4 * * 1,5-6,0", "0 4 */2 * *": "0 4 */2 * *", "0 4 1 * 1": "0 4 1 * 1",
		"0 4 * * 1-7/2": "0 4 * * 1-6/2,0", "0 4 * * 2-7/2": "0 4 * * 2-6/2",
		"@every 15m": "*/15 * * * *", "@every 6h": "0 */6 * * *", "@every 90m": "", "@every 7m": "", "0 4 */2 * 1": "",
	} {
		if got, exact := cronOf(schedule); when(exact, got) != want {
			t.Errorf("%s becomes %q (exact: %t), want %q", schedule, got, exact, want)
		}
	}
}
