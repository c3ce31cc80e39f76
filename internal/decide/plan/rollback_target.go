package plan

import (
	"fmt"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// automaticTarget returns the revision that a failed release returns to, or why there is none. A
// revision that became healthy while a service was stopped proves nothing about that service.
func automaticTarget(c state.Cluster) (revision uint64, obstacle string) {
	good, retained := c.Releases.Get(state.ReleaseKey(c.Rollout.Good))
	if c.Rollout.Good == 0 || !retained {
		return 0, "there is no healthy revision to roll back to"
	}
	if good.Migration == state.MigrationUndone && c.NeedsMigration(good) {
		return 0, fmt.Sprintf("not rolled back because the restored data lacks the migration of revision %d; "+
			"choose a revision with supervisord rollback", good.Revision)
	}
	untried := startsUntried(c, good.Spec)
	if untried == "" {
		return good.Revision, ""
	}
	for revision = good.Revision; revision > 0; {
		r, _ := c.Releases.Get(state.ReleaseKey(revision))
		if r.State == state.ReleaseHealthy && startsUntried(c, r.Spec) == "" && !revertsOthers(c, good.Spec, r.Spec) {
			return revision, ""
		}
		if revision--; r.Back != 0 {
			revision = r.Back
		}
	}
	return 0, fmt.Sprintf("not rolled back because %s has never worked in revision %d; choose a revision with supervisord rollback",
		untried, good.Revision)
}

// startsUntried returns a service that a rollback to spec would start with an untried definition, or "".
func startsUntried(c state.Cluster, spec state.Spec) string {
	for _, name := range sortedNames(spec.Services) {
		s := spec.Services[name]
		replaced := c.Rollout.Of(name) || c.Rollout.Of(s.SidecarOf()) || s.Hash != c.Spec.Services[name].Hash
		runs := stopped(c, name) == "" && stopped(c, s.SidecarOf()) == ""
		if replaced && runs && isUntried(c, s) {
			return name
		}
	}
	return ""
}

// isUntried reports whether a definition was released while its service was stopped, and has not worked since.
func isUntried(c state.Cluster, s state.Service) bool {
	for r := range c.Releases.Values() {
		if slices.Contains(r.Untried, s.Name) && r.Spec.Services[s.Name].Hash == s.Hash {
			return true
		}
	}
	return false
}

// revertsOthers reports whether returning to earlier instead of good would undo a successful change of a
// service that is stateful or is not part of the release.
func revertsOthers(c state.Cluster, good, earlier state.Spec) bool {
	for name, s := range good.Services {
		reverted := s.Hash != earlier.Services[name].Hash && !isUntried(c, s)
		if reverted && (s.Stateful || !c.Rollout.Of(name)) {
			return true
		}
	}
	for name, s := range earlier.Services {
		if _, remains := good.Services[name]; !remains && !c.Rollout.Of(s.SidecarOf()) {
			return true
		}
	}
	return false
}
