package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/decide/domains"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/ingress/customers"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/lbconfig"
)

// The real keeper runs on a modeled application, DNS and CA.
const (
	workingCA = "https://127.0.0.1:1/directory"
	// brokenCA fails every order.
	brokenCA  = "https://127.0.0.1:2/directory"
	orderTime = 2 * time.Second
	// firstCustomers is the number of customers at the start. The last one has no DNS record.
	firstCustomers = 8
)

// The flaws of a list, as the n of the step "spoil-list".
const (
	listIsRight = iota
	listFails
	listIsHTML
	listShrinks
	listIsTooLong
)

func customerName(n int) string { return fmt.Sprintf("c%d.customer.test", n) }

// customer is the truth about a hostname.
type customer struct {
	listed, leads bool
	// left is set from when the application drops the name until the cluster has done so.
	left bool
	// led is when its DNS last stopped leading to the cluster.
	led time.Time
}

// domainModel is the application, the customers' DNS and the CA.
type domainModel struct {
	w *world

	// mu is taken after the checker's lock, and before the world's guard.
	mu        sync.Mutex
	customers map[string]*customer
	flaw      int
	// shrank is when the application last responded with a list that had lost names by mistake.
	shrank time.Time
	// orders lists the times at which the CA heard of a name, and ordering counts its open orders.
	orders   []time.Time
	ordering int
	// outdated is the host with the oldest state format that can share the cluster, or nil.
	outdated *simHost
	domainFacts
}

func attachDomains(w *world) hooks {
	m := &domainModel{w: w, customers: map[string]*customer{}}
	for n := range firstCustomers {
		m.customers[customerName(n)] = &customer{listed: true, leads: n < firstCustomers-1}
	}
	// Customers have also entered names that the team has or may get.
	for _, name := range []string{"web.test", "web.staging.test"} {
		m.customers[name] = &customer{listed: true, leads: true}
	}
	var debt string
	return hooks{
		actions: m.actions(), parts: m.parts, assembled: m.assembled, commit: m.commit,
		tick: func(c state.Cluster) { debt = m.check(c) }, unsettled: func(state.Cluster) string { return debt },
	}
}

func (m *domainModel) locked(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

// change edits the customer with a number.
func (m *domainModel) change(n int, edit func(*customer)) {
	m.locked(func() {
		if m.customers[customerName(n)] == nil {
			m.customers[customerName(n)] = &customer{}
		}
		edit(m.customers[customerName(n)])
	})
}

func (m *domainModel) actions() map[string]func(step) {
	w := m.w
	join := func(k *customer) { k.listed, k.leads = true, true }
	spoil := func(flaw int) func() { return func() { m.locked(func() { m.flaw = flaw }) } }
	return map[string]func(step){
		// The DNS record follows after st.lasts.
		"list-domain": func(st step) {
			m.change(st.n, func(k *customer) { k.listed = true })
			w.afterward(st.lasts, func() { m.change(st.n, func(k *customer) { k.leads = true }) })
		},
		"list-domains": func(st step) {
			for n := range st.n {
				m.change(n, join)
			}
		},
		"unlist-domain": func(st step) { m.change(st.n, func(k *customer) { k.listed, k.left = false, true }) },
		"move-domain": func(st step) {
			m.change(st.n, func(k *customer) {
				if k.leads {
					k.leads, k.led = false, time.Now()
				}
			})
		},
		"renew-domain": func(st step) {
			w.command(state.OrderDomain{Demand: &state.DemandCertificate{Name: customerName(st.n)}})
		},
		"spoil-list":          func(st step) { spoil(st.n)(); w.afterward(st.lasts, spoil(listIsRight)) },
		"acknowledge-domains": func(step) { w.command(state.AcknowledgeDomains{}) },
		// The fault st.service hits the leader during the order for a new customer, or during a requested renewal.
		"interrupt-order": func(st step) {
			if m.change(st.n, join); st.n < firstCustomers {
				w.actions["renew-domain"](st)
			}
			open := w.holdsWithin(20*time.Second, orderTime/4, func() (open bool) {
				m.locked(func() { open = m.ordering > 0 })
				return open
			})
			if at := slices.Index(w.hosts, w.leader()); open && at >= 0 {
				m.reach("order meets " + st.service)
				w.actions[st.service](step{host: at, lasts: st.lasts})
			}
		},
		"outdate-host": func(st step) {
			restart := func(outdated *simHost) {
				m.locked(func() { m.outdated = outdated })
				h := w.host(st)
				w.disturbHost(h, time.Second, func() { h.end(agenttest.ErrKilled) }, h.start)
			}
			restart(w.host(st))
			w.afterward(st.lasts, func() { restart(nil) })
		},
	}
}

func (m *domainModel) reach(what string) { m.w.locked(func() { m.w.reached[what] = true }) }

func (m *domainModel) isOutdated(h *simHost) (outdated bool) {
	m.locked(func() { outdated = m.outdated == h })
	return outdated
}

func (m *domainModel) parts(h *simHost, p *node.Parts) {
	if m.isOutdated(h) {
		p.Self.Format = stateformat.Floor
	}
}

func (m *domainModel) assembled(h *simHost, n *node.Node) []func(context.Context) error {
	outside := domainHost{m, h, n}
	k := customers.Keeper{Cluster: n.Cluster, Network: outside, CA: outside, Log: slog.New(slog.DiscardHandler)}
	return []func(context.Context) error{func(ctx context.Context) error { return n.Log.WhileLeader(ctx, k.Lead) }}
}

// response returns the list as a careless application writes it.
func (m *domainModel) response() (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(m.customers)), func(name string) bool { return !m.customers[name].listed })
	switch m.flaw {
	case listFails:
		return "", errors.New("status 500")
	case listIsHTML:
		return "<html>\n<body>\n" + names[0] + "\n</body>\n</html>\n", nil
	case listShrinks:
		names, m.shrank = names[:2], time.Now()
	case listIsTooLong:
		names = names[:2]
		for n := range domains.Max {
			names = append(names, fmt.Sprintf("x%d.test", n))
		}
	}
	names = append(names, strings.ToUpper(names[0])+".", "*.customer.test", "caf\xe9 .test", "a "+strings.Repeat("é", 200))
	return strings.Join(names, "\r\n"), nil
}

