package e2e_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/project/specsync"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// projectMarker is part of every secret value in TestProjectTravelsWithRevision.
const projectMarker = "m4rker"

const travelingProject = `name: PROJECT
services:
  front:
    image: IMAGE
    env_file: front.env
    environment: {COLOR: "${COLOR}", RELEASE: "${RELEASE:-none}", INLINE: inline-m4rker}
    volumes: ["./my.conf:/conf:ro"]
    secrets: [token]
    deploy: {update_config: {monitor: 10ms}}
  custodian:
    image: IMAGE
    read_only: true
    secrets: [password]
    volumes: ["./data:/data"]
    deploy: {update_config: {monitor: 10ms}}
secrets:
  password: {file: password.txt}
  token: {environment: TOKEN}
x-supervisor:
  backup: {s3: {credentials_file: s3.env}}
`

// laptop is a client with its own directory and environment.
type laptop struct {
	storageSite
	dir     string
	environ []string
}

func (l *laptop) save(dir, name, text string) {
	l.t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
		l.t.Fatal(err)
	}
}

// succeeds runs a command in the project directory and checks its output.
func (l *laptop) succeeds(output string, args ...string) {
	l.t.Helper()
	cmd := exec.CommandContext(l.ctx, l.Binary, append(args, "--socket", l.Socket())...)
	cmd.Dir, cmd.Env = l.dir, l.environ
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), output) || bytes.Contains(out, []byte(projectMarker)) {
		l.t.Fatalf("%v: %v, want %q and no secret in:\n%s", args, err, output, out)
	}
}

// has checks that a service's container has a variable, or a text in the file at path.
func (l *laptop) has(service, path, want string) {
	l.t.Helper()
	args := []string{"inspect", "--format", "{{.Config.Env}}", l.container(service)}
	if path != "" {
		args = []string{"cp", l.container(service) + ":" + path, "-"}
	}
	if got := l.docker(args...); !strings.Contains(got, want) {
		l.t.Fatalf("%s lacks %q in %q", service, want, strings.ReplaceAll(got, "\x00", ""))
	}
}

// replaces checks that a change replaces the container of one service and no other.
func (l *laptop) replaces(service string, change func()) {
	l.t.Helper()
	before := map[string]string{"front": l.container("front"), "custodian": l.container("custodian")}
	change()
	for name, id := range before {
		if replaced := l.container(name) != id; replaced != (name == service) {
			l.t.Fatalf("%s was replaced: %v; only %q should be", name, replaced, service)
		}
	}
}

func (l *laptop) awaitHealthy(revision uint64) {
	l.t.Helper()
	l.eventually(fmt.Sprint("revision ", revision), func() string {
		if r, err := l.Client.Release(l.ctx, revision); err != nil || r.State != state.ReleaseHealthy {
			return fmt.Sprint(r.State, err)
		}
		return ""
	})
}

func TestProjectTravelsWithRevision(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	binary, image := build(t)
	l := &laptop{storageSite: storageSite{newSite(t, binary, "1s")}, dir: t.TempDir(), environ: []string{"TOKEN=shell-m4rker"}}
	for name, text := range map[string]string{
		"docker-compose.prod.yml": strings.NewReplacer("PROJECT", l.project(), "IMAGE", image).Replace(travelingProject),
		".env":                    "COLOR=red-m4rker\n", "front.env": "KEY=one-m4rker\n", "my.conf": "conf-1-m4rker",
		"password.txt": "first-m4rker", "s3.env": "AWS_ACCESS_KEY_ID=k\nAWS_SECRET_ACCESS_KEY=m4rker\n",
	} {
		l.save(l.dir, name, text)
	}
	l.save(l.Dir, "docker-compose.prod.yml", specsync.Placeholder)
	if err := l.Start(l.ctx); err != nil {
		t.Fatal(err)
	}

	l.succeeds("revision 1", "up")
	l.has("front", "", "COLOR=red-m4rker")
	l.has("front", "/conf", "conf-1-m4rker")
	l.has("front", "/run/secrets/token", "shell-m4rker")
	if mounts := l.docker("inspect", "--format", "{{.Mounts}}", l.container("custodian")); !strings.Contains(mounts, filepath.Join(l.Dir, "data")) {
		t.Errorf("the data is not in the daemon's directory: %s", mounts)
	}
	l.succeeds("nothing to deploy", "up")

	l.environ = append(l.environ, "RELEASE=2")
	l.save(l.dir, "my.conf", "conf-2-m4rker")
	l.replaces("front", func() { l.succeeds("changed variables: RELEASE\nchanged files: my.conf", "up") })
	l.has("front", "/conf", "conf-2-m4rker")

	l.replaces("custodian", func() {
		l.save(l.Dir, "password.txt", "second-m4rker")
		l.awaitHealthy(3)
	})
	// The client's password is outdated now, and must not return with an image.
	l.docker("tag", image, l.project()+":next")
	t.Cleanup(func() { untagAll(t, l.project()) })
	l.replaces("front", func() { l.succeeds("revision 4", "deploy", "--only", "--image", "front="+l.project()+":next") })
	l.has("front", "", "RELEASE=2")

	l.reboot()
	l.has("custodian", "/run/secrets/password", "second-m4rker")

	l.succeeds("taking back variables: RELEASE\ntaking back files: my.conf, password.txt", "rollback", "1", "--readmit")
	l.has("custodian", "/run/secrets/password", "first-m4rker")
	if err := l.Stop(); err != nil {
		t.Fatal(err)
	}
	wantNoMarker(t, filepath.Join(l.Dir, "state"))
}

// reboot stops the daemon and the containers, clears what is in memory, and starts the daemon.
func (l *laptop) reboot() {
	l.t.Helper()
	front, custodian := l.container("front"), l.container("custodian")
	if err := l.Stop(); err != nil {
		l.t.Fatal(err)
	}
	l.docker("stop", front, custodian)
	if err := os.RemoveAll(filepath.Join(l.Dir, "run-files")); err != nil {
		l.t.Fatal(err)
	}
	if err := l.Start(l.ctx); err != nil {
		l.t.Fatal(err)
	}
	l.eventually("the containers are replaced", func() string {
		if l.container("front") == front || l.container("custodian") == custodian {
			return "not yet"
		}
		return ""
	})
}

// untagAll removes the tags of a repository.
func untagAll(t *testing.T, repository string) {
	tags, err := exec.Command("docker", "images", "--format", "{{.Repository}}:{{.Tag}}", repository).Output()
	if err == nil {
		err = exec.Command("docker", append([]string{"rmi", "--force"}, strings.Fields(string(tags))...)...).Run()
	}
	if err != nil {
		t.Errorf("remove the tags of %s: %v", repository, err)
	}
}

// wantNoMarker searches every file under dir for the marker, also in base64.
func wantNoMarker(t *testing.T, dir string) {
	t.Helper()
	forms := []string{projectMarker}
	for _, value := range []string{"first-m4rker", "second-m4rker", "conf-1-m4rker"} {
		forms = append(forms, base64.RawStdEncoding.EncodeToString([]byte(value))[:16])
	}
	sealed := false
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(path)
		sealed = sealed || bytes.Contains(data, []byte(`"k":"sealed"`))
		for _, form := range forms {
			if bytes.Contains(data, []byte(form)) {
				t.Errorf("%s contains %s", path, form)
			}
		}
		return err
	})
	if err != nil || !sealed {
		t.Errorf("the search did not cover the Raft log: %v", err)
	}
}
