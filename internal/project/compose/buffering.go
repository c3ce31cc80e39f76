package compose

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/supervisord/supervisord/lbconfig"
)

// WithExplicitBuffering disables buffering for the sites that have "buffer_responses: false" in the text of
// a compose file. A revision from before stateformat.Capacity has no other record of that value.
func WithExplicitBuffering(sites []lbconfig.Site, source string) []lbconfig.Site {
	var file struct {
		Services map[string]struct {
			Ingress struct {
				Buffer string `yaml:"buffer_responses"`
			} `yaml:"x-ingress"`
		}
	}
	// If the text has another shape, the stored settings apply.
	if !strings.Contains(source, "buffer_responses") || yaml.Unmarshal([]byte(source), &file) != nil {
		return sites
	}
	sites = slices.Clone(sites)
	for n, site := range sites {
		// The value may be a variable, but the revision does record true.
		if file.Services[site.Service].Ingress.Buffer != "" && !site.Ingress.BufferResponses {
			sites[n].Ingress.StreamResponses = true
		}
	}
	return sites
}
