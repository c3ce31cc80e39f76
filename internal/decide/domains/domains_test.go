package domains

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

const (
	letsEncrypt = "https://acme-v02.api.letsencrypt.org/directory"
	day         = 24 * time.Hour
)

// rig is a cluster whose site lists domains.
type rig struct {
	*testing.T
	c   state.Cluster
	now time.Time
}

func newRig(t *testing.T, names ...string) *rig {
	r := &rig{T: t, c: state.New(), now: time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)}
	site := &lbconfig.Ingress{Hosts: []string{"App.example.com"}, TLS: lbconfig.TLSAuto, Domains: &lbconfig.Domains{Path: "/domains"}}
	r.c.Spec = state.Spec{
		TLS: &state.TLS{CA: letsEncrypt}, Previews: &state.Previews{Domain: "preview.example.com"},
		StatusPage: &state.StatusPage{Host: "status.example.com"},
		Services: map[string]state.Service{
			"web": {Name: "web", Ingress: site}, "blog": {Name: "blog", Ingress: &lbconfig.Ingress{Hosts: []string{"*.blog.example"}}},
		},
	}
	r.read(names...)
	return r
}

func (r *rig) try(cmd state.Command) error {
	var errs []error
	r.c, errs = state.Apply(r.c, r.c.Index+1, state.Proposal{At: r.now, Commands: []state.Command{cmd}, Corrections: r.c.Corrections})
	return errors.Join(errs...)
}

func (r *rig) apply(cmd state.Command) {
	r.Helper()
	if err := r.try(cmd); err != nil {
		r.Fatal(err)
	}
}

// read applies a response, and checks that the same response then causes no commit.
func (r *rig) read(lines ...string) {
	r.Helper()
	body := strings.Join(lines, "\n")
	r.apply(Update(r.c, body, nil, r.now))
	// Names that have just left are forgotten one reading later.
	r.apply(Update(r.c, body, nil, r.now))
	if again := Update(r.c, body, nil, r.now); Changes(r.c, again) {
		r.Errorf("an unchanged list commits %+v", again)
	}
}

func (r *rig) listed() (names []string) {
	for d := range r.c.Domains.Values() {
		if d.Left.IsZero() {
			names = append(names, d.Name)
		}
	}
	return names
}

func (r *rig) begin(name string) state.Command {
	return state.OrderDomain{Begin: &state.BeginCertOrder{Name: name, Host: "a"}}
}

func (r *rig) issue(name string) {
	r.Helper()
	r.apply(r.begin(name))
	r.apply(state.OrderDomain{Keep: &state.KeepCertificate{Certificate: state.Certificate{
		Name: name, Chain: "chain", Key: state.Sealed{Key: "k"}, Fingerprint: fmt.Sprint(r.c.Index), CA: letsEncrypt,
		NotBefore: r.now, RenewAt: r.now.Add(60 * day), NotAfter: r.now.Add(90 * day),
	}}})
}

func (r *rig) fail(name, reason string) {
	r.Helper()
	r.apply(r.begin(name))
	r.apply(state.OrderDomain{Fail: &state.FailCertOrder{Name: name, Host: "a", Error: reason}})
}

func (r *rig) domain(name string) state.Domain {
	d, _ := r.c.Domains.Get(name)
	return d
}

func (r *rig) wantStatus(name, status, reason string) {
	r.Helper()
	if got, why := LimitsOf(r.c, r.now).Status(r.domain(name)); got != status ||
		!strings.Contains(why, reason) || (why == "") != (reason == "") {
		r.Errorf("%s is %s (%s), want %s (%s)", name, got, why, status, reason)
	}
}

func numbered(pattern string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf(pattern, i))
	}
	slices.Sort(names)
	return names
}

func TestListIsReadAsPeopleWriteIt(t *testing.T) {
	r := newRig(t, "\ufeff<b>.example", "Shop.Example.ORG\r", "shop.example.org.", "  bücher.example\t",
		"xn--bcher-kva.example", "", "# comment",
		"straße.example", "a.test", "b.test", "c.test", "*.example.org", "192.0.2.1", "localhost", "https://d.test/", "a b.test", "a..test",
		"app.example.com", "status.example.com", "pr-1.preview.example.com", "a.b.blog.example", "blog.example", "myblog.example")
	want := []string{
		"a.test", "b.test", "blog.example", "c.test", "myblog.example",
		"shop.example.org", "xn--bcher-kva.example", "xn--strae-oqa.example",
	}
	if got := r.listed(); !slices.Equal(got, want) {
		t.Errorf("listed %q, want %q", got, want)
	}
	if l := r.c.DomainList; l.SkippedCount != 11 || len(l.Skipped) != 11 || l.Error != "" {
		t.Errorf("got %+v", l)
	}
}

