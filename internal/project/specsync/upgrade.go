package specsync

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// encodeInputs returns the form of Edit.Inputs that Synced stores: a sorted line
// "CHECKSUM NAME" for each input.
func encodeInputs(inputs map[string]string) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(inputs)) {
		fmt.Fprintf(&b, "%s %s\n", inputs[name], name)
	}
	return b.String()
}

// inputsChanged reports whether the operator changed something that the compose file
// refers to. If the spec differs although no input does, another version of the
// daemon computed was.Hash.
//
// Inputs that only one side has do not count, because versions may read different
// files. Versions before stateformat.Lifecycle recorded none.
func inputsChanged(was Synced, e Edit) bool {
	if e.Inputs == nil {
		return true
	}
	for line := range strings.Lines(was.Inputs) {
		sum, name, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if now, ok := e.Inputs[name]; ok && now != sum {
			return true
		}
	}
	return false
}

// reinterpreted reports the services that this version would replace if it applied
// the unchanged file. The active revision stays until the next edit or deploy.
func (s *Sync) reinterpreted(ctx context.Context, c state.Cluster, spec state.Spec) error {
	spec = s.pin(ctx, c, spec)
	all := map[string]state.Service{}
	maps.Copy(all, c.Spec.Services)
	maps.Copy(all, spec.Services)
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool {
		return spec.Services[name].Hash == c.Spec.Services[name].Hash || c.Spec.Stays[name] != ""
	})
	if len(names) == 0 {
		return nil
	}
	s.log.WarnContext(ctx, "this version reads the unchanged compose file differently; the next deploy or edit replaces these services",
		"services", names, "revision", c.Spec.Revision)
	// The severity is explicit because hosts that do not know the kind must record
	// the same event.
	return s.cluster.Propose(ctx, state.Note{Event: state.Event{
		Kind: state.EventSpecReinterpreted, Severity: state.SeverityWarning, Host: s.host, Revision: c.Spec.Revision, Names: names,
	}})
}
