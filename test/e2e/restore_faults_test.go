package e2e_test

import (
	"cmp"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var (
	restoreCases  = flag.String("restores.only", "", "a pattern for the cases of TestInterruptedRestores, such as redis/rollback/swap/partition")
	restoreBinary = flag.String("restores.binary", "", "the daemon for BenchmarkRollbackWithData, instead of a build of this tree")
)

// faultyShop is an orderShop on one of three hosts.
type faultyShop struct {
	orderShop
	// other is the host that takes the operator's commands.
	other *site
	// group is the group ID of the shop's daemon, by which a partition recognizes its packets.
	group int
	// version is the application's active version. earlier is the last revision with version 1.
	version int
	earlier uint64
}

// TestInterruptedRestores hits each step of a restore and of a rollback with data with each fault, under writes.
func TestInterruptedRestores(t *testing.T) {
	testenv.Full(t)
	app, selected := buildOrders(t), regexp.MustCompile(*restoreCases)
	// Only a rollback stays in the step commit, while it replaces the code.
	steps := map[string][]string{"restore": {"restore", "check", "swap"}, "rollback": {"restore", "check", "commit", "swap"}}
	for n, engine := range orderEngines() {
		t.Run(engine.name, func(t *testing.T) {
			t.Parallel()
			for _, command := range []string{"restore", "rollback"} {
				t.Run(command, func(t *testing.T) {
					var shop *faultyShop
					for _, step := range steps[command] {
						for _, fault := range []string{"kill-daemon", "kill-database", "full-disk", "partition"} {
							if !selected.MatchString(engine.name + "/" + command + "/" + step + "/" + fault) {
								continue
							}
							if shop == nil {
								shop = startFaultyShop(t, engine, app, 61000+n)
							}
							shop.interrupt(command, step, fault)
						}
					}
				})
			}
		})
	}
}

func startFaultyShop(t *testing.T, engine orderEngine, app string, group int) *faultyShop {
	t.Helper()
	disk := t.TempDir()
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=1500m"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(disk, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	hosts := startThreeAfter(t, func(a *site) {
		script := fmt.Sprintf("#!/bin/sh\nexec setpriv --regid %d --keep-groups --pdeathsig KILL %s \"$@\"\n", group, a.Binary)
		a.Binary = filepath.Join(a.Dir, "daemon")
		if err := os.WriteFile(a.Binary, []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
	})
	shop := orderShop{site: hosts["a"], engine: engine, app: app, storage: filepath.Join(disk, "data"), host: "a", rows: 3000}
	shop.deploys(shop.file(1), 0, "is healthy")
	return &faultyShop{orderShop: shop, other: hosts["b"], group: group, version: 1}
}

// prepare takes the backup that a command restores, and returns the command's arguments.
func (s *faultyShop) prepare(command string) []string {
	s.t.Helper()
	if command == "restore" {
		out, code := s.command("", "backup", "now", s.database())
		all, err := s.Client.Backups(s.ctx, s.database())
		if code != 0 || err != nil {
			s.t.Fatalf("%s%v", out, err)
		}
		return []string{"backup", "restore", all.Backups[0].ID, "--yes"}
	}
	if s.version == 1 {
		status, err := s.Client.Status(s.ctx)
		if err != nil {
			s.t.Fatal(err)
		}
		s.earlier = status.Spec.Revision
		s.deploys(s.file(2), 0, "is healthy")
		s.version = 2
	}
	return []string{"rollback", fmt.Sprint(s.earlier), "--with-data", "--yes"}
}

// interrupt runs one case. The command must either restore everything or change nothing, and report which.
func (s *faultyShop) interrupt(command, step, fault string) {
	s.t.Helper()
	args := s.prepare(command)
	s.query(s.engine.add, "marks")
	marks, orders := s.count("marks"), s.count(fmt.Sprint("orders", s.version))
	database := s.processOfDatabase()
	stop := s.keepOrdering(400 * time.Millisecond)
	defer stop()
	var out string
	var code int
	done := make(chan struct{})
	go func() {
		defer close(done)
		out, code = s.other.command("", args...)
	}()
	hit := s.awaitStep(step, done)
	s.inject(fault, database)
	<-done
	tally := stop()
	s.t.Logf("%s/%s/%s hit %s: exit %d, %d of %d orders failed\n%s", command, step, fault, hit, code, tally.failed, tally.failed+tally.acknowledged, out)
	s.eventually("clients get 200", func() string { return cmp.Or(s.order(), s.order(), s.order(), s.order()) })

	restored := s.count("marks") < marks
	if restored && command == "rollback" {
		s.version = 1
	}
	switch now := s.count(fmt.Sprint("orders", s.version)); {
	case restored != (code == 0):
		s.t.Errorf("invariant: the command exited with %d, and the data is restored: %v", code, restored)
	case !restored && now < orders+tally.acknowledged:
		s.t.Errorf("invariant: %d of %d orders are left", now, orders+tally.acknowledged)
	case !restored && (fault == "kill-daemon" || fault == "partition"):
		s.t.Errorf("the %s did not outlast the fault", command)
	}
	if items := s.count("items"); items != s.rows {
		s.t.Fatalf("invariant: %d of %d items are left", items, s.rows)
	}
}

