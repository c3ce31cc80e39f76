package sim

import (
	"reflect"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/decide/domains"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// The invariants of customer domains are:
//
//   - domain-order-justified: the CA hears only of listed names whose DNS has just led to the cluster,
//     and that have no fresh certificate.
//   - team-keeps-names: no name of a project's site is ordered for a customer.
//   - domain-orders-limited: the CA gets at most 240 orders in three hours.
//   - domains-follow-list: a listed name with correct DNS gets and renews its certificate, and an unlisted one leaves.
//   - bad-list-removes-nothing: a customer's name leaves only if the customer has left, or an operator has agreed.
//   - bad-list-adds-nothing: no name comes from an invalid entry, or from a list that is too long.
//   - domain-certificate-kept: no valid certificate is deleted.
//   - domains-are-quiet: an unchanged list or DNS record causes no commits, and no customer causes an event.
//   - domains-alert-operator: orders raise a problem only while they fail although DNS is right.
//   - domains-of-main-project: no side project is asked for the list.
const (
	domainLimit = 15 * time.Second
	// commitLag is how long a decision may take to be committed, or to be given up.
	commitLag = 15 * time.Second
)

// domainFacts is what the invariants remember.
type domainFacts struct {
	// team and owed map a name to the time since which a site has had it, and since which the cluster has owed work for it.
	team, owed map[string]time.Time
	// leader is the host that led at the last check, and troubled is the last time of a fault or an election.
	leader   *simHost
	troubled time.Time
	// skewed is the last time at which a clock was wrong.
	skewed time.Time
	// acknowledged is set from an acknowledgment until the next removal.
	acknowledged bool
	// repeated counts the consecutive commits that have changed nothing.
	repeated int
	ticks    int
}

func sitesOf(c state.Cluster) (hosts []string) {
	for _, s := range c.Services() {
		if s.Ingress != nil {
			hosts = append(hosts, s.Ingress.Hosts...)
		}
	}
	return hosts
}

func isListed(c state.Cluster, name string) bool {
	d, known := c.Domains.Get(name)
	return known && d.Left.IsZero()
}

// isFresh reports whether a domain needs no order at a time.
func isFresh(c state.Cluster, d state.Domain, at time.Time) bool {
	requested := d.Order.Demanded || d.Order.Ended.IsZero()
	return c.Spec.TLS != nil && d.Certificate.CA == c.Spec.TLS.CA && at.Before(d.Certificate.RenewAt) && !requested
}

// hear checks an order that reaches the CA. The caller must hold mu.
func (m *domainModel) hear(name string) {
	const checkValid, most, window = 30 * time.Second, 240, 3 * time.Hour
	if k := m.customers[name]; k == nil || (!k.leads && time.Since(k.led) > checkValid+commitLag) {
		m.w.fail("domain-order-justified", "%s is ordered, although it was never listed or its DNS leads elsewhere", name)
	}
	m.orders = append(m.orders, time.Now())
	if n := len(m.orders) - most - 1; n >= 0 && time.Since(m.orders[n]) < window-commitLag && m.skewed.Before(m.orders[n]) {
		m.w.fail("domain-orders-limited", "the CA has had %d orders in %s", most+1, time.Since(m.orders[n]))
	} else if n == -1 {
		m.reach("the order limit of domains")
	}
}

func (m *domainModel) commit(before, after state.Cluster, cmd state.Command) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch cmd := cmd.(type) {
	case state.AcknowledgeDomains:
		m.acknowledged = true
	case state.ListDomains:
		if n := slices.IndexFunc(cmd.Add, func(name string) bool { return m.customers[name] == nil }); n >= 0 {
			m.w.fail("bad-list-adds-nothing", "%s is added, although it is no customer's name", cmd.Add[n])
		}
		m.checkRemovals(before, after)
		m.checkRepetition(before, after)
	case state.CheckDomains:
		m.checkRepetition(before, after)
	case state.OrderDomain:
		m.checkOrder(before, cmd)
	default:
		return
	}
	if after.LastEvent != before.LastEvent {
		m.w.fail("domains-are-quiet", "%s causes the events %v", state.Kind(cmd), after.EventsAfter(before.LastEvent))
	}
}

func (m *domainModel) checkOrder(c state.Cluster, cmd state.OrderDomain) {
	if cmd.Keep != nil {
		if d, _ := c.Domains.Get(cmd.Keep.Certificate.Name); d.Served() {
			m.reach("a renewal of " + d.Name)
		}
		m.reach("a certificate for " + cmd.Keep.Certificate.Name)
	}
	if cmd.Begin == nil {
		return
	}
	d, _ := c.Domains.Get(cmd.Begin.Name)
	if since, taken := m.team[d.Name]; taken && time.Since(since) > commitLag {
		m.w.fail("team-keeps-names", "%s is ordered for a customer, although a site has had it for %s", d.Name, time.Since(since))
	}
	// A new leader may repeat the order whose result its predecessor has just committed.
	needless := isFresh(c, d, time.Now().Add(commitLag)) && time.Since(d.Certificate.NotBefore) > commitLag
	if !d.Left.IsZero() || (needless && !m.w.skewed.Load() && time.Since(m.troubled) > commitLag) {
		m.w.fail("domain-order-justified", "%s is ordered, although it has left or has a fresh certificate: %+v", d.Name, d)
	}
}

func (m *domainModel) checkRepetition(before, after state.Cluster) {
	same := reflect.DeepEqual(before.DomainList, after.DomainList) &&
		reflect.DeepEqual(slices.Collect(before.Domains.Values()), slices.Collect(after.Domains.Values()))
	// A commit whose result was lost is repeated.
	if m.repeated++; !same || time.Since(m.troubled) < commitLag {
		m.repeated = 0
	}
	if m.repeated > 1 {
		m.w.fail("domains-are-quiet", "%d commits in a row have changed nothing in %+v", m.repeated, after.DomainList)
	}
}

