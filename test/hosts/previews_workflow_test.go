//go:build hosts

package hosts_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// previewJob is the job for pull requests in docs/deploy/ci.md.
type previewJob struct {
	Env   map[string]string
	Steps []struct{ If, Run string }
}

func readPreviewJob(s *scene) previewJob {
	guide, err := os.ReadFile("../../docs/deploy/ci.md")
	s.must(err)
	block := regexp.MustCompile("(?s)```yml\n(on:\n  pull_request:.*?)```").FindSubmatch(guide)
	if block == nil {
		s.Fatal("the guide has no workflow for pull requests")
	}
	var workflow struct{ Jobs map[string]previewJob }
	s.must(yaml.Unmarshal(block[1], &workflow))
	return workflow.Jobs["preview"]
}

// run runs the job's steps for an action, with values for its expressions, and returns their output.
func (j previewJob) run(l *laptop, action string, values *strings.Replacer) (string, error) {
	var out []byte
	for _, step := range j.Steps {
		if step.Run == "" || strings.Contains(step.If, "== 'closed'") != (action == "closed") {
			continue
		}
		cmd := exec.CommandContext(l.Context(), "sh", "-ec", step.Run)
		cmd.Dir, cmd.Env = l.project, append(os.Environ(), "CI=true", "XDG_CONFIG_HOME="+l.home, "PATH="+l.home+":"+l.dir+":"+os.Getenv("PATH"))
		for name, value := range j.Env {
			cmd.Env = append(cmd.Env, name+"="+values.Replace(value))
		}
		printed, err := cmd.CombinedOutput()
		if out = append(out, printed...); err != nil {
			return string(out), err
		}
	}
	return string(out), nil
}

