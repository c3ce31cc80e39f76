package e2e_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// The usual project has a site with usualInstances, usualServices small sites, a job, and a service that has
// logged usualLines.
const usualInstances, usualServices, usualLines = 6, 4, 20_000

// commandRig is a daemon with a project whose size is a multiple of the usual one.
type commandRig struct {
	pathSite
	size          int
	binary, image string
	// work is the directory of the commands. It has their project, their ssh and their files.
	work string
	// local and remote are the flags that select the socket or SSH.
	local, remote []string
	// releases counts the definitions of the large site.
	releases int
	// peakRSS is the most memory that a command has used, in bytes.
	peakRSS int64
}

func newCommandRig(b *testing.B, size int) *commandRig {
	binary, _ := build(b)
	r := &commandRig{site: newSite(b, binary, ""), size: size, binary: binary, image: buildApp(b), work: b.TempDir()}
	r.local = []string{"--socket", r.Socket()}
	r.startSSH()
	r.check(r.Start(r.ctx))
	r.writeProject()
	r.cli(r.local, "up")
	return r
}

// writeProject writes a compose file in which the large site has a new definition.
func (r *commandRig) writeProject() {
	r.releases++
	const site = "  %s:\n    image: %s\n    environment: {PLAIN: %q}\n    deploy: {replicas: %d}\n    x-ingress: {hosts: [%[1]s.localhost], port: 4000}\n"
	text := "name: timed\nservices:\n" + fmt.Sprintf(site, "web", r.image, fmt.Sprint(r.releases), usualInstances*r.size)
	for n := range usualServices * r.size {
		text += fmt.Sprintf(site, fmt.Sprint("site", n), r.image, "1", 1)
	}
	const script = "  %s:\n    image: %s\n    entrypoint: [/usr/bin/env]\n    command: [sh, -c, %q]\n    volumes: [%s]\n"
	lines := fmt.Sprintf(`seq -f 'level=info order=%%.0f msg="the order has been paid"' %d; PLAIN=1 exec /app`, usualLines*r.size)
	text += fmt.Sprintf(script, "talker", r.image, lines, hostTools)
	text += fmt.Sprintf(script, "chore", r.image, "true", hostTools) + "    x-schedule: 0 3 1 1 *\n"
	testenv.WriteFiles(r.t, r.work, map[string]string{"docker-compose.prod.yml": text})
}

// startSSH runs an sshd on loopback, and puts an ssh that logs in to it in the commands' PATH.
func (r *commandRig) startSSH() {
	dir, address := filepath.Join(r.work, "bin"), testenv.FreeAddress(r.t)
	r.check(os.Mkdir(dir, 0o755))
	r.check(os.Symlink(r.binary, filepath.Join(dir, "supervisord")))
	r.run(nil, testenv.Tool(r.t, "ssh-keygen"), "-q", "-t", "ed25519", "-N", "", "-f", dir+"/key")
	_, port, err := net.SplitHostPort(address)
	r.check(err)
	const options = "-F none -o BatchMode=yes -o IdentitiesOnly=yes -o StrictHostKeyChecking=accept-new -o LogLevel=ERROR"
	client := fmt.Sprintf("#!/bin/sh\nexec %s %s -o UserKnownHostsFile=%s/known -i %[3]s/key -p %s \"$@\"\n", testenv.Tool(r.t, "ssh"), options, dir, port)
	r.check(os.WriteFile(dir+"/ssh", []byte(client), 0o755))
	testenv.WriteFiles(r.t, dir, map[string]string{"sshd_config": fmt.Sprintf(
		"ListenAddress %s\nHostKey %s/key\nAuthorizedKeysFile %[2]s/key.pub\nStrictModes no\nPidFile none\nLogLevel ERROR\nSetEnv HOME=%[2]s PATH=%[2]s:%s\n",
		address, dir, os.Getenv("PATH"))})
	r.check(os.MkdirAll("/run/sshd", 0o755))
	r.spawn(exec.Command(testenv.Tool(r.t, "sshd"), "-D", "-e", "-f", dir+"/sshd_config"))
	wait.Until(r.t, "sshd", func(ctx context.Context) error {
		return exec.CommandContext(ctx, dir+"/ssh", "127.0.0.1", "true").Run()
	})
	r.remote = []string{"--url", "ssh://127.0.0.1" + r.Socket()}
}

// run runs a program that must succeed, and discards its output.
func (r *commandRig) run(stdin io.Reader, program string, args ...string) *os.ProcessState {
	r.t.Helper()
	var messages bytes.Buffer
	ctx, cancel := context.WithTimeout(r.ctx, time.Duration(r.size)*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = r.work, stdin, io.Discard, &messages
	cmd.Env = append(os.Environ(), "PATH="+r.work+"/bin:"+os.Getenv("PATH"))
	if err := cmd.Run(); err != nil {
		r.t.Fatalf("%s %q: %v\n%s", program, args, err, &messages)
	}
	return cmd.ProcessState
}

// cli runs a command through the socket or over SSH.
func (r *commandRig) cli(through []string, line string) {
	r.t.Helper()
	r.feed(nil, through, line)
}

func (r *commandRig) feed(stdin io.Reader, through []string, line string) {
	r.t.Helper()
	ended := r.run(stdin, r.binary, slices.Concat(through, strings.Fields(line))...)
	r.peakRSS = max(r.peakRSS, ended.SysUsage().(*syscall.Rusage).Maxrss<<10)
}

// commands returns a function that runs several commands through the socket.
func (r *commandRig) commands(lines ...string) func() {
	return func() {
		for _, line := range lines {
			r.cli(r.local, line)
		}
	}
}

// shell returns a function that runs a script.
func (r *commandRig) shell(script string) func() {
	return func() { r.run(nil, "sh", "-ec", script) }
}

// reportMemory reports the daemon's memory, and the most that a command has used since the last report.
func (r *commandRig) reportMemory(b *testing.B) {
	use, err := r.Use()
	r.check(err)
	b.ReportMetric(float64(use.RSS>>20), "daemon-MiB")
	b.ReportMetric(float64(r.peakRSS>>20), "command-MiB")
	b.ReportMetric(0, "ns/op")
	r.peakRSS = 0
}

// launch starts n containers on the project's network with Docker alone, a number at a time, and waits until each responds.
func (r *commandRig) launch(n, parallel int) []string {
	names := make([]string, n)
	var running errgroup.Group
	running.SetLimit(parallel)
	for at := range names {
		address := testenv.FreeAddress(r.t)
		running.Go(func() (err error) {
			if names[at], err = rig.Docker(r.ctx, "run", "-d", "--network", "timed_default", "-e", "PLAIN=1", "-p", address+":4000", r.image); err != nil {
				return err
			}
			return wait.Poll(r.ctx, "the container responds", func(context.Context) error {
				return discard(&http.Client{Timeout: time.Minute}, "http://"+address)
			}, wait.Every(10*time.Millisecond))
		})
	}
	r.check(running.Wait())
	return names
}

// remove stops and removes containers of launch.
func (r *commandRig) remove(names []string) {
	r.docker(append([]string{"stop"}, names...)...)
	r.docker(append([]string{"rm"}, names...)...)
}

// discard reads a response that must have the status 200.
func discard(client *http.Client, url string) error {
	resp, err := client.Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		return err
	}
	return wait.Expect(resp.StatusCode == http.StatusOK, "%s: %s", url, resp.Status)
}
