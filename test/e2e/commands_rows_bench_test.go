package e2e_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/timing"
)

// timeQueries times the commands that only read. Their floor is a list of the containers.
func (r *commandRig) timeQueries() {
	var local, remote []timing.Row
	for _, line := range []string{
		"status", "ps", "top", "top web", "events", "revisions", "revisions show 1", "revisions diff 1 1", "hosts", "volumes",
		"databases", "certs", "alerts", "audit", "projects", "why web", "backup list", "api-token list", "whoami",
		"export kubernetes", "deploy --dry-run -f docker-compose.prod.yml", "up", "ui",
	} {
		name := "`" + line + "`"
		local = append(local, timing.Row{Name: name, Ours: r.commands(line), Floor: r.shell("docker ps")})
		remote = append(remote, timing.Row{Name: name, Ours: func() { r.cli(r.remote, line) }, Floor: r.shell("ssh 127.0.0.1 docker ps")})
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
	var rows []timing.Row
	for _, path := range []string{
		"/metrics", "/metrics/cluster", "/admin/monitoring/health", "/admin/monitoring/system/metrics", "/v1/status", "/v1/services",
		"/v1/services/web", "/v1/services/web/top", "/v1/instances", "/v1/decisions", "/v1/series?metric=instances", "/v1/events",
		"/v1/revisions", "/v1/volumes", "/v1/hosts", "/v1/alerts", "/v1/logs?tail=100",
	} {
		get := func() { r.check(discard(client, "http://localhost"+path)) }
		rows = append(rows, timing.Row{Name: "`" + path + "`", Ours: get, Floor: r.shell("docker ps")})
	}
	measureSlowest("routes of the API", rows)
}

// timeWebUI loads each view in a new document. The floor is the load of a document without scripts.
func (r *commandRig) timeWebUI() {
	code, err := api.SignInCodeFrom(r.ctx, r.Client)
	r.check(err)
	tab := r.signedInTab()
	defer tab.Close()
	var rows []timing.Row
	for _, view := range []string{"", "services/web", "services/talker/logs", "instances", "hosts", "jobs", "revisions", "alerts", "logs", "events"} {
		load := func() {
			tab.Go(code.Page + "#/" + view)
			tab.Has("main h1", 1)
			tab.Has(".loading", 0)
		}
		rows = append(rows, timing.Row{Name: "`#/" + view + "`", Ours: load, Floor: func() { tab.Go(code.Page + "runbooks") }})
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
		measure(timing.Row{Name: name, Ours: ours(r.local), Floor: r.shell("docker " + floor + " <large")})
		measure(timing.Row{Name: name + ", SSH", Ours: ours(r.remote), Floor: r.shell("docker -H ssh://127.0.0.1 " + floor + " <large")})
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
	rows := []timing.Row{
		{Name: "`up`", Ours: deploy(r.local)},
		{Name: "`up` over SSH", Ours: deploy(r.remote)},
		{Name: "`deploy --canary` and `promote`", Ours: func() {
			r.writeProject()
			r.commands("deploy -f docker-compose.prod.yml --canary 10%", "promote --force")()
		}},
		{Name: "`rollback`", Ours: r.commands("rollback")},
		{Name: "`restart`", Ours: r.commands("restart web")},
	}
	if r.size > 1 {
		// Each round takes a minute, and the others replace the instances in the same way.
		rows = rows[:1]
	}
	for _, row := range rows {
		row.Name, row.Floor, row.Waits = fmt.Sprintf("%s, replacing %d instances", row.Name, n), replace, state.DefaultMonitor
		measure(row)
	}
}

func (r *commandRig) timeInstances() {
	n := usualInstances * r.size
	startAndRemove := func() { r.remove(r.launch(n, n)) }
	once := r.shell(fmt.Sprintf("docker run --rm -v /bin:/bin -v /lib:/lib -v /lib64:/lib64 -v /usr:/usr --entrypoint /bin/true %s", r.image))
	for _, row := range []timing.Row{
		{Name: fmt.Sprintf("`scale` by %d and back", n), Ours: func() { r.scale(2 * n); r.scale(n) }, Floor: startAndRemove},
		{Name: fmt.Sprintf("`stop` and `start` of %d instances", n), Ours: r.commands("stop web", "start web"), Floor: startAndRemove},
		{Name: "`run-once`", Ours: r.commands("run-once talker -- true"), Floor: once},
		{Name: "`run-job`", Ours: r.commands("run-job chore"), Floor: once},
	} {
		measure(row)
	}
}

// scale sets the large site's count, and waits for it because the command does not.
func (r *commandRig) scale(n int) {
	r.cli(r.local, fmt.Sprint("scale web ", n))
	r.ready(n + usualServices*r.size + 1)
}

// timeTrials times a canary and a side project, which each add a few instances beside the site.
func (r *commandRig) timeTrials() {
	// A tenth of the requests needs one instance for every nine.
	canaries := (usualInstances*r.size + 8) / 9
	measure(timing.Row{
		Name: "`deploy --canary` and `abort`", Before: r.writeProject,
		Ours:  r.commands("deploy -f docker-compose.prod.yml --canary 10%", "abort"),
		Floor: func() { r.remove(r.launch(canaries, canaries)) },
	})
	testenv.WriteFiles(r.t, r.work, map[string]string{"side.yml": fmt.Sprintf(
		"services:\n  web: {image: %s, environment: {PLAIN: '1'}, deploy: {replicas: %d}, x-ingress: {hosts: [side.localhost], port: 4000}}\n", r.image, r.size)})
	measure(timing.Row{
		Name: "`up` of a side project and `projects remove`", Waits: state.DefaultMonitor,
		Ours: r.commands("--project side up -f side.yml", "projects remove side --yes"),
		Floor: func() {
			r.docker("network", "create", "timed_floor")
			r.remove(r.launch(r.size, r.size))
			r.docker("network", "rm", "timed_floor")
		},
	})
}

// timeChanges times the commands that change something without starting a container.
func (r *commandRig) timeChanges() {
	cert, key := certstest.NewAuthority(r.t).Issue(r.t, "secure.localhost")
	const site = "services:\n  web: {image: %s, environment: {PLAIN: '1'}, x-ingress: {hosts: [secure.localhost], port: 4000, tls: manual, static: [{path: /assets/, max_age: 1h}]}}\n"
	testenv.WriteFiles(r.t, r.work, map[string]string{"cert.pem": cert, "key.pem": key, "secure.yml": fmt.Sprintf(site, r.image)})
	r.cli(r.local, "--project secure deploy -f secure.yml --detach")
	defer r.cli(r.local, "projects remove secure --yes")
	var rows []timing.Row
	for _, lines := range [][]string{
		{"--project secure certs import secure.localhost --cert cert.pem --key key.pem"}, {"--project secure cache purge web"},
		{"silence web 1h", "silence web off"}, {"api-token create timed", "api-token revoke timed"},
	} {
		rows = append(rows, timing.Row{Name: "`" + lines[0] + "`", Ours: r.commands(lines...), Floor: r.shell("docker ps")})
	}
	measureSlowest("small changes", rows)
}

// timeAdoption times the takeover of a container that Docker's client has started.
func (r *commandRig) timeAdoption() {
	const roomy = "  roomy: {image: %s, environment: {PLAIN: '1'}, x-autoscale: {min: 1, max: 20}}"
	r.shell("{ cat docker-compose.prod.yml; echo \"" + fmt.Sprintf(roomy, r.image) + "\"; } >roomy.yml")()
	r.cli(r.local, "up -f roomy.yml")
	var foreign []string
	measure(timing.Row{
		Name:   "`adopt` and `adopt finish`",
		Before: func() { foreign = r.launch(1, 1) },
		Ours: func() {
			name := strings.TrimPrefix(r.docker("inspect", "-f", "{{.Name}}", foreign[0]), "/")
			r.commands("adopt --yes --container "+name+"=roomy", "adopt finish roomy")()
		},
		Floor: func() { r.remove(append(foreign, r.launch(1, 1)...)) },
	})
}

func (r *commandRig) timeProject() {
	n := (usualInstances+usualServices)*r.size + 1
	measure(timing.Row{
		Name: fmt.Sprintf("`down` and `up` of %d instances", n), Ours: r.commands("down --yes", "up"),
		Floor: func() { r.remove(r.launch(n, n)) }, Waits: state.DefaultMonitor,
	})
}
