package compose

import (
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/supervisord/supervisord/internal/state"
)

const wantCommand = "a command line or a list of words"

// hook is the shape of an entry of post_start or pre_stop.
func hook(r *report, p place, v *value) {
	rules{known: table{
		"command":     {read: forms{scalar: anyText, list: each(anyText), want: wantCommand}.check, previews: true},
		"user":        {read: dockerString(checkUser), previews: true},
		"privileged":  {read: boolean},
		"working_dir": {read: target, previews: true},
		"environment": {read: environment, previews: true},
	}}.check(r, p, v)
	if v.kind == mapKind && v.get("command") == nil {
		r.path(p.child("command"), "missing", wantCommand)
	}
}

// hooks converts post_start or pre_stop. Unlike a service's variable, a hook's variable without a value
// does not inherit one in docker compose.
func (b *builder) hooks(p place, list []types.ServiceHook) (all []state.Hook) {
	for n, h := range list {
		if len(h.Command) == 0 {
			b.path(p.child(index(n), "command"), "empty", wantCommand)
		}
		var variables []string
		for name, value := range h.Environment {
			if value != nil {
				name += "=" + *value
			}
			variables = append(variables, name)
		}
		slices.Sort(variables)
		all = append(all, state.Hook{
			Command: h.Command, User: h.User, Privileged: h.Privileged, WorkingDir: h.WorkingDir, Environment: variables,
		})
	}
	return all
}
