package certs

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// previews is a host whose main project has www.example.test.
type previews struct {
	*Certifier
	t   *testing.T
	c   state.Cluster
	now time.Time
	// lagging is set if the host has not caught up.
	lagging bool
}

func (p *previews) Connected() bool { return !p.lagging }

func (p *previews) Current() (state.Cluster, <-chan struct{}) { return p.c, nil }

func (p *previews) Now() time.Time { return p.now }

func (p *previews) Propose(_ context.Context, cmds ...state.Command) error {
	var errs []error
	p.c, errs = state.Apply(p.c, p.c.Index+1, state.Proposal{At: p.now, Commands: cmds})
	return errors.Join(errs...)
}

func (p *previews) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *previews) commit(cmds ...state.Command) {
	p.t.Helper()
	p.check(p.Propose(p.t.Context(), cmds...))
}

func siteSpec(project string, hosts ...string) state.Spec {
	web := state.Service{Name: state.Qualify(project, "web"), Project: project, Hash: "1"}
	web.Ingress = &lbconfig.Ingress{Hosts: hosts, TLS: lbconfig.TLSAuto}
	return state.Spec{Project: project, Hash: "1", Services: map[string]state.Service{web.Name: web}}
}

// newPreviews also deploys the preview "pr" with the given hostnames.
func newPreviews(t *testing.T, tls state.TLS, hosts ...string) *previews {
	p := &previews{t: t, c: state.New(), now: time.Now()}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	p.check(err)
	p.Certifier = NewCertifier(CertifierOptions{
		Host: "a", Cluster: p, Keys: seal.New(t.TempDir()), NginxDir: t.TempDir(), Challenges: l, Logger: slog.New(slog.DiscardHandler),
	})
	t.Cleanup(func() { p.check(p.Close()) })
	main := siteSpec("", "www.example.test")
	main.TLS = &tls
	preview := state.SetSpec{By: "ci", Spec: siteSpec("pr", hosts...), Options: state.ProjectOptions{Expire: new(time.Hour)}}
	p.commit(state.CreateCluster{ID: "c"}, state.RegisterHost{Name: "a", Format: state.Format}, state.SetSpec{Spec: main},
		state.InProject{Project: "pr", Command: preview})
	p.now = p.now.Add(time.Minute)
	return p
}

func (p *previews) add(name string) {
	p.t.Helper()
	chain, key, err := selfSigned(name, p.now)
	p.check(err)
	p.check(NewAdmin(p.Certifier).ImportCertificate(p.t.Context(), name, chain, key))
}

func (p *previews) wantOrders(want ...string) {
	p.t.Helper()
	due, _ := plan.Certificates(p.c, p.now)
	if !slices.EqualFunc(due, want, func(o plan.CertOrder, name string) bool { return o.Name == name }) {
		p.t.Errorf("got the orders %v, want %v", due, want)
	}
}

// wantServed checks the certificate that nginx gets for a hostname, and returns its file.
func (p *previews) wantServed(host, want string) string {
	p.t.Helper()
	site := lbconfig.Site{Ingress: lbconfig.Ingress{Hosts: []string{host}, TLS: lbconfig.TLSAuto}}
	file := p.Certify(p.t.Context(), p.c, lbconfig.Config{Sites: []lbconfig.Site{site}}).Sites[0].Certificates[0].Chain
	chain, err := os.ReadFile(file)
	p.check(err)
	if cert, _ := p.c.Certificates.Get(want); cert.Chain != string(chain) {
		p.t.Errorf("%s is not served with the certificate for %s", host, want)
	}
	return file
}

func TestWildcardReplacesTheOrdersOfSideProjects(t *testing.T) {
	const wildcard, www, pr, deep = "*.example.test", "www.example.test", "pr.example.test", "api.pr.example.test"
	p := newPreviews(t, state.TLS{DNS: &state.DNS{Wildcards: []string{wildcard}}}, pr, deep)
	p.wantOrders(wildcard, www, deep)
	p.commit(state.BeginCertOrder{Name: wildcard, Host: "a"}, state.FailCertOrder{Name: wildcard, Host: "a"})
	p.wantOrders(www, deep, pr)
	p.add(wildcard)
	p.wantOrders(www, deep)
	p.wantServed(pr, wildcard)
	if err := p.Propose(t.Context(), state.DemandCertificate{Name: pr}); !errors.Is(err, state.ErrRefused) {
		t.Errorf("the renewal of a covered name: %v", err)
	}
	p.now = p.now.Add(selfLife - time.Hour)
	p.add(www)
	p.add(pr)
	p.wantServed(www, www)
	p.wantServed(pr, wildcard)
	p.now = p.now.Add(2 * time.Hour)
	p.wantServed(pr, pr)
}

