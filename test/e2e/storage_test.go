package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// exitRejected is the exit code of a command that the daemon rejects.
const exitRejected = 4

// storageSite is a site whose services store data.
type storageSite struct{ *site }

// startStorageSite runs a compose file until its first release is healthy. In file,
// DIR stands for the site's directory.
func startStorageSite(t *testing.T, file func(project string) string) storageSite {
	t.Helper()
	binary, _ := build(t)
	s := storageSite{newSite(t, binary, "1s")}
	text := strings.ReplaceAll(file(s.project()), "DIR", s.Dir)
	if err := s.WriteCompose(text); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	s.event(state.EventReleaseHealthy, "")
	return s
}

// project is a name that no other test uses, so that volumes are not shared.
func (s storageSite) project() string { return filepath.Base(s.Dir) }

func (s storageSite) docker(args ...string) string {
	s.t.Helper()
	out, err := rig.Docker(s.ctx, args...)
	if err != nil {
		s.t.Fatal(err)
	}
	return out
}

// run runs a command of supervisord and checks its exit code and output.
func (s storageSite) run(stdin string, code int, output []string, args ...string) {
	s.t.Helper()
	out, got := s.command(stdin, args...)
	if got != code || slices.ContainsFunc(output, func(want string) bool { return !strings.Contains(out, want) }) {
		s.t.Fatalf("%v exited with %d, want %d and %q:\n%s", args, got, code, output, out)
	}
}

// container waits for the only instance of a service to be ready.
func (s storageSite) container(service string) (id string) {
	s.t.Helper()
	s.eventually(service+" is ready", func() string {
		all := slices.DeleteFunc(s.instances(), func(i api.Instance) bool { return i.Service != service })
		if len(all) != 1 || all[0].Phase != state.Ready {
			return fmt.Sprintf("%+v", all)
		}
		id = all[0].Container
		return ""
	})
	return id
}

func (s storageSite) sql(service, statement string) string {
	s.t.Helper()
	// Notices go to standard error, which Docker interleaves with the result in any order.
	return s.docker("exec", "-e", "PGOPTIONS=-c client_min_messages=error", s.container(service), "psql", "-U", "postgres", "-Atc", statement)
}

func (s storageSite) wantRows(service string, want int) {
	s.t.Helper()
	if got := s.sql(service, "CREATE TABLE IF NOT EXISTS t (n int); SELECT count(*) FROM t"); !strings.HasSuffix(got, fmt.Sprint("\n", want)) {
		s.t.Fatalf("%s has %q rows, want %d", service, got, want)
	}
}

func (s storageSite) addRow(service string) {
	s.t.Helper()
	s.sql(service, "CREATE TABLE IF NOT EXISTS t (n int); INSERT INTO t VALUES (1)")
}

// volume waits for a record that matches.
func (s storageSite) volume(matches func(api.Volume) bool) (found api.Volume) {
	s.t.Helper()
	s.eventually("a volume is listed", func() string {
		all, err := s.Client.Volumes(s.ctx)
		at := slices.IndexFunc(all.Volumes, matches)
		if at < 0 {
			return fmt.Sprintf("%+v, %v", all, err)
		}
		found = all.Volumes[at]
		return ""
	})
	return found
}

// problem waits for a problem and returns its summary.
func (s storageSite) problem(key string) (summary string) {
	s.t.Helper()
	s.eventually("problem "+key, func() string {
		status, err := s.Client.Status(s.ctx)
		for _, p := range status.Problems {
			if string(p.Key) == key {
				summary = p.Summary
				return ""
			}
		}
		return fmt.Sprintf("%+v, %v", status.Problems, err)
	})
	return summary
}

// postgresService returns the compose keys of a database with more keys appended.
func postgresService(name, image, version, keys string) string {
	return fmt.Sprintf(`  %s:
    image: %s
    command: [postgres, -c, fsync=off]
    environment: {POSTGRES_PASSWORD: secret, VERSION: %q}
    deploy: {update_config: {monitor: 10ms}}
    %s
`, name, image, version, keys)
}

func TestImageVolumeSurvivesDeployAndRollback(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	image := dbtest.PostgresImage(t)
	file := func(project, version string) string {
		return "name: " + project + "\nservices:\n" +
			postgresService("bare", image, version, "") +
			postgresService("parent", image, version, `volumes: ["db:/var/lib/postgresql"]`) + `  scaled:
    image: ` + image + `
    command: [sleep, "1000"]
    init: true
    x-database: false
    ` + dbtest.ForPostgresImage("tmpfs: [/var/lib/postgresql/data]") + `
    volumes: [/var/cache/app]
    environment: {VERSION: "` + version + `"}
    deploy: {replicas: 2, update_config: {monitor: 10ms, parallelism: 2}}
volumes: {db: {}}
`
	}
	s := startStorageSite(t, func(project string) string { return file(project, "1") })
	s.addRow("bare")
	s.addRow("parent")
	var scratch string
	for _, i := range s.instances() {
		if i.Service == "scaled" {
			scratch = s.docker("inspect", "-f", "{{range .Mounts}}{{.Name}}{{end}}", i.Container)
		}
	}

	first := s.container("bare")
	s.run(file(s.project(), "2"), 0, nil, "deploy", "-f", "-")
	if s.container("bare") == first {
		t.Fatal("the deploy did not replace the container")
	}
	s.wantRows("bare", 1)
	s.wantRows("parent", 1)
	s.eventually("the scratch volume is removed", func() string { return s.docker("volume", "ls", "-q", "-f", "name="+scratch) })
	s.run("", exitRejected, []string{"anonymous volume"}, "scale", "bare", "2")
	s.run(strings.Replace(file(s.project(), "2"), "tmpfs: [", "tmpfs: [/other", 1), exitRejected, []string{"services.scaled: ", "tmpfs: ["}, "deploy", "-f", "-")

	s.addRow("bare")
	s.run("", 0, nil, "rollback")
	s.wantRows("bare", 2)

	// The first measurement may precede initdb. The next one follows a minute later.
	v := s.volume(func(v api.Volume) bool { return v.Service == "bare" && v.Size != nil && *v.Size >= 1<<20 })
	if !v.Anonymous || !v.InUse {
		t.Errorf("the volume is listed as %+v with %d bytes", v, *v.Size)
	}
	s.run("", 0, []string{v.ShortName(), s.project() + "_db", "in use"}, "volumes")
}