func (m *domainModel) checkRemovals(before, after state.Cluster) {
	var lost []string
	listed, sites := 0, sitesOf(before)
	for d := range before.Domains.Values() {
		_, kept := after.Domains.Get(d.Name)
		if !kept && time.Until(d.Certificate.NotAfter) > state.MaxSkew && !m.w.skewed.Load() {
			m.w.fail("domain-certificate-kept", "%s is forgotten with a certificate that is valid until %s", d.Name, d.Certificate.NotAfter)
		}
		if !d.Left.IsZero() || slices.Contains(sites, d.Name) {
			continue
		}
		if listed++; !kept || isListed(after, d.Name) {
			continue
		}
		if k := m.customers[d.Name]; k != nil && k.left {
			k.left = false
			m.reach("the removal of " + d.Name)
		} else {
			lost = append(lost, d.Name)
		}
	}
	if len(lost) == 0 {
		return
	}
	// Nothing distinguishes a small mistake from customers who have left.
	small := len(lost) <= 2 || 2*len(lost) < listed
	if time.Since(m.shrank) > commitLag || (!small && !m.acknowledged) {
		m.w.fail("bad-list-removes-nothing", "%v are removed", lost)
	} else if m.acknowledged {
		m.reach("an acknowledged removal")
	}
	m.acknowledged = false
}

// observe records the faults and the names of the sites, and reports whether all of a service's ready instances respond.
func (m *domainModel) observe(c state.Cluster, service string) (readable bool) {
	leader, team := m.w.leader(), map[string]time.Time{}
	for _, name := range sitesOf(c) {
		if team[name] = m.team[name]; team[name].IsZero() {
			team[name] = time.Now()
		}
	}
	m.w.guard.Lock()
	defer m.w.guard.Unlock()
	if m.w.skewed.Load() {
		m.skewed = time.Now()
	}
	if m.w.faults > 0 || leader == nil || leader != m.leader ||
		time.Since(m.w.idleUntil) < 2*time.Second {
		m.troubled = time.Now()
	}
	m.leader, m.team = leader, team
	for _, s := range c.Services() {
		if s.Project != "" && s.Ingress != nil && s.Ingress.Domains != nil {
			m.w.reached["the key in "+s.Project] = true
		}
	}
	for i := range c.Replicas(service) {
		if i.Phase != state.Ready || c.OnLostHost(i) {
			continue
		}
		if b := m.w.boxes[i.ID]; !b.answers() || m.w.machines[b.host].away {
			m.troubled = time.Now()
			return false
		}
		readable = true
	}
	return readable && m.flaw == listIsRight
}

// check runs every second. It returns what the cluster owes a customer.
func (m *domainModel) check(c state.Cluster) (unsettled string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	was := m.owed
	m.owed = nil
	site, exists := domains.Site(c)
	if !exists {
		m.team = nil
		return ""
	}
	readable := m.observe(c, site.Name)
	if m.ticks++; m.ticks%5 == 0 {
		m.checkProblems(c)
	}
	m.owed = map[string]time.Time{}
	for name, k := range m.customers {
		d, _ := c.Domains.Get(name)
		debt := m.debt(c, name, k, readable)
		if debt == "" {
			continue
		}
		if unsettled, m.owed[name] = name+" "+debt, was[name]; was[name].IsZero() {
			m.owed[name] = time.Now()
		}
		// Eight orders run at a time, and the checks of a name that stays astray become rarer.
		limit := domainLimit + orderTime*time.Duration(1+len(m.customers)/8)
		if d.Astray != "" {
			limit += min(time.Since(d.Since)/30, 10*time.Minute)
		}
		if time.Since(laterOf(m.owed[name], m.troubled.Add(commitLag))) > limit {
			m.w.fail("domains-follow-list", "%s for %s: %+v", unsettled, limit, d)
		}
	}
	return unsettled
}

// debt returns what is wrong with a name that the cluster could put right, or "".
func (m *domainModel) debt(c state.Cluster, name string, k *customer, readable bool) string {
	const reserved, longestBackoff = 60, 24 * time.Hour
	_, taken := m.team[name]
	d, _ := c.Domains.Get(name)
	left, _ := c.DomainList.OrdersLeft(time.Now())
	backoff := time.Until(d.Order.Next)
	switch wanted := k.listed && !taken; {
	case readable && wanted && !isListed(c, name):
		return "is missing"
	case readable && !wanted && isListed(c, name) && c.DomainList.Held == 0:
		return "has not left"
	case !wanted || !k.leads || !isListed(c, name) || isFresh(c, d, time.Now()):
	case left == 0 || (d.Served() && left <= reserved):
	case backoff <= 0 || backoff > longestBackoff:
		return "has no fresh certificate"
	}
	return ""
}

func (m *domainModel) checkProblems(c state.Cluster) {
	failing := slices.ContainsFunc(slices.Collect(c.Domains.Values()), func(d state.Domain) bool {
		k := m.customers[d.Name]
		return d.Left.IsZero() && d.Order.Failures > 0 && !isFresh(c, d, c.Time) && k != nil && (k.leads || d.Astray == "")
	})
	for _, p := range problems.Find(problems.View{Now: c.Time, Cluster: c, Connected: true}) {
		if m.reach("problem " + string(p.Key)); p.Key == problems.DomainsFailing && !failing && !m.w.skewed.Load() {
			m.w.fail("domains-alert-operator", "no name waits for a failing order, and the status says: %s", p.Summary)
		}
	}
}
