//go:build hosts

package hosts_test

import (
	"context"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
	"github.com/supervisord/supervisord/test/internal/timing"
)

var commandRounds = flag.Int("commands.rounds", 0, "the number of times that TestCommandTimes runs each command and its floor")

// timedFile has a site with one instance on each host. Its argument is the image's repository.
const timedFile = `volumes: {files: {}, db: {}}
services:
  web:
    image: %s:1
    build: .
    deploy: {replicas: 3}
    x-ingress: {hosts: [_], port: 4000}
`

// timedRig is a laptop that times its commands for three hosts.
type timedRig struct{ *rented }

// TestCommandTimes continues BenchmarkCommands of test/e2e with the commands that need separate hosts.
func TestCommandTimes(t *testing.T) {
	testenv.Full(t)
	testenv.OnRequest(t, *commandRounds > 0, "-commands.rounds")
	r := timedRig{rent(t)}
	r.must(r.AddPrivateNetwork(t.Context()))
	r.timeSetup()
	r.write("docker-compose.prod.yml", fmt.Sprintf(timedFile, r.repository))
	r.commands("up --build")()
	for _, line := range []string{"status", "logs web --tail 100"} {
		r.measure(timing.Row{Name: "`" + line + "`", Ours: r.commands(line), Floor: r.script("ssh root@h1 docker ps")})
	}
	r.timeBuilds()
	r.timeDrain()
	r.timeMoves()
	r.timeSwitch()
	r.timeUpload()
	r.timeRecovery()
}

func (r timedRig) measure(row timing.Row) { fmt.Println(row.Run(*commandRounds)) }

// commands returns a function that runs supervisord once for each line.
func (r timedRig) commands(lines ...string) func() {
	return func() {
		for _, line := range lines {
			r.succeed("", strings.Fields(line)...)
		}
	}
}

// script returns a function that runs a script on the laptop. "each COMMAND" runs a command for all hosts at once, with $h set.
func (r timedRig) script(text string) func() {
	const each = `each() { all=; for h in root@h1 root@h2 root@h3; do eval "$1" & all="$all $!"; done; for one in $all; do wait $one; done; }` + "\n"
	return func() { r.shell("floor=" + r.repository + ":floor\n" + each + text) }
}

// timeSetup can run only once. Its floor starts the binary on each host, after apt has installed Docker and nginx.
func (r timedRig) timeSetup() {
	r.script(`each 'ssh $h "apt-get update && apt-get install -y docker.io apparmor ca-certificates nginx curl"'`)()
	fmt.Println(timing.Row{
		Name: "`setup` of three hosts that have Docker and nginx", Ours: r.commands(strings.Join(setupAll("root", "--yes"), " ")),
		Floor: r.script(`each 'ssh $h "cat >/root/floor && chmod +x /root/floor && systemd-run --wait /root/floor version" <` + r.program + `'`),
	}.Run(1))
}

// The floors work with the image $floor. runWeb starts it on a host, waits for its response, and removes it. sendFloor
// replaces one instance at a time, as the default update_config asks.
const (
	buildFloor = "docker build -q -t $floor .\n"
	runWeb     = `"id=\$(docker run -d -p 127.0.0.1:3999:4000 $floor) && ` +
		`until curl -sf 127.0.0.1:3999/admin/monitoring/health; do sleep 0.01; done && docker rm -f \$id"`
	sendFloor = "each 'docker save $floor | ssh $h docker load'; for h in h1 h2 h3; do ssh root@$h " + runWeb + "; done"
)

// changeCode returns a script that changes the image's top layer.
func changeCode(megabytes int) string {
	return fmt.Sprintf("head -c %dM /dev/urandom >code.txt\n", megabytes)
}

func (r timedRig) timeBuilds() {
	for _, megabytes := range []int{100, 1} {
		r.measure(timing.Row{
			Name: fmt.Sprintf("`up --build`, %d MB changed", megabytes), Waits: state.DefaultMonitor,
			Before: r.script(changeCode(megabytes)), Ours: r.commands("up --build"), Floor: r.script(buildFloor + sendFloor),
		})
	}
}

func (r timedRig) timeUpload() {
	version := 1
	image := func() string { return fmt.Sprint(r.repository, ":", version) }
	r.measure(timing.Row{
		Name: "`deploy --upload`, 10 MB changed", Waits: state.DefaultMonitor, Floor: r.script(sendFloor),
		Before: func() {
			version++
			r.script(changeCode(10) + buildFloor + "docker tag $floor " + image())()
		},
		Ours: func() { r.commands("deploy --upload --image web=" + image())() },
	})
}

