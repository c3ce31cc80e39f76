package publish

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// world is a cluster of the hosts h1 to h3 whose leader is stepped through time.
type world struct {
	*testing.T
	cluster *replicatest.Cluster
	term    *term
	now     time.Time
	facts   map[string]problems.Facts
	dns     testenv.NameServer
}

func newWorld(t *testing.T) *world {
	w := &world{T: t, cluster: replicatest.New(t), now: time.Now(), facts: map[string]problems.Facts{}}
	for n := 1; n <= 3; n++ {
		w.register(fmt.Sprintf("h%d", n), map[string]string{state.LabelPublicIPv4: fmt.Sprintf("192.0.2.%d", n)})
	}
	w.elect()
	return w
}

// withDNS returns a world that maintains example.test and www.example.test.
func withDNS(t *testing.T, records ...string) *world {
	t.Parallel()
	w := newWorld(t)
	w.dns = testenv.StartNameServer(t, "127.0.0.1", records...)
	w.configure(&state.PublicAddress{Names: []string{"example.test", "www.example.test"}, TTL: time.Minute,
		RFC2136: &state.RFC2136{Server: w.dns.Address, Zone: "example.test", KeyName: "svd", Algorithm: "hmac-sha256", KeyFile: w.dns.KeyFile}})
	return w
}

func (w *world) state() state.Cluster { c, _ := w.cluster.Current(); return c }

func (w *world) do(cmds ...state.Command) { w.Helper(); w.cluster.Must(w, cmds...) }

func (w *world) register(name string, labels map[string]string) {
	w.do(state.RegisterHost{Name: name, Address: "10.0.0." + name[1:], Labels: labels, Format: state.Format})
	w.facts[name] = problems.Facts{}
}

func (w *world) configure(a *state.PublicAddress) {
	base := w.state().Spec.Revision
	w.do(state.SetSpec{Spec: state.Spec{Hash: fmt.Sprint(base), PublicAddress: a}, Base: base})
}

// elect replaces the leader with one that remembers nothing.
func (w *world) elect() {
	w.term = &term{Log: w.cluster, Logger: slog.New(slog.DiscardHandler)}
}

func (w *world) view() problems.View {
	return problems.View{Now: w.now, Cluster: w.state(), Facts: w.facts, Connected: true}
}

func (w *world) run(d time.Duration) {
	w.Helper()
	for end := w.now.Add(d); w.now.Before(end); w.now = w.now.Add(time.Second) {
		if err := w.term.step(w.Context(), w.view()); err != nil {
			w.Fatal(err)
		}
	}
}

func (w *world) wantRecords(ips string) {
	w.Helper()
	if got := w.dns.Lookup(w, "www.example.test"); got != ips {
		w.Fatalf("clients get %q, want %q; status: %+v", got, ips, w.state().Publication)
	}
}

// wantProblem checks for a problem that contains text, or for none if text is empty.
func (w *world) wantProblem(text string) {
	w.Helper()
	got := problems.Of(problems.Find(w.view()), "public address")
	if (len(got) == 0) != (text == "") || (text != "" && !strings.Contains(got[0].Summary, text)) {
		w.Fatalf("problems %+v, want %q", got, text)
	}
}

func TestRecordsFollowHealthyHosts(t *testing.T) {
	w := withDNS(t)
	w.run(time.Second)
	w.wantRecords("192.0.2.1 192.0.2.2 192.0.2.3")

	w.do(state.LoseHost{Name: "h1"})
	w.run(time.Second)
	w.wantRecords("192.0.2.2 192.0.2.3")
	if got := w.dns.Lookup(t, "example.test"); got != "192.0.2.2 192.0.2.3" {
		t.Errorf("the apex has %q", got)
	}
	w.do(state.HostReturned{Name: "h1"})
	w.run(publishAfter)
	w.wantRecords("192.0.2.2 192.0.2.3")
	w.run(time.Second)
	w.wantRecords("192.0.2.1 192.0.2.2 192.0.2.3")

	w.facts["h2"] = problems.Facts{Checks: []problems.Check{{Name: "nginx", Severity: state.SeverityError}}}
	w.run(withdrawAfter)
	w.wantRecords("192.0.2.1 192.0.2.2 192.0.2.3")
	w.run(time.Second)
	w.wantRecords("192.0.2.1 192.0.2.3")

	w.do(state.DrainHost{Name: "h3"})
	w.run(time.Second)
	w.wantRecords("192.0.2.1")
	w.do(state.LoseHost{Name: "h1"})
	w.run(time.Second)
	w.wantRecords("192.0.2.3")
	w.wantProblem("")

	w.do(state.LoseHost{Name: "h3"})
	w.run(time.Minute)
	w.wantRecords("192.0.2.3")
	w.wantProblem("no eligible host is healthy")
}

