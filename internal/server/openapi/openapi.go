// Package openapi builds an OpenAPI 3.0 document, deriving its schemas from Go types.
package openapi

// Version is the version of the OpenAPI specification that documents follow.
const Version = "3.0.3"

// Document is an OpenAPI document.
type Document struct {
	OpenAPI string `json:"openapi"`
	Info    Info   `json:"info"`
	Tags    []Tag  `json:"tags"`
	// Paths maps a path, and then a lowercase method, to an operation.
	Paths      map[string]map[string]Operation `json:"paths"`
	Components Components                      `json:"components"`
}

// Info describes the API.
type Info struct {
	Title       string `json:"title"`
	Description string `json:"description"`
	Version     string `json:"version"`
}

// Tag is a group of operations.
type Tag struct {
	Name string `json:"name"`
}

// Components holds the definitions that operations refer to.
type Components struct {
	Schemas         map[string]*Schema        `json:"schemas"`
	SecuritySchemes map[string]SecurityScheme `json:"securitySchemes"`
}

// SecurityScheme is a way to authenticate.
type SecurityScheme struct {
	Type   string `json:"type"`
	Scheme string `json:"scheme"`
}

// Operation is one method of a path.
type Operation struct {
	ID          string       `json:"operationId"`
	Summary     string       `json:"summary"`
	Description string       `json:"description"`
	Tags        []string     `json:"tags"`
	Parameters  []Parameter  `json:"parameters,omitempty"`
	RequestBody *RequestBody `json:"requestBody,omitempty"`
	// Responses maps a status, or "default", to a response.
	Responses map[string]Response `json:"responses"`
	// Security lists alternatives. An empty alternative allows anonymous requests.
	Security []map[string][]string `json:"security"`
	// Role is the least role that the operation requires.
	Role string `json:"x-role"`
	// ProjectRole is the least role of a project token, or empty if the operation requires another token.
	ProjectRole string `json:"x-project-role,omitempty"`
}

// Parameter is a path or query parameter.
type Parameter struct {
	Name        string  `json:"name"`
	In          string  `json:"in"`
	Description string  `json:"description,omitempty"`
	Required    bool    `json:"required,omitempty"`
	Schema      *Schema `json:"schema"`
}

// RequestBody describes a request's body by media type.
type RequestBody struct {
	Required bool             `json:"required"`
	Content  map[string]Media `json:"content"`
}

// Response describes a response's body by media type.
type Response struct {
	Description string           `json:"description"`
	Content     map[string]Media `json:"content"`
}

// Media describes a body. For server-sent events, EventData describes each event's data.
type Media struct {
	Schema    *Schema `json:"schema"`
	EventData *Schema `json:"x-event-data,omitempty"`
}

// Schema describes a JSON value. The zero Schema allows any value but null.
type Schema struct {
	Description string             `json:"description,omitempty"`
	Ref         string             `json:"$ref,omitempty"`
	Type        string             `json:"type,omitempty"`
	Format      string             `json:"format,omitempty"`
	Nullable    bool               `json:"nullable,omitempty"`
	AllOf       []*Schema          `json:"allOf,omitempty"`
	Items       *Schema            `json:"items,omitempty"`
	Properties  map[string]*Schema `json:"properties,omitempty"`
	Required    []string           `json:"required,omitempty"`
	// Values describes the values of an object with arbitrary keys.
	Values *Schema `json:"additionalProperties,omitempty"`
}
