package idle

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestOnlyPagesThatTheFileHasAreReleased(t *testing.T) {
	const program = "/opt/my tools/supervisord (deleted)"
	var smaps strings.Builder
	for n, m := range []struct {
		access, file    string
		anonymous, swap int
	}{
		{"r-xp", program, 0, 0},
		{"r--p", program, 0, 0},
		{"r--p", program, 8, 0}, // relocated
		{"r--p", program, 0, 8}, // and swapped out
		{"rw-p", program, 0, 0},
		{"r--s", "/var/lib/supervisord/raft/wal-meta.db", 0, 0},
		{"---p", "", 0, 0},
	} {
		fmt.Fprintf(&smaps, "%x-%x %s 00000000 fe:00 7    %s\nRss:  64 kB\nAnonymous:  %d kB\nSwap:  %d kB\nVmFlags: rd mr\n",
			0x1000*(n+1), 0x1000*(n+2), m.access, m.file, m.anonymous, m.swap)
	}
	if got, want := unchanged(smaps.String(), program), []mapping{{0x1000, 0x2000}, {0x2000, 0x3000}}; !slices.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

func TestAProgramRunsOnAfterItsPagesWereReleased(t *testing.T) {
	program, err := os.Readlink("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	if err := releaseProgram(); err != nil {
		t.Fatal(err)
	}
	smaps, err := os.ReadFile("/proc/self/smaps")
	if err != nil || len(unchanged(string(smaps), program)) == 0 {
		t.Errorf("there was nothing to release: %v\n%s", err, smaps)
	}
}
