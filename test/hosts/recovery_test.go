//go:build hosts

package hosts_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// recoverySite is the compose file that the first host starts with.
const recoverySite = `x-supervisor:
  backup:
    s3: {endpoint: "http://127.0.0.1:9000", credentials_file: /etc/s3-keys}
    age_identity_file: /etc/supervisord/age.key
volumes: {db: {}, cache: {}}
services:
  backend:
    image: ` + image + `
    x-ingress: {hosts: [_], port: 4000, drain: 1s, health: {path: /admin/monitoring/health, timeout: 10s}}
`

// recoveryData adds a database with backups and a cache without. Its arguments are
// the image and the public key.
const recoveryData = `  db:
    image: %[1]s
    command: [postgres, -c, fsync=off]
    environment: {POSTGRES_PASSWORD: secret, POSTGRES_DB: shop}
    volumes: ["db:/data"]
    x-database: {engine: postgres}
    x-backup: {engine: postgres, to: ["s3://bucket"], encrypt_to: [%[2]s]}
  cache:
    image: %[1]s
    command: [redis-server]
    volumes: ["cache:/data"]
`

// recoveryClient adds a client of the database on the third host.
const recoveryClient = `  clerk:
    image: %s
    command: [tail, -f, /dev/null]
    stop_grace_period: 1s
    environment: {PGPASSWORD: secret, PGUSER: postgres, PGHOST: db, PGCONNECT_TIMEOUT: "5"}
    deploy: {placement: {constraints: [node.hostname == h3]}}
`

const (
	s3Keys       = "umask 077; printf 'aws_access_key_id = k\\naws_secret_access_key = s\\n' >/etc/s3-keys"
	recoveryWait = 4 * time.Minute
)

// TestRecovery grows a single host into a cluster, kills the database's host under
// writes, and recovers by following the output of status.
func TestRecovery(t *testing.T) {
	testenv.Release(t)
	s := bootWith(t, 3, false)
	s.install()
	s.serveBucket()
	for _, step := range []struct {
		name string
		run  func(*scene)
	}{
		{"up right after start, and no 502 after join", growFromOneHost},
		{"a host that could not recover is a problem", missingKeyIsReported},
		{"one command recovers", recoverByStatus},
		{"the old host returns with its old data", oldHostReturns},
		{"a removed host says so", removedHostBoots},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.run(&scene{T: t, Fleet: s.Fleet, dir: s.dir}) }) {
			t.Fatal("the remaining steps depend on this one")
		}
	}
}

// serveBucket serves one in-memory bucket on the loopback interface of every host.
func (s *scene) serveBucket() {
	objects := s3mem.New()
	s.must(objects.CreateBucket("bucket"))
	server := &http.Server{Handler: gofakes3.New(objects, gofakes3.WithLogger(gofakes3.DiscardLog())).Server(), ReadHeaderTimeout: time.Minute}
	var serving sync.WaitGroup
	s.Cleanup(func() {
		s.must(server.Close())
		serving.Wait()
	})
	for _, h := range s.Hosts {
		l, err := listenOn(s.Context(), h, "127.0.0.1:9000")
		s.must(err)
		serving.Go(func() { _ = server.Serve(l) })
	}
}

// listenOn opens a TCP listener in the network namespace of a host.
func listenOn(ctx context.Context, h *hosts.Host, address string) (l net.Listener, err error) {
	enter := h.Shell(false, nil)
	pid, err := exec.CommandContext(ctx, "docker", "inspect", "-f", "{{.State.Pid}}", enter[len(enter)-1]).Output()
	if err != nil {
		return nil, fmt.Errorf("find the process of %s: %w", h.Name, err)
	}
	namespace, err := os.Open("/proc/" + strings.TrimSpace(string(pid)) + "/ns/net")
	if err != nil {
		return nil, err
	}
	var thread sync.WaitGroup
	thread.Go(func() {
		// The thread stays locked, so the runtime discards it with this goroutine.
		runtime.LockOSThread()
		if err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err == nil {
			l, err = net.Listen("tcp", address)
		}
	})
	thread.Wait()
	return l, errors.Join(err, namespace.Close())
}