// A broken include makes nginx reject every reload on every host, but nginx keeps serving.
func TestLostHostIsWithdrawnIfAllHostsAreOutdated(t *testing.T) {
	w := withDNS(t)
	w.run(time.Second)
	outdate := func(host string) { w.do(state.ConfirmRoutes{Host: host, Error: "unknown directive"}) }
	outdate("h1")
	outdate("h2")
	w.run(withdrawAfter + time.Second)
	w.wantRecords("192.0.2.3")
	outdate("h3")
	w.do(state.LoseHost{Name: "h3"})
	w.run(time.Second)
	w.wantRecords("192.0.2.1 192.0.2.2")
	w.do(state.DrainHost{Name: "h2"})
	w.run(withdrawAfter + time.Second)
	w.wantRecords("192.0.2.1")
}

func TestOnlyOwnedRecordsAreDeleted(t *testing.T) {
	w := withDNS(t, "www A 198.51.100.7", "www A 192.0.2.1", "www AAAA 2001:db8::7", "mail A 192.0.2.1")
	w.do(state.LoseHost{Name: "h1"})
	w.run(time.Second)
	w.wantRecords("192.0.2.2 192.0.2.3 198.51.100.7 2001:db8::7")
	if got := w.dns.Lookup(t, "mail.example.test"); got != "192.0.2.1" {
		t.Errorf("another name has %q", got)
	}

	// A new leader still deletes the addresses that hosts no longer have, and then forgets them.
	w.do(state.RemoveHost{Name: "h2"})
	w.register("h3", map[string]string{state.LabelPublicIPv4: "192.0.2.33"})
	w.elect()
	w.run(time.Second)
	w.wantRecords("192.0.2.33 198.51.100.7 2001:db8::7")
	if got := fmt.Sprint(w.state().Publication.Owned); got != "[192.0.2.1 192.0.2.33]" {
		t.Errorf("the cluster owns %s", got)
	}

	w.configure(nil)
	w.run(time.Second)
	w.wantRecords("192.0.2.33 198.51.100.7 2001:db8::7")
	if p := w.state().Publication; len(p.Owned)+len(p.Confirmed) > 0 {
		t.Errorf("the status outlives the key: %+v", p)
	}
}

func TestLastAddressOfAnIPVersionStays(t *testing.T) {
	w := withDNS(t)
	w.register("h1", map[string]string{state.LabelPublicIPv4: "192.0.2.1", state.LabelPublicIPv6: "2001:db8::1"})
	w.run(time.Second)
	w.do(state.LoseHost{Name: "h1"})
	w.run(time.Second)
	w.wantRecords("192.0.2.2 192.0.2.3 2001:db8::1")
	w.wantProblem("still has 2001:db8::1")
}

func TestNewLeaderWithoutReportsChangesNothing(t *testing.T) {
	w := withDNS(t)
	w.facts["h2"] = problems.Facts{Checks: []problems.Check{{Name: "nginx", Severity: state.SeverityError}}}
	w.run(time.Second)
	w.elect()
	clear(w.facts)
	w.run(time.Minute)
	w.wantRecords("192.0.2.1 192.0.2.3")
}

// BIND accepts and ignores an address record for a name that has a CNAME.
func TestIgnoredUpdateIsAProblem(t *testing.T) {
	w := withDNS(t, "www CNAME ns")
	w.run(time.Second)
	w.wantProblem("www.example.test lacks 192.0.2.1")
	if got := w.dns.Lookup(t, "example.test"); got != "192.0.2.1 192.0.2.2 192.0.2.3" {
		t.Errorf("the other name has %q", got)
	}
}

