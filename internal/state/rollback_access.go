package state

import (
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/lbconfig"
)

// A rollback must not let in whom a later revision has locked out. An operator confirms that, and an
// automatic rollback retains the active rules of the sites.

// credentialName matches the usual names of variables that admit whoever knows their value.
var credentialName = regexp.MustCompile(`(?i)(^|_)(password|passwd|pass|secret|token|secret_?key(_base)?|api_?key|app_key|master_key|auth_key)S?$`)

// IsCredential reports whether the name of a variable suggests a password, token or key.
func IsCredential(name string) bool { return credentialName.MatchString(name) }

// Readmissions describes whom a rollback to an earlier spec would let in again. It has no secrets.
func (c Cluster) Readmissions(earlier Spec) (all []string) {
	// The instances of an unfinished release have not retired any credential yet.
	settled := c.Spec
	for r := range c.Releases.Values() {
		if r.State == ReleaseHealthy {
			settled = r.Spec
		}
	}
	for _, name := range slices.Sorted(maps.Keys(earlier.Services)) {
		old := earlier.Services[name]
		reasons := slices.Concat(widerAccess(c.Spec.Services[name], old), reopenedPorts(settled.Services[name], old),
			formerCredentials(settled.Services[name], old, c.Spec.Services[name]))
		for _, reason := range reasons {
			all = append(all, name+" "+reason)
		}
	}
	for _, f := range earlier.Inputs.orZero().Files {
		now, stored := settled.Inputs.File(f.Name)
		active, _ := c.Spec.Inputs.File(f.Name)
		if stored && f.Kind == InputSecret && now.ID != f.ID && active.ID != f.ID && !earlier.isListOfUsers(f.Name) {
			all = append(all, "the secret "+f.Name+" gets its earlier content")
		}
	}
	return all
}

// widerAccess describes whom the site of the earlier definition admits, but not that of the active one.
func widerAccess(active, earlier Service) (all []string) {
	if active.Ingress == nil || earlier.Ingress == nil {
		return nil
	}
	return slices.Concat(moreUsers(active.Ingress.Access, earlier.Ingress.Access), moreAddresses(active.Ingress.Allow, earlier.Ingress.Allow))
}

func moreUsers(active, earlier lbconfig.Access) (all []string) {
	switch {
	case active.BasicAuth == "":
		return nil
	case earlier.BasicAuth == "":
		return []string{"asks for no password"}
	case earlier.Users.Text == "" && earlier.BasicAuth != active.BasicAuth:
		return []string{"admits the users in " + earlier.BasicAuth}
	}
	current := strings.Split(active.Users.Text, "\n")
	for line := range strings.SplitSeq(earlier.Users.Text, "\n") {
		if user, _, isLogin := strings.Cut(line, ":"); isLogin && !strings.HasPrefix(line, "#") && !slices.Contains(current, line) {
			all = append(all, fmt.Sprintf("accepts an earlier password of %q", user))
		}
	}
	return all
}

func moreAddresses(active, earlier []string) (all []string) {
	if len(active) > 0 && len(earlier) == 0 {
		return []string{"admits every address"}
	}
	for _, text := range earlier {
		old := networkOf(text)
		covers := func(allowed string) bool {
			return allowed == text || (networkOf(allowed).Overlaps(old) && networkOf(allowed).Bits() <= old.Bits())
		}
		if len(active) > 0 && !slices.ContainsFunc(active, covers) {
			all = append(all, "admits "+text)
		}
	}
	return all
}

// networkOf returns the network of an entry of allow, or a prefix that overlaps nothing.
func networkOf(text string) netip.Prefix {
	if address, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(address, address.BitLen())
	}
	if network, err := netip.ParsePrefix(text); err == nil {
		return network
	}
	return netip.Prefix{}
}

// reopenedPorts describes the ports that the earlier definition publishes to more networks than a later one.
func reopenedPorts(later, earlier Service) (all []string) {
	for _, p := range earlier.Container.Ports {
		stillOpen := slices.ContainsFunc(later.Container.Ports, func(now Port) bool {
			return now.Target == p.Target && (now.HostIP == p.HostIP || now.OnAllAddresses())
		})
		isNowASite := later.Ingress != nil && later.Ingress.Port == int(p.Target) && later.Ingress.BasicAuth == "" && len(later.Ingress.Allow) == 0
		if later.Name != "" && !stillOpen && !isNowASite && !networkOf(p.HostIP).Addr().IsLoopback() {
			all = append(all, fmt.Sprintf("publishes port %d", p.Target))
		}
	}
	return all
}

// OnAllAddresses reports whether a port is published on every address of its host.
func (p Port) OnAllAddresses() bool {
	return p.HostIP == "" || networkOf(p.HostIP).Addr().IsUnspecified()
}

// formerCredentials describes the credentials that a later definition has replaced, and that the active one lacks too.
func formerCredentials(later, earlier, active Service) (all []string) {
	was, is := environmentOf(earlier), environmentOf(later)
	for _, name := range slices.Sorted(maps.Keys(was)) {
		if IsCredential(name) && is[name] != "" && is[name] != was[name] && environmentOf(active)[name] != was[name] {
			all = append(all, "gets its earlier "+name)
		}
	}
	return all
}

// isListOfUsers reports whether a stored file is in the basic_auth of a site.
func (s Spec) isListOfUsers(name string) bool {
	for _, service := range s.Services {
		if at := s.usersFile(service); at >= 0 && s.Inputs.Files[at].Name == name {
			return true
		}
	}
	return false
}

// usersFile returns the index in Inputs.Files of the basic_auth file of a service, or -1.
func (s Spec) usersFile(service Service) int {
	if service.Ingress == nil || service.Ingress.Users.Text == "" {
		return -1
	}
	name := service.Ingress.BasicAuth
	if !filepath.IsAbs(name) {
		name = filepath.Join(s.Inputs.orZero().Dir, name)
	}
	return s.storedAt(name)
}

// withActiveAccess returns the spec of an automatic rollback, whose sites admit no one that the active sites reject.
func (c Cluster) withActiveAccess(earlier Spec) Spec {
	if !c.Supports(stateformat.SafeDefaults) {
		return earlier
	}
	earlier.Services = maps.Clone(earlier.Services)
	for _, name := range slices.Sorted(maps.Keys(earlier.Services)) {
		s, active := earlier.Services[name], c.Spec.Services[name]
		if len(widerAccess(active, s)) == 0 {
			continue
		}
		in, rules := *s.Ingress, active.Ingress.Access
		if len(moreUsers(rules, in.Access)) > 0 {
			// Otherwise the next edit on a host would read the earlier users.
			earlier.Inputs = earlier.Inputs.withContentOf(earlier.usersFile(s), c.Spec.Inputs, c.Spec.usersFile(active))
			in.BasicAuth, in.Users = rules.BasicAuth, rules.Users
		}
		if len(moreAddresses(rules.Allow, in.Allow)) > 0 {
			in.Allow = rules.Allow
		}
		s.Ingress = &in
		earlier.Services[name] = s
	}
	return earlier
}

// sameAccess distinguishes a spec from the result of withActiveAccess. They have the same hash, so that the next
// rollback goes further back.
func (s Spec) sameAccess(other Spec) bool {
	for name, service := range s.Services {
		if len(widerAccess(service, other.Services[name]))+len(widerAccess(other.Services[name], service)) > 0 {
			return false
		}
	}
	return true
}
