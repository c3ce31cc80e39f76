package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// A site without visitors gives no responses to compare, so the leader requests its front page with and without
// the release. The release fails if only the old instances serve that page.

const (
	// baselineWait is how long a release that would disturb the old instances waits for their front page.
	baselineWait = 2 * time.Second
	// visitExpiry is how long a failed request holds a release without another request.
	visitExpiry = 5 * time.Second
)

// Visit is an instance's response to a request for its site's front page.
type Visit struct {
	Path string
	// Status is 0 if the request has timed out.
	Status int
	// Loops is set for a redirect to the same page.
	Loops bool
}

// IsPage reports whether a visitor gets content, or is sent on to a login or to another page.
func (v Visit) IsPage() bool {
	return v.Status != 0 && !v.Loops && (v.Status < 400 || v.Status == 401)
}

// IsBroken reports whether no application responds this way on purpose. An API may well have no front page.
func (v Visit) IsBroken() bool { return v.Status == 0 || v.Status >= 500 }

func (v Visit) String() string {
	switch {
	case v.Status == 0:
		return "GET " + v.Path + " gets no response"
	case v.Loops:
		return "GET " + v.Path + " redirects to itself"
	}
	return fmt.Sprintf("GET %s gets status %d", v.Path, v.Status)
}

// FrontPage is the evidence on a site's front page in a release.
type FrontPage struct {
	Revision uint64
	// Before and After are the latest responses without and with the release, or nil.
	Before, After *Visit
	// Since is when the first request with the release was sent, and At is when the latest has ended.
	Since, At time.Time
	// Pending is set while a request is in flight.
	Pending bool
}

// IsLost reports whether the page was served only without the release.
func (p FrontPage) IsLost() bool {
	return p.Before != nil && p.Before.IsPage() && p.After != nil && !p.After.IsPage()
}

// Visitable lists the instances that show a site's front page without and with the open release.
type Visitable struct {
	Old, Fresh []state.Instance
}

// HasFrontPage reports whether a site's instances respond to the requests for its front page.
func HasFrontPage(s state.Service) bool {
	in := s.Ingress
	if in == nil || in.Health.IgnoreErrors || in.Protocol == lbconfig.ProtocolGRPC {
		return false
	}
	// An application with only wildcard hostnames may fail for any name that it does not know.
	hasName := in.HealthHost() != "" || in.Internal != nil || len(in.Hosts) == 0 || slices.Contains(in.Hosts, lbconfig.AnyHost)
	isFile := slices.ContainsFunc(in.Files, func(f lbconfig.Files) bool { return f.Path == "/" }) && !in.IsGateway()
	return hasName && !isFile
}

// FrontPagesOnTrial maps each site whose front page can fail the open release to its instances.
func FrontPagesOnTrial(c state.Cluster) map[string]Visitable {
	good, known := c.Releases.Get(state.ReleaseKey(c.Rollout.Good))
	if !c.Rollout.Active() || c.Rollout.Back || !known {
		return nil
	}
	all := map[string]Visitable{}
	for name, site := range c.Spec.Services {
		if !HasFrontPage(site) || !HasFrontPage(good.Spec.Services[name]) {
			continue
		}
		if suspects := routeSuspects(c, name); len(suspects) > 0 {
			all[name] = visitable(c, site, good.Spec.Services[name], suspects)
		}
	}
	return all
}

func visitable(c state.Cluster, site, old state.Service, suspects []state.Service) (v Visitable) {
	// The site's instances show the release through the services behind them too.
	untouched, replaced := true, true
	for _, s := range suspects {
		if s.Name != site.Name {
			first, _ := readyTimes(c, s)
			untouched = untouched && first.IsZero() && c.Working(s.Name) > 0
			replaced = replaced && !first.IsZero() && allReplaced(c, s)
		}
	}
	for i := range c.Replicas(site.Name) {
		if i.Address == "" || c.OnLostHost(i) {
			continue
		}
		if i.Revision == old.Hash && untouched && (i.Phase == state.Ready || i.Reserve) {
			v.Old = append(v.Old, i)
		} else if i.Revision == site.Hash && replaced && i.Phase == state.Ready {
			v.Fresh = append(v.Fresh, i)
		}
	}
	return v
}

// frontPageOf returns the evidence on a site in the open release. It is zero if the site has enough requests
// for the comparison of its responses, which also sees the other pages.
func frontPageOf(d *draft, site string) FrontPage {
	ro := d.Cluster.Rollout
	p := d.FrontPages[site]
	if p.Revision != ro.Revision || errorSymptom().sum(from(d.Responses[site], later(ro.Began, p.Since))).of >= judgeLeast {
		return FrontPage{}
	}
	return p
}

// judgeFrontPages fails the release if a site has lost its front page, and reports whether it did. The first
// failures only hold the rollout.
func (r *round) judgeFrontPages() bool {
	for _, name := range sortedNames(r.Cluster.Spec.Services) {
		p := frontPageOf(r.draft, name)
		if !p.IsLost() || (!p.Pending && r.elapsed(p.At, visitExpiry)) {
			continue
		}
		suspects := routeSuspects(r.Cluster, name)
		if len(suspects) == 0 {
			continue
		}
		site := r.Cluster.Spec.Services[name]
		why := fmt.Sprintf("%s: %s, but got status %d before the release", name, p.After, p.Before.Status)
		judge := releaseJudge{cluster: r.Cluster, now: r.Now}
		undisturbed := judge.undisturbedSince(releaseTrial{site: site, suspects: suspects})
		if undisturbed.After(r.Now) {
			continue
		}
		if p.At.Sub(later(p.Since, undisturbed)) >= errorsPersist+site.Ingress.SlowStart {
			failForResponses(r.draft, suspects[0], why)
			return true
		}
		for _, s := range suspects {
			if r.doubts[s.Name] == "" {
				r.doubts[s.Name] = why
			}
		}
	}
	return false
}

// awaitsFrontPage reports whether the verdict on the release must wait for the response of a new instance.
func awaitsFrontPage(d *draft) bool {
	return slices.ContainsFunc(sortedNames(d.Cluster.Spec.Services), func(name string) bool {
		p := frontPageOf(d, name)
		return p.Pending && p.Before != nil && p.Before.IsPage() && p.After == nil
	})
}

// awaitsBaseline returns why a service must wait for the front page of a site's old instances, or "". A site
// that starts its new instances first need not wait, because its old instances stay.
func awaitsBaseline(d *draft, s state.Service) string {
	if d.FrontPages == nil || d.Now.Sub(d.Cluster.Rollout.Began) >= baselineWait {
		return ""
	}
	onTrial := FrontPagesOnTrial(d.Cluster)
	for _, name := range sortedNames(d.Cluster.Spec.Services) {
		p := d.FrontPages[name]
		asked := p.Revision == d.Cluster.Rollout.Revision && (p.Before != nil || !p.Pending)
		if len(onTrial[name].Old) == 0 || asked {
			continue
		}
		disturbs := slices.Contains(behind(d.Cluster.Spec, name), s.Name) || (s.Name == name && (s.Stateful || s.Update.StopFirst))
		if disturbs && !d.elapsed(d.Cluster.Rollout.Began, baselineWait) {
			return "waiting for the front page of " + name + " before the release"
		}
	}
	return ""
}
