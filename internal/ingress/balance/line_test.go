package balance

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestAProjectDoesNotInheritLogLines(t *testing.T) {
	c := state.New()
	web := state.Service{Name: "pr.web", Project: "pr", Ingress: &lbconfig.Ingress{Hosts: []string{"pr.test"}}}
	c.Projects = c.Projects.Put("pr", state.Project{
		Name: "pr", Created: time.Date(2026, 1, 1, 0, 0, 5, 1, time.UTC),
		Spec: state.Spec{Revision: 1, Services: map[string]state.Service{web.Name: web}},
	})
	for second, want := range map[string]string{"04": "", "05": web.Name} {
		text := `{"time":"2026-01-01T00:00:` + second + `Z","host":"pr.test","uri":"/","status":"200"}`
		if got := formOf(c, nil, false).read([]byte(text)).service; got != want {
			t.Errorf("%s: got service %q", text, got)
		}
	}
}
