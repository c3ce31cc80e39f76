package problems

import (
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/decide/domains"
	"github.com/supervisord/supervisord/internal/state"
)

// Problems of x-ingress.domains. They name no customer, because anyone may read the status.
const (
	// DomainsUnknown means that the application's list cannot be read or is rejected.
	DomainsUnknown Key = "domains_unknown"
	// DomainsShrank means that the list has lost half of its names.
	DomainsShrank Key = "domains_shrank"
	// DomainsFailing means that orders fail for a reason that customers cannot fix.
	DomainsFailing Key = "domains_failing"
	// DomainsExpiring means that the renewals of many names fail together, whatever the reason.
	DomainsExpiring Key = "domains_expiring"
	// DomainsOffline means that a host's nginx runs, but serves none of the names.
	DomainsOffline Key = "domains_offline"
)

func customerDomains(v View) (all []Problem) {
	site, exists := domains.Site(v.Cluster)
	if !exists {
		return nil
	}
	add := func(key Key, summary, hint string) {
		all = append(all, Problem{
			Key: key, Severity: state.SeverityWarning, Subject: "domains of " + site.Name, Service: site.Name, Summary: summary, Hint: hint,
		})
	}
	l := v.Cluster.DomainList
	if l.Error != "" {
		add(DomainsUnknown, fmt.Sprintf("the domains of %s are not updated: %s", site.Name, l.Error),
			"check the response to x-ingress.domains.path")
		all[0].Since = l.ErrorSince
	}
	if l.Held > 0 {
		add(DomainsShrank, fmt.Sprintf("%d domains have left the list of %s together, and are still served", l.Held, site.Name),
			"fix the list, or remove them with supervisord certs acknowledge")
	}
	failing := 0
	limits := domains.LimitsOf(v.Cluster, v.Now)
	for d := range v.Cluster.Domains.Values() {
		if !domains.NeedsOperator(d, !site.Ingress.Domains.SkipCheck) {
			continue
		}
		// The failures outlast the need for an order, such as after the rollback of a wrong CA.
		if _, reason := limits.Status(d); reason != "" {
			failing++
		}
	}
	if failing > 0 {
		add(DomainsFailing, fmt.Sprintf("certificate orders keep failing for %d of the domains of %s", failing, site.Name),
			"run supervisord certs")
	} else if blocked := limits.FailingTogether(v.Cluster); len(blocked) > 0 {
		first := slices.MinFunc(blocked, func(a, b state.Domain) int { return a.Certificate.NotAfter.Compare(b.Certificate.NotAfter) })
		add(DomainsExpiring, fmt.Sprintf("%d of the domains of %s cannot be renewed, and the first expiry is on %s",
			len(blocked), site.Name, first.Certificate.NotAfter.UTC().Format(time.DateOnly)), "run supervisord certs")
	}
	return all
}

// NoHostServesDomains reports whether every permanent host that is in contact reports that its nginx is down or
// does not serve the customers' domains.
func (v View) NoHostServesDomains() bool {
	offline := func(c Check) bool {
		return Key(c.Name) == DomainsOffline || (c.Name == "nginx" && c.Severity == state.SeverityError)
	}
	reported := false
	for _, h := range v.Cluster.PermanentHosts() {
		if h.IsLost() {
			continue
		}
		if !slices.ContainsFunc(v.Facts[h.Name].Checks, offline) {
			return false
		}
		reported = true
	}
	return reported
}
