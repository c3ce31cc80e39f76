package e2e_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// timeQueries times the commands that only read. Their floor is a list of the containers.
func (r *commandRig) timeQueries() {
	var local, remote []timing
	for _, line := range []string{
		"status", "ps", "top", "top web", "events", "revisions", "revisions show 1", "revisions diff 1 1", "hosts", "volumes",
		"databases", "certs", "alerts", "audit", "projects", "why web", "backup list", "api-token list", "whoami",
		"export kubernetes", "deploy --dry-run -f docker-compose.prod.yml", "up", "ui",
	} {
		name := "`" + line + "`"
		local = append(local, timing{name: name, ours: r.commands(line), floor: r.shell("docker ps")})
		remote = append(remote, timing{name: name, ours: func() { r.cli(r.remote, line) }, floor: r.shell("ssh 127.0.0.1 docker ps")})
	}
	measureSlowest("commands that change nothing", local)
	measureSlowest("of those over SSH", remote)
}

func (r *commandRig) timeAPI() {
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", r.Socket())
	}}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport, Timeout: time.Minute}
	var rows []timing
	for _, path := range []string{
		"/metrics", "/metrics/cluster", "/admin/monitoring/health", "/admin/monitoring/system/metrics", "/v1/status", "/v1/services",
		"/v1/services/web", "/v1/services/web/top", "/v1/instances", "/v1/decisions", "/v1/series?metric=instances", "/v1/events",
		"/v1/revisions", "/v1/volumes", "/v1/hosts", "/v1/alerts", "/v1/logs?tail=100",
	} {
		get := func() { r.check(discard(client, "http://localhost"+path)) }
		rows = append(rows, timing{name: "`" + path + "`", ours: get, floor: r.shell("docker ps")})
	}
	measureSlowest("routes of the API", rows)
}

// timeWebUI loads each view in a new document. The floor is the load of a document without scripts.
func (r *commandRig) timeWebUI() {
	code, err := api.SignInCodeFrom(r.ctx, r.Client)
	r.check(err)
	tab := r.signedInTab()
	defer tab.Close()
	var rows []timing
	for _, view := range []string{"", "services/web", "services/talker/logs", "instances", "hosts", "jobs", "revisions", "alerts", "logs", "events"} {
		load := func() {
			tab.Go(code.Page + "#/" + view)
			tab.Has("main h1", 1)
			tab.Has(".loading", 0)
		}
		rows = append(rows, timing{name: "`#/" + view + "`", ours: load, floor: func() { tab.Go(code.Page + "runbooks") }})
	}
	measureSlowest("views of the web UI", rows)
}

// timeStreams times the commands that copy logs, files and standard input.
func (r *commandRig) timeStreams() {
	megabytes, files := 30*r.size, 500*r.size
	r.shell(fmt.Sprintf("head -c %dM /dev/urandom >large; mkdir many; head -c %dK large | split -b 1K -a 4 - many/", megabytes, files))()
	all := r.instances()
	talker := all[slices.IndexFunc(all, func(i api.Instance) bool { return i.Service == "talker" })].Name
	r.docker("exec", talker, "mkdir", "-p", "/tmp")
	both := func(name, line, floor string) {
		ours := func(through []string) func() {
			return func() {
				stdin, err := os.Open(filepath.Join(r.work, "large"))
				r.check(err)
				defer stdin.Close()
				r.feed(stdin, through, line)
			}
		}
		fmt.Println(timing{name: name, ours: ours(r.local), floor: r.shell("docker " + floor + " <large")}.run())
		fmt.Println(timing{name: name + ", SSH", ours: ours(r.remote), floor: r.shell("docker -H ssh://127.0.0.1 " + floor + " <large")}.run())
	}
	lines := fmt.Sprintf(" of %d lines", usualLines*r.size)
	both("`logs`"+lines, "logs talker", "logs "+talker)
	both("`logs --grep --json`"+lines, "logs talker --json --grep order=[0-9]*7.msg", "logs "+talker)
	both(fmt.Sprintf("`exec` with %d MB of input", megabytes), "exec talker -- wc -c", "exec -i "+talker+" wc -c")
	for _, copied := range [][2]string{{"large", fmt.Sprint(megabytes, " MB")}, {"many", fmt.Sprint(files, " files")}} {
		in, out := "cp "+copied[0]+" "+talker+":/tmp/", "cp "+talker+":/tmp/"+copied[0]+" bin/"
		both("`cp` of "+copied[1]+" in", in, in)
		both("`cp` of "+copied[1]+" out", out, out)
	}
}

// timeReleases times the commands that replace the large site. Their floor starts one container at a time, as the
// default update_config asks, and then removes the old ones.
func (r *commandRig) timeReleases() {
	n := usualInstances * r.size
	running := r.launch(n, n)
	defer func() { r.remove(running) }()
	replace := func() {
		old := running
		running = r.launch(n, 1)
		r.remove(old)
	}
	deploy := func(through []string) func() {
		return func() {
			r.writeProject()
			r.cli(through, "up")
		}
	}
	rows := []timing{
		{name: "`up`", ours: deploy(r.local)},
		{name: "`up` over SSH", ours: deploy(r.remote)},
		{name: "`rollback`", ours: r.commands("rollback")},
		{name: "`restart`", ours: r.commands("restart web")},
	}
	if r.size > 1 {
		// Each round takes a minute, and the others replace the instances in the same way.
		rows = rows[:1]
	}
	for _, row := range rows {
		row.name, row.floor, row.waits = fmt.Sprintf("%s, replacing %d instances", row.name, n), replace, state.DefaultMonitor
		fmt.Println(row.run())
	}
}

func (r *commandRig) timeInstances() {
	n := usualInstances * r.size
	startAndRemove := func() { r.remove(r.launch(n, n)) }
	once := r.shell(fmt.Sprintf("docker run --rm -v /bin:/bin -v /lib:/lib -v /lib64:/lib64 -v /usr:/usr --entrypoint /bin/true %s", r.image))
	for _, row := range []timing{
		{name: fmt.Sprintf("`scale` by %d and back", n), ours: func() { r.scale(2 * n); r.scale(n) }, floor: startAndRemove},
		{name: fmt.Sprintf("`stop` and `start` of %d instances", n), ours: r.commands("stop web", "start web"), floor: startAndRemove},
		{name: "`run-once`", ours: r.commands("run-once talker -- true"), floor: once},
		{name: "`run-job`", ours: r.commands("run-job chore"), floor: once},
	} {
		fmt.Println(row.run())
	}
}

// scale sets the large site's count, and waits for it because the command does not.
func (r *commandRig) scale(n int) {
	r.cli(r.local, fmt.Sprint("scale web ", n))
	r.ready(n + usualServices*r.size + 1)
}

func (r *commandRig) timeProject() {
	n := (usualInstances+usualServices)*r.size + 1
	fmt.Println(timing{
		name: fmt.Sprintf("`down` and `up` of %d instances", n), ours: r.commands("down --yes", "up"),
		floor: func() { r.remove(r.launch(n, n)) }, waits: state.DefaultMonitor,
	}.run())
}
