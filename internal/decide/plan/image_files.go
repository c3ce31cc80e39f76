package plan

import (
	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/internal/state"
)

// firstReason returns the first result of a check of the active services that is not "".
func firstReason(c state.Cluster, check func(state.Cluster, state.Service) string) (state.Service, string) {
	for _, name := range sortedNames(c.Spec.Services) {
		if why := check(c, c.Spec.Services[name]); why != "" {
			return c.Spec.Services[name], why
		}
	}
	return state.Service{}, ""
}

// awaitsImageFiles returns why a service must wait for the hosts to copy the release's files, or "". All services
// of the release wait, so that a wrong image_dir fails it before a migration has run.
func awaitsImageFiles(c state.Cluster, s state.Service) string {
	if !c.Rollout.Of(s.Name) {
		return ""
	}
	_, why := firstReason(c, imagefiles.AwaitsCopies)
	return why
}

// awaitsPages returns why some host does not serve the files from the release's images, or "".
func awaitsPages(c state.Cluster) string {
	_, why := firstReason(c, imagefiles.AwaitsPages)
	return why
}

// judgeImageFiles fails the release if an image cannot supply its files, and reports whether it did.
func judgeImageFiles(d *draft) bool {
	s, why := firstReason(d.Cluster, imagefiles.Invalid)
	if why == "" || d.Cluster.Rollout.Back {
		return false
	}
	rollBackOrPause(d, s, why)
	return true
}
