package operate

import (
	"fmt"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

func printCerts(s console.Screen, a api.Certs) {
	if len(a.Certs) == 0 {
		s.Printf("no domain uses TLS; set x-ingress.tls in the compose file to enable it\n")
		return
	}
	if a.CA != "" {
		s.Printf("issued by %s, validated by %s; %d of %d orders used in the last 24 hours\n\n", a.CA, a.Challenge, a.OrdersToday, a.OrdersPerDay)
	}
	rows := [][]console.Cell{console.Cells("DOMAIN", "STATE", "ISSUER", "EXPIRES", "LAST ATTEMPT", "NEXT", "NOTE")}
	for _, c := range a.Certs {
		rows = append(rows, row(c, a.At))
	}
	s.Table(rows)
	if a.Domains != nil {
		printDomains(s, *a.Domains)
	}
}

func row(c api.Cert, now time.Time) []console.Cell {
	st := console.Cell{Text: c.State, As: console.Good}
	switch c.State {
	case api.CertNone, api.CertExpired:
		st.As = console.Bad
	case api.CertOverdue:
		st.As = console.Warn
	}
	expires := ""
	last := ""
	next := ""
	if !c.NotAfter.IsZero() {
		expires = c.NotAfter.UTC().Format(time.DateOnly)
	}
	if !c.LastAttempt.IsZero() {
		last = console.Age(now.Sub(c.LastAttempt)) + " ago"
	}
	switch {
	case c.Ordering:
		next = "in progress"
	case c.NextAttempt.After(now):
		next = "in " + console.Age(c.NextAttempt.Sub(now))
	case !c.NextAttempt.IsZero() || (c.State == api.CertNone && c.TLS == "auto"):
		next = "now"
	}
	return []console.Cell{
		{Text: c.Name}, st, {Text: console.OrDash(c.Issuer)}, {Text: console.OrDash(expires)}, {Text: console.OrDash(last)},
		{Text: console.OrDash(next)}, {Text: note(c), As: console.Faint},
	}
}

// note returns additional status details for a certificate.
func note(c api.Cert) string {
	switch {
	case c.Error != "":
		where := ""
		if c.FailedAt != "" {
			where = " on " + c.FailedAt
		}
		note := fmt.Sprintf("%s in a row, last with %s%s: %s", console.Counted(c.Failures, "failure"), c.FailedChallenge, where, c.Error)
		if c.Waits != "" {
			note += "; " + c.Waits
		}
		return note
	case c.Waits != "":
		return c.Waits
	case c.Imported:
		return "imported"
	}
	return ""
}

func rehearsalRows(a api.Rehearsed) [][]console.Cell {
	rows := [][]console.Cell{console.Cells("HOST", "DOMAIN", "RESULT")}
	for _, r := range a.Results {
		result := console.Cell{Text: "ok", As: console.Good}
		if r.Error != "" {
			result = console.Cell{Text: r.Error, As: console.Bad}
		}
		rows = append(rows, []console.Cell{{Text: r.Host}, {Text: console.OrDash(r.Name)}, result})
	}
	return rows
}