// TestPreviewWorkflow runs the CI guide's workflow over SSH for each example stack. Each stack is a permanent
// project that declares its previews, and the branch has the same compose file.
func TestPreviewWorkflow(t *testing.T) {
	testenv.Full(t)
	l := newLaptop(bootWith(t, 3, false))
	first := l.Hosts[0]
	l.onAll(func(ctx context.Context, h *hosts.Host) error {
		_, err := h.Exec(ctx, "sh", "-ec", installHost)
		return err
	})
	join := strings.Fields(l.exec(first, "supervisord", "init", "--token-hosts", "2"))
	l.exec(l.Hosts[1], join...)
	l.exec(l.Hosts[2], join...)
	ca, images, job := l.startCA(), l.loadExampleImages(), readPreviewJob(l.scene)
	l.write("ca.pem", ca.Roots)
	const admin = "--url=ssh://deploy@h1"
	token := regexp.MustCompile(`svd_\S+`).FindString(l.expect(0, "svd_", admin, "api-token", "create", "previews", "--role", "deploy", "--projects", "pr-*"))
	l.expect(0, "token previews", admin, "--token", token, "whoami")

	for n, stack := range []struct{ name, image, allow, path, page string }{
		{"express", "express-notes:1", "", "/", `"notes"`},
		{"django", "django-notes:1", "", "/", `"notes"`},
		{"wordpress", "wordpress-site:1", `, allow: ["/srv/pr-*", x-ingress.files]`, "/wp-admin/install.php?step=1", "weblog_title"},
	} {
		project, source := fmt.Sprint("pr-", n+1), "../../examples/"+stack.name
		t.Cleanup(func() { removeImages(l.scene, project+".*") })
		text, err := os.ReadFile(source + "/docker-compose.prod.yml")
		l.must(err)
		file := strings.NewReplacer(
			stack.name+".example.com]", stack.name+".example.com]\n      tls: auto", "image: "+stack.image, "build: .\n    image: "+stack.image,
		).Replace(string(text))
		l.write("docker-compose.prod.yml", images.Replace(file)+fmt.Sprintf("x-supervisor:\n  tls: {email: ops@example.com, ca: %q, staging: %[1]q, ca_root: ca.pem}\n"+
			"  previews: {names: %q, domain: preview.example.com, idle: 15m%s}\n", ca.Directory, project, stack.allow))
		l.write("Dockerfile", images.Replace("FROM "+stack.image+"\nCOPY branch.txt /branch.txt\n"))
		l.write("branch.txt", project)
		l.write(".env", "DB_PASSWORD=password-of-"+stack.name+"\nDB_ROOT_PASSWORD=root-of-"+stack.name+"\n")
		l.write(".env.preview", "DB_ROOT_PASSWORD=root-of-previews\n")
		if conf, err := os.ReadFile(source + "/nginx.conf"); stack.name == "django" {
			l.must(err)
			l.write("nginx.conf", string(conf))
		}
		production := []string{admin, "up"}
		if n > 0 {
			production = append(production, "--project", stack.name)
		}
		l.expect(0, stack.name+".example.com", production...)
		values := func(password string) *strings.Replacer {
			return strings.NewReplacer("web1.example.com", "h1", "${{ github.event.number }}", fmt.Sprint(n+1),
				"${{ secrets.PREVIEW_TOKEN }}", token, "${{ secrets.PREVIEW_DB_PASSWORD }}", password)
		}
		if out, err := job.run(l, "opened", values("password-of-"+stack.name)); err == nil || !strings.Contains(out, "would get secrets of") {
			t.Fatalf("%s with production's password: %v\n%s", project, err, out)
		}
		began, site := time.Now(), project+".preview.example.com"
		out, err := job.run(l, "opened", values("password-of-previews"))
		if t.Logf("%s of %s runs after %s:\n%s", project, stack.name, time.Since(began).Round(time.Second), out); err != nil || !strings.Contains(out, "https://"+site) {
			t.Fatal(err)
		}
		for _, h := range l.Hosts {
			l.awaitPage(ca, h, site, stack.path, "", stack.page)
		}
		if stack.name != "wordpress" {
			l.awaitPage(ca, first, site, "/", "text=note-of-the-preview", "")
			l.awaitPage(ca, l.Hosts[1], site, "/", "", "note-of-the-preview")
		}
		if page := l.awaitPage(ca, first, stack.name+".example.com", stack.path, "", stack.page); strings.Contains(page, "note-of-the-preview") {
			t.Errorf("production has the preview's write: %s", page)
		}
		if out, err := job.run(l, "closed", values("")); err != nil {
			t.Fatal(out, err)
		}
		l.awaitNoTrace(project + "_")
		if code := l.exec(first, "curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "-H", "Host: "+site, "http://127.0.0.1/"); code != "404" {
			t.Errorf("the removed preview's name has status %s", code)
		}
	}
}

// startCA starts a CA that each host reaches on its loopback interface, and that validates through the first host.
func (s *scene) startCA() *certstest.Pebble {
	// The CA ends with the thread that starts it, and Host.Listen ends the threads that it uses.
	runtime.LockOSThread()
	challenges, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	s.relayTo(challenges, s.Hosts[0].IP+":80")
	ca := certstest.Start(s.T, certstest.Options{HTTPPort: challenges.Addr().(*net.TCPAddr).Port})
	directory, err := url.Parse(ca.Directory)
	s.must(err)
	for _, h := range s.Hosts {
		l, err := h.Listen(s.Context(), directory.Host)
		s.must(err)
		s.relayTo(l, directory.Host)
	}
	return ca
}

// relayTo forwards a listener's connections to an address until the test ends.
func (s *scene) relayTo(l net.Listener, address string) {
	var all sync.WaitGroup
	all.Go(func() {
		for from, err := l.Accept(); err == nil; from, err = l.Accept() {
			to, err := new(net.Dialer).DialContext(s.Context(), "tcp", address)
			if err != nil {
				from.Close()
				continue
			}
			context.AfterFunc(s.Context(), func() { from.Close() })
			for _, pair := range [][2]net.Conn{{from, to}, {to, from}} {
				all.Go(func() {
					// The client reports a broken connection.
					_, _ = io.Copy(pair[0], pair[1])
					pair[0].Close()
				})
			}
		}
	})
	s.Cleanup(func() {
		l.Close()
		all.Wait()
	})
}

