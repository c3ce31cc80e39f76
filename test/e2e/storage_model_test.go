package e2e_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var (
	modelSeed  = flag.Uint64("model.seed", 1, "the first seed of TestStorageModel")
	modelSeeds = flag.Uint64("model.seeds", 0, "the number of seeds of TestStorageModel (default 1, or 5 in a full run)")
)

// TestStorageModel applies random operations to a service with a named volume, a bind
// mount and a volume that its image declares. After every operation, all three hold
// everything that was written, and an operation that would have lost data has failed
// and named the cause.
func TestStorageModel(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	seeds, rounds := uint64(1), 1
	if testenv.IsFull() {
		seeds, rounds = 5, 3
	}
	if *modelSeeds > 0 {
		seeds = *modelSeeds
	}
	for seed := *modelSeed; seed < *modelSeed+seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			m := &storageModel{image: dbtest.Image(t), service: "app", random: rand.New(rand.NewPCG(seed, 0))}
			m.storageSite = startStorageSite(t, m.file)
			m.check("the first start")
			m.deploy()
			steps := slices.Repeat(m.steps(), rounds)
			m.random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
			for _, step := range steps {
				t.Log(step.name)
				step.do()
				m.check(step.name)
			}
		})
	}
}

// storageModel is a service and the lines that its storage must hold.
type storageModel struct {
	storageSite
	random         *rand.Rand
	image, service string
	version        int
	written        []string
}

type modelStep struct {
	name string
	do   func()
}

func (m *storageModel) steps() []modelStep {
	return []modelStep{
		{"deploy", m.deploy},
		{"edit", m.edit},
		{"deploy other storage", m.deployOtherStorage},
		{"edit to other storage", m.editToOtherStorage},
		{"rename", m.rename},
		{"remove and add again", m.removeAndAdd},
		{"failed deploy", m.failedDeploy},
		{"rollback", func() { m.deploy(); m.run("", 0, nil, "rollback") }},
		{"restart", func() { m.run("", 0, nil, "restart", m.service) }},
		{"stop and start", func() { m.run("", 0, nil, "stop", m.service); m.run("", 0, nil, "start", m.service) }},
		{"kill", func() { m.replaced(func(id string) { m.docker("kill", id) }) }},
		{"remove the container", func() { m.replaced(func(id string) { m.docker("rm", "-f", id) }) }},
		{"kill the daemon", m.restartDaemon},
		{"kill the daemon during a deploy", m.interruptedDeploy},
	}
}

func (m *storageModel) file(project string) string {
	return fmt.Sprintf(`name: %s
services:
  %s:
    image: %s
    command: [sleep, "10000"]
    init: true
    restart: always
    environment: {VERSION: "%d"}
    volumes: ["named:/named", "DIR/bind:/bind"]
    deploy: {update_config: {monitor: 10ms}}
volumes: {named: {}, other: {}}
`, project, m.service, m.image, m.version)
}

// next returns the compose file of the next version.
func (m *storageModel) next() string {
	m.version++
	return strings.ReplaceAll(m.file(m.project()), "DIR", m.Dir)
}

// check compares the storage with the model, and then writes one more line.
func (m *storageModel) check(step string) {
	m.t.Helper()
	line := fmt.Sprint(len(m.written))
	m.written = append(m.written, line)
	got := m.docker("exec", m.container(m.service), "sh", "-c", "for d in /named /bind /data; do echo "+line+" >>$d/log; echo $d $(cat $d/log); done")
	lines := strings.Join(m.written, " ")
	if want := fmt.Sprintf("/named %s\n/bind %[1]s\n/data %[1]s", lines); got != want {
		m.t.Fatalf("after %s the storage holds\n%s\nwant\n%s", step, got, want)
	}
}

// replaced calls do with the service's container and waits until another one is ready
// and no release is in progress.
func (m *storageModel) replaced(do func(id string)) {
	m.t.Helper()
	old := m.container(m.service)
	do(old)
	m.eventually("the container is replaced", func() string {
		if m.container(m.service) == old {
			return "it is the same"
		}
		return ""
	})
	m.settled()
}

func (m *storageModel) settled() {
	m.t.Helper()
	m.eventually("the release is healthy", func() string {
		all, err := m.Client.Releases(m.ctx)
		if err != nil || all.Releases[0].State != state.ReleaseHealthy {
			return fmt.Sprintf("%+v, %v", all, err)
		}
		return ""
	})
}

