package supervisor

import (
	"strings"
	"testing"
)

func TestRunHelperRunsOnlyHelpers(t *testing.T) {
	for _, args := range [][]string{nil, {"serve"}, {"--relay"}} {
		if ran, err := RunHelper(t.Context(), args); ran || err != nil {
			t.Errorf("%q: ran %t, %v", args, ran, err)
		}
	}
	ran, err := RunHelper(t.Context(), []string{"relay", "--connect", "nowhere"})
	if !ran || err == nil || !strings.Contains(err.Error(), "--connect") {
		t.Errorf("ran %t, %v; want the relay's error", ran, err)
	}
}
