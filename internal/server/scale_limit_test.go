package server_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestScaleRejectsMoreInstancesThanHostPorts(t *testing.T) {
	b := apitest.New()
	mail := state.Service{Name: "mail", Hash: "1", Replicas: 1, Container: state.Container{Ports: []state.Port{{Published: "25", Target: 25}}}}
	b.Must(state.RegisterHost{Name: "a", Format: state.Format}, state.SetSpec{Spec: state.Spec{Hash: "1", Services: map[string]state.Service{"mail": mail}}})
	scale := func() (int, string) {
		w := ask(handler(b), http.MethodPost, "/v1/services/mail/scale", `{"count": 2}`, "Content-Type", "application/json")
		return w.Code, w.Body.String()
	}
	if code, body := scale(); code != http.StatusConflict || !strings.Contains(body, "at most 1 of its instances, not 2") {
		t.Errorf("one host: %d %s", code, body)
	}
	b.Must(state.RegisterHost{Name: "b", Format: state.Format})
	if code, body := scale(); code != http.StatusOK {
		t.Errorf("two hosts: %d %s", code, body)
	}
}
