package state_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

func withFormat(t *testing.T, format int) *log {
	l := founded(t)
	l.apply(state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Version: "1.0", Format: format})
	return l
}

// An older host would stop at a command that it does not support, and drop such a field.
func TestNewCommandsAndFieldsWaitForTheLastHost(t *testing.T) {
	spec := func(s state.Service) state.Spec { return state.Spec{Services: map[string]state.Service{"web": s}} }
	edited := spec(state.Service{Container: state.Container{Mounts: []state.Mount{{}, {Edit: "1"}}}})
	files := func(replaces []state.Fingerprint) state.Command {
		return state.SetSpec{Spec: state.Spec{Inputs: &state.Inputs{Files: []state.InputFile{{Replaces: replaces}}}}}
	}
	for name, tc := range map[string]struct {
		cmd   state.Command
		needs int
	}{
		"an old command":      {state.Gone{ID: "web-1.4"}, stateformat.Floor},
		"an old field":        {state.SetSpec{Spec: spec(state.Service{Backup: &state.Backup{Engine: "postgres"}})}, stateformat.Floor},
		"an empty list":       {files([]state.Fingerprint{}), stateformat.Floor},
		"a command":           {state.ImportStorage{}, stateformat.SafeDefaults},
		"a step":              {state.AdvancePair{Step: state.StepInspected}, stateformat.SafeDefaults},
		"behind a pointer":    {state.SetSpec{Spec: spec(state.Service{Backup: &state.Backup{Unscheduled: true}})}, stateformat.SafeDefaults},
		"a field":             {state.Fail{Exited: true}, stateformat.ExactDeploys},
		"a list":              {files([]state.Fingerprint{state.FingerprintEmpty}), stateformat.ExactDeploys},
		"in a canary":         {state.StartCanary{Spec: edited}, stateformat.ExactDeploys},
		"in a side project":   {state.InProject{Project: "pr-1", Command: state.SetSpec{Spec: edited}}, stateformat.ExactDeploys},
		"in a map of structs": {state.ConfirmRoutes{Files: map[string]state.FilesStatus{"a": {Link: state.ImageLink{Name: "a"}}}}, stateformat.ExactDeploys},
	} {
		if err := withFormat(t, tc.needs).CanPropose(tc.cmd); err != nil {
			t.Errorf("%s in format %d: %v", name, tc.needs, err)
		}
		err := withFormat(t, tc.needs-1).CanPropose(tc.cmd)
		if !errors.Is(err, state.ErrOlderHosts) || !strings.HasSuffix(err.Error(), "a runs 1.0") {
			t.Errorf("%s in format %d: got %v", name, tc.needs-1, err)
		}
	}
}

func TestHostBelowTheFloorCanBeUpgradedOrRemoved(t *testing.T) {
	l := withFormat(t, 0)
	upgraded := state.RegisterHost{Name: "a", Format: state.Format}
	for _, cmd := range []state.Command{upgraded, state.RemoveHost{Name: "a"}} {
		if err := l.CanPropose(cmd); err != nil {
			t.Error(err)
		}
	}
	// Nothing could replace the instances that a loss fails, or roll out a spec.
	for _, cmd := range []state.Command{state.LoseHost{Name: "a"}, state.SetSpec{}} {
		if err := l.CanAccept([]state.Command{cmd}); !errors.Is(err, state.ErrOlderHosts) {
			t.Errorf("%s: got %v", state.Kind(cmd), err)
		}
	}
}

func TestHostBelowTheFloorCannotRegister(t *testing.T) {
	for format, rejected := range map[int]bool{0: true, stateformat.Floor - 1: true, stateformat.Floor: false} {
		err := withFormat(t, state.Format).CanAccept([]state.Command{state.Gone{}, state.RegisterHost{Name: "b", Format: format}})
		if (err != nil) != rejected {
			t.Errorf("format %d: %v", format, err)
		}
	}
}
