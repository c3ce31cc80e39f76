package server

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/supervisord/supervisord/supervisor/api"
)

// route describes one endpoint. The mux, the permission check, the audit trail
// and the OpenAPI document are all derived from it.
type route struct {
	// pattern is the http.ServeMux pattern, including the method.
	pattern string
	needs   permission
	scope   routeScope
	// projectToken replaces needs for a token that is limited to projects. Zero denies such tokens.
	projectToken permission
	// summary is one line in the imperative, without a period.
	summary string
	query   []param
	// request and response are zero values of the JSON bodies' types, or nil if
	// there is no JSON body. For server-sent events, response is an event's data.
	request, response any
	// consumes and produces are the media types of bodies that are not JSON.
	consumes, produces string
	// unaudited exempts a route from the audit trail that changes nothing although its
	// method is not GET.
	unaudited bool
	// verbatim exempts a route from redaction whose purpose is to return secrets.
	verbatim bool
	// unhealthy is set if the route also sends its response with status 503.
	unhealthy bool
	// Exactly one of answer and serve is set. answer returns the JSON response, and
	// serve writes its own.
	answer func(*http.Request) (any, error)
	serve  http.HandlerFunc
}

// permission is what a route requires of its caller. Each level includes those
// before it, and a route without a level admits only administrators.
type permission int

const (
	// needsNothing admits everyone.
	needsNothing permission = iota + 1
	// needsView admits local callers without a token; see requiresToken.
	needsView
	needsRead
	// needsRehearse also admits the rehearse role, which has no other permission.
	needsRehearse
	needsDeploy
	needsAdmin
)

// param is a query parameter.
type param struct {
	name string
	kind paramKind
	help string
}

type paramKind string

const (
	paramString paramKind = "string"
	paramInt    paramKind = "integer"
	paramBool   paramKind = "boolean"
	paramTime   paramKind = "date-time"
)

// routeGroup is a section of the API reference.
type routeGroup struct {
	title  string
	routes []route
}

// groups returns all routes of the API.
func (s *server) groups() []routeGroup {
	return []routeGroup{
		{"Health and metrics", s.healthRoutes()},
		{"Status", s.statusRoutes()},
		{"Scaling and history", s.historyRoutes()},
		{"Events and logs", s.streamRoutes()},
		{"Deploys", slices.Concat(s.releaseRoutes(), s.diffRoutes(), s.readinessRoutes(), s.migrationRoutes(), s.uploadRoutes())},
		{"Projects", s.projectRoutes()},
		{"Operations", s.operationRoutes()},
		{"Backups and data", slices.Concat(s.backupRoutes(), s.dataRoutes(), s.standbyRoutes())},
		{"TLS certificates", slices.Concat(s.certRoutes(), s.domainRoutes())},
		{"Alerts", s.alertRoutes()},
		{"Hosts", s.hostRoutes()},
		{"Adoption", s.adoptionRoutes()},
		{"Access", s.accessRoutes()},
		{"Web UI", s.pageRoutes()},
	}
}

// mux returns a mux with all routes.
func (s *server) mux() *http.ServeMux {
	mux := http.NewServeMux()
	for _, g := range s.groups() {
		for _, rt := range g.routes {
			mux.Handle(rt.pattern, s.protect(rt))
		}
	}
	return mux
}

// protect returns the route's handler behind authentication, the permission check and the
// audit trail.
func (s *server) protect(rt route) http.Handler {
	serve := rt.serve
	if serve == nil {
		serve = s.answer(rt.answer)
	}
	method, _ := rt.methodAndPath()
	audited := s.Audit != nil && method != http.MethodGet && !rt.unaudited
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := &caller{kind: kindAnonymous, from: addressOf(r.RemoteAddr)}
		if rt.needs != needsNothing {
			c = s.authenticate(r)
		}
		c.verbatim = rt.verbatim
		ctx, ended := s.untilRevoked(r, c)
		defer ended()
		r = r.Clone(context.WithValue(ctx, callerKey{}, c))
		if audited {
			out := &auditWriter{ResponseWriter: w, record: func(status int) { s.record(r, status) }}
			// A handler that writes nothing responds with 200.
			defer out.start(http.StatusOK)
			w = out
		}
		if err := s.admit(rt, r); err != nil {
			s.fail(w, r, err)
			return
		}
		serve(w, r)
	})
}

// admit returns an error unless the caller may use the route in the request's project.
func (s *server) admit(rt route, r *http.Request) error {
	c := callerOf(r)
	needs := rt.needs
	if c.limited() {
		if needs = rt.projectToken; needs == 0 {
			return c.outOfScope(needsClusterToken)
		}
	}
	if !s.may(r, needs) {
		return denial(c, needs)
	}
	return s.enterProject(rt, r)
}

// may reports whether the caller of a request has a permission.
func (s *server) may(r *http.Request, p permission) bool {
	return p == needsNothing || (p == needsView && !s.requiresToken(r)) || callerOf(r).has(p)
}

// denial returns the error for a caller that lacks a permission.
func denial(c *caller, p permission) error {
	if c.denied != nil {
		return c.denied
	}
	role, _, _ := p.describe()
	return &api.Error{
		Status:  http.StatusForbidden,
		Message: fmt.Sprintf("this request requires the %s role, but %s has the %s role", role, c.name, c.role),
	}
}
