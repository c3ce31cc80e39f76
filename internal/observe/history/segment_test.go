package history

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func records(t *testing.T, path string) []string {
	t.Helper()
	var all []string
	if _, err := scan(path, func(p []byte) error { all = append(all, string(p)); return nil }); err != nil {
		t.Fatal(err)
	}
	return all
}

// Whatever a crash leaves in place of the last record, earlier records survive
// and later records are readable.
func TestATornRecordIsRepaired(t *testing.T) {
	dir := t.TempDir()
	whole := filepath.Join(dir, "whole")
	w := newWriter()
	for n := range 3 {
		if err := w.append(whole, []byte(fmt.Sprint("record ", n))); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(whole)
	if err != nil {
		t.Fatal(err)
	}
	one := len(text) / 3
	for cut := 2 * one; cut < len(text); cut++ {
		for name, tail := range map[string][]byte{"cut off": nil, "zeros": make([]byte, 40), "something else": []byte("xxxxxxxxxxxxxxxxxxxxxxxx")} {
			path := filepath.Join(dir, fmt.Sprint(name, cut))
			if err := os.WriteFile(path, append(slices.Clone(text[:cut]), tail...), 0o600); err != nil {
				t.Fatal(err)
			}
			if got := records(t, path); !slices.Equal(got, []string{"record 0", "record 1"}) {
				t.Fatalf("%s at %d: read %q", name, cut, got)
			}
			if err := newWriter().append(path, []byte("next")); err != nil {
				t.Fatal(err)
			}
			if got := records(t, path); !slices.Equal(got, []string{"record 0", "record 1", "next"}) {
				t.Fatalf("%s at %d, after the next one: read %q", name, cut, got)
			}
		}
	}
}

// TestKilledWriter kills a writing process at 100 random moments. The process
// reports what it has written, and only the record in progress may be missing.
func TestKilledWriter(t *testing.T) {
	if path := os.Getenv("HISTORY_TEST_WRITE_TO"); path != "" {
		from, err := strconv.Atoi(os.Getenv("HISTORY_TEST_FROM"))
		if err != nil {
			t.Fatal(err)
		}
		w := newWriter()
		for n := from; ; n++ {
			if err := w.append(path, fmt.Appendf(make([]byte, 0, 7_000), "%d %0*d", n, n%7_000, 0)); err != nil {
				t.Fatal(err)
			}
			fmt.Println("wrote", n)
		}
	}
	testenv.CI(t)
	path := filepath.Join(t.TempDir(), "log")
	next := 0
	kills := 20
	if testenv.IsFull() {
		kills = 100
	}
	for range kills {
		c := exec.Command(os.Args[0], "-test.run=^TestKilledWriter$")
		c.Env = append(os.Environ(), "HISTORY_TEST_WRITE_TO="+path, "HISTORY_TEST_FROM="+strconv.Itoa(next))
		out, err := c.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewScanner(out)
		last := next - 1
		var timer *time.Timer
		for lines.Scan() {
			if _, err := fmt.Sscanf(lines.Text(), "wrote %d", &last); err != nil {
				t.Fatalf("the writer says %q", lines.Text())
			}
			if timer == nil {
				timer = time.AfterFunc(time.Duration(rand.IntN(5000))*time.Microsecond, func() { _ = c.Process.Kill() })
			}
		}
		_ = c.Wait() // killed above
		found := 0
		if _, err := scan(path, func(p []byte) error {
			var n int
			if _, err := fmt.Sscanf(string(p[:min(20, len(p))]), "%d ", &n); err != nil || n != found {
				return fmt.Errorf("record %d begins with %q", found, p[:min(20, len(p))])
			}
			found++
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if found <= last {
			t.Fatalf("%d records are left of %d", found, last+1)
		}
		next = found
	}
	t.Logf("%d records", next)
}
