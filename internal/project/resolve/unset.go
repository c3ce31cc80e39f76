package resolve

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

// keepsValues returns the check that no value disappears only because a shell or an env file lacks a variable. An
// application may take an empty or default token for a valid one. c is the project's view, and b may be nil.
func keepsValues(c state.Cluster, b *state.Bundle) func(state.Spec, compose.Unset) error {
	return func(spec state.Spec, unset compose.Unset) error {
		lost, where := lostValues(c.Spec, spec, unset), "the active revision"
		if c.Scope() != "" && c.Spec.Revision == 0 {
			lost, where = lackedCredentials(c.Main().Spec, unset), "the main project"
		}
		if b != nil && b.Checkout != nil {
			lost = slices.DeleteFunc(lost, func(name string) bool { return slices.Contains(b.Checkout.Overwrite, name) })
		}
		if len(lost) == 0 {
			return nil
		}
		slices.Sort(lost)
		return &exchange.Error{
			Status: http.StatusConflict,
			Message: fmt.Sprintf("these variables are not set, but have a value in %s: %s; set them in your shell or env file, "+
				"or write %s= there to empty one on purpose", where, strings.Join(slices.Compact(lost), ", "), lost[0]),
			Hint: "nothing was changed; to leave it unset, add --overwrite " + lost[0],
		}
	}
}

// lostValues returns the unset variables that have a value in the active spec, or that empty an entry of an environment.
func lostValues(active, spec state.Spec, unset compose.Unset) (names []string) {
	for _, name := range unset.Names {
		if v, _ := variableOf(active, name); v.Value != "" {
			names = append(names, name)
		}
	}
	for _, use := range unset.Emptied {
		service := state.Qualify(spec.SideProject(), use.Service)
		before, after := active.Services[service].Container.Environment, spec.Services[service].Container.Environment
		hasValue := func(pair string) bool { return strings.HasPrefix(pair, use.Key+"=") && pair != use.Key+"=" }
		if slices.ContainsFunc(before, hasValue) && slices.Contains(after, use.Key+"=") {
			names = append(names, use.Variable)
		}
	}
	return names
}

// lackedCredentials returns the credentials of the main project that a new side project would replace with empty strings.
func lackedCredentials(main state.Spec, unset compose.Unset) (names []string) {
	for _, use := range unset.Emptied {
		if v, _ := variableOf(main, use.Variable); v.Value != "" && (state.IsCredential(use.Variable) || state.IsCredential(use.Key)) {
			names = append(names, use.Variable)
		}
	}
	return names
}
