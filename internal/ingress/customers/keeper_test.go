package customers

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// application is a cluster and the response of its site.
type application struct {
	HTTP
	c    state.Cluster
	body string
}

func (a *application) Current() (state.Cluster, <-chan struct{}) { return a.c, nil }
func (a *application) Now() time.Time                            { return a.c.Time }

func (a *application) Propose(_ context.Context, cmds ...state.Command) error {
	var errs []error
	a.c, errs = state.Apply(a.c, a.c.Index+1, state.Proposal{At: a.c.Time, Commands: cmds})
	return state.Refused(errs)
}

func (a *application) Read(context.Context, string, lbconfig.Ingress) (string, error) {
	return a.body, nil
}

func TestSkippedEntriesStoreNoSecret(t *testing.T) {
	const secret = "Zx81-the-password-of-db"
	a := &application{c: state.New(), body: "a.test\nDB_PASSWORD=" + secret}
	a.c.Spec.Services = map[string]state.Service{
		"web": {Name: "web", Ingress: new(testSite()), Container: state.Container{Environment: []string{"DB_PASSWORD=" + secret}}},
	}
	id := state.InstanceID("web", 1, 1)
	a.c.Instances = a.c.Instances.Put(id, state.Instance{ID: id, Service: "web", Phase: state.Ready, Address: "127.0.0.1:1"})
	k := Keeper{Cluster: a, Network: a, Log: slog.New(slog.DiscardHandler)}
	first, second := k.followList(t.Context()), k.followList(t.Context())
	if l := a.c.DomainList; !first || second || l.SkippedCount != 1 || strings.Contains(fmt.Sprint(l), secret) {
		t.Errorf("the readings committed %v and %v, and left %+v", first, second, l)
	}
}

func TestRemovalOfTheKeyIsReportedOnce(t *testing.T) {
	a := &application{c: state.New()}
	a.c.Time = time.Now()
	had := state.Spec{Services: map[string]state.Service{"web": {Name: "web", Ingress: new(testSite())}}}
	a.c.Releases = a.c.Releases.Put(state.ReleaseKey(1), state.Release{Revision: 1, Spec: had})
	a.c.Releases = a.c.Releases.Put(state.ReleaseKey(2), state.Release{Revision: 2, At: a.c.Time})
	cert := state.Certificate{Fingerprint: "1", NotAfter: a.c.Time.Add(time.Hour)}
	a.c.Domains = a.c.Domains.Put("a.test", state.Domain{Name: "a.test", Certificate: cert})
	for range 2 {
		Keeper{Cluster: a, Network: a, Log: slog.New(slog.DiscardHandler)}.followList(t.Context())
	}
	if _, e, _ := a.c.Events.First(); a.c.Events.Len() != 1 || e.Count != 1 || e.Revision != 2 {
		t.Errorf("got %d events, starting with %+v", a.c.Events.Len(), e)
	}
}
