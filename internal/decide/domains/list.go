// Package domains decides which of the hostnames that an application lists for its customers are served, and
// when their certificates are ordered. Package keeper acts on the leader, and package serving on every host.
package domains

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/idna"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

const (
	// Max is the length of the longest list.
	Max = 5000
	// maxSkipped is the number of skipped entries that the state names.
	maxSkipped = 100
	// smallLoss is the number of names that may always leave together, even if they are most of the list.
	smallLoss = 2
	// maxEntry is the size of the longest hostname in UTF-8. The conversion to ASCII takes quadratic time.
	maxEntry = 4 * 253
)

// Site returns the service that has x-ingress.domains. Side projects ignore the key.
func Site(c state.Cluster) (state.Service, bool) {
	return c.Main().Spec.DomainSite()
}

// Normalize returns a hostname in the form that DNS and certificates use.
func Normalize(text string) (string, error) {
	if strings.HasPrefix(text, "*") {
		return "", errors.New("wildcards are not supported")
	}
	if len(text) > maxEntry {
		return "", errors.New("too long for a hostname")
	}
	name, err := idna.Lookup.ToASCII(text)
	if name = strings.TrimSuffix(name, "."); err != nil || lbconfig.Certifiable(name) != "" {
		return "", errors.New("not a hostname such as shop.example.com")
	}
	return name, nil
}

// list is a parsed response.
type list struct {
	names   map[string]bool
	skipped []state.SkippedDomain
}

// parse reads one hostname per line. It rejects a response that is something else, such as an error
// page. One entry cannot cause that in a list that has others, because customers choose the entries.
func parse(body string) (l list, err error) {
	body = strings.TrimSpace(text.Decode(body))
	l.names = map[string]bool{}
	invalid := map[string]bool{}
	for line := range strings.FieldsFuncSeq(body, func(r rune) bool { return r == '\n' || r == '\r' }) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' || invalid[line] {
			continue
		}
		if name, err := Normalize(line); err == nil {
			l.names[name] = true
		} else {
			invalid[line] = true
			l.skipped = append(l.skipped, state.SkippedDomain{Name: text.Head(text.Line(line), 253), Reason: err.Error()})
		}
	}
	switch {
	case len(invalid) > len(l.names) && strings.ContainsAny(body[:1], "<{["):
		return l, errors.New("the response is HTML or JSON; expected one hostname per line")
	case len(invalid) > 0 && len(l.names) == 0:
		return l, errors.New("no line of the response is a hostname")
	case len(l.names) > Max:
		return l, fmt.Errorf("the list has %d names, and the limit is %d", len(l.names), Max)
	}
	return l, nil
}

// teamNames holds the hostnames of all projects. A name that starts with a dot covers all names below it.
type teamNames []string

