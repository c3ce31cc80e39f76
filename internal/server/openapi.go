package server

import (
	"cmp"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/server/openapi"
	"github.com/supervisord/supervisord/supervisor/api"
)

const (
	mediaJSON    = "application/json"
	bearerScheme = "token"
)

// openAPI builds the OpenAPI document from the routes.
func (s *server) openAPI(*http.Request) (any, error) {
	schemas := openapi.Schemas{}
	doc := openapi.Document{
		OpenAPI: openapi.Version,
		Info: openapi.Info{
			Title: "supervisord", Version: "1",
			Description: "Any host serves the entire cluster. Responses can get new fields; ignore those that you do not know.",
		},
		Paths: map[string]map[string]openapi.Operation{},
		Components: openapi.Components{
			Schemas: schemas, SecuritySchemes: map[string]openapi.SecurityScheme{bearerScheme: {Type: "http", Scheme: "bearer"}},
		},
	}
	groups := s.groups()
	for _, g := range groups {
		for _, rt := range g.routes {
			if rt.request != nil {
				schemas.Request(reflect.TypeOf(rt.request))
			}
		}
	}
	for _, g := range groups {
		doc.Tags = append(doc.Tags, openapi.Tag{Name: g.title})
		for _, rt := range g.routes {
			method, path := rt.methodAndPath()
			if doc.Paths[path] == nil {
				doc.Paths[path] = map[string]openapi.Operation{}
			}
			doc.Paths[path][strings.ToLower(method)] = rt.operation(g.title, schemas)
		}
	}
	return doc, nil
}

// methodAndPath splits the route's pattern, with the path in OpenAPI's syntax.
func (rt route) methodAndPath() (method, path string) {
	method, path, _ = strings.Cut(rt.pattern, " ")
	if strings.HasSuffix(path, "/") {
		path += "{file}"
	}
	return method, strings.NewReplacer("{$}", "", "...}", "}").Replace(path)
}

var (
	pathParam = regexp.MustCompile(`\{(\w+)\}`)
	pathWord  = regexp.MustCompile(`\{?\w+`)
)

func (rt route) operation(tag string, schemas openapi.Schemas) openapi.Operation {
	method, path := rt.methodAndPath()
	op := openapi.Operation{
		ID: strings.ToLower(method), Summary: rt.summary, Tags: []string{tag},
		Responses: map[string]openapi.Response{
			"200":     {Description: "Success", Content: content(rt.produces, rt.response, schemas.Response)},
			"default": {Description: "Error", Content: content("", api.Error{}, schemas.Response)},
		},
	}
	op.Role, op.Description, op.Security = rt.needs.describe()
	if rt.projectToken != 0 {
		op.ProjectRole, _, _ = rt.projectToken.describe()
		op.Description += " Accepts a project token with the " + op.ProjectRole + " role."
	}
	if rt.unhealthy {
		op.Responses["503"] = openapi.Response{Description: "Not healthy", Content: op.Responses["200"].Content}
	}
	for _, word := range pathWord.FindAllString(strings.TrimPrefix(path, "/v1"), -1) {
		if name, ok := strings.CutPrefix(word, "{"); ok {
			op.ID = op.ID + "By"
			word = name
		}
		op.ID += strings.ToUpper(word[:1]) + word[1:]
	}
	for _, m := range pathParam.FindAllStringSubmatch(path, -1) {
		op.Parameters = append(op.Parameters, openapi.Parameter{Name: m[1], In: "path", Required: true, Schema: &openapi.Schema{Type: "string"}})
	}
	for _, p := range slices.Concat(rt.projectParams(), rt.query) {
		schema := &openapi.Schema{Type: string(p.kind)}
		if p.kind == paramTime {
			schema = &openapi.Schema{Type: "string", Format: string(paramTime)}
		}
		op.Parameters = append(op.Parameters, openapi.Parameter{Name: p.name, In: "query", Description: p.help, Schema: schema})
	}
	if rt.request != nil || rt.consumes != "" {
		op.RequestBody = &openapi.RequestBody{Required: true, Content: content(rt.consumes, rt.request, schemas.Request)}
	}
	return op
}

// content describes a body of a media type, which defaults to JSON. body is a value of
// the JSON type, or of the type of a stream's items. It may be nil.
func content(media string, body any, schemaOf func(reflect.Type) *openapi.Schema) map[string]openapi.Media {
	media = cmp.Or(media, mediaJSON)
	m := openapi.Media{Schema: &openapi.Schema{Type: "string"}}
	if !strings.HasPrefix(media, "text/") {
		m.Schema.Format = "binary"
	}
	switch {
	case body == nil:
	case media == mediaJSON:
		m.Schema = schemaOf(reflect.TypeOf(body))
	default:
		m.EventData = schemaOf(reflect.TypeOf(body))
	}
	return map[string]openapi.Media{media: m}
}

// describe returns a permission's least role, its description and its OpenAPI security
// requirements.
func (p permission) describe() (role, description string, security []map[string][]string) {
	anonymous := map[string][]string{}
	token := map[string][]string{bearerScheme: {}}
	switch p {
	case needsNothing:
		return "none", "Requires no token.", []map[string][]string{anonymous, token}
	case needsView:
		return "view", "Requires the read role, except from the host itself if the daemon runs without --require-token and --allow-host.", []map[string][]string{anonymous, token}
	case needsRead:
		role = "read"
	case needsRehearse:
		return "rehearse", "Requires the rehearse or deploy role.", []map[string][]string{token}
	case needsDeploy:
		role = "deploy"
	default:
		role = "admin"
	}
	return role, "Requires the " + role + " role.", []map[string][]string{token}
}
