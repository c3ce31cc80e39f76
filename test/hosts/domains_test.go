//go:build hosts

package hosts_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

const (
	firstCustomer = "first.customer.test"
	bulkCustomers = 200
)

// TestCustomerDomains follows an application's list of domains on three hosts, with a CA that validates
// each name over HTTP. All parts together must stay below the limit of 240 orders.
func TestCustomerDomains(t *testing.T) {
	testenv.Full(t)
	c := startSaaS(bootWith(t, 3, false))
	for _, part := range []struct {
		name string
		// needed is set if the later parts use this part's names.
		needed bool
		run    func(*saas)
	}{
		{"one name", true, addOneDomain},
		{"200 names", true, addManyDomains},
		{"a name before its DNS record", false, listBeforeDNS},
		{"unlisted names", false, connectAsStrangers},
		{"the list is private", false, requestList},
		{"bad lists", false, serveBadLists},
		{"a name leaves and returns", false, removeDomain},
		{"the compose file's name does not wait", false, overtakeCustomers},
		{"the leader is killed during an order", false, killLeaderDuringOrder},
		{"nginx restarts without the daemon", false, restartNginxAlone},
	} {
		ok := t.Run(part.name, func(t *testing.T) {
			sub := *c
			sub.scene = &scene{T: t, Fleet: c.Fleet, dir: c.dir}
			failed := c.ca.FailedValidations()
			part.run(&sub)
			if n := c.ca.FailedValidations() - failed; n > 0 {
				t.Errorf("%d validations failed", n)
			}
		})
		if !ok && part.needed {
			t.Fatal("the remaining parts depend on the part that failed")
		}
	}
	t.Logf("the CA received %d orders", c.ca.Orders())
}

func numberedNames(count int, suffix string) (names []string) {
	for n := range count {
		names = append(names, fmt.Sprintf("shop-%d%s", n, suffix))
	}
	return names
}

func bulkNames() []string { return numberedNames(bulkCustomers, ".customer.test") }

// withoutReload checks that each host's nginx has the same workers after do, and that its WebSocket stays open.
func (c *saas) withoutReload(site string, do func()) {
	workers := func(h *hosts.Host) string { return c.exec(h, "sh", "-ec", "pgrep -P $(cat /run/nginx.pid)") }
	before, sockets := map[string]string{}, map[string]io.ReadWriter{}
	for _, h := range c.Hosts {
		response, err := c.send(h, c.trusting(), "https://"+site+"/socket", http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}})
		c.must(err)
		defer response.Body.Close()
		if response.StatusCode != http.StatusSwitchingProtocols {
			c.Fatalf("a WebSocket through %s: %s", h.Name, response.Status)
		}
		before[h.Name], sockets[h.Name] = workers(h), response.Body.(io.ReadWriter)
	}
	do()
	for _, h := range c.Hosts {
		if after := workers(h); after != before[h.Name] {
			c.Errorf("nginx on %s was reloaded: its workers were %q and are %q", h.Name, before[h.Name], after)
		}
		echo := make([]byte, len("ping"))
		_, sendErr := io.WriteString(sockets[h.Name], "ping")
		if _, err := io.ReadFull(sockets[h.Name], echo); errors.Join(sendErr, err) != nil || string(echo) != "ping" {
			c.Errorf("invariant: the WebSocket through %s echoes %q: %v", h.Name, echo, errors.Join(sendErr, err))
		}
	}
}

func addOneDomain(c *saas) {
	began := time.Now()
	c.app.add(firstCustomer)
	c.awaitServed(c.Hosts, firstCustomer)
	ordered, fetched := *c.ca.ordered.Load(), *c.ca.fetched.Load()
	c.Logf("all hosts served a new name after %s: %s until its order, and %s at the CA",
		time.Since(began).Round(time.Millisecond), ordered.Sub(began).Round(time.Millisecond), fetched.Sub(ordered).Round(time.Millisecond))
}

func addManyDomains(c *saas) {
	orders := c.ca.Orders()
	c.withoutReload(firstCustomer, func() {
		began := time.Now()
		c.app.add(bulkNames()...)
		// Only a lack of progress fails the wait.
		for serving := 1; serving <= bulkCustomers; {
			serving = c.awaitDomains("more names have certificates", func(d api.Domains) bool {
				return d.Counts["serving"] > serving
			}).Counts["serving"]
			time.Sleep(time.Second) // each query takes CPU from the hosts
		}
		c.awaitServed(c.Hosts, bulkNames()...)
		c.Logf("%d names had certificates after %s, and were verified on all hosts after %s",
			bulkCustomers, c.ca.fetched.Load().Sub(began).Round(time.Millisecond), time.Since(began).Round(time.Millisecond))
	})
	c.Logf("they took %d orders", c.ca.Orders()-orders)
}

