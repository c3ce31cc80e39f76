package dump

import "testing"

func TestSwapSpaceUnderBothCgroupVersions(t *testing.T) {
	for limits, want := range map[string]bool{
		// Docker's default is as much swap as memory.
		"limit:100\nswap:100\nSwapFree: 900 kB\n": true,
		"limit:100\nboth:200\nSwapFree: 900 kB\n": true,
		"limit:100\nswap:max\nSwapFree: 900 kB\n": true,
		"limit:100\nSwapFree: 900 kB\n":           true,
		"limit:100\nswap:0\nSwapFree: 900 kB\n":   false,
		"limit:100\nboth:100\nSwapFree: 900 kB\n": false,
		"limit:100\nswap:100\nSwapFree: 0 kB\n":   false,
	} {
		if got := parseMemory(limits).canSwap; got != want {
			t.Errorf("%q: can swap is %t, want %t", limits, got, want)
		}
	}
}