// awaitStep waits until the restore has reached a step, and returns the step that it is in.
func (s *faultyShop) awaitStep(step string, done <-chan struct{}) string {
	order := []string{"restore", "check", "commit", "swap"}
	for id := ""; ; {
		select {
		case <-done:
			return "the end"
		case <-time.After(10 * time.Millisecond):
		}
		if id == "" {
			id = s.restoreTask()
			continue
		}
		task, err := s.Client.Task(s.ctx, id)
		if err != nil {
			s.t.Fatal(err)
		}
		if task.Progress != nil && slices.Index(order, task.Progress.Phase) >= slices.Index(order, step) {
			return task.Progress.Phase
		}
	}
}

// restoreTask returns the ID of the running restore, or "".
func (s *faultyShop) restoreTask() string {
	all, err := s.Client.Backups(s.ctx, s.database())
	if err != nil {
		s.t.Fatal(err)
	}
	if task := all.Services[0].Task; task != nil && task.Kind == state.TaskRestore {
		return task.ID
	}
	return ""
}

func (s *faultyShop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// processOfDatabase returns the first process of the database's container. docker kill would miss a short step.
func (s *faultyShop) processOfDatabase() int {
	out, err := rig.Docker(s.ctx, "inspect", "-f", "{{.State.Pid}}", s.soleInstance(s.database(), state.Ready).Container)
	s.must(err)
	pid, err := strconv.Atoi(out)
	if err != nil || pid <= 1 {
		s.t.Fatalf("the database has process %q", out)
	}
	return pid
}

// inject causes a fault, and ends it.
func (s *faultyShop) inject(fault string, database int) {
	switch fault {
	case "kill-daemon":
		s.must(s.Kill())
		s.must(s.Start(s.ctx))
	case "kill-database":
		s.must(syscall.Kill(database, syscall.SIGKILL))
	case "full-disk":
		// Shrinking the disk is quick enough to hit a short step.
		disk := filepath.Dir(s.storage)
		var fs syscall.Statfs_t
		s.must(syscall.Statfs(disk, &fs))
		s.must(syscall.Mount("", disk, "", syscall.MS_REMOUNT, fmt.Sprint("nr_blocks=", fs.Blocks-fs.Bfree+8192)))
		fill(filepath.Join(disk, "filler"))
		time.Sleep(6 * time.Second)
		s.must(os.Remove(filepath.Join(disk, "filler")))
		s.must(syscall.Mount("", disk, "", syscall.MS_REMOUNT, fmt.Sprint("nr_blocks=", fs.Blocks)))
	case "partition":
		s.partition()
		s.other.hostIs("a", "ready")
	}
}

// partition drops what the shop's daemon sends to the other daemons, until they have declared its host lost.
func (s *faultyShop) partition() {
	status, err := s.Client.Status(s.ctx)
	s.must(err)
	for _, h := range status.Hosts {
		_, port, err := net.SplitHostPort(h.Peer)
		s.must(err)
		match := []string{"--dport", port, "-m", "owner", "--gid-owner", strconv.Itoa(s.group)}
		if h.Name == "a" {
			match = []string{"--dport", port}
		}
		change := func(operation string) {
			args := slices.Concat([]string{"-w", operation, "OUTPUT", "-o", "lo", "-p", "tcp"}, match, []string{"-j", "DROP"})
			if out, err := exec.Command(testenv.Tool(s.t, "iptables"), args...).CombinedOutput(); err != nil {
				s.t.Errorf("iptables %v: %v: %s", args, err, out)
			}
		}
		change("-I")
		defer change("-D")
	}
	s.other.hostIs("a", "lost")
}

// BenchmarkRollbackWithData measures how long a site fails while a rollback restores 1 GiB of PostgreSQL.
func BenchmarkRollbackWithData(b *testing.B) {
	binary, _ := build(b)
	s := orderShop{engine: orderEngines()[0], app: buildOrders(b), storage: filepath.Join(b.TempDir(), "data"), host: "demo", rows: 1_100_000,
		site: newSite(b, cmp.Or(*restoreBinary, binary), "1s")}
	if err := cmp.Or(s.WriteCompose(s.file(1)), s.Start(s.ctx)); err != nil {
		b.Fatal(err)
	}
	s.event(state.EventReleaseHealthy, "revision 1")
	for revision := 1; b.Loop(); revision += 2 {
		s.deploys(s.file(2), 0, "is healthy")
		// The first backup gets a restore test, which would compete for the machine.
		s.event(state.EventRestoreTestPassed, "")
		stop, began := s.keepOrdering(50*time.Millisecond), time.Now()
		out, code := s.command("", "rollback", strconv.Itoa(revision), "--with-data", "--yes")
		took, tally := time.Since(began), stop()
		if code != 0 || s.order() != "" || s.count("items") != s.rows {
			b.Fatalf("the rollback exited with %d: %s", code, out)
		}
		fmt.Printf("%s: the rollback took %.1f s; %d of %d orders failed, within %.1f s\n",
			s.query(`"SELECT pg_size_pretty(pg_total_relation_size('TABLE'))"`, "items"),
			took.Seconds(), tally.failed, tally.failed+tally.acknowledged, tally.down.Seconds())
	}
}
