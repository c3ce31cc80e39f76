// Package upgrade_test upgrades installations of earlier releases to this version.
package upgrade_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// stack is a one-host installation with a private nginx.
type stack struct {
	*rig.Rig
	t   *testing.T
	ctx context.Context
	// image is the backend's image.
	image string
	// key is the path of the private key for backups.
	key string
	// services and top are parts of the compose file in addition to the web service.
	services, top string
	volumes       []string
	supervisor    []string
	ca            *certstest.Pebble
}

func newStack(t *testing.T, binary string) *stack {
	t.Helper()
	testenv.Tool(t, "docker")
	testenv.Tool(t, "nginx")
	// The limit only ends a test that hangs, so that the daemon's log is printed.
	ctx, cancel := context.WithTimeout(t.Context(), 12*time.Minute)
	t.Cleanup(cancel)
	builder := demo.Image{Source: ".", Environ: os.Environ()}
	image, err := builder.Build(ctx)
	must(t, err)
	t.Cleanup(func() { must(t, builder.Remove(context.Background(), image)) })
	log, err := os.Create(filepath.Join(t.TempDir(), "daemon.log"))
	must(t, err)
	r, err := rig.New(ctx, binary, log)
	must(t, err)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
		defer cancel()
		if err := r.Close(ctx); err != nil {
			t.Error(err)
		}
		must(t, log.Close())
		if text, err := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("daemon log (%v):\n%s", err, text)
		}
	})
	return &stack{Rig: r, t: t, ctx: ctx, image: image, key: filepath.Join(r.Dir, "age.key")}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// file returns the compose file in which the web service responds with version. Its
// health check is patient, so that a busy machine gets no instance replaced.
func (s *stack) file(version string) string {
	text := fmt.Sprintf(`services:
  web:
    image: %s
    environment: {INSTANCE: %s, WORK_MS: "1"}
    deploy:
      update_config: {parallelism: 2, monitor: 1s}
      resources: {limits: {cpus: "0.5", memory: 64M}}
    x-autoscale: {min: 2, max: 2, cpu: {scale_out_above: 80%%, scale_in_below: 30%%}}
    x-ingress: {hosts: [_], port: 4000, drain: 30s, health: {path: /admin/monitoring/health, every: 30s, timeout: 25s}}
`, s.image, version) + s.services + s.top
	if len(s.volumes) > 0 {
		text += "volumes: {" + strings.Join(s.volumes, ": {}, ") + ": {}}\n"
	}
	if len(s.supervisor) > 0 {
		text += "x-supervisor:\n  " + strings.Join(s.supervisor, "\n  ") + "\n"
	}
	return text
}

const siteName = "www.example.com"

// addSite adds a service with a certificate from a local CA.
func (s *stack) addSite() {
	s.ca = certstest.Start(s.t, certstest.Options{HTTPPort: int(netip.MustParseAddrPort(s.Public).Port())})
	must(s.t, os.WriteFile(filepath.Join(s.Dir, "ca.pem"), []byte(s.ca.Roots), 0o644))
	s.services += fmt.Sprintf(`  site:
    image: %s
    x-ingress: {hosts: [%s], tls: auto, port: 4000, health: {path: /admin/monitoring/health, every: 30s, timeout: 25s}}
`, s.image, siteName)
	s.supervisor = append(s.supervisor, fmt.Sprintf("tls: {email: ops@example.com, ca: %q, staging: %[1]q, ca_root: ca.pem}", s.ca.Directory))
}

// database is how a test runs, fills and counts a database of one engine.
type database struct{ keys, insert, count string }

func databases() map[string]database {
	const psql, mysql = "PGPASSWORD=secret psql -qAt -U boss shop -c ", "MYSQL_PWD=secret mariadb -BN -uroot shop -e "
	return map[string]database{
		"postgres": {
			"command: [postgres, -c, fsync=off]\n    environment: {POSTGRES_USER: boss, POSTGRES_DB: shop, POSTGRES_PASSWORD: secret}",
			psql + `"CREATE TABLE IF NOT EXISTS t (id int); INSERT INTO t SELECT generate_series(1, 100)"`, psql + `"SELECT count(*) FROM t"`,
		},
		"mysql": {
			"command: [mysqld]\n    environment: {MYSQL_DATABASE: shop, MYSQL_ROOT_PASSWORD: secret}",
			mysql + `"CREATE TABLE IF NOT EXISTS t (id int) ENGINE=InnoDB; INSERT INTO t SELECT seq FROM seq_1_to_100"`, mysql + `"SELECT COUNT(*) FROM t"`,
		},
		"redis": {
			"command: [redis-server, --save, '']",
			`redis-cli EVAL "local n = redis.call('DBSIZE') for i = 1, 100 do redis.call('SET', n + i, i) end" 0`, "redis-cli DBSIZE",
		},
	}
}

// addDatabases adds a service with encrypted backups for each engine, under the
// engine's name.
func (s *stack) addDatabases(engines ...string) {
	image := dbtest.Image(s.t)
	//lint:ignore SA1019 Most existing keys are of this kind.
	key, err := age.GenerateX25519Identity()
	must(s.t, err)
	must(s.t, os.WriteFile(s.key, []byte(key.String()+"\n"), 0o600))
	s.supervisor = append(s.supervisor, "backup: {age_identity_file: "+s.key+"}")
	for _, engine := range engines {
		s.volumes = append(s.volumes, engine)
		must(s.t, os.MkdirAll(filepath.Join(s.Dir, "workdir", engine+"-exports"), 0o755))
		s.services += fmt.Sprintf(`  %[1]s:
    image: %[2]s
    %[3]s
    volumes: ["%[1]s:/data", "${PWD}/%[1]s-exports:/exports"]
    x-database: {engine: %[1]s}
    x-backup: {engine: %[1]s, to: [%[4]s], before_deploy: true, verify: never, encrypt_to: [%[5]s]}
`, engine, image, databases()[engine].keys, filepath.Join(s.Dir, "backups"), key.Recipient())
	}
	// The oldest releases took ${PWD} from the daemon's environment.
	s.Env = append(s.Env, "PWD="+filepath.Join(s.Dir, "workdir"))
}