func TestBadListRemovesNothing(t *testing.T) {
	names := numbered("c%d.test", 2)
	for want, body := range map[string]string{
		"HTML or JSON":        "<!doctype html>\n<h1>Error</h1>\nindex.html\n</html>",
		"is HTML":             `["c0.test"]`,
		"no line":             "Internal Server Error",
		"5001 names, and the": strings.Join(numbered("other%d.test", Max+1), "\n"),
	} {
		r := newRig(t, names...)
		if r.read(body); !slices.Equal(r.listed(), names) || !strings.Contains(r.c.DomainList.Error, want) {
			t.Errorf("%s: listed %d names with %+v", want, len(r.listed()), r.c.DomainList)
		}
		if r.read(names...); r.c.DomainList.Error != "" || !r.c.DomainList.ErrorSince.IsZero() {
			t.Errorf("a good list leaves %+v", r.c.DomainList)
		}
	}
	r := newRig(t, names...)
	if cmd := Update(r.c, "", errors.New("status 500"), r.now); len(cmd.Remove) > 0 || cmd.Error != "status 500" {
		t.Errorf("a failed request commits %+v", cmd)
	}
}

func TestLossOfHalfWaitsForTheOperator(t *testing.T) {
	names := numbered("c%d.test", 10)
	r := newRig(t, names...)
	if r.try(state.AcknowledgeDomains{}) == nil {
		t.Error("a loss was acknowledged in advance")
	}
	for _, step := range []struct {
		list         []string
		acknowledge  bool
		listed, held int
	}{
		{names[:5], false, 10, 5},
		{names, false, 10, 0},
		{append(numbered("new%d.test", 4), names[:5]...), false, 14, 5},
		// The acknowledgment does not cover a larger loss.
		{nil, true, 14, 14},
		{nil, true, 0, 0},
		{names, false, 10, 0},
		{names[:6], false, 6, 0},
		{names[:4], false, 4, 0},
		{names[:2], false, 2, 0},
		{nil, false, 0, 0},
	} {
		if step.acknowledge {
			r.apply(state.AcknowledgeDomains{})
		}
		if r.read(step.list...); len(r.listed()) != step.listed || r.c.DomainList.Held != step.held {
			t.Fatalf("%+v: listed %d, held %d", step, len(r.listed()), r.c.DomainList.Held)
		}
	}
}

func TestNameThatLeavesKeepsItsCertificateUntilItExpires(t *testing.T) {
	r := newRig(t, "a.test", "b.test")
	r.issue("a.test")
	if r.read(); r.domain("a.test").Served() || r.c.Domains.Len() != 1 || r.try(r.begin("a.test")) == nil {
		t.Errorf("after leaving: %+v", slices.Collect(r.c.Domains.Values()))
	}
	if r.read("a.test"); !r.domain("a.test").Served() || len(LimitsOf(r.c, r.now).Due(r.c)) > 0 {
		t.Errorf("after returning: %+v", r.domain("a.test"))
	}
	if cmd := Retire(r.c, r.now); Changes(r.c, cmd) {
		t.Errorf("a revision without the key commits %+v", cmd)
	}
	r.now = r.now.Add(91 * day)
	if r.apply(Retire(r.c, r.now)); r.c.Domains.Len() != 0 {
		t.Error("an expired certificate stays without the key")
	}
}

func TestStatesOfAName(t *testing.T) {
	const name = "a.test"
	r := newRig(t, name)
	r.wantStatus(name, Ordering, "")
	r.apply(state.CheckDomains{Astray: map[string]string{name: "no record", "unlisted.test": "no record"}})
	r.wantStatus(name, WaitingForDNS, "no record")
	r.fail(name, "caa: forbidden")
	r.fail(name, "caa: forbidden")
	r.wantStatus(name, Failing, "caa")
	if NeedsOperator(r.domain(name), true) || len(LimitsOf(r.c, r.now).Due(r.c)) > 0 {
		t.Error("a customer's CAA record needs the operator, or has no backoff")
	}
	if r.fail(name, "connection: timeout"); !NeedsOperator(r.domain(name), true) || NeedsOperator(r.domain(name), false) {
		t.Error("a failed validation must need the operator only after a check has passed")
	}
	r.issue(name)
	r.wantStatus(name, Serving, "")
	r.now = r.now.Add(61 * day)
	r.apply(state.CheckDomains{Astray: map[string]string{name: "no record"}})
	r.wantStatus(name, Serving, "cannot be renewed yet: no record")
	r.now = r.now.Add(30 * day)
	r.wantStatus(name, WaitingForDNS, "no record")
	if r.c.LastEvent != 0 || r.c.Domains.Len() != 1 {
		t.Errorf("%d events, %d domains", r.c.LastEvent, r.c.Domains.Len())
	}
}