func TestStorageChangeIsRejectedUnlessConfirmed(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	image := dbtest.PostgresImage(t)
	file := func(project, service string) string {
		return "name: " + project + "\nservices:\n" + postgresService(service, image, "1", `volumes: ["db:/var/lib/postgresql/data"]`) + "volumes: {db: {}}\n"
	}
	s := startStorageSite(t, func(project string) string { return file(project, "db") })
	s.addRow("db")
	old, other := s.project(), s.project()+"x"
	both := []string{"volume " + old + "_db", "volume " + other + "_db", "--replace-project " + old + " --change-storage db"}

	s.run(file(other, "db"), exitRejected, both, "deploy", "-f", "-")
	s.run(file(other, "db"), exitRejected, []string{"with --change-storage db"}, "deploy", "-f", "-", "--replace-project", old)
	foreign := filepath.Join(t.TempDir(), "compose.yml")
	if err := os.WriteFile(foreign, []byte("name: blog\nservices:\n  wiki: {image: 127.0.0.1:1/wiki:1}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s.run("", exitRejected, []string{"would remove db", "--replace-project " + old}, "up", "-f", foreign)
	if err := s.WriteCompose(file(other, "db")); err != nil {
		t.Fatal(err)
	}
	if summary := s.problem("spec_rejected"); !strings.Contains(summary, both[2]) {
		t.Errorf("the rejected edit is reported as %q", summary)
	}
	s.wantRows("db", 1)

	s.run(file(other, "db"), 0, nil, "deploy", "-f", "-", "--replace-project", old, "--change-storage", "db")
	s.wantRows("db", 0)
	s.volume(func(v api.Volume) bool { return v.Name == old+"_db" && !v.InUse })
	s.run("", exitRejected, both[:2], "rollback")
	s.run("", 0, nil, "rollback", "--replace-project", other, "--change-storage", "db")
	s.wantRows("db", 1)

	// A renamed service takes its volume along and needs no confirmation.
	s.run(file(old, "pg"), 0, nil, "deploy", "-f", "-")
	s.wantRows("pg", 1)
}

func TestServiceWaitsForMissingStorage(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	image := dbtest.PostgresImage(t)
	s := startStorageSite(t, func(project string) string {
		return "name: " + project + "\nservices:\n" +
			postgresService("named", image, "1", `volumes: ["db:/var/lib/postgresql/data"]`) +
			postgresService("bound", image, "1", `volumes: ["DIR/disk:/var/lib/postgresql/data"]`) + "volumes: {db: {}}\n"
	})
	s.addRow("named")
	s.addRow("bound")
	s.run("", 0, nil, "stop", "named", "bound")

	name := s.project() + "_db"
	s.docker("volume", "rm", name)
	s.run("", 1, []string{name, "no longer exists"}, "start", "named")
	if summary := s.problem("storage_missing"); !strings.Contains(summary, name) {
		t.Errorf("the problem is %q", summary)
	}
	if left := s.docker("volume", "ls", "-q", "-f", "name="+name); left != "" {
		t.Errorf("volume %s was created again", left)
	}
	s.run("no\n", 1, []string{"may then start without"}, "volumes", "forget", name)
	s.run("", 0, nil, "volumes", "forget", name, "--yes")
	s.wantRows("named", 0)

	// A disk that is not mounted leaves no directory, or an empty one.
	disk := filepath.Join(s.Dir, "disk")
	if err := os.Rename(disk, disk+".away"); err != nil {
		t.Fatal(err)
	}
	s.run("", 1, []string{disk, "no longer exists"}, "start", "bound")
	if err := os.Mkdir(disk, 0o755); err != nil {
		t.Fatal(err)
	}
	s.volume(func(v api.Volume) bool { return v.Name == disk && v.Missing == state.StorageEmpty })
	if err := os.Remove(disk); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(disk+".away", disk); err != nil {
		t.Fatal(err)
	}
	s.wantRows("bound", 1)
	s.volume(func(v api.Volume) bool { return v.Name == disk && v.Missing == "" })
}

// An image of another vendor stores its data elsewhere, and would start empty.
func TestImageWithAnotherDataVolumeIsRolledBack(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	image := dbtest.PostgresImage(t)
	s := startStorageSite(t, func(project string) string {
		return "name: " + project + "\nservices:\n" + postgresService("db", image, "1", "x-database: {engine: postgres}")
	})
	s.addRow("db")
	s.run("", 1, []string{"new, empty volume at /var/lib/mysql"}, "deploy", "--image", "db="+dbtest.MariaDBImage(t))
	s.wantRows("db", 1)
}