func listBeforeDNS(c *saas) {
	const name, written, reason = "xn--bcher-kva.customer.test", "Bücher.Customer.TEST.", "it has no A, AAAA or CNAME record"
	orders := c.ca.Orders()
	c.zone.missing.Store(name, true)
	c.app.add(written, "not a hostname", teamSite)
	c.awaitDomains("the name waits for DNS, and two entries are skipped", func(d api.Domains) bool {
		return d.Counts["skipped"] == 2 && slices.Contains(d.Names, api.Domain{Name: name, State: "waiting_for_dns", Reason: reason})
	})
	table := strings.Join(strings.Fields(c.exec(c.Hosts[1], "supervisord", "certs")), " ")
	if !strings.Contains(table, name+" waiting_for_dns – "+reason) {
		c.Errorf("certs lacks the name's state and reason: %s", table[max(0, len(table)-600):])
	}
	// Every alert is a problem first.
	status, err := c.leader().Status(c.Context())
	c.must(err)
	for _, p := range status.Problems {
		if text := strings.ToLower(fmt.Sprint(p.Key, p.Subject, p.Summary)); strings.Contains(text, "domain") ||
			strings.Contains(text, "cert") || strings.Contains(text, name) {
			c.Errorf("a customer's missing record is a problem: %+v", p)
		}
	}
	if n := c.ca.Orders() - orders; n > 0 {
		c.Errorf("the CA received %d orders before the record existed", n)
	}
	began := time.Now()
	c.zone.missing.Delete(name)
	c.awaitServed(c.Hosts, name)
	c.Logf("all hosts served the name %s after its record was added", time.Since(began).Round(time.Millisecond))
}

// unserved returns an error unless a host responds to a name with 404 over HTTP and HTTPS.
func (c *saas) unserved(h *hosts.Host, name string) error {
	return errors.Join(
		c.expect(h, &tls.Config{InsecureSkipVerify: true}, "https://"+name+"/", http.StatusNotFound, ""),
		c.expect(h, nil, "http://"+name+"/", http.StatusNotFound, ""))
}

func connectAsStrangers(c *saas) {
	leader, orders, round := c.leader(), c.ca.Orders(), 0
	index := func() uint64 {
		status, err := leader.Status(c.Context())
		c.must(err)
		return status.Raft.Commit
	}
	// The cluster also commits for other reasons. If strangers caused commits, no round would be without any.
	c.eventually("1,000 new names cause no commit", domainWait, func() string {
		round++
		before := index()
		var clients errgroup.Group
		clients.SetLimit(4)
		for n, name := range numberedNames(1000, fmt.Sprintf(".stranger-%d.test", round)) {
			clients.Go(func() error { return c.unserved(c.Hosts[n%len(c.Hosts)], name) })
		}
		c.must(clients.Wait())
		// This leaves time for a reaction, because the leader reads the list every 5 seconds.
		time.Sleep(6 * time.Second)
		commits := index() - before
		if c.Logf("round %d had %d commits", round, commits); commits > 0 {
			return fmt.Sprint(commits, " commits")
		}
		return ""
	})
	if n := c.ca.Orders() - orders; n > 0 {
		c.Errorf("the CA received %d orders", n)
	}
}

func requestList(c *saas) {
	for _, h := range c.Hosts {
		for _, site := range []string{"http://" + teamSite, "https://" + teamSite, "http://" + firstCustomer, "https://" + firstCustomer} {
			for _, path := range []string{
				listPath, listPath + "?all", listPath + "/", "/internal/%64omains", "//internal//domains", "/a/../internal/domains",
			} {
				if err := c.expect(h, c.trusting(), site+path, http.StatusNotFound, ""); err != nil {
					c.Errorf("invariant: the list is not hidden: %v", err)
				}
			}
		}
	}
}

func serveBadLists(c *saas) {
	defer c.app.breakList(nil)
	accepted := func(d api.Domains) bool { return d.Error == "" && d.Held == 0 }
	serving := c.awaitDomains("the list is accepted", accepted).Counts["serving"]
	for _, bad := range []struct {
		status       int
		length, body string
		// rejection is a part of the error, or "" if the lost names are held.
		rejection string
	}{
		{status: 500, body: firstCustomer, rejection: "status 500"},
		{status: 200, body: "<!DOCTYPE html>\n<html>\n<h1>Sign in</h1>\n</html>\n", rejection: "HTML"},
		{status: 200, length: "100000", body: strings.Join(bulkNames()[:150], "\n"), rejection: "incomplete"},
		{status: 200, body: strings.Join(numberedNames(5001, ".customer.test"), "\n"), rejection: "the limit is 5000"},
		{status: 200, body: strings.Join(bulkNames()[:bulkCustomers/2], "\n")},
	} {
		c.app.breakList(func(w http.ResponseWriter, _ *http.Request) {
			if bad.length != "" {
				w.Header().Set("Content-Length", bad.length)
			}
			w.WriteHeader(bad.status)
			fmt.Fprint(w, bad.body)
		})
		d := c.awaitDomains("the bad list is reported: "+bad.rejection, func(d api.Domains) bool {
			return strings.Contains(d.Error, bad.rejection) && (bad.rejection != "" || d.Held > 0)
		})
		if err := c.served(c.Hosts, append(bulkNames()[bulkCustomers-5:], firstCustomer)...); err != nil || d.Counts["serving"] != serving {
			c.Errorf("invariant: %d of %d names remain after a bad list (%q, %d held): %v", d.Counts["serving"], serving, d.Error, d.Held, err)
		}
	}
	c.must(c.served(c.Hosts, bulkNames()...))
	c.app.breakList(nil)
	c.awaitDomains("the list is accepted again", accepted)
}

