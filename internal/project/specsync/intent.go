package specsync

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/decide/diff"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// removalDelay is how long an edit that looks unfinished must stay unchanged. A script that
	// appends to a file closes it after each part.
	removalDelay = 5 * time.Second
	// editAuthor, followed by the host, is the author of an edit's release.
	editAuthor = "an edit on "
)

// postpones starts the removalDelay of the latest edit if it needs one, and reports whether it did.
func (s *Sync) postpones(ctx context.Context, active, edited state.Spec) bool {
	if !s.heldUntil.IsZero() || !(losesServices(active, edited) || onlyLosesText(active, edited)) {
		return false
	}
	s.log.InfoContext(ctx, "the edit removes things, waiting in case it is unfinished", "delay", removalDelay)
	s.heldUntil = time.Now().Add(removalDelay)
	if s.pending != nil {
		// The files must be compared again after the delay.
		s.pending.resolved = nil
	}
	return true
}

// losesServices reports whether an edit removes services and adds none.
func losesServices(active, edited state.Spec) bool {
	for name := range edited.Services {
		if _, exists := active.Services[name]; !exists {
			return false
		}
	}
	return len(edited.Services) < len(active.Services)
}

// onlyLosesText reports whether an edit shortens some of the project's files and adds to none.
func onlyLosesText(active, edited state.Spec) bool {
	if !isRemainder(active.Source, edited.Source) {
		return false
	}
	shorter := len(edited.Source) < len(active.Source)
	if active.Inputs == nil || edited.Inputs == nil {
		return shorter
	}
	for _, f := range edited.Inputs.Files {
		was, _ := active.Inputs.File(f.Name)
		if !isRemainder(string(was.Data), string(f.Data)) {
			return false
		}
		shorter = shorter || len(f.Data) < len(was.Data)
	}
	return shorter
}

// isRemainder reports whether deleting lines from a text, or truncating it, can leave rest.
func isRemainder(text, rest string) bool {
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, rest) {
			return true
		}
		rest = strings.TrimPrefix(rest, line)
	}
	return rest == ""
}

// warnOfUndoneDeploys records an event for each deployed image that an edit has reverted. c is the
// state before the edit.
func (s *Sync) warnOfUndoneDeploys(ctx context.Context, c state.Cluster, edited state.Spec, revision uint64) error {
	var notes []state.Command
	for _, service := range slices.Sorted(maps.Keys(edited.Services)) {
		image := diff.ImageOf(edited, service)
		deploy, reverted := diff.UndoneDeploy(c, service, image, isEdit)
		if !reverted || isEdit(deploy) {
			continue
		}
		deployed := diff.ImageOf(c.Spec, service)
		s.log.WarnContext(ctx, "the edit undoes a deploy", "service", service, "image", image, "deployed", deployed, "revision", deploy.Revision)
		// The severity is explicit because hosts that do not know the kind must record the same event.
		notes = append(notes, state.Note{Event: state.Event{
			Kind: state.EventDeployUndone, Severity: state.SeverityWarning, Host: s.host, Service: service,
			Revision: revision, Previous: deploy.Revision, By: deploy.By, Object: deployed, Target: image,
		}})
	}
	if len(notes) == 0 {
		return nil
	}
	return s.cluster.Propose(ctx, notes...)
}

func isEdit(r state.Release) bool { return strings.HasPrefix(r.By, editAuthor) }
