package state_test

import (
	"errors"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

// A command is not proposed while any daemon could not apply it.
func TestNewCommandsWaitForTheLastHostToBeUpgraded(t *testing.T) {
	l := founded(t)
	old, now := state.Gone{ID: "web-1.4"}, state.ReportHealth{ID: "web-1.4", Unhealthy: "no answer"}
	host := state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Version: "1.0"}
	for _, tc := range []struct {
		name   string
		format int
		want   string
	}{
		{"before the first upgrade", 0, "report_health: some hosts run a version that does not support this: a runs 1.0"},
		{"afterwards", state.Format, ""},
		{"a later one", state.Format + 1, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			host.Format = tc.format
			l.apply(host)
			if err := l.CanPropose(old); err != nil {
				t.Errorf("a command that always was: %v", err)
			}
			err := l.CanPropose(now)
			if (tc.want == "") != (err == nil) || (err != nil && (err.Error() != tc.want || !errors.Is(err, state.ErrOlderHosts))) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
		})
	}
}

// An older host would drop the fields that it does not support.
func TestASpecWithNewSettingsWaitsForTheLastHostToBeUpgraded(t *testing.T) {
	l := founded(t)
	l.apply(state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Version: "1.1", Format: 2})
	with := func(c state.Container) state.Spec {
		return state.Spec{Services: map[string]state.Service{"web": {Name: "web", Container: c}}}
	}
	if err := l.CanPropose(state.SetSpec{Spec: with(state.Container{Image: "a"})}); err != nil {
		t.Errorf("a spec of old settings: %v", err)
	}
	for what, spec := range map[string]state.Spec{
		"settings":  with(state.Container{Settings: state.Settings{Hostname: "app"}}),
		"a mount":   with(state.Container{Mounts: []state.Mount{{SELinux: "z"}}}),
		"a network": {Networks: map[string]state.Network{"default": {IPv6: true}}},
	} {
		if err := l.CanPropose(state.SetSpec{Spec: spec}); !errors.Is(err, state.ErrOlderHosts) {
			t.Errorf("%s: got %v", what, err)
		}
	}
	l.apply(state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Version: "1.2", Format: 3})
	if err := l.CanPropose(state.SetSpec{Spec: with(state.Container{Files: []state.File{{Path: "/a"}}})}); !errors.Is(err, state.ErrOlderHosts) {
		t.Errorf("a file: got %v", err)
	}
}
