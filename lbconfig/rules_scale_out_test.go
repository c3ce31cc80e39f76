package lbconfig_test

import (
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestQueueDoesNotDelayAScaleOut(t *testing.T) {
	testenv.CI(t)
	runs, err := play(t.Context(), testenv.Tool(t, "luajit"), *firstSeed, 40, 1, "scale_out")
	if err != nil {
		t.Fatal(err)
	}
	var late, plain int
	for _, r := range runs {
		late, plain = late+r.Late, plain+r.PlainLate
	}
	t.Logf("%d late responses per run, and %d behind a plain nginx", late/len(runs), plain/len(runs))
	wantMost(t, "no request fails", runs, 1, func(r run) bool { return r.Classes[0].Failed == 0 })
	wantMost(t, "about as few are late as behind a plain nginx", runs, 0.9, func(r run) bool { return r.Late <= r.PlainLate*6/5 })
}