func (r timedRig) timeDrain() {
	r.measure(timing.Row{
		Name: "`hosts drain --wait` and `hosts resume`",
		Before: func() {
			r.eventually("h3 has an instance", remoteWait, func() string {
				if r.exec(r.Hosts[2], "docker", "ps", "-q", "-f", "label=io.supervisord.service=web") == "" {
					return "it has none"
				}
				return ""
			})
		},
		Ours: r.commands("hosts drain h3 --wait", "hosts resume h3"), Floor: r.script("ssh root@h2 " + runWeb),
	})
}

// add deploys one more service.
func (r timedRig) add(service string) {
	r.shell("cat >>docker-compose.prod.yml <<'END'\n  " + service + "\nEND")
	r.commands("up")()
}

// timeMoves moves a volume with files of 4 KiB back and forth. Each move copies all of them.
func (r timedRig) timeMoves() {
	r.add(fmt.Sprintf(`files: {image: "%s:floor", volumes: ["files:/data"], x-database: false}`, r.repository))
	const find = `ssh root@$h 'docker ps -q -f label=io.supervisord.service=files | xargs -r docker inspect -f "{{(index .Mounts 0).Source}}"'`
	for _, files := range []int{3_000, 30_000} {
		var from, to, volume string
		r.measure(timing.Row{
			Name: fmt.Sprintf("`data move`, %d files", files),
			Before: func() {
				for n, h := range r.Hosts {
					if dir := strings.TrimSpace(r.shell("h=" + h.Name + "; " + find)); dir != "" {
						from, to, volume = h.Name, r.Hosts[(n+1)%len(r.Hosts)].Name, dir
					}
				}
				// A move does not overwrite the copy that an earlier one has left.
				r.shell("ssh root@" + to + " docker volume rm -f supervisord_files")
				r.shell(fmt.Sprintf("ssh root@%s 'cd %s; find . -type f -delete; head -c %dK /dev/urandom | split -b 4K -a 4; sync'", from, volume, 4*files))
			},
			Ours: func() { r.commands("data move files --to " + to)() },
			Floor: func() {
				extract := `'d=$(mktemp -d -p /var/lib/docker); tar -x -C $d; sync -f $d'`
				r.script(fmt.Sprintf("ssh root@%s tar -c -C %s . | ssh root@%s %s; ssh root@%[3]s %[5]s", from, volume, to, extract, runWeb))()
			},
		})
	}
}

// timeSwitch times a switch to the standby. Its floor is the restart of a server.
func (r timedRig) timeSwitch() {
	postgres, archive := dbtest.PostgresImage(r.T), filepath.Join(r.dir, "postgres.tar")
	r.command("docker", "save", "-o", archive, postgres)
	r.onAll(func(ctx context.Context, h *hosts.Host) error { return h.Load(ctx, archive) })
	r.add(`db: {image: "` + postgres + `", environment: {POSTGRES_PASSWORD: secret}, volumes: ["db:/var/lib/postgresql/data"], x-database: {standby: true}}`)
	const ready = "until docker exec floor pg_isready -h 127.0.0.1; do sleep 0.05; done"
	r.shell("ssh root@h1 'docker run -d --name floor -e POSTGRES_PASSWORD=secret " + postgres + "; " + ready + "'")
	pair := &pairScene{scene: r.scene}
	r.measure(timing.Row{
		Name: "`data switch`", Ours: r.commands("data switch db"), Floor: r.script("ssh root@h1 'docker restart floor; " + ready + "'"),
		Before: func() {
			pair.await(r.Hosts[0], "synchronous", func(s api.Standby) bool { return s.State == "synchronous" })
		},
	})
}

// timeRecovery can run only once, because it costs a host. It restores nothing, since the rows for restores have that part.
func (r timedRig) timeRecovery() {
	at := slices.IndexFunc(r.Hosts, func(h *hosts.Host) bool {
		return r.exec(h, "docker", "ps", "-q", "-f", "label=io.supervisord.service=files") != ""
	})
	lost, other := r.Hosts[at], r.Hosts[(at+1)%len(r.Hosts)]
	r.exec(other, "docker", "volume", "rm", "-f", "supervisord_files")
	r.must(lost.Kill(r.Context()))
	r.eventually(lost.Name+" is lost", remoteWait, func() string {
		status, err := other.Status(r.Context())
		if err != nil || !slices.ContainsFunc(status.Hosts, func(h api.Host) bool { return h.State == api.HostLost }) {
			return fmt.Sprint("no host is lost: ", err)
		}
		return ""
	})
	fmt.Println(timing.Row{
		Name: "`data recover --empty`", Floor: r.script("ssh root@" + other.Name + " " + runWeb),
		Ours: r.commands(fmt.Sprintf("--url ssh://root@%s data recover files --empty --on %[1]s --yes", other.Name)),
	}.Run(1))
}