func removeDomain(c *saas) {
	name, orders := bulkNames()[0], c.ca.Orders()
	c.withoutReload(teamSite, func() {
		c.app.remove(name)
		for _, h := range c.Hosts {
			c.eventually(h.Name+" stops serving "+name, domainWait, func() string {
				if err := c.unserved(h, name); err != nil {
					return err.Error()
				}
				return ""
			})
			if _, untrusted := errors.AsType[*tls.CertificateVerificationError](c.served([]*hosts.Host{h}, name)); !untrusted {
				c.Errorf("%s still presents the certificate of %s", h.Name, name)
			}
		}
		c.must(c.served(c.Hosts, bulkNames()[1]))
		c.app.add(name)
		c.awaitServed(c.Hosts, name)
	})
	if n := c.ca.Orders() - orders; n > 0 {
		c.Errorf("the name's return took %d orders", n)
	}
}

// overtakeCustomers deploys a new name while customers occupy all of their workers, and more of them wait.
func overtakeCustomers(c *saas) {
	const suffix, site, workers = ".slow.test", "www.team.test", 8
	names := numberedNames(workers+2, suffix)
	c.ca.hold(suffix)
	defer c.ca.release()
	c.app.add(names...)
	c.eventually("the customers' orders are in progress", domainWait, c.ca.holds(workers))
	began := time.Now()
	c.deploy(teamSite, site)
	c.awaitServed(c.Hosts, site)
	c.Logf("all hosts served the compose file's name %s after the deploy started", time.Since(began).Round(time.Millisecond))
	d := c.awaitDomains("the list is accepted", func(d api.Domains) bool { return d.Error == "" })
	if d.Counts["ordering"] != len(names) {
		c.Errorf("the compose file's name was served only after customers' orders had ended: %v", d.Counts)
	}
	c.ca.release()
	c.awaitServed(c.Hosts, names...)
}

func killLeaderDuringOrder(c *saas) {
	const name = "interrupted.customer.test"
	c.ca.hold(name)
	defer c.ca.release()
	c.app.add(name)
	c.eventually("the order is in progress", domainWait, c.ca.holds(1))
	leader, orders := c.leader(), c.ca.Orders()
	c.must(leader.KillDaemon(c.Context()))
	killed := time.Now()
	c.ca.release()
	c.awaitServed(c.Hosts, name)
	c.Logf("all hosts served the name %s after the kill of %s, and %s leads",
		time.Since(killed).Round(time.Millisecond), leader.Name, c.leader().Name)
	if c.ca.Orders() == orders {
		c.Error("the kill did not interrupt the order")
	}
}

func restartNginxAlone(c *saas) {
	// The first host responds to the test's queries.
	h := c.Hosts[1]
	if h == c.leader() {
		h = c.Hosts[2]
	}
	c.exec(h, "sh", "-ec", "systemctl stop supervisord; systemctl restart nginx")
	c.awaitServed([]*hosts.Host{h}, append(bulkNames(), firstCustomer, teamSite)...)
	if state := c.exec(h, "systemctl", "show", "-P", "ActiveState", "supervisord"); strings.TrimSpace(state) != "inactive" {
		c.Errorf("the daemon was not down, but %s", state)
	}
	// The CA could not validate a new name on this host, which is not the customer's fault.
	const added = "meanwhile.customer.test"
	gone, orders := bulkNames()[1], c.ca.Orders()
	c.app.remove(gone)
	c.app.add(added)
	c.awaitDomains("a new name waits for "+h.Name, func(d api.Domains) bool {
		return slices.ContainsFunc(d.Names, func(n api.Domain) bool {
			return n.Name == added && strings.Contains(n.Reason, h.IP+", which is correct")
		})
	})
	if n := c.ca.Orders() - orders; n > 0 {
		c.Errorf("the CA received %d orders that could fail", n)
	}
	// The returning daemon delivers the changes that it missed to the new nginx.
	c.exec(h, "systemctl", "start", "supervisord")
	c.eventually(h.Name+" stops serving "+gone, domainWait, func() string {
		if err := c.unserved(h, gone); err != nil {
			return err.Error()
		}
		return ""
	})
	c.awaitServed(c.Hosts, append(bulkNames()[2:], added)...)
}
