package sample

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestJobsAreReadFromTheKernel(t *testing.T) {
	s, name := &Sampler{proc: "/proc"}, fmt.Sprint("job-", os.Getpid())
	declared := func() bool {
		t.Helper()
		jobs, err := s.Jobs(os.Getpid())
		if err != nil {
			t.Fatal(err)
		}
		return slices.Contains(jobs, name)
	}
	for _, dir := range []string{"@", t.TempDir() + "/"} {
		l, err := net.Listen("unix", dir+jobMarker+name)
		if err != nil {
			t.Fatal(err)
		}
		during := declared()
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		if after := declared(); !during || after {
			t.Errorf("in %s, the job is declared while its socket is open: %v, and afterward: %v", dir, during, after)
		}
	}
	done := s.Declare(os.Getpid(), name)
	during := declared()
	if done(); !during || declared() {
		t.Errorf("a session is a job while it runs: %v, and afterward: %v", during, declared())
	}
	if _, err := s.Jobs(-1); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without a process: %v", err)
	}
}

func TestJobNamesAreSafeToPrint(t *testing.T) {
	long := strings.Repeat("x", maxJobName)
	for name, want := range map[string]string{"a.B:1-2@@@": "a.B:1-2", "": "unnamed", "\x1b[2J <b>": "__2J__b_", long + "y": long} {
		if got := jobName(name); got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}

func TestSamplesCountJobsUntilTheyAreStuck(t *testing.T) {
	f := newFixture(t, layouts[0])
	s, now := f.sampler(Options{})
	f.set(1, counters{})
	f.write("proc/101/net/sockstat", "sockets: used 29\nTCP: inuse 2 orphan 0 tw 180 alloc 2 mem 0\n")
	f.write("proc/101/net/sockstat6", "TCP6: inuse 3\n")
	const line = "00000000b10e5b1c: 00000002 00000000 00000000 0001 01 %d %s\n"
	table := fmt.Sprintf(line+line, 1, "/run/other.sock", 2, "@supervisord-busy-old")
	f.write("proc/101/net/unix", table)
	worker := target(1)
	worker.Work = true
	one(t, s, *now, worker)
	f.write("proc/101/net/unix", table+fmt.Sprintf(line, 3, "@supervisord-busy-new"))
	for _, want := range []int{2, 1, 0} {
		*now = now.Add(maxJobAge/2 + time.Second)
		if got, _ := one(t, s, *now, worker); got.Jobs != want || got.Sockets != 5 {
			t.Errorf("after %s: %d jobs and %d sockets, want %d and 5", now.Sub(start), got.Jobs, got.Sockets, want)
		}
	}
}