func growFromOneHost(s *scene) {
	first := s.Hosts[0]
	key, err := age.GenerateHybridIdentity()
	s.must(err)
	s.onAll(func(ctx context.Context, h *hosts.Host) error {
		return h.Write(ctx, "/etc/supervisord/age.key", key.String())
	})
	// The third host lacks the S3 keys, which are outside the project and so do not reach it.
	// Only the first has the database's image.
	s.exec(first, "sh", "-ec", s3Keys)
	s.exec(s.Hosts[1], "sh", "-ec", s3Keys)
	databases, archive := dbtest.Image(s.T), filepath.Join(s.dir, "databases.tar")
	s.command("docker", "save", "-o", archive, databases)
	s.must(first.Load(s.Context(), archive))

	text := recoverySite + fmt.Sprintf(recoveryData, databases, key.Recipient())
	s.must(first.Write(s.Context(), "/etc/supervisord/docker-compose.prod.yml", recoverySite))
	s.must(first.Write(s.Context(), "/etc/supervisord/next.yml", text))
	s.exec(first, "sh", "-ec", "systemctl start supervisord; supervisord up -f /etc/supervisord/next.yml")

	join := strings.Fields(s.exec(first, "supervisord", "init", "--token-hosts", "2"))
	for _, h := range s.Hosts[1:] {
		var failed atomic.Int64
		stop := s.repeat(func() {
			if code := statusCode(h); code >= 500 {
				failed.Add(1)
			}
		})
		if out := s.exec(h, "sh", "-c", strings.Join(join, " ")+" 2>&1"); strings.Contains(out, "does not serve backend yet") {
			// On a slow machine, join stops waiting and warns.
			s.Log(out)
			s.awaitOutput(h, "200", "curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "http://127.0.0.1/")
		}
		code := statusCode(h)
		if stop(); failed.Load() > 0 || code != http.StatusOK {
			s.Errorf("%s failed %d requests while it joined, and responds with %d right after", h.Name, failed.Load(), code)
		}
	}
	s.eventually("three voters", recoveryWait, s.voters(3))
	s.must(first.Write(s.Context(), "/etc/supervisord/next.yml", text+fmt.Sprintf(recoveryClient, databases)))
	s.exec(first, "supervisord", "deploy", "-f", "/etc/supervisord/next.yml")
}

// statusCode returns the status of a request to a host's nginx, or 0 if there is no response.
func statusCode(h *hosts.Host) int {
	client := http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://" + h.IP + "/")
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	return response.StatusCode
}

// repeat calls do in the background until stop is called or the test ends.
func (s *scene) repeat(do func()) (stop func()) {
	ctx, cancel := context.WithCancel(s.Context())
	var loop sync.WaitGroup
	loop.Go(func() {
		for ctx.Err() == nil {
			do()
			time.Sleep(100 * time.Millisecond)
		}
	})
	s.Cleanup(loop.Wait)
	return func() {
		cancel()
		loop.Wait()
	}
}

// sql runs a statement through the client on the third host.
func (s *scene) sql(statement string) (string, error) {
	out, err := s.Hosts[2].Exec(s.Context(), "docker", "exec", "clerk-1", "psql", "-qtAc", statement)
	return strings.TrimSpace(out), err
}

// awaitOutput runs a command on a host until its output contains text.
func (s *scene) awaitOutput(h *hosts.Host, text string, argv ...string) (out string) {
	s.Helper()
	s.eventually(strings.Join(argv, " ")+" prints "+text, recoveryWait, func() string {
		var err error
		if out, err = h.Exec(s.Context(), argv...); strings.Contains(out, text) {
			return ""
		}
		time.Sleep(500 * time.Millisecond)
		return fmt.Sprintf("%s (error: %v)", out, err)
	})
	return out
}

func missingKeyIsReported(s *scene) {
	first, third := s.Hosts[0], s.Hosts[2]
	s.awaitOutput(third, "1", "docker", "exec", "clerk-1", "psql", "-qtAc", "CREATE TABLE IF NOT EXISTS sales (n int); SELECT 1")
	// The only verified backup has no rows.
	s.exec(first, "supervisord", "backup", "now", "db")
	id := regexp.MustCompile(`db-\d+-\d+-\d+`).FindString(s.exec(first, "supervisord", "backup", "list"))
	s.exec(first, "supervisord", "backup", "verify", id)

	out := s.awaitOutput(first, "db could not be recovered on h3", "supervisord", "status")
	if !strings.Contains(out, "/etc/s3-keys: no such file") || strings.Contains(out, "damaged") || !strings.Contains(out, "note: cache cannot be restored") {
		s.Errorf("status prints\n%s", out)
	}
	s.exec(third, "sh", "-ec", s3Keys)
	s.awaitOutput(s.Hosts[1], "supervisord-test-databases", "docker", "images")
	s.eventually("all hosts could recover", recoveryWait, func() string {
		if out, err := first.Exec(s.Context(), "supervisord", "status"); err != nil || strings.Contains(out, "could not be recovered") {
			time.Sleep(500 * time.Millisecond)
			return fmt.Sprint(out, err)
		}
		return ""
	})
}

func recoverByStatus(s *scene) {
	first, second := s.Hosts[0], s.Hosts[1]
	var acknowledged atomic.Int64
	stop := s.repeat(func() {
		if _, err := s.sql(fmt.Sprintf("INSERT INTO sales VALUES (%d)", acknowledged.Load()+1)); err == nil {
			acknowledged.Add(1)
		}
	})
	awaitRows := func(n int64) {
		s.eventually("rows are written", recoveryWait, func() string {
			if got := acknowledged.Load(); got < n {
				return fmt.Sprintf("%d of %d", got, n)
			}
			return ""
		})
	}
	awaitRows(10)
	backedUp := acknowledged.Load()
	s.exec(first, "supervisord", "backup", "now", "db")
	awaitRows(acknowledged.Load() + 3)
	s.must(first.Kill(s.Context()))
	killed := time.Now()
	stop()

	out := s.awaitOutput(second, "supervisord data recover", "supervisord", "status")
	noticed := time.Since(killed)
	s.Logf("status prints\n%s", out)
	command := regexp.MustCompile(`(?m)^ +(supervisord .*)$`).FindStringSubmatch(out)
	if command == nil || !regexp.MustCompile(`(?m)^db +down +0/1`).MatchString(out) || !regexp.MustCompile(`(?m)^db-1 +lost`).MatchString(out) || strings.Contains(out, "restart docker") {
		s.Fatal("status must name the command, show db as down, and not blame the firewall")
	}
	began := time.Now()
	out, err := second.Feed(s.Context(), strings.NewReader("yes\n"), "sh", "-c", command[1]+" 2>&1")
	if s.Logf("%s prints\n%s", command[1], out); err != nil || !strings.Contains(out, "Power off h1") {
		s.Fatalf("the recovery failed, or did not ask to power the host off: %v", err)
	}
	ran := time.Since(began)
	out = s.awaitOutput(s.Hosts[2], "rows=", "docker", "exec", "clerk-1", "psql", "-qtAc", "SELECT 'rows=' || count(DISTINCT n) FROM sales")
	total := time.Since(killed)
	rows, err := strconv.ParseInt(strings.TrimPrefix(strings.TrimSpace(out), "rows="), 10, 64)
	if err != nil || rows < backedUp {
		s.Errorf("the database has %s, want at least the %d rows from before the newest backup", out, backedUp)
	}
	s.Logf("status named the command %s after the kill, the command took %s, and the client was served again after %s; %d of %d acknowledged rows were lost",
		noticed.Round(time.Second), ran.Round(time.Second), total.Round(time.Second), acknowledged.Load()-rows, acknowledged.Load())
}

func oldHostReturns(s *scene) {
	first, second := s.Hosts[0], s.Hosts[1]
	s.must(first.PowerOn(s.Context()))
	out := s.awaitOutput(second, "host h1 is back with the old data of db", "supervisord", "events")
	s.Log(regexp.MustCompile(`host h1 is back with the old data of db.*`).FindString(out))
	s.happened(second, state.EventDataSuperseded)
	s.eventually("the old container is removed", recoveryWait, func() string {
		return strings.TrimSpace(s.exec(first, "docker", "ps", "-aq", "--filter", "name=^db-1"))
	})
	if out := s.exec(first, "docker", "volume", "ls", "-q"); !strings.Contains(out, "_db\n") {
		s.Errorf("the old volume is gone: %s", out)
	}
}

func removedHostBoots(s *scene) {
	first, second := s.Hosts[0], s.Hosts[1]
	s.exec(first, "systemctl", "stop", "supervisord")
	s.awaitOutput(second, "host h1 is lost", "supervisord", "status")
	s.exec(second, "supervisord", "hosts", "remove", "h1")
	s.exec(first, "systemctl", "start", "--no-block", "supervisord")
	if out := s.awaitOutput(first, "this host was removed", "supervisord", "status"); strings.Contains(out, "network") {
		s.Errorf("status prints\n%s", out)
	}
	status, err := first.Status(s.Context())
	s.must(err)
	if !slices.ContainsFunc(status.Problems, func(p problems.Problem) bool { return p.Key == problems.HostRemoved }) {
		s.Errorf("the problems are %+v", status.Problems)
	}
}
