package frontpage

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/observe/probe"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestVisit(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Host {
		case "broken.test":
			w.WriteHeader(http.StatusInternalServerError)
		case "login.test":
			http.Redirect(w, r, "/login", http.StatusFound)
		case "secure.test":
			http.Redirect(w, r, "https://secure.test/", http.StatusMovedPermanently)
		case "hung.test":
			<-r.Context().Done()
		}
	}))
	defer server.Close()
	visit := func(address string, in lbconfig.Ingress) (plan.Visit, error) {
		in.Health = lbconfig.Health{Path: "/health", Host: "broken.test", Body: "ok"}
		return Over(probe.New())(t.Context(), state.Service{Ingress: &in}, state.Instance{Address: address})
	}
	for _, tc := range []struct {
		in   lbconfig.Ingress
		want plan.Visit
	}{
		{lbconfig.Ingress{Hosts: []string{"shop.test"}}, plan.Visit{Path: "/", Status: 200}},
		{lbconfig.Ingress{Hosts: []string{"_"}}, plan.Visit{Path: "/", Status: 500}},
		{lbconfig.Ingress{Hosts: []string{"shop.test"}, Paths: []string{"/api/"}}, plan.Visit{Path: "/api/", Status: 200}},
		{lbconfig.Ingress{Hosts: []string{"login.test"}}, plan.Visit{Path: "/", Status: 302}},
		{lbconfig.Ingress{Hosts: []string{"secure.test"}}, plan.Visit{Path: "/", Status: 301}},
		{lbconfig.Ingress{Hosts: []string{"secure.test"}, TLS: lbconfig.TLSAuto}, plan.Visit{Path: "/", Status: 301, Loops: true}},
		{lbconfig.Ingress{Hosts: []string{"hung.test"}, Timeouts: lbconfig.Timeouts{Read: time.Second}}, plan.Visit{Path: "/"}},
	} {
		if got, err := visit(server.Listener.Addr().String(), tc.in); err != nil || got != tc.want {
			t.Errorf("%v: got %+v, %v, want %+v", tc.in.Hosts, got, err, tc.want)
		}
	}
	if got, err := visit("127.0.0.1:1", lbconfig.Ingress{}); err == nil {
		t.Errorf("an unreachable instance gives %+v", got)
	}
}
