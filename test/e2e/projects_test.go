package e2e_test

import (
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// storefrontFile has a named volume, a directory, and the anonymous volume of the database's image.
const storefrontFile = `name: %s
services:
  storefront:
    image: %s
    environment: {NAMED: storefront, WARM_MS: "${WARM_MS:-0}"}
    x-deploy: {ready_within: 10m}
    depends_on: [stockdb]
    deploy: {update_config: {monitor: 10ms}}
    x-ingress: {hosts: ["${COMPOSE_PROJECT_NAME}.test"], port: 4000, health: {path: /up, timeout: 25s, every: 30s}}
  stockdb:
    image: %s
    command: [postgres, -c, fsync=off]
    environment: {POSTGRES_PASSWORD: secret}
    volumes: ["exports:/exports", "./reports:/reports"]
    deploy: {update_config: {monitor: 10ms}}
volumes: {exports: {}}
`

// storefront is one project that runs storefrontFile. side is "" for the main project.
type storefront struct {
	*laptop
	name, side string
}

// newStorefronts starts a daemon without any project.
func newStorefronts(t *testing.T) (main, side storefront) {
	l := newCheckout(t, nil)
	l.save(l.dir, "docker-compose.prod.yml", fmt.Sprintf(storefrontFile, l.project(), buildApp(t), dbtest.PostgresImage(t)))
	l.startDaemon()
	// Parallel tests share Docker, so the name must be unique.
	name := "side-" + strings.ReplaceAll(l.address, ".", "-")
	scoped, site, rig := *l, *l.site, *l.Rig
	scoped.site, site.Rig, rig.Client = &site, &rig, l.Client.InProject(name)
	return storefront{l, l.project(), ""}, storefront{&scoped, name, name}
}

func (s storefront) web() string { return state.Qualify(s.side, "storefront") }
func (s storefront) db() string  { return state.Qualify(s.side, "stockdb") }

func (s storefront) cli(output string, args ...string) {
	s.t.Helper()
	s.succeeds(output, append([]string{"--project", s.side}, args...)...)
}

func (s storefront) output(args ...string) (string, error) {
	cmd := exec.CommandContext(s.ctx, s.Binary, append([]string{"--project", s.side, "--socket", s.Socket()}, args...)...)
	cmd.Dir, cmd.Env = s.dir, s.environ
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// resolve returns the addresses of a name as the site sees them. The request goes through nginx.
func (s storefront) resolve(name string) string {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.ctx, http.MethodGet, "http://"+s.Public+"/resolve/"+name, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	request.Host, request.Close = s.name+".test", true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		s.t.Fatalf("resolve %s in %s: %s, %v: %s", name, s.web(), response.Status, err, body)
	}
	return string(body)
}

func (s storefront) wantOwnDatabase() {
	s.t.Helper()
	want := s.docker("inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", s.container(s.db()))
	for _, name := range []string{"stockdb", "tasks.stockdb"} {
		if got := s.resolve(name); got != want {
			s.t.Fatalf("%s resolves %s to %q, want %s", s.web(), name, got, want)
		}
	}
}

func (s storefront) anonymousVolume() string {
	s.t.Helper()
	return s.volume(func(v api.Volume) bool { return v.Service == s.db() && v.Anonymous }).Name
}

// leftovers lists the containers, networks, volumes and files that have the project's name, and the given volume.
func (s storefront) leftovers(volume string) []string {
	s.t.Helper()
	all := strings.Fields(strings.Join([]string{
		s.docker("ps", "-a", "--format", "{{.Names}}"), s.docker("network", "ls", "--format", "{{.Name}}"),
		s.docker("volume", "ls", "-q"),
	}, " "))
	for _, dir := range []string{".projects", "state/logs"} {
		files, err := filepath.Glob(filepath.Join(s.Dir, dir, "*"))
		if err != nil {
			s.t.Fatal(err)
		}
		all = append(all, files...)
	}
	own := regexp.MustCompile(s.side + `($|[._])|` + volume)
	return slices.DeleteFunc(all, func(name string) bool { return !own.MatchString(name) })
}

func TestSideProjectRunsAlongsideTheMainProject(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	main, staging := newStorefronts(t)
	main.succeeds("revision 1", "up")
	staging.cli("revision 1", "up")
	production := main.container(main.web()) + main.container(main.db())
	main.wantOwnDatabase()
	staging.wantOwnDatabase()
	staging.addRow(staging.db())
	main.wantRows(main.db(), 0)
	main.succeeds(staging.name, "projects")
	staging.cli("ready to accept connections", "logs", "stockdb")
	for _, verb := range []string{"exec", "run-once"} {
		out, err := staging.output(verb, "stockdb", "--",
			"psql", "-Atc", "SELECT 'rows=' || count(*) FROM t", "postgres://postgres:secret@stockdb")
		if err != nil || !strings.Contains(out, "rows=1") {
			t.Errorf("%s: %v\n%s", verb, err, out)
		}
	}

	// The application exits if WARM_MS is not a number.
	staging.environ = append([]string{"WARM_MS=broken"}, main.environ...)
	if out, err := staging.output("up"); err == nil || !strings.Contains(out, "rolled back") {
		t.Fatalf("a broken release: %v\n%s", err, out)
	}
	staging.environ = main.environ
	staging.awaitHealthy(3)
	staging.wantOwnDatabase()

	volume := staging.anonymousVolume()
	main.succeeds("removed", "projects", "remove", staging.name, "--yes")
	data := []string{volume, staging.name + "_exports", filepath.Join(main.Dir, ".projects", staging.name)}
	if left := staging.leftovers(volume); !slices.Equal(left, data) {
		t.Fatalf("a removal without --volumes left %q, want %q", left, data)
	}
	staging.cli("healthy", "up")
	staging.wantRows(staging.db(), 1)
	main.succeeds("removed", "projects", "remove", staging.name, "--yes")
	main.succeeds("removed", "projects", "remove", staging.name, "--volumes", "--yes")
	if left := staging.leftovers(volume); len(left) > 0 {
		t.Errorf("a removal with --volumes left %q", left)
	}

	main.wantOwnDatabase()
	status, err := main.Client.Status(main.ctx)
	if err != nil || status.Spec.Revision != 1 || main.container(main.web())+main.container(main.db()) != production {
		t.Errorf("the main project has revision %d or other containers: %v", status.Spec.Revision, err)
	}
}

func TestPreviewSleepsWithoutContainersAndExpires(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	main, preview := newStorefronts(t)
	preview.cli("revision 1", "up", "--expire", "1d")
	preview.addRow(preview.db())
	volume := preview.anonymousVolume()
	preview.cli("", "up", "--idle", "2s")
	preview.eventually("the preview has no containers", func() string {
		return preview.docker("ps", "-a", "--format", "{{.Names}}", "--filter", "name="+preview.name+`\.`)
	})
	// docker system prune removes unused networks.
	preview.docker("network", "rm", preview.name+"_default")
	began := time.Now()
	preview.resolve("stockdb")
	t.Logf("woke in %s", time.Since(began))
	preview.cli("", "up", "--idle", "0")
	preview.wantRows(preview.db(), 1)

	preview.cli("", "up", "--expire", "3s", "--detach")
	if err := main.Kill(); err != nil {
		t.Fatal(err)
	}
	main.startDaemon()
	main.eventually("the preview expires", func() string { return strings.Join(preview.leftovers(volume), " ") })
}