// awaitPage repeats a request until a host answers it with the CA's certificate, and returns the page.
// It posts the form unless that is empty.
func (s *scene) awaitPage(ca *certstest.Pebble, h *hosts.Host, site, path, form, want string) (page string) {
	s.Helper()
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: ca.Trust()}, DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, h.IP+":443")
		},
	}}
	s.eventually(h.Name+" serves "+site, projectWait, func() string {
		r, err := http.NewRequestWithContext(s.Context(), http.MethodGet, "https://"+site+path, strings.NewReader(form))
		if s.must(err); form != "" {
			r.Method = http.MethodPost
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		}
		response, err := client.Do(r)
		if err != nil {
			return err.Error()
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if page = string(body); err != nil || response.StatusCode >= http.StatusMultipleChoices || !strings.Contains(page, want) {
			return fmt.Sprint(response.Status, page, err)
		}
		return ""
	})
	return page
}

// TestBusyPreviews reports production's throughput on a saturated host while ten previews spin, relative to
// the throughput before and after. It checks only that the previews are busy and that production loses no request.
func TestBusyPreviews(t *testing.T) {
	testenv.Full(t)
	s := bootWith(t, 1, false)
	s.install()
	h := s.Hosts[0]
	s.must(h.Write(s.Context(), "/root/shop/docker-compose.prod.yml", `x-supervisor: {previews: {names: "pr-*", domain: preview.example.com}}
services:
  web:
    image: `+image+`
    deploy: {update_config: {monitor: 1s}}
    x-ingress: {hosts: [shop.example.com], port: 4000, timeouts: {read: 5m}}
`))
	s.exec(h, "sh", "-ec", "cd /root/shop; supervisord up; for n in $(seq 10); do supervisord --project pr-$n up; done")
	send := func(ctx context.Context, site, work string, clients int) demo.Report {
		l, err := demo.NewLoad(demo.LoadOptions{
			URL: "http://" + h.IP + "/?ms=" + work, Host: site, Concurrency: clients, Timeout: 5 * time.Minute, Duration: 5 * time.Minute,
		})
		if err != nil {
			t.Error(err)
			return demo.Report{}
		}
		return l.Run(ctx)
	}
	served := func(clients int) float64 {
		ctx, cancel := context.WithTimeout(s.Context(), 10*time.Second)
		defer cancel()
		r := send(ctx, "shop.example.com", "10", clients)
		if r.OK == 0 || len(r.NonOK) > 0 {
			t.Errorf("production responds with %+v", r)
		}
		return float64(r.OK)
	}
	for _, clients := range []int{8, 64, 64} {
		before := served(clients)
		ctx, stop := context.WithCancel(s.Context())
		var previews sync.WaitGroup
		for n := 1; n <= 10; n++ {
			previews.Go(func() { send(ctx, fmt.Sprintf("pr-%d.preview.example.com", n), "5000", 2) })
		}
		s.eventually("the previews are busy", projectWait, func() string {
			usage := s.exec(h, "sh", "-ec", `docker stats --no-stream --format '{{.CPUPerc}}' $(docker ps -q --filter 'name=^pr-[0-9]*[._-]web-[0-9]')`)
			if len(regexp.MustCompile(`(?m)^([5-9]|\d\d+)\.`).FindAllString(usage, -1)) < 10 {
				return usage
			}
			return ""
		})
		during := served(clients)
		stop()
		previews.Wait()
		after := served(clients)
		t.Logf("%d clients got %.0f, %.0f and %.0f responses: %.1f%% while the previews spun",
			clients, before, during, after, 200*during/(before+after))
	}
}
