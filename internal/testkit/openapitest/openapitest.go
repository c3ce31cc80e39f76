// Package openapitest checks responses against the API's OpenAPI document.
package openapitest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"mime"
	"regexp"
	"slices"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"
)

// Route is one operation of the document.
type Route struct {
	Method, Path string
	// Role is the least role that the route requires: none, view, read, deploy or admin.
	Role      string
	operation *openapi3.Operation
}

// Load validates a document and returns its routes, sorted by path. Its schemas reject
// unknown fields, so that a response cannot have more than is documented.
func Load(ctx context.Context, document []byte) ([]Route, error) {
	doc, err := openapi3.NewLoader().LoadFromData(document)
	if err == nil {
		err = doc.Validate(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("invalid OpenAPI document: %w", err)
	}
	for _, s := range doc.Components.Schemas {
		s.Value.AdditionalProperties.Has = new(false)
	}
	var routes []Route
	for _, path := range slices.Sorted(maps.Keys(doc.Paths.Map())) {
		operations := doc.Paths.Value(path).Operations()
		for _, method := range slices.Sorted(maps.Keys(operations)) {
			role, _ := operations[method].Extensions["x-role"].(string)
			routes = append(routes, Route{method, path, role, operations[method]})
		}
	}
	return routes, nil
}

func (r Route) String() string { return r.Method + " " + r.Path }

var pathParam = regexp.MustCompile(`\w+/\{\w+\}`)

// Fill returns the route's path with each parameter replaced by the value for the segment
// before it, such as values["hosts"] for /v1/hosts/{name}, or else by "1".
func (r Route) Fill(values map[string]string) string {
	return pathParam.ReplaceAllStringFunc(r.Path, func(match string) string {
		segment, _, _ := strings.Cut(match, "/")
		if value, ok := values[segment]; ok {
			return segment + "/" + value
		}
		return segment + "/1"
	})
}

// Streams reports whether the route responds with server-sent events.
func (r Route) Streams() bool {
	return r.operation.Responses.Status(200).Value.Content["text/event-stream"] != nil
}

// CheckRequest returns an error if a JSON body does not match the route's request schema.
func (r Route) CheckRequest(body []byte) error {
	if r.operation.RequestBody == nil {
		return fmt.Errorf("%s has no request body", r)
	}
	return check(r.operation.RequestBody.Value.Content, "application/json", body)
}

// CheckResponse returns an error if a response does not match the document.
func (r Route) CheckResponse(status int, contentType string, body []byte) error {
	return check(cmp.Or(r.operation.Responses.Status(status), r.operation.Responses.Default()).Value.Content, contentType, body)
}

func check(content openapi3.Content, contentType string, body []byte) error {
	kind, _, err := mime.ParseMediaType(contentType)
	if err != nil {
		return fmt.Errorf("content type %q: %w", contentType, err)
	}
	media := content.Get(kind)
	if media == nil {
		return fmt.Errorf("content type %s is not documented", kind)
	}
	if kind != "application/json" {
		return nil
	}
	var value any
	if err := json.Unmarshal(body, &value); err != nil {
		return err
	}
	return media.Schema.Value.VisitJSON(value)
}
