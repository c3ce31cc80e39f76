package e2e_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// inbox holds the messages that each receiver got.
type inbox struct {
	mu  sync.Mutex
	got map[string][]string
}

func (b *inbox) add(receiver, text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.got[receiver] = append(b.got[receiver], text)
}

func (b *inbox) clear() {
	b.mu.Lock()
	defer b.mu.Unlock()
	clear(b.got)
}

// of returns a receiver's messages that contain text.
func (b *inbox) of(receiver, text string) (found []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range b.got[receiver] {
		if strings.Contains(m, text) {
			found = append(found, m)
		}
	}
	return found
}

// webhooks starts a server that records the requests sent to each path.
func (b *inbox) webhooks(t *testing.T) string {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Errorf("read a webhook: %v", err)
		}
		b.add(strings.TrimPrefix(r.URL.Path, "/"), string(body))
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// mailServer starts a server that accepts all mail without encryption.
func (b *inbox) mailServer(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go b.mail(conn)
		}
	}()
	return l.Addr().String()
}

func (b *inbox) mail(conn net.Conn) {
	defer conn.Close()
	in := bufio.NewScanner(conn)
	fmt.Fprint(conn, "220 test\r\n")
	for in.Scan() {
		switch verb, _, _ := strings.Cut(in.Text(), " "); verb {
		case "DATA":
			fmt.Fprint(conn, "354 go on\r\n")
			var text strings.Builder
			for in.Scan() && in.Text() != "." {
				text.WriteString(in.Text() + "\n")
			}
			b.add("mail", text.String())
			fmt.Fprint(conn, "250 accepted\r\n")
		case "QUIT":
			fmt.Fprint(conn, "221 bye\r\n")
			return
		default:
			fmt.Fprint(conn, "250 test\r\n")
		}
	}
}

// alertmanager runs Debian's Alertmanager, which forwards alerts to a webhook.
func alertmanager(t *testing.T, to string) string {
	t.Helper()
	binary, err := exec.LookPath("prometheus-alertmanager")
	if err != nil {
		t.Fatalf("%v: .ci/install test installs it", err)
	}
	dir := t.TempDir()
	config := filepath.Join(dir, "alertmanager.yml")
	text := "route: {receiver: all, group_wait: 0s, group_interval: 1s, group_by: [alertname]}\nreceivers: [{name: all, webhook_configs: [{url: \"" + to + "\"}]}]\n"
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), binary, "--config.file="+config, "--storage.path="+dir, "--web.listen-address="+address, "--cluster.listen-address=")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return "http://" + address
}

// kindsOf returns the event kinds in webhook messages, each with its problem.
func kindsOf(t *testing.T, messages []string) (kinds []string) {
	t.Helper()
	for _, text := range messages {
		var m struct{ Events []state.Event }
		if err := json.Unmarshal([]byte(text), &m); err != nil {
			t.Fatal(err)
		}
		for _, e := range m.Events {
			if e.Alert != nil {
				kinds = append(kinds, string(e.Kind)+" "+e.Alert.Key)
			}
		}
	}
	return kinds
}

// nginx hangs, and the daemon is killed during the outage.
func TestAlertIsSentOnceThoughLeaderIsKilled(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	box := &inbox{got: map[string][]string{}}
	hooks := box.webhooks(t)
	binary, image := build(t)
	s := newSite(t, binary, "1s")
	receivers := `x-supervisor:
  notify:
    receivers:
      hook: {type: webhook, url: "` + hooks + `/hook", events: [problems]}
      mail: {type: email, server: "` + box.mailServer(t) + `", security: none, from: svd@example.com, to: [ops@example.com], events: [problems]}
      am: {type: alertmanager, url: "` + alertmanager(t, hooks+"/am") + `"}
`
	if err := s.WriteCompose(s.file(image, `WORK_MS: "5"`, fixed(1)) + receivers); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	s.ready(1)
	if out, code := s.command("", "notify", "test", "hook"); code != 0 || len(box.of("hook", "this is a test")) != 1 {
		t.Errorf("test: exit code %d: %s", code, out)
	}
	s.eventually("wait until it is healthy", func() string {
		out, code := s.command("", "status", "--check")
		if code != 0 {
			return out
		}
		return ""
	})

	// On a busy machine, nginx can start slowly enough to raise the alert.
	aboutNginx := func() []string {
		return slices.DeleteFunc(kindsOf(t, box.of("hook", "")), func(kind string) bool { return !strings.HasSuffix(kind, " nginx_down") })
	}
	s.eventually("an alert from the start is resolved", func() string {
		if out, _ := s.command("", "alerts"); strings.Contains(out, "is not responding") || len(aboutNginx())%2 != 0 {
			return fmt.Sprint(out, aboutNginx())
		}
		return ""
	}, wait.Within(slowTimer))
	box.clear()

	nginx := s.nginxGroup()
	signal := func(sig syscall.Signal) {
		t.Helper()
		if err := syscall.Kill(-nginx, sig); err != nil {
			t.Fatal(err)
		}
	}
	signal(syscall.SIGSTOP)
	t.Cleanup(func() { _ = syscall.Kill(-nginx, syscall.SIGCONT) })
	told := func(text string) {
		t.Helper()
		s.eventually("wait until everybody is told", func() string {
			for _, to := range []string{"hook", "mail", "am"} {
				if len(box.of(to, text)) == 0 {
					return to + " is not"
				}
			}
			return ""
		}, wait.Within(slowTimer))
	}
	told("is not responding")
	if out, _ := s.command("", "alerts"); !strings.Contains(out, "nginx on demo is not responding") {
		t.Errorf("alerts: %s", out)
	}
	if out, code := s.command("", "status", "--check"); code != 2 {
		t.Errorf("status --check ends with %d: %s", code, out)
	}
	answer, err := http.Get("http://" + s.API + "/metrics/cluster")
	if err != nil {
		t.Fatal(err)
	}
	metrics, err := io.ReadAll(answer.Body)
	if answer.Body.Close() != nil || err != nil || !strings.Contains(string(metrics), `supervisord_problem{key="nginx_down"`) {
		t.Errorf("the metrics lack it: %v", err)
	}

	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	signal(syscall.SIGCONT)
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	// An alert that returned soon after it was resolved takes a minute to clear.
	s.eventually("wait until everybody is told that it is over", func() string {
		if len(aboutNginx()) < 2 || len(box.of("mail", "resolved after")) == 0 {
			return fmt.Sprintf("the webhook has %q", aboutNginx())
		}
		return ""
	}, wait.Within(slowTimer))
	s.eventually("wait until the Alertmanager says so", func() string {
		if len(box.of("am", `"status":"resolved"`)) == 0 {
			return "it does not"
		}
		return ""
	}, wait.Within(slowTimer))
	if about := aboutNginx(); !slices.Equal(about, []string{"problem_raised nginx_down", "problem_cleared nginx_down"}) {
		t.Errorf("told %q", about)
	}
	s.event(state.EventProblemCleared, "resolved after")
}

// nginxGroup returns the process group of the site's nginx.
func (s *site) nginxGroup() int {
	s.t.Helper()
	text, err := os.ReadFile(filepath.Join(s.Dir, "nginx", "nginx.pid"))
	if err != nil {
		s.t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		s.t.Fatal(err)
	}
	return pid
}
