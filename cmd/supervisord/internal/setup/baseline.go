package setup

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"

	"github.com/supervisord/supervisord/supervisor/api"
)

const (
	// baselineFile holds a host's baseline from before a restart until the host has passed the check after it.
	baselineFile = "/var/lib/supervisord-setup/baseline.json"
	// A site has started to fail if its error ratio has risen from below lowErrorRatio to highErrorRatio.
	// The problem error_ratio cannot serve here, because it may appear only after the probation.
	lowErrorRatio  = 0.05
	highErrorRatio = 0.1
	// minErrorRate is in errors per second. A status covers a few seconds, so on a quiet site the baseline
	// can miss the usual errors, and one error can exceed highErrorRatio. Even a ratio of 100% proves
	// nothing there, because a monitor of a broken path produces it.
	minErrorRate = 1

	synchronous = "synchronous"
)

// baseline maps a service's name to what worked before a restart. A later version of the client may read it.
type baseline map[string]serviceBaseline

type serviceBaseline struct {
	Serving         int  `json:"serving,omitzero"`
	SiteAccepted    bool `json:"site_accepted,omitzero"`
	RequestsSucceed bool `json:"requests_succeed,omitzero"`
	Synchronous     bool `json:"synchronous,omitzero"`
}

// with returns a baseline of everything that works in v or worked in b.
func (b baseline) with(v view) baseline {
	merged := baseline{}
	maps.Copy(merged, b)
	for _, s := range v.Services {
		if s.Job != nil || s.Schedule != nil {
			continue
		}
		was := b[s.Name]
		ratio, measured := errorRatio(s)
		was.Serving = max(was.Serving, s.Serving)
		was.SiteAccepted = was.SiteAccepted || s.Rejected[v.Host] == ""
		was.RequestsSucceed = was.RequestsSucceed || (measured && ratio < lowErrorRatio)
		merged[s.Name] = was
	}
	for _, s := range v.standbys {
		was := merged[s.Service]
		was.Synchronous = was.Synchronous || s.State == synchronous
		merged[s.Service] = was
	}
	return merged
}

// checkNoLoss returns an error if something that worked before a restart is still desired and does not work.
func (b baseline) checkNoLoss(after view) error {
	stopped := map[string]bool{}
	for _, is := range after.Services {
		stopped[is.Name] = is.Desired == 0
		was := b[is.Name]
		if is.Serving < min(was.Serving, is.Desired) {
			return fmt.Errorf("%d of %d instances of %s are serving", is.Serving, is.Desired, is.Name)
		}
		if reason := is.Rejected[after.Host]; reason != "" && was.SiteAccepted {
			return fmt.Errorf("nginx rejects the site of %s: %s", is.Name, reason)
		}
		if requestsFail(is) && was.RequestsSucceed && !stopped[is.Name] {
			return fmt.Errorf("at least %.0f%% of requests to %s fail", 100*highErrorRatio, is.Name)
		}
	}
	for _, is := range after.standbys {
		if b[is.Service].Synchronous && is.State != synchronous && !stopped[is.Service] {
			return fmt.Errorf("the standby of %s is %s", is.Service, is.State)
		}
	}
	return nil
}

func requestsFail(s api.Service) bool {
	ratio, measured := errorRatio(s)
	return measured && ratio >= highErrorRatio && s.Traffic.Errors >= minErrorRate
}

func errorRatio(s api.Service) (ratio float64, measured bool) {
	if s.Traffic == nil || s.Traffic.Requests <= 0 {
		return 0, false
	}
	return s.Traffic.Errors / s.Traffic.Requests, true
}

func (h *Host) saveBaseline(ctx context.Context, b baseline) error {
	text, err := json.Marshal(b)
	if err != nil {
		return fmt.Errorf("encode the baseline: %w", err)
	}
	if err := h.change(ctx, "save_baseline", variables{"baseline": string(text)}); err != nil {
		return fmt.Errorf("write %s: %w", baselineFile, err)
	}
	h.baseline = b
	return nil
}

func (h *Host) removeBaseline(ctx context.Context) error {
	if err := h.change(ctx, "remove_baseline", nil); err != nil {
		return fmt.Errorf("remove %s: %w", baselineFile, err)
	}
	h.baseline = nil
	return nil
}