func TestSideProjectsLeaveOrdersForProduction(t *testing.T) {
	for limit, want := range map[int]int{1: 0, 4: 2, 50: 20} {
		p, placed := newPreviews(t, state.TLS{OrdersPerDay: limit}, "pr.example.test"), 0
		for p.Propose(t.Context(), state.BeginCertOrder{Name: "pr.example.test", Host: "a"}) == nil {
			placed++
		}
		if placed != want {
			t.Errorf("a preview placed %d of %d orders, want %d", placed, limit, want)
		}
		p.wantOrders("www.example.test")
	}
}

func TestRemovedPreviewLeavesNoCertificate(t *testing.T) {
	p := newPreviews(t, state.TLS{}, "pr.other.test", "late.other.test", "pr.preview.test")
	for _, name := range []string{"www.example.test", "pr.other.test", "*.preview.test"} {
		p.add(name)
	}
	kept, dropped := p.wantServed("www.example.test", "www.example.test"), p.wantServed("pr.other.test", "pr.other.test")
	p.commit(state.BeginCertOrder{Name: "late.other.test", Host: "a"}, state.RemoveProject{Project: "pr"})
	p.commit(state.ConfirmRemoval{Project: "pr", Host: "a", Index: p.c.Index})
	// The order completes after the removal.
	store := replicated{p.Certifier}
	token, err := store.Lock(t.Context(), "order", "test", time.Minute)
	p.check(err)
	chain, key, err := selfSigned("late.other.test", p.now)
	p.check(err)
	p.check(store.Keep(t.Context(), "late.other.test", Bundle{Chain: chain, Key: key}, "order", token))
	if _, shared := p.c.Certificates.Get("*.preview.test"); !shared || p.c.Certificates.Len() != 2 || p.c.CertOrders.Len() != 0 {
		t.Errorf("%d certificates and %d orders remain, want production's and the wildcard", p.c.Certificates.Len(), p.c.CertOrders.Len())
	}
	p.check(p.clean())
	files, err := filepath.Glob(filepath.Join(p.files.dir, "*"))
	if err != nil || !slices.Contains(files, kept) || slices.Contains(files, dropped) {
		t.Errorf("the host has %q, want %s without %s: %v", files, kept, dropped, err)
	}
}

func TestHostKeepsCertificatesThatAreNewerThanItsSnapshot(t *testing.T) {
	p := newPreviews(t, state.TLS{}, "pr.example.test")
	snapshot := p.c
	p.commit(state.InProject{Project: "new", Command: state.SetSpec{Spec: siteSpec("new", "new.example.test")}})
	p.add("new.example.test")
	file := p.wantServed("new.example.test", "new.example.test")

	p.c, p.lagging = snapshot, true
	p.check(p.clean())
	if _, err := os.Stat(file); err != nil {
		t.Errorf("the certificate is gone: %v", err)
	}
}

func TestRedirectWaitsForTheCertificateOfItsTarget(t *testing.T) {
	const www, apex = "www.example.test", "example.test"
	p := newPreviews(t, state.TLS{})
	p.commit(state.SetSpec{Spec: siteSpec("", www, apex), Base: p.c.Spec.Revision})
	for _, step := range []struct{ certified, want string }{{www, ""}, {apex, apex}} {
		p.add(step.certified)
		site := lbconfig.Site{Ingress: lbconfig.Ingress{Hosts: []string{www, apex}, TLS: lbconfig.TLSAuto}}
		site.Ingress.Canonical = apex
		if got := p.Certify(t.Context(), p.c, lbconfig.Config{Sites: []lbconfig.Site{site}}).Sites[0].Ingress.Canonical; got != step.want {
			t.Errorf("once %s has a certificate, the redirect is to %q, want %q", step.certified, got, step.want)
		}
	}
}