func teamNamesOf(c state.Cluster) (all teamNames) {
	for view := range c.Views() {
		for _, s := range view.Spec.Services {
			if s.Ingress != nil {
				all = append(all, s.Ingress.Hosts...)
			}
		}
		for h := range view.Spec.SecureHosts() {
			all = append(all, h.Name)
		}
		if p := view.Spec.StatusPage; p != nil {
			all = append(all, p.Host)
		}
		if p := view.Spec.Previews; p != nil {
			all = append(all, "*."+p.Domain)
		}
	}
	for n, name := range all {
		all[n] = strings.TrimPrefix(strings.ToLower(name), "*")
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (t teamNames) has(name string) bool {
	for rest := name; ; {
		if _, found := slices.BinarySearch(t, rest); found {
			return true
		}
		dot := strings.IndexByte(rest[1:], '.')
		if dot < 0 {
			return false
		}
		rest = rest[dot+1:]
	}
}

// Update returns the command that brings the state up to date with a response, or with the error of the request.
func Update(c state.Cluster, body string, failure error, now time.Time) state.ListDomains {
	l, err := parse(body)
	if failure != nil {
		err = failure
	}
	team := teamNamesOf(c)
	cmd := state.ListDomains{Forget: obsolete(c, now, false)}
	var lost []string
	listed := 0
	for d := range c.Domains.Values() {
		switch {
		case !d.Left.IsZero():
		case team.has(d.Name):
			cmd.Remove = append(cmd.Remove, d.Name)
		case !l.names[d.Name]:
			lost = append(lost, d.Name)
			fallthrough
		default:
			listed++
		}
	}
	var add []string
	for _, name := range slices.Sorted(maps.Keys(l.names)) {
		if d, known := c.Domains.Get(name); team.has(name) {
			l.skipped = append(l.skipped, state.SkippedDomain{Name: name, Reason: "it belongs to a site of a project"})
		} else if !known || !d.Left.IsZero() {
			add = append(add, name)
		}
	}
	was := c.DomainList
	if err != nil {
		cmd.Error = text.Error(err, 300)
		cmd.Held = was.Held
		cmd.Skipped = was.Skipped
		cmd.SkippedCount = was.SkippedCount
		return cmd
	}
	if len(lost) > max(smallLoss, was.Acknowledged) && (2*len(lost) >= listed || (was.Held > 0 && len(lost) >= was.Held)) {
		// New names must not end the hold, and must not exceed the limit together with the held ones.
		cmd.Held = len(lost)
		lost = nil
		add = add[:min(len(add), max(0, Max-listed))]
	}
	cmd.Add, cmd.Remove = add, append(cmd.Remove, lost...)
	cmd.Forget = slices.DeleteFunc(cmd.Forget, func(name string) bool { return l.names[name] })
	slices.SortFunc(l.skipped, func(a, b state.SkippedDomain) int { return strings.Compare(a.Name, b.Name) })
	cmd.Skipped = l.skipped[:min(len(l.skipped), maxSkipped)]
	cmd.SkippedCount = len(l.skipped)
	return cmd
}

// Retire is Update for a cluster without a site. The names stay listed while they have certificates,
// so that they are served as soon as a rollback or a deploy brings the key back.
func Retire(c state.Cluster, now time.Time) state.ListDomains {
	return state.ListDomains{Forget: obsolete(c, now, true)}
}

// Removal returns the event for the revision that has left a cluster without a site. due is false if no name was
// served, or if the event has been recorded.
func Removal(c state.Cluster) (e state.Event, due bool) {
	e = state.Event{Kind: state.EventDomainsRemoved, Severity: state.SeverityWarning, Count: c.ServedDomains()}
	for r := range c.Releases.Values() {
		if site, had := r.Spec.DomainSite(); had {
			e.Service = site.Name
			e.Revision = r.Revision + 1
		}
	}
	removal, retained := c.Releases.Get(state.ReleaseKey(e.Revision))
	_, oldest, _ := c.Events.First()
	mayBeDisplaced := oldest.At.After(removal.At)
	if e.Count == 0 || !retained || mayBeDisplaced {
		return e, false
	}
	for old := range c.Events.Values() {
		if old.Kind == e.Kind && old.Revision == e.Revision {
			return e, false
		}
	}
	return e, true
}

// obsolete returns the names that have left and have neither a valid certificate nor a backoff. If more
// than Max remain, it adds those that left first. If all is set, listed names count as having left.
func obsolete(c state.Cluster, now time.Time, all bool) (names []string) {
	var retained []state.Domain
	for d := range c.Domains.Values() {
		ordering := d.Order.Ended.IsZero() && now.Sub(d.Order.Began) < time.Hour
		switch {
		case d.Left.IsZero() && !all:
		case now.Before(d.Certificate.NotAfter) || now.Before(d.Order.Next) || ordering:
			retained = append(retained, d)
		default:
			names = append(names, d.Name)
		}
	}
	retained = slices.DeleteFunc(retained, func(d state.Domain) bool { return d.Left.IsZero() })
	slices.SortStableFunc(retained, func(a, b state.Domain) int { return a.Left.Compare(b.Left) })
	for _, d := range retained[:max(0, len(retained)-Max)] {
		names = append(names, d.Name)
	}
	return names
}

// Changes reports whether a command would change the state.
func Changes(c state.Cluster, cmd state.ListDomains) bool {
	l := c.DomainList
	return len(cmd.Add)+len(cmd.Remove)+len(cmd.Forget) > 0 || cmd.Error != l.Error || cmd.Held != l.Held ||
		cmd.SkippedCount != l.SkippedCount || !slices.Equal(cmd.Skipped, l.Skipped)
}
