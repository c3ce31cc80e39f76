package helpers

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// host is a host with one outdated helper of each kind.
type host struct {
	draining, vacant, partitioned bool
	pair                          state.Pair
	noImage                       error

	prepared bool
	old      []Outdated
}

func (h *host) Connected() bool { return !h.partitioned }

func (h *host) Current() (state.Cluster, <-chan struct{}) {
	c := state.New()
	c.Hosts = c.Hosts.Put("a", state.Host{Name: "a", Draining: h.draining})
	c.Pairs = c.Pairs.Put("db", h.pair)
	return c, nil
}

func (h *host) Prepare(context.Context) error {
	h.prepared = true
	return h.noImage
}

func (h *host) Outdated(context.Context) ([]Outdated, error) { return slices.Clone(h.old), nil }

func (h *host) helpers() *Updater {
	h.old = []Outdated{{"1", "lease", Attached}, {"2", "link", Relay}, {"3", "tunnel", Tunnel}, {"4", "volumes", Holder}}
	return NewUpdater(UpdaterOptions{
		Host: "a", Cluster: h, Engine: h, Vacant: func() bool { return h.vacant }, Log: slog.New(slog.DiscardHandler),
		Replace: func(_ context.Context, k Outdated) error {
			h.old = slices.DeleteFunc(h.old, func(other Outdated) bool { return other == k })
			return nil
		},
	})
}

const everything = "lease link tunnel volumes"

func TestWhatIsKept(t *testing.T) {
	var standby state.Pair
	standby.Standby.Host = "a"
	for name, test := range map[string]struct {
		host                     host
		afterStart, afterRenewal string
	}{
		"no standby":        {host{}, everything, "lease"},
		"no instances":      {host{vacant: true}, everything, "lease"},
		"primary":           {host{pair: state.Pair{Primary: "a"}}, everything, "lease tunnel"},
		"standby":           {host{pair: standby}, everything, "lease tunnel"},
		"drain in progress": {host{pair: standby, draining: true}, everything, "lease tunnel"},
		"drained":           {host{pair: standby, draining: true, vacant: true}, "lease", "lease"},
		"partitioned":       {host{partitioned: true, draining: true, vacant: true}, everything, everything},
		"full disk":         {host{noImage: errors.New("no space"), draining: true, vacant: true}, everything, everything},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := test.host.helpers()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := h.Run(ctx); !errors.Is(err, context.DeadlineExceeded) || !test.host.prepared {
				t.Errorf("%s: Run returned %v; image prepared: %t", name, err, test.host.prepared)
			}
			before := h.Names()
			if strings.Join(before, " ") != test.afterStart {
				t.Errorf("%s: outdated after the start: %q, want %s", name, before, test.afterStart)
			}
			replaced, kept, err := h.Renew(t.Context())
			if !errors.Is(err, test.host.noImage) || strings.Join(kept, " ") != test.afterRenewal || len(replaced)+len(kept) != len(before) {
				t.Errorf("%s: replaced %q and kept %q (%v), want to keep %s", name, replaced, kept, err, test.afterRenewal)
			}
		})
	}
}
