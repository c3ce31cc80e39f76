package e2e_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/observe/history"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// writeHistory writes the history that the daemon would have recorded for a service
// named backend with three instances. use returns their CPU utilization at a
// given age.
func (s *site) writeHistory(span, step time.Duration, use func(ago time.Duration) float64) {
	s.t.Helper()
	past := apitest.Example()
	recorder := history.NewRecorder(history.RecorderOptions{
		Dir: filepath.Join(s.Dir, "state", "history"), Host: "demo", Cluster: past, Log: slog.New(slog.DiscardHandler),
		Machine: func() exchange.Machine { return exchange.Machine{} },
	})
	c, _ := past.Current()
	now := time.Now()
	for ago := span; ago > 0; ago -= step {
		report := exchange.Report{Host: "demo", At: now.Add(-ago), Traffic: map[string]accesslog.Counts{}}
		var total accesslog.Counts
		for i := range c.Replicas("backend") {
			if i.Phase != state.Ready {
				continue
			}
			report.Samples = append(report.Samples, autoscale.Sample{Instance: i.ID, At: report.At, Use: autoscale.Use{autoscale.CPU: use(ago), autoscale.Memory: .3}})
			// 50 requests per second saturate an instance.
			report.Traffic[i.ID] = accesslog.Counts{Requests: uint64(50 * use(ago) * step.Seconds())}
			total.Absorb(report.Traffic[i.ID])
		}
		traffic.EncodeTotals(report.Traffic, traffic.Totals{"backend": total})
		recorder.Take(report)
	}
	ctx, cancel := context.WithCancel(s.ctx)
	cancel()
	if err := recorder.Run(ctx); !errors.Is(err, context.Canceled) {
		s.t.Fatal(err)
	}
}

// Before and after an edit of the scaling settings, the real binary shows what
// they would have done over the last day.
func TestScalingPreviewUsesRecordedLoad(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, image := build(t)
	s := newSite(t, binary, "1s")
	s.writeHistory(24*time.Hour, 10*time.Second, func(ago time.Duration) float64 {
		if ago.Truncate(time.Hour)%(2*time.Hour) == 0 {
			return .9
		}
		return .2
	})
	keys := func(cpu string) string {
		return `    deploy: {resources: {limits: {cpus: "0.5", memory: 64M}}}
    x-autoscale: {min: 1, max: 8, cpu: ` + cpu + `}`
	}
	s.write(image, keys("{scale_out_above: 40%, scale_in_below: 20%}"))
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	s.ready(1)
	edited := s.file(image, `WORK_MS: "5"`, keys("{scale_out_above: 80%, scale_in_below: 50%}"))
	draft := filepath.Join(s.Dir, "draft.yml")
	if err := os.WriteFile(draft, []byte(edited), 0o600); err != nil {
		t.Fatal(err)
	}
	out, code := s.command("", "plan", "-f", draft, "backend")
	if code != 0 || !strings.Contains(out, "backend, based on 24.0 hours of load") {
		t.Errorf("plan ended with %d: %s", code, out)
	}
	// Only the parking differs from the active settings.
	parks := s.file(image, `WORK_MS: "5"`, keys("{scale_out_above: 40%, scale_in_below: 20%}, spares: 1"))
	if err := os.WriteFile(draft, []byte(parks), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, code := s.command("", "plan", "-f", draft, "backend", "--since", "2h"); code != 0 || !strings.Contains(out, "PARKED HOURS") {
		t.Errorf("plan of spares ended with %d: %s", code, out)
	}
	// On a slow machine, the preview may arrive after the deploy finishes.
	s.deploys(edited, 0, "is healthy")
	s.event(state.EventScalingPreviewed, "with the load of the last 24h, the new settings of backend would have used ")
	out, code = s.command("", "recommend", "backend")
	if code != 0 || !strings.Contains(out, "x-autoscale.max: ") {
		t.Errorf("recommend ended with %d: %s", code, out)
	}
	t.Log(out)
}
