package agent

import (
	"errors"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

var errPreviewData = errors.New("a volume still has the data of a preview that is being removed")

// previewWithDataOf returns a preview whose volume a host must delete before a service takes its name, or "".
func previewWithDataOf(c state.Cluster, s state.Service, host string) string {
	for name, p := range c.Projects.All() {
		if name == s.Project || !p.IsPreview() || !slices.Contains(c.UnconfirmedHosts(p), host) {
			continue
		}
		for _, held := range c.Storage.Prefix(state.Qualify(name, "")) {
			if held.Type == "volume" && slices.ContainsFunc(s.Container.Mounts, func(m state.Mount) bool { return m.Source == held.Source }) {
				return name
			}
		}
	}
	return ""
}
