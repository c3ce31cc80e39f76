package reference

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
)

// apiDocument holds the parts of the OpenAPI document that the reference shows.
type apiDocument struct {
	Tags       []struct{ Name string }
	Paths      map[string]map[string]apiOperation
	Components struct{ Schemas map[string]apiSchema }
}

type apiOperation struct {
	Summary     string
	Tags        []string
	Role        string `json:"x-role"`
	ProjectRole string `json:"x-project-role"`
	Parameters  []struct {
		Name, In, Description string
		Schema                apiSchema
	}
	RequestBody apiBody
	Responses   map[string]apiBody
}

type apiBody struct {
	Content map[string]struct {
		Schema    apiSchema
		EventData *apiSchema `json:"x-event-data"`
	}
}

type apiSchema struct {
	Description  string
	Ref          string `json:"$ref"`
	Type, Format string
	AllOf        []apiSchema
	Items        *apiSchema
	Values       *apiSchema `json:"additionalProperties"`
	Properties   map[string]apiSchema
	Required     []string
}

const apiIntroduction = `# HTTP API reference

This page is generated from the OpenAPI document that every host serves at ` + "`/v1/openapi.json`" + `. See [HTTP API](../operate/api.md)
for authentication and examples.

Each route names the least role that it requires. *view* needs any token, except from the host itself if the daemon runs
without ` + "`--require-token` and `--allow-host`" + `. *none* never needs a token. Errors are returned as [exchange.Error](#exchangeerror).
`

// apiPage returns docs/reference/api.md.
func apiPage(t *testing.T) string {
	h, err := server.Handler(apitest.New().API(), server.Options{Log: slog.New(slog.DiscardHandler), Trusted: true})
	if err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/openapi.json", nil))
	var doc apiDocument
	if err := json.Unmarshal(w.Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	b.WriteString(apiIntroduction)
	for _, tag := range doc.Tags {
		fmt.Fprintf(&b, "\n## %s routes\n", tag.Name)
		for _, route := range slices.Sorted(maps.Keys(doc.Paths)) {
			for _, method := range slices.Sorted(maps.Keys(doc.Paths[route])) {
				if op := doc.Paths[route][method]; slices.Contains(op.Tags, tag.Name) {
					fmt.Fprintf(&b, "\n### %s %s\n\n%s", strings.ToUpper(method), route, op.text())
				}
			}
		}
	}
	b.WriteString("\n## Types\n\nIn responses, fields in bold are always present.\n")
	for _, name := range slices.Sorted(maps.Keys(doc.Components.Schemas)) {
		fmt.Fprintf(&b, "\n### %s\n\n%s\n", name, doc.Components.Schemas[name].fields())
	}
	return b.String()
}

func (op apiOperation) text() string {
	text := fmt.Sprintf("%s.\n\n- Role: %s\n", op.Summary, op.Role)
	if op.ProjectRole != "" {
		text += "- Role of a project token: " + op.ProjectRole + "\n"
	}
	for _, p := range op.Parameters {
		if p.In == "query" {
			text += fmt.Sprintf("- Query `%s` (%s): %s\n", p.Name, p.Schema.text(), p.Description)
		}
	}
	return text + op.RequestBody.text("Request") + op.Responses["200"].text("Response")
}

func (body apiBody) text(label string) (text string) {
	for _, media := range slices.Sorted(maps.Keys(body.Content)) {
		switch content := body.Content[media]; {
		case media == "application/json":
			text += fmt.Sprintf("- %s: %s\n", label, content.Schema.text())
		case content.EventData != nil:
			text += fmt.Sprintf("- %s: `%s` of %s\n", label, media, content.EventData.text())
		default:
			text += fmt.Sprintf("- %s: `%s`\n", label, media)
		}
	}
	return text
}

func (s apiSchema) text() string {
	switch {
	case s.Ref != "":
		name := path.Base(s.Ref)
		return fmt.Sprintf("[%s](#%s)", name, notInAnchors.ReplaceAllString(strings.ToLower(name), ""))
	case len(s.AllOf) > 0:
		return s.AllOf[0].text()
	case s.Items != nil:
		return "list of " + s.Items.text()
	case s.Values != nil:
		return "map of " + s.Values.text()
	case len(s.Properties) > 0:
		return "{" + s.fields() + "}"
	case s.Format == "date-time":
		return "time"
	case s.Format == "byte":
		return "base64"
	case s.Format == "int64" && strings.Contains(s.Description, "nanoseconds"):
		return "nanoseconds"
	case s.Type == "":
		return "any value"
	}
	return s.Type
}

func (s apiSchema) fields() string {
	var fields []string
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		label := "`" + name + "`"
		if slices.Contains(s.Required, name) {
			label = "**" + label + "**"
		}
		fields = append(fields, label+" "+s.Properties[name].text())
	}
	return strings.Join(fields, ", ")
}
