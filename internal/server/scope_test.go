package server

import (
	"slices"
	"testing"
)

func TestEveryRouteHasAScope(t *testing.T) {
	// These routes concern only the caller, or filter their response by the token.
	unscoped := []string{"GET /v1/projects", "GET /v1/sign-in", "DELETE /v1/sign-in", "POST /v1/sign-in/code"}
	for _, g := range (&server{}).groups() {
		for _, rt := range g.routes {
			switch {
			case rt.scope == 0:
				t.Errorf("%s has no scope", rt.pattern)
			case rt.scope == scopeCluster && rt.projectToken != 0 && !slices.Contains(unscoped, rt.pattern):
				t.Errorf("%s spans all projects, but admits project tokens", rt.pattern)
			case rt.projectToken != 0 && rt.projectToken < min(rt.needs, needsDeploy):
				t.Errorf("%s requires too weak a role of project tokens", rt.pattern)
			}
		}
	}
}
