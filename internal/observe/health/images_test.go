package health

import (
	"context"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestAnImageThatIsGoneIsFound(t *testing.T) {
	c := state.New()
	c.Spec.Services = map[string]state.Service{}
	for n, name := range []string{"web", "api", "job", "far"} {
		c.Spec.Services[name] = state.Service{Name: name, Hash: "h", Container: state.Container{Image: name + ":1-0123456789ab", Named: name + ":1"}}
		i := state.Instance{ID: name, Name: name + "-1", Service: name, Host: "a", Phase: state.Ready, Revision: "h"}
		if n == 2 {
			i.Phase = state.Starting // its image is being fetched
		}
		if n == 3 {
			i.Host = "b"
		}
		c.Instances = c.Instances.Put(name, i)
	}
	var m images
	m.look(t.Context(), c, "a", func(_ context.Context, ref string) (bool, error) { return ref == "api:1-0123456789ab", nil })
	if all := m.checks(nil); len(all) != 1 || all[0].name != "image:web:1" {
		t.Errorf("checks %+v", all)
	}
}
