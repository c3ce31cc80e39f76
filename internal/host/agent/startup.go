package agent

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// startTimeout is Service.StartTimeout with the container's effective Docker health
// check, which may come from its image. If that check decides readiness and the file sets
// no timeout, the instance also gets as long as Docker takes to call it unhealthy.
func startTimeout(s state.Service, c Container) time.Duration {
	limit := max(s.StartTimeout(), cmp.Or(s.Update.ReadyWithin, state.DefaultReadyWithin)+c.StartPeriod)
	if s.Ingress == nil && s.Database == nil && s.Update.ReadyWithin == 0 {
		limit = max(limit, c.StartPeriod+c.RetryPeriod)
	}
	return limit
}

// outlastsTimeout reports whether an instance keeps starting after its start timeout. The default timeout spares a
// stateless one if nothing else serves or would: a replacement would take just as long.
func (a *Agent) outlastsTimeout(s state.Service, i state.Instance) bool {
	switch c, _ := a.Replica.Current(); {
	case i.IsAdopted():
		return false
	case s.Stateful:
		return true
	case s.Update.ReadyWithin > 0, i.Role != state.RoleServing, i.Returning(), c.InPreview(i.Service):
		return false
	default:
		served := cmp.Or(s.SidecarOf(), i.Service)
		return c.Working(served) == 0 && !c.HasWayBack(served) && !c.HasWayBack(i.Service)
	}
}

// reportRedirect warns, once per revision, of a health check that only gets a redirect.
func (a *Agent) reportRedirect(ctx context.Context, s state.Service, c Container) {
	if a.Redirect == nil {
		return
	}
	response := a.Redirect(ctx, s, c)
	if response == "" {
		return
	}
	a.redirects.Lock()
	defer a.redirects.Unlock()
	cluster, _ := a.Replica.Current()
	cluster = cluster.For(s.Name)
	e := state.Event{Kind: state.EventCheckRedirected, Service: s.Name, Revision: cluster.Spec.Revision, Reason: response, Severity: state.SeverityWarning}
	for old := range cluster.Events.Values() {
		if old.Kind == e.Kind && old.Service == e.Service && old.Revision == e.Revision {
			return
		}
	}
	if err := a.report(ctx, state.Note{Event: e}); err != nil && ctx.Err() == nil {
		a.Log.WarnContext(ctx, "cannot report a redirected health check", "service", s.Name, "err", err)
	}
}

// traceLine matches the lines of a stack trace: blank and indented lines, and the frames of PHP and Go.
var traceLine = regexp.MustCompile(`^([ \t]|\s*$|#\d+ |(PHP )?Stack trace:|PHP +\d+\. |\[stacktrace\]|goroutine \d+ \[|created by |[\w./-]+\.[\w.*()\[\]-]+\([^)]*\)$)`)

// headlines returns the last n lines of a log. If the log is longer, stack traces are skipped,
// so that they do not push out their error messages.
func headlines(log []string, n int) []string {
	if len(log) <= n {
		return log
	}
	if rest := slices.DeleteFunc(slices.Clone(log), traceLine.MatchString); len(rest) > 0 {
		log = rest
	}
	return log[max(0, len(log)-n):]
}
