package operate

import (
	"testing"

	"github.com/supervisord/supervisord/autoscale"
)

func TestLimitsLine(t *testing.T) {
	got := limitsLine([]autoscale.Limit{{Reason: autoscale.ReasonWouldOverload, From: 2, To: 3}, {Reason: autoscale.ReasonMetricsMissing, From: 3, To: 4}})
	if want := "from 2 to 3 because fewer instances could not handle the recent peaks, then from 3 to 4 (metrics missing)"; got != want {
		t.Errorf("got %q", got)
	}
}
