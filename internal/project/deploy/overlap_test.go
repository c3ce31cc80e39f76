package deploy_test

import (
	"context"
	"errors"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

func TestDeployWhoseBackupIsOvertaken(t *testing.T) {
	file := func(image string) exchange.Deploy {
		return exchange.Deploy{Text: "services: {web: {image: '" + image + "'}}"}
	}
	for image, want := range map[string]error{"web:2": nil, "web:3": state.ErrRefused} {
		r, _ := deployer(t, "web:1", "web:2", "web:3")
		deployText(t, r, file("web:1"))
		r.BackUp = func(context.Context, state.Cluster, string) error {
			// An edit on a host does not wait for its turn.
			c, _ := r.Cluster.Current()
			edited, _, err := r.File.Parse(t.Context(), []byte(file("web:2").Text))
			if err != nil {
				t.Fatal(err)
			}
			edited = r.Pin(t.Context(), c, edited, func(string) bool { return true })
			commit(t, r, state.SetSpec{Spec: edited, Base: c.Spec.Revision, By: "an edit"})
			return errors.New("the backup was canceled")
		}
		if _, err := r.Deploy(t.Context(), file(image)); !errors.Is(err, want) {
			t.Errorf("a deploy of %s during an edit to web:2 returned %v, want %v", image, err, want)
		}
	}
}
