package compat_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// declaredPreview is the project whose launch failed in the fixtures with a declaration of previews.
const declaredPreview = "review-1"

func (o *opened) checkDeclaredPreview(t *testing.T) {
	t.Helper()
	declared := &state.Previews{Names: "review-*", Domain: "preview.test", Expire: 48 * time.Hour, Idle: 15 * time.Minute}
	if diff := cmp.Diff(declared, o.Spec.Previews); diff != "" {
		t.Errorf("the declaration (-want +read):\n%s", diff)
	}
	p, _ := o.Projects.Get(declaredPreview)
	web := p.Spec.Services[declaredPreview+".web"]
	if p.Expire != declared.Expire || p.Idle != declared.Idle || web.Ingress == nil {
		t.Fatalf("got the preview %+v", p)
	}
	ignored := &lbconfig.IdleIgnore{Paths: []string{"/ping"}, UserAgents: []string{"monitor"}}
	if diff := cmp.Diff(ignored, web.Ingress.IdleIgnore); diff != "" {
		t.Errorf("idle_ignore (-want +read):\n%s", diff)
	}
	failedLaunch := func(e state.Event) bool {
		return e.Kind == state.EventInstanceFailed && e.Service == web.Name && strings.Contains(e.Reason, "/missing")
	}
	if !slices.ContainsFunc(o.EventsAfter(0), failedLaunch) {
		t.Error("the Fail with a phase was not replayed")
	}
}
