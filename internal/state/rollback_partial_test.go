package state_test

import (
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestChangesLogin(t *testing.T) {
	with := func(k state.Container) state.Spec {
		return state.Spec{Services: map[string]state.Service{"db": {Name: "db", Container: k}}}
	}
	command := func(words ...string) state.Container { return state.Container{Command: words} }
	variable := func(v string) state.Container { return state.Container{Environment: []string{v}} }
	for name, tc := range map[string]struct {
		from, to state.Container
		want     bool
	}{
		"a variable":           {variable("POSTGRES_PASSWORD=a"), variable("POSTGRES_PASSWORD=b"), true},
		"another variable":     {variable("TZ=a"), variable("TZ=b"), false},
		"a flag":               {command("--requirepass", "a"), command("--requirepass", "b"), true},
		"a new flag":           {command("redis-server"), command("sh", "-c", "redis-server --requirepass b"), true},
		"a flag in a variable": {variable("REDIS_ARGS=--requirepass a"), variable("REDIS_ARGS=--requirepass b"), true},
		"another flag":         {command("--requirepass", "a"), command("--appendonly", "yes", "--requirepass", "a"), false},
	} {
		if got := state.ChangesLogin(with(tc.from), with(tc.to), "db"); got != tc.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