// start deploys version v1 and waits until it is healthy.
func (s *stack) start() {
	s.t.Helper()
	must(s.t, s.WriteCompose(s.file("v1")))
	must(s.t, s.Start(s.ctx))
	s.eventually("the first revision is healthy", func() error {
		all, err := s.Client.Releases(s.ctx)
		if err == nil && (len(all.Releases) == 0 || all.Releases[0].State != state.ReleaseHealthy) {
			err = fmt.Errorf("revisions: %+v", all.Releases)
		}
		return err
	})
	s.serves("v1")
}

func (s *stack) eventually(what string, check func() error) {
	s.t.Helper()
	must(s.t, wait.Poll(s.ctx, "wait until "+what, func(context.Context) error { return check() }, wait.Every(100*time.Millisecond)))
}

// try runs a command of the installed binary.
func (s *stack) try(args ...string) (stdout string, err error) {
	cmd := exec.CommandContext(s.ctx, s.Binary, append([]string{"--socket", s.Socket()}, args...)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return string(out), fmt.Errorf("supervisord %s: %w\n%s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return string(out), nil
}

// run is try for a command that must succeed. It repeats a command that found a
// background task of the same database in progress.
func (s *stack) run(args ...string) string {
	s.t.Helper()
	var out string
	// The limit covers the command itself, which may be a release.
	must(s.t, wait.Poll(s.ctx, "run "+args[0], func(context.Context) (err error) {
		out, err = s.try(args...)
		if err != nil && (args[0] == "rollback" || !strings.Contains(err.Error(), "is in progress (")) {
			return wait.Stop(err)
		}
		return err
	}, wait.Within(6*time.Minute), wait.Every(200*time.Millisecond)))
	return out
}

func (s *stack) deploy(version string) {
	s.t.Helper()
	file := filepath.Join(s.Dir, "next.yml")
	must(s.t, os.WriteFile(file, []byte(s.file(version)), 0o644))
	s.run("deploy", "-f", file)
	s.serves(version)
	s.awaitRemoval()
}

// awaitRemoval waits for the containers of the previous revision, which may outlast a deploy.
func (s *stack) awaitRemoval() {
	s.t.Helper()
	s.eventually("the previous instances are gone", func() error {
		if n := len(s.containerIDs("web")); n != 2 {
			return fmt.Errorf("%d containers run", n)
		}
		return nil
	})
}

// serves waits until clients get a version of the web service.
func (s *stack) serves(version string) {
	s.t.Helper()
	s.eventually(version+" serves", func() error {
		body, _, err := s.get("http://"+s.Public+"/", &http.Transport{})
		if err == nil && !strings.Contains(body, `"`+version+`"`) {
			err = fmt.Errorf("the response is %s", body)
		}
		return err
	})
}

// certificate waits for a trusted certificate and returns its serial number.
func (s *stack) certificate() (serial string) {
	s.t.Helper()
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: s.ca.Trust()}, DialContext: dialer(s.Secure)}
	s.eventually("the site has a certificate", func() error {
		_, connection, err := s.get("https://"+siteName+"/", transport)
		if err == nil {
			serial = connection.PeerCertificates[0].SerialNumber.String()
		}
		return err
	})
	return serial
}

// dialer returns a dial function that connects to one address, whatever the hostname.
func dialer(address string) func(ctx context.Context, network, _ string) (net.Conn, error) {
	return func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
}

func (s *stack) get(url string, transport *http.Transport) (string, *tls.ConnectionState, error) {
	defer transport.CloseIdleConnections()
	resp, err := (&http.Client{Transport: transport, Timeout: time.Minute}).Get(url)
	if err != nil {
		return "", nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, body)
	}
	return string(body), resp.TLS, err
}

func (s *stack) docker(args ...string) string {
	s.t.Helper()
	out, err := rig.Docker(s.ctx, args...)
	must(s.t, err)
	return out
}

// containerIDs returns the running containers of a service.
func (s *stack) containerIDs(service string) []string {
	s.t.Helper()
	status, err := s.Client.Status(s.ctx)
	must(s.t, err)
	ids := strings.Fields(s.docker("ps", "-q", "--filter", "label=io.supervisord.cluster="+status.Cluster, "--filter", "label=io.supervisord.service="+service))
	if len(ids) == 0 {
		s.t.Fatalf("%s has no container", service)
	}
	slices.Sort(ids)
	return ids
}

// containers returns a text that changes if a container of the services is replaced
// or restarted.
func (s *stack) containers(services ...string) string {
	s.t.Helper()
	args := []string{"inspect", "--format", "{{.Name}} {{.Id}} {{.State.StartedAt}}"}
	for _, service := range services {
		args = append(args, s.containerIDs(service)...)
	}
	return s.docker(args...)
}

// insert adds 100 rows to a database.
func (s *stack) insert(engine string) {
	s.t.Helper()
	s.docker("exec", s.containerIDs(engine)[0], "sh", "-c", databases()[engine].insert)
}

func (s *stack) wantRows(engine, want string) {
	s.t.Helper()
	if got := s.docker("exec", s.containerIDs(engine)[0], "sh", "-c", databases()[engine].count); got != want {
		s.t.Fatalf("%s has %s rows, want %s", engine, got, want)
	}
}
