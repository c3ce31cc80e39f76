package release_test

import (
	"context"
	"errors"
	"testing"

	"github.com/supervisord/supervisord/supervisor/exchange"
	"github.com/supervisord/supervisord/supervisor/state"
)

func TestDeployWhoseBackupIsOvertaken(t *testing.T) {
	file := func(image string) exchange.Deploy {
		return exchange.Deploy{Text: "services: {web: {image: '" + image + "'}}"}
	}
	for image, want := range map[string]error{"web:2": nil, "web:3": state.ErrRefused} {
		r, _ := deployer(t, "web:1", "web:2", "web:3")
		deploy(t, r, file("web:1"))
		other := *r
		r.BackUp = func(context.Context, state.Cluster, string) error {
			deploy(t, &other, file("web:2"))
			return errors.New("the backup was canceled")
		}
		if _, err := r.Deploy(t.Context(), file(image)); !errors.Is(err, want) {
			t.Errorf("a deploy of %s during a deploy of web:2 returned %v, want %v", image, err, want)
		}
	}
}
