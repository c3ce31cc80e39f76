package autoscale

import (
	"os"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale/autoscaletest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// TestTraces runs recorded request rates through the loop. The traces are not
// in the repository; set SUPERVISORD_TRACES to a directory of CSV files with
// the columns timestamp_seconds,requests_per_second.
func TestTraces(t *testing.T) {
	dir := os.Getenv("SUPERVISORD_TRACES")
	testenv.OnRequest(t, dir != "", "make test-traces")
	loads, err := autoscaletest.ReadLoads(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, load := range loads {
		t.Run(load.Name, func(t *testing.T) {
			rates, sum := load.Rate, 0.
			for _, rate := range rates {
				sum += rate
			}
			mean := sum / float64(len(rates))
			// One instance carries a third of the mean rate, so the mean needs
			// six at the target.
			p := plant{policy: Policy{Min: 2, Max: 50, Bands: Bands{CPU: band()}}, startDelay: 300 * time.Millisecond, demand: func(d time.Duration) float64 {
				return 3 * rates[int(d/time.Second)] / mean
			}}
			r := p.run(6, time.Duration(len(rates))*time.Second)
			t.Log(r)
			for _, d := range r.changes {
				t.Log(d.At.Sub(now()), d.Sentence("it"))
			}
			if beyond := float64(r.full) / float64(r.seconds); beyond > 0.01 {
				t.Errorf("%.2f %% of the time beyond capacity", 100*beyond)
			}
			if over := float64(r.over) / float64(r.seconds); over > 0.05 {
				t.Errorf("%.2f %% of the time above the line", 100*over)
			}
			if perHour := float64(len(r.changes)) / (float64(r.seconds) / 3600); perHour > 60 {
				t.Errorf("%.0f changes an hour", perHour)
			}
		})
	}
}
