package problems

import (
	"fmt"

	"github.com/supervisord/supervisord/supervisor/internal/ingress/domains"
	"github.com/supervisord/supervisord/supervisor/state"
)

// Problems of x-ingress.domains. They name no customer, because anyone may read the status.
const (
	// DomainsUnknown means that the application's list cannot be read or is rejected.
	DomainsUnknown Key = "domains_unknown"
	// DomainsShrank means that the list has lost half of its names.
	DomainsShrank Key = "domains_shrank"
	// DomainsFailing means that orders fail for a reason that customers cannot fix.
	DomainsFailing Key = "domains_failing"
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
	failing, limits := 0, domains.LimitsOf(v.Cluster, v.Now)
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
	}
	return all
}