func TestFailedUpdateIsRetried(t *testing.T) {
	w := withDNS(t)
	if err := os.Rename(w.dns.KeyFile, w.dns.KeyFile+".away"); err != nil {
		t.Fatal(err)
	}
	w.run(10 * time.Minute)
	w.wantProblem("no such file")
	if err := os.Rename(w.dns.KeyFile+".away", w.dns.KeyFile); err != nil {
		t.Fatal(err)
	}
	w.run(lastRetry + time.Second)
	w.wantRecords("192.0.2.1 192.0.2.2 192.0.2.3")
	w.wantProblem("")

	index := w.state().Index
	w.run(time.Minute)
	if w.state().Index != index {
		t.Error("an unchanged address causes commits")
	}
}

type deposed struct{}

func (deposed) Propose(context.Context, ...state.Command) error { return errors.New("not the leader") }

func TestDeposedLeaderChangesNothing(t *testing.T) {
	w := withDNS(t)
	w.term.Log = deposed{}
	if err := w.term.step(t.Context(), w.view()); err == nil {
		t.Error("the failed commit was not reported")
	}
	w.wantRecords("")
}

func TestFloatingIP(t *testing.T) {
	w, dir := newWorld(t), t.TempDir()
	script := `cd "$0" && if [ -e broken ]; then echo token=hidden; exit 3; fi; echo "$1 $2" >>moves`
	w.configure(&state.PublicAddress{Exec: []string{"/bin/sh", "-c", script, dir}, Hosts: []string{"h2", "h3"}})
	wantMoves := func(want string) {
		t.Helper()
		if got, err := os.ReadFile(filepath.Join(dir, "moves")); err != nil || string(got) != want {
			t.Fatalf("moves %q, want %q: %v", got, want, err)
		}
	}
	w.run(time.Hour)
	wantMoves("h2 10.0.0.2\n")

	testenv.WriteFiles(t, dir, map[string]string{"broken": ""})
	w.do(state.LoseHost{Name: "h2"})
	w.run(time.Second)
	w.wantProblem("could not move the address to h3: exit status 3")
	if p := w.state().Publication; len(p.Confirmed) > 0 || strings.Contains(p.Error, "hidden") {
		t.Errorf("status %+v", p)
	}
	if err := os.Remove(filepath.Join(dir, "broken")); err != nil {
		t.Fatal(err)
	}
	w.do(state.HostReturned{Name: "h2"})
	w.run(time.Hour)
	wantMoves("h2 10.0.0.2\nh3 10.0.0.3\n")
	w.wantProblem("")
}

func TestHostsWithoutLabelsAreAProblem(t *testing.T) {
	w := withDNS(t)
	for _, name := range []string{"h1", "h2", "h3"} {
		w.register(name, nil)
	}
	w.run(time.Second)
	w.wantRecords("")
	w.wantProblem("no eligible host has a public_ipv4")
}

func TestInvalidLabelIsAProblem(t *testing.T) {
	w := withDNS(t)
	w.register("h1", map[string]string{state.LabelPublicIPv4: "2001:db8::1"})
	w.run(time.Second)
	w.wantRecords("192.0.2.2 192.0.2.3")
	if got := problems.Of(problems.Find(w.view()), "host h1"); len(got) != 1 || got[0].Key != problems.AddressStale {
		t.Errorf("problems %+v", got)
	}
}

func TestPoolHostIsNeverPublished(t *testing.T) {
	c := newWorld(t).state()
	c.Spec.PublicAddress = &state.PublicAddress{Exec: []string{"move-ip"}}
	c.Machines = c.Machines.Put("h1", state.Machine{Name: "h1"})
	got := decide(c, map[string]health{"h1": {serves: true}, "h2": {outdated: true}}, time.Now())
	if len(got.Hosts) != 1 || got.Hosts[0] != "h2" {
		t.Errorf("published %v, want h2", got.Hosts)
	}
}
