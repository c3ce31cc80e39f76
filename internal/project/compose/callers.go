package compose

import (
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

var (
	nameLike = regexp.MustCompile(`[\w.-]+`)
	// hostVariable matches the start of a variable whose entire value may be a host name.
	hostVariable = regexp.MustCompile(`^\w*(HOST|ADDR|URL|UPSTREAM)\w*=$`)
	portSuffix   = regexp.MustCompile(`^:[0-9]`)
)

// callers maps a name to the sorted services that appear to connect to it: they depend on the
// service with that name, or use the name as a host name.
func (b *builder) callers(spec state.Spec) map[string][]string {
	all := map[string][]string{}
	for _, caller := range b.serviceNames() {
		s := spec.Services[caller]
		for _, d := range s.DependsOn {
			if !d.Completed {
				all[d.Service] = append(all[d.Service], caller)
			}
		}
		for _, text := range slices.Concat(s.Container.Environment, s.Container.Command) {
			for _, at := range nameLike.FindAllStringIndex(text, -1) {
				if name := text[at[0]:at[1]]; surroundsHost(text[:at[0]], text[at[1]:]) {
					all[name] = append(all[name], caller)
				}
			}
		}
	}
	return all
}

// surroundsHost reports whether a name between two texts is a host name: in a URL, before a port,
// or as the value of a variable such as DB_HOST.
func surroundsHost(before, after string) bool {
	if strings.HasSuffix(before, "//") || strings.HasSuffix(before, "@") {
		return after == "" || after[0] == ':' || after[0] == '/'
	}
	startsValue := before == "" || strings.HasSuffix(before, "=") || strings.HasSuffix(before, ",")
	return (startsValue && portSuffix.MatchString(after)) || (after == "" && hostVariable.MatchString(before))
}