func TestOrdersLeaveTheTeamItsShare(t *testing.T) {
	own, others := numbered("c%d.example.com", weeklyOrders+1), numbered("c%d.test", 240)
	r := newRig(t, slices.Concat(own, others)...)
	for _, name := range own[1:] {
		r.issue(name)
	}
	r.wantStatus(own[0], Ordering, "certificates a week for example.com")
	for _, name := range others[weeklyOrders:] {
		r.issue(name)
	}
	r.wantStatus(others[0], Ordering, "order limit")
	if left, _ := r.c.CertOrdersLeft("app.example.com", r.now); r.try(r.begin(others[0])) == nil || left != 40 {
		t.Errorf("order 241 has started, or the compose file has only %d orders", left)
	}
	r.now = r.now.Add(3 * time.Hour)
	r.wantStatus(others[0], Ordering, "")
	r.apply(state.BeginCertOrder{Name: "app.example.com", Host: "a"})
	r.apply(state.FailCertOrder{Name: "app.example.com", Host: "a", Limited: true, RetryAt: r.now.Add(time.Minute)})
	r.wantStatus(others[0], Ordering, "go first")
}

func TestRenewalsWithTimeToSpareYieldToNewNames(t *testing.T) {
	r := newRig(t, "expiring.test", "new.test", "renewable.test", "valid.test")
	r.issue("expiring.test")
	r.now = r.now.Add(20 * day)
	r.issue("renewable.test")
	r.now = r.now.Add(61 * day)
	r.issue("valid.test")
	l := LimitsOf(r.c, r.now)
	l.Left = newReserve
	var got []string
	for _, d := range l.Due(r.c) {
		got = append(got, fmt.Sprint(d.Name, " ", l.Wait(d) == ""))
	}
	if want := []string{"expiring.test true", "new.test true", "renewable.test false"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCorrectionOfTheTimeMovesBackoffsButNotCertificates(t *testing.T) {
	r := newRig(t, "a.test", "b.test")
	r.issue("a.test")
	expires := r.domain("a.test").Certificate.NotAfter
	r.now = r.now.Add(1000 * day)
	r.fail("b.test", "dns: no record")
	r.apply(state.CorrectTime{By: -1000 * day})
	if wait := r.domain("b.test").Order.Next.Sub(r.c.Time); wait != time.Minute || !r.domain("a.test").Certificate.NotAfter.Equal(expires) {
		t.Errorf("the backoff is %s, and the certificate is %+v", wait, r.domain("a.test").Certificate)
	}
}

func TestChecksSlowDownWithAgeAndNumber(t *testing.T) {
	for _, k := range []struct {
		age  time.Duration
		due  int
		want time.Duration
	}{{0, Max, 5 * time.Second}, {10 * time.Minute, 1, 20 * time.Second}, {day, 1, time.Minute}, {day, Max, 500 * time.Second}} {
		if got := CheckEvery(state.Domain{}, time.Time{}.Add(k.age), k.due); got != k.want {
			t.Errorf("%+v: got %s", k, got)
		}
	}
}

func TestLongEntryIsSkippedBeforeItsConversion(t *testing.T) {
	l, err := parse("a.test\n" + strings.Repeat("ü", 30000))
	if err != nil || len(l.skipped) != 1 || l.skipped[0].Reason != "too long for a hostname" {
		t.Errorf("got %v, %v", l, err)
	}
}

func TestTeamFaultIsRecognizedInStoredReasons(t *testing.T) {
	for reason, want := range map[string]bool{
		TeamFault("2001:db8::1", "another server responds there"):                                           true,
		"it resolves to 192.0.2.1, which is correct, but that host responds with status 502":                true,
		`it resolves to 192.0.2.9, where port 80 does not respond: bad header "a, which is correct, but b"`: false,
	} {
		if got := NeedsOperator(state.Domain{Astray: reason}, true); got != want {
			t.Errorf("%s: got %v", reason, got)
		}
	}
}