// domainHost is what one daemon reaches of the model.
type domainHost struct {
	*domainModel
	host *simHost
	node *node.Node
}

// Read implements customers.Network.
func (h domainHost) Read(ctx context.Context, address string, _ lbconfig.Ingress) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if err := h.host.dial(ctx, address); err != nil {
		return "", err
	}
	answers := false
	h.w.locked(func() {
		for i := range h.w.latest.Instances.Values() {
			if i.Address != address {
				continue
			}
			if answers = h.w.boxes[i.ID].answers(); projectIn(i.Service) != "" {
				h.w.fail("domains-of-main-project", "the list is read from %s", i.ID)
			}
		}
	})
	if !answers {
		<-ctx.Done()
		return "", ctx.Err()
	}
	return h.response()
}

// Check implements customers.Network.
func (h domainHost) Check(ctx context.Context, _ string, _ lbconfig.Ingress, name string) (astray string) {
	if err := ctxtime.Sleep(ctx, 100*time.Millisecond); err != nil {
		return err.Error()
	}
	h.locked(func() {
		if k := h.customers[name]; k == nil || !k.leads {
			astray = "it has no DNS record"
		}
	})
	return astray
}

// Order implements customers.CA. It mirrors the certifier's place.
func (h domainHost) Order(ctx context.Context, t state.TLS, d state.Domain) bool {
	record := func(cmd state.OrderDomain) bool {
		err := h.node.Cluster.Propose(ctx, cmd)
		if err != nil {
			h.w.tracef("the order of %s is not recorded: %v", d.Name, err)
		}
		return err == nil
	}
	if !record(state.OrderDomain{Begin: &state.BeginCertOrder{Name: d.Name, Host: h.host.name}}) {
		return false
	}
	var serial int
	h.locked(func() { h.hear(d.Name); h.ordering, serial = h.ordering+1, len(h.orders) })
	defer h.locked(func() { h.ordering-- })
	if ctxtime.Sleep(ctx, orderTime) != nil {
		return false
	}
	now, failure := time.Now(), ""
	h.locked(func() {
		if k := h.customers[d.Name]; k == nil || !k.leads {
			failure = "dns: no record"
		}
	})
	if t.CA == brokenCA {
		failure = "malformed: injected"
	} else if h.node.Cluster.Now().After(now.Add(issuedLifetime)) {
		failure = "the certificate has expired"
	}
	if failure != "" {
		return record(state.OrderDomain{Fail: &state.FailCertOrder{Name: d.Name, Host: h.host.name, Error: failure}})
	}
	return record(state.OrderDomain{Keep: &state.KeepCertificate{Certificate: state.Certificate{
		Name: d.Name, Names: []string{d.Name}, Chain: "chain", Key: state.Sealed{Key: "key"}, CA: t.CA, Fingerprint: fmt.Sprint(serial),
		NotBefore: now, NotAfter: now.Add(issuedLifetime), RenewAt: now.Add(issuedLifetime * 2 / 3),
	}}})
}

// Renewal implements customers.CA.
func (domainHost) Renewal(_ context.Context, _ state.TLS, cert state.Certificate) (time.Time, error) {
	return cert.RenewAt, nil
}
