package compat_test

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/raftstore"
)

var (
	_ = (*raftstore.Store).Tend
	_ = raftstore.Steward{MaxVoters: 3}
)

func TestDeprecatedAutoscaleFields(t *testing.T) {
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	// At 40%, the default band would not scale out.
	p := autoscale.Policy{Min: 1, Max: 8, CPU: autoscale.Band{Above: 0.2, Below: 0.1}}
	if err := p.Validate(); err != nil {
		t.Fatal(err)
	}
	members := []autoscale.Member{{ID: "a", ReadySince: start.Add(-time.Hour)}}
	var gathered, written []autoscale.Frame
	now := start
	for range 60 {
		now = now.Add(time.Second)
		gathered = append(gathered, autoscale.Gather(now, p, members, map[string]autoscale.Sample{"a": {At: now, CPU: 0.4, Memory: 0.25}}))
		written = append(written, autoscale.Frame{At: now, Counted: 1, CPU: 0.4, Memory: 0.25})
	}
	for name, frames := range map[string][]autoscale.Frame{"gathered": gathered, "written": written, "merged": autoscale.Merge(time.Second, written)} {
		if f := frames[0]; f.CPU != 0.4 || f.Memory != 0.25 {
			t.Errorf("%s: the frame is %+v", name, f)
		}
		d := autoscale.Decide(autoscale.Input{Now: now, Policy: p, Desired: 1, Ready: 1, Frames: frames})
		if d.To < 2 || d.CPU == (autoscale.Measure{}) || d.CPU != d.Measures[autoscale.CPU] {
			t.Errorf("%s: the decision is %+v", name, d)
		}
	}
	var decoded autoscale.Policy
	data, err := json.Marshal(p)
	if err := errors.Join(err, json.Unmarshal(data, &decoded)); err != nil || decoded.Bands[autoscale.CPU] != p.CPU {
		t.Errorf("the policy is encoded as %s, %v", data, err)
	}
}

func TestDeprecatedCompare(t *testing.T) {
	want := []backup.Table{{Name: "t", Rows: 10, Expiring: 2}}
	for rows, mismatch := range map[int64]bool{7: true, 8: false, 10: false, 11: true} {
		if err := dump.Compare(want, []backup.Table{{Name: "t", Rows: rows}}); errors.Is(err, dump.ErrMismatch) != mismatch {
			t.Errorf("%d rows: %v", rows, err)
		}
	}
}

func TestDeprecatedShutdownTimeout(t *testing.T) {
	o := lbconfig.DefaultBase()
	o.ShutdownTimeout = 90 * time.Second
	// nginx rejects a second worker_shutdown_timeout from the included file.
	if text := string(lbconfig.Base(o)); !strings.Contains(text, "\nworker_shutdown_timeout 90") || strings.Contains(text, "*.main") {
		t.Errorf("the main file is\n%s", text)
	}
}