func (m *storageModel) save(text string) {
	m.t.Helper()
	if err := m.WriteCompose(text); err != nil {
		m.t.Fatal(err)
	}
}

// send deploys a file, which may replace what an earlier step has edited on the host.
func (m *storageModel) send(text string, code int, output []string, flags ...string) {
	m.t.Helper()
	m.run(text, code, output, append([]string{"deploy", "-f", "-", "--overwrite", "docker-compose.prod.yml"}, flags...)...)
}

func (m *storageModel) deploy() { m.send(m.next(), 0, nil) }

func (m *storageModel) edit() {
	m.fileInSync()
	m.replaced(func(string) { m.save(m.next()) })
}

// fileInSync waits until the daemon has written the active revision to the compose
// file, so that an edit does not conflict with it.
func (m *storageModel) fileInSync() (text string) {
	m.t.Helper()
	m.eventually("the compose file has the active revision", func() string {
		all, err := m.Client.Releases(m.ctx)
		if err != nil {
			return err.Error()
		}
		active, err := m.Client.Release(m.ctx, all.Releases[0].Revision)
		onDisk, readErr := os.ReadFile(m.Compose())
		if text = active.Text; err != nil || readErr != nil || string(onDisk) != text {
			return fmt.Sprintf("%s, %v, %v", onDisk, err, readErr)
		}
		return ""
	})
	return text
}

// otherStorage returns a file that takes the service away from some of its storage.
func (m *storageModel) otherStorage() string {
	changes := [][2]string{
		{"named:/named", "other:/named"},
		{"named:/named", "named:/elsewhere"},
		{"/bind:/bind", "/bind2:/bind"},
		{`"named:/named", `, ""},
		{`"named:/named"`, `"named:/named", "other:/data"`},
		{"init: true", "init: true\n    tmpfs: [/data]"},
		{"name: " + m.project(), "name: " + m.project() + "x"},
	}
	change := changes[m.random.IntN(len(changes))]
	m.t.Logf("%q becomes %q", change[0], change[1])
	return strings.Replace(m.next(), change[0], change[1], 1)
}

func (m *storageModel) deployOtherStorage() {
	m.send(m.otherStorage(), exitRejected, []string{"--change-storage " + m.service})
}

func (m *storageModel) editToOtherStorage() {
	active := m.fileInSync()
	m.save(m.otherStorage())
	if summary := m.problem("spec_rejected"); !strings.Contains(summary, "--change-storage "+m.service) {
		m.t.Errorf("the rejected edit is reported as %q", summary)
	}
	m.save(active)
	m.eventually("the problem is cleared", func() string {
		if out, code := m.command("", "status"); code != 0 || strings.Contains(out, "--change-storage") {
			return out
		}
		return ""
	})
}

// rename is rejected, because the new service would not get the anonymous volume.
func (m *storageModel) rename() {
	renamed := strings.Replace(m.next(), "  "+m.service+":", "  renamed:", 1)
	m.send(renamed, exitRejected, []string{"renamed would take the place of " + m.service, "at /data"})
}

func (m *storageModel) removeAndAdd() {
	// The daemon removes this image ten revisions later, so it must not have the name that other tests use.
	_, shared := build(m.t)
	repository := "localhost:1/" + m.project()
	image := fmt.Sprint(repository, ":", m.version)
	m.docker("tag", shared, image)
	m.t.Cleanup(func() { removeImages(m.t, repository) })
	m.send(fmt.Sprintf("name: %s\nservices:\n  idle: {image: %s, deploy: {replicas: 0}}\n", m.project(), image), 0, nil)
	m.deploy()
}

func (m *storageModel) failedDeploy() {
	broken := strings.NewReplacer(`[sleep, "10000"]`, `[sh, -c, "exit 3"]`, "monitor: 10ms", "monitor: 10m").Replace(m.next())
	m.send(broken, 1, []string{"exit code 3"})
	m.settled()
}

func (m *storageModel) restartDaemon() {
	m.t.Helper()
	if err := m.Kill(); err != nil {
		m.t.Fatal(err)
	}
	if err := m.Start(m.ctx); err != nil {
		m.t.Fatal(err)
	}
}

func (m *storageModel) interruptedDeploy() {
	m.replaced(func(string) {
		m.send(m.next(), 0, nil, "--detach")
		m.restartDaemon()
	})
}
