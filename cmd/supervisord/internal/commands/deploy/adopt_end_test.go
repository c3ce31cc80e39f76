package deploy

import (
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestWhenAdoptedContainersAreReplaced(t *testing.T) {
	app := state.Instance{Name: "app-2", Service: "app", Phase: state.Ready}
	job := state.Instance{Name: "migrate-1", Service: "migrate", Phase: state.Done}
	adopted := state.Instance{Name: "app-1", Service: "app", Phase: state.Draining, Adopted: state.Adoption{Name: "acme_app_1"}}
	for _, tc := range []struct {
		name string
		all  []state.Instance
		want string
	}{
		{"one is left", []state.Instance{app, adopted}, "acme_app_1 (app-1) is draining"},
		{"its successor starts", []state.Instance{{Service: "app", Phase: state.Starting}}, "no instance of app is ready"},
		{"a job beside it is done", []state.Instance{app, job}, ""},
	} {
		if got := notReplaced(nil, tc.all); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}
