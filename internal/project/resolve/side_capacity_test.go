package resolve_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestOnlyAReleaseDisplacesASideProject(t *testing.T) {
	files := func(host, version string) map[string]string {
		return map[string]string{composeFile: "name: shop\n" + webWith(
			"mem_limit: 16g, labels: {version: "+version+"}, x-ingress: {hosts: ["+host+"], port: 80}")}
	}
	h := withMain(t, files("shop.test", "a"))
	h.deployTo(state.DeployTarget{Project: "staging"}, newDirectory(t, files("staging.test", "a")).request())
	c, _ := h.cluster.Current()
	for _, name := range []string{"web", "staging.web"} {
		s, _ := c.Service(name)
		h.cluster.Must(t, state.Place{Service: name, Slot: 1, Host: "a", Revision: s.Hash})
	}
	release := newDirectory(t, files("shop.test", "b")).request()
	canary := release
	canary.Canary = 0.1
	if _, err := h.releases.Deploy(t.Context(), canary); err == nil || !strings.Contains(err.Error(), "no capacity") {
		t.Errorf("a canary that would wait forever gives %v", err)
	}
	done, err := h.releases.Deploy(t.Context(), release)
	if err != nil || !strings.Contains(fmt.Sprint(done.Warnings), "instances of staging.web are stopped") {
		t.Errorf("the release gives %v, %v", done.Warnings, err)
	}
}
