package e2e_test

import (
	"crypto/rand"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// toolImage returns an image with a shell, a few file utilities and the given programs.
func toolImage(t *testing.T, programs ...string) string {
	t.Helper()
	var files []string
	for _, name := range append(programs, "cat", "chmod", "chown", "grep", "ln", "ls", "mkdir", "rm", "sleep", "stat", "tail") {
		files = append(files, testenv.Tool(t, name))
	}
	image := "supervisord-test-tools:" + strings.ToLower(rand.Text())
	const script = `set -- /bin/sh "$@"; { printf '%s\n' "$@"; ldd "$@" | grep -oE '\s/\S+' | tr -d ' \t'; } | sort -u | tar -chP --hard-dereference -T - | docker import - "$0"`
	if out, err := exec.CommandContext(t.Context(), "sh", append([]string{"-c", script, image}, files...)...).CombinedOutput(); err != nil {
		t.Fatalf("build the image: %v: %s", err, out)
	}
	t.Cleanup(func() {
		// Removing the image by ID also removes the tag that the daemon has pinned.
		if out, err := exec.Command("sh", "-c", `docker image rm -f "$(docker images -q "$0")"`, image).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	})
	return image
}

// depot is a site whose volumes are backed up to a directory and a bucket.
type depot struct {
	*vault
	// project prefixes the names of the volumes.
	project string
	text    string
}

// startDepot runs a compose file in which IMAGE, DIR and TARGETS are replaced with the image,
// the site's directory and the x-backup keys for its encrypted targets.
func startDepot(t *testing.T, image, file string, instances int, dirs ...string) *depot {
	t.Helper()
	d := newDepot(t, image, file, dirs...)
	d.serves(instances)
	return d
}

// newDepot is startDepot without the wait for instances.
func newDepot(t *testing.T, image, file string, dirs ...string) *depot {
	t.Helper()
	binary, _ := build(t)
	objects := s3mem.New()
	key, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	if err := objects.CreateBucket("bucket"); err != nil {
		t.Fatal(err)
	}
	bucket := httptest.NewServer(gofakes3.New(objects, gofakes3.WithLogger(gofakes3.DiscardLog())).Server())
	t.Cleanup(bucket.Close)
	v := &vault{site: newSite(t, binary, "1s"), s3: bucket.URL, key: key, bucket: bucket, objects: objects}
	v.dir = filepath.Join(v.Dir, "backups")
	d := &depot{vault: v, project: "depot" + strings.ToLower(rand.Text()[:8])}
	for name, text := range map[string]string{"s3": "aws_access_key_id = k\naws_secret_access_key = s\n", "age.key": key.String() + "\n"} {
		d.must(os.WriteFile(filepath.Join(v.Dir, name), []byte(text), 0o600))
	}
	for _, dir := range dirs {
		d.must(os.MkdirAll(filepath.Join(v.Dir, dir), 0o755))
	}
	targets := fmt.Sprintf(`to: [%s, "s3://bucket/p"], encrypt_to: [%s], verify: never`, v.dir, key.Recipient())
	d.text = strings.NewReplacer("IMAGE", image, "DIR", v.Dir, "TARGETS", targets).Replace(file) +
		fmt.Sprintf("name: %s\nx-supervisor:\n  backup: {s3: {endpoint: %q, credentials_file: %[3]s/s3}, age_identity_file: %[3]s/age.key}\n", d.project, v.s3, v.Dir)
	d.must(d.WriteCompose(d.text))
	d.must(d.Start(d.ctx))
	return d
}

func (d *depot) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *depot) docker(args ...string) string {
	d.t.Helper()
	out, err := rig.Docker(d.ctx, args...)
	d.must(err)
	return out
}

// serves waits until exactly n instances exist and are ready.
func (d *depot) serves(n int) {
	d.t.Helper()
	d.eventually("the instances are ready", func() string {
		all := d.instances()
		for _, i := range all {
			if i.Phase != state.Ready {
				return fmt.Sprintf("%s is %s: %s", i.Name, i.Phase, i.Reason)
			}
		}
		if len(all) != n {
			return fmt.Sprintf("%d are there", len(all))
		}
		return ""
	})
}

// in runs a script in each instance of a service, and returns the output, which must be the same.
func (d *depot) in(service, script string) (out string) {
	d.t.Helper()
	for n, id := range strings.Fields(d.container(service)) {
		one := d.docker("exec", id, "sh", "-c", script)
		if n > 0 && one != out {
			d.t.Errorf("the instances of %s disagree: %q and %q", service, out, one)
		}
		out = one
	}
	return out
}

func (d *depot) has(service, script, want string) {
	d.t.Helper()
	if got := d.in(service, script); got != want {
		d.t.Errorf("%s: %s prints %q, want %q", service, script, got, want)
	}
}

// runs is vault.runs, but waits while a retry or a prune of the service is in progress.
func (d *depot) runs(code int, says string, args ...string) (out string) {
	d.t.Helper()
	var got int
	d.eventually("the service is idle", func() string {
		if out, got = d.command("", args...); strings.Contains(out, "is in progress") {
			return out
		}
		return ""
	})
	if got != code || !strings.Contains(out, says) || strings.Contains(out, dbPassword) {
		d.t.Fatalf("%v ended with %d, want %d, %q and no password:\n%s", args, got, code, says, out)
	}
	d.t.Logf("%v:\n%s", args, out)
	return out
}

// backUp takes a backup whose result must contain says, and returns its ID.
func (d *depot) backUp(service, says string) string {
	d.t.Helper()
	d.runs(0, says, "backup", "now", service)
	return d.backups(service).Backups[0].ID
}

// result waits for a task and returns its result.
func (d *depot) result(begun api.TaskAnswer) (result state.TaskResult) {
	d.t.Helper()
	d.eventually("the task ends", func() string {
		a, err := d.Client.Task(d.ctx, begun.Task.ID)
		if err != nil || !a.Ended {
			return fmt.Sprint("not yet: ", err)
		}
		result = *a.Result
		return ""
	})
	return result
}

// tidy waits until no temporary container, temporary volume or task record remains.
func (d *depot) tidy() {
	d.t.Helper()
	label := "label=io.supervisord.scratch=" + d.cluster()
	d.eventually("nothing is left over", func() string {
		notes, err := filepath.Glob(filepath.Join(d.Dir, "state", "tasks", "*"))
		d.must(err)
		return d.docker("ps", "-aq", "--filter", label) + d.docker("volume", "ls", "-q", "--filter", label) + strings.Join(notes, " ")
	})
}
