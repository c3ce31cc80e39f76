package e2e_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// idleService returns a service that only holds files. Its image declares a volume at /data.
func idleService(t *testing.T, name, keys string) string {
	return fmt.Sprintf("  %s: {image: %s, entrypoint: [sleep, '10000'], init: true, deploy: {update_config: {monitor: 10ms}}, %s}\n",
		name, dbtest.Image(t), keys)
}

func (s storageSite) shell(service, script string) string {
	s.t.Helper()
	return s.docker("exec", s.container(service), "sh", "-ec", script)
}

// crash kills the container of a service, and waits for its replacement.
func (s storageSite) crash(service string) {
	s.t.Helper()
	old := s.container(service)
	s.docker("kill", old)
	s.eventually(service+" is replaced", func() string {
		if s.container(service) == old {
			return "not yet"
		}
		return ""
	})
}

func TestFirstStartKeepsTheDataOfDockerCompose(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	l := newCheckout(t, nil)
	file := "name: " + l.project() + "\nservices:\n" + idleService(t, "store", `volumes: ["./files:/files"]`)
	l.save(l.dir, "docker-compose.yml", strings.Replace(file, "name: ", "version: '3.8'\nx-name: ", 1))
	l.save(l.dir, "docker-compose.prod.yml", file)
	compose := func(ctx context.Context, args ...string) string {
		cmd := exec.CommandContext(ctx, testenv.Tool(t, "docker-compose"), append([]string{"-p", l.project()}, args...)...)
		cmd.Dir = l.dir
		out, err := cmd.Output()
		if err != nil {
			t.Errorf("docker-compose %v: %v", args, err)
		}
		return strings.TrimSpace(string(out))
	}
	compose(l.ctx, "up", "-d")
	t.Cleanup(func() {
		// The volumes are in use until the daemon's containers are gone.
		if err := l.Close(context.Background()); err != nil {
			t.Error(err)
		}
		compose(context.Background(), "down", "--volumes")
	})
	const read = "cat /data/a /files/b /etc/hostname"
	want := compose(l.ctx, "exec", "-T", "store", "sh", "-ec", "echo a >/data/a; echo b >/files/b; "+read)
	compose(l.ctx, "stop")
	l.startDaemon()

	data := filepath.Join(l.dir, "files")
	prod := filepath.Join(l.dir, "docker-compose.prod.yml")
	l.run("", exitRejected, []string{filepath.Join(l.Dir, "files"), data + ":/files", "--change-storage store"}, "up", "-f", prod)
	l.save(l.dir, "docker-compose.prod.yml", strings.Replace(file, "./files", data, 1))
	l.succeeds("", "up")
	for _, step := range []string{"the first start", "a crash"} {
		if got := l.shell("store", read); got != want {
			t.Fatalf("invariant: after %s, the files and the hostname are %q, want %q", step, got, want)
		}
		l.crash("store")
	}
}

func TestEmptyDirectoryInPlaceOfStorageCountsAsMissing(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	// Directories under /tmp count as temporary.
	disk, err := os.MkdirTemp("/var/lib", "supervisord-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(disk); err != nil {
			t.Error(err)
		}
	})
	uploads := filepath.Join(disk, "uploads")
	s := startStorageSite(t, func(project string) string {
		return "name: " + project + "\nservices:\n" + idleService(t, "site", `tmpfs: [/data], volumes: ["`+uploads+`:/uploads"]`)
	})
	s.shell("site", "echo a >/uploads/a; rm /uploads/a")
	s.crash("site")

	s.shell("site", "echo b >/uploads/b")
	old := s.container("site")
	if out, err := exec.Command("sh", "-ec", `mv "$0" "$0.disk"; mkdir "$0"`, uploads).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	s.docker("kill", old)
	s.volume(func(v api.Volume) bool { return v.Missing == state.StorageEmpty })
	if summary := s.problem("storage_missing"); !strings.Contains(summary, uploads) {
		t.Errorf("the problem is %q", summary)
	}
	if out, err := exec.Command("sh", "-ec", `rmdir "$0"; mv "$0.disk" "$0"`, uploads).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if got := s.shell("site", "cat /uploads/b"); got != "b" {
		t.Errorf("invariant: the upload is %q", got)
	}
}

func TestAnonymousVolumeOfJobOutlivesItOnlyIfWritten(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	file := func(project, version string) string {
		job := func(name, script string) string {
			return fmt.Sprintf("  %s: {image: %s, entrypoint: [sh, -c, %q], environment: {VERSION: %q}}\n", name, dbtest.Image(t), script, version)
		}
		const waits = "{condition: service_completed_successfully}"
		return "name: " + project + "\nservices:\n" + job("writer", "echo a >/data/a") + job("reader", "true") +
			idleService(t, "after", "tmpfs: [/data], depends_on: {writer: "+waits+", reader: "+waits+"}")
	}
	s := startStorageSite(t, func(project string) string { return file(project, "1") })
	status, err := s.Client.Status(s.ctx)
	if err != nil {
		t.Fatal(err)
	}
	volumeOf := func(job string) string {
		return s.docker("ps", "-a", "--no-trunc", "--format", "{{.Mounts}}",
			"-f", "label=io.supervisord.cluster="+status.Cluster, "-f", "label=io.supervisord.service="+job)
	}
	written, untouched := volumeOf("writer"), volumeOf("reader")
	s.run(file(s.project(), "2"), 0, nil, "deploy", "-f", "-")
	s.eventually("the first runs are removed", func() string {
		return s.docker("ps", "-aq", "-f", "volume="+written) + s.docker("volume", "ls", "-q", "-f", "name="+untouched)
	})
	if _, err := rig.Docker(s.ctx, "volume", "rm", written); err != nil {
		t.Errorf("invariant: the volume that was written to is gone: %v", err)
	}
}
