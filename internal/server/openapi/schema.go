package openapi

import (
	"cmp"
	"encoding"
	"encoding/json"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/autoscale"
)

// Schemas derives schemas from Go types by the rules of encoding/json. It maps the name
// of each struct type that it has seen to its schema.
type Schemas map[string]*Schema

// Request returns the schema of a request body. No field of the types that it includes is
// required, so all requests must be added before the responses.
func (s Schemas) Request(t reflect.Type) *Schema { return deriver{s, false}.schema(t) }

// Response returns the schema of a response body.
func (s Schemas) Response(t reflect.Type) *Schema { return deriver{s, true}.schema(t) }

type deriver struct {
	named Schemas
	// require marks the fields that are always encoded as required.
	require bool
}

func (d deriver) schema(t reflect.Type) *Schema {
	switch {
	case t.Kind() == reflect.Pointer:
		return nullable(d.schema(t.Elem()))
	case t == reflect.TypeFor[time.Time]():
		return &Schema{Type: "string", Format: "date-time"}
	case t == reflect.TypeFor[time.Duration]():
		return &Schema{Type: "integer", Format: "int64", Description: "A duration in nanoseconds."}
	case t == reflect.TypeFor[json.RawMessage]():
		return &Schema{Nullable: true}
	case t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return &Schema{Type: "string"}
	case perMetric(t):
		object := &Schema{Type: "object", Properties: map[string]*Schema{}}
		d.addMetrics(object, t)
		return object
	}
	return d.byKind(t)
}

func (d deriver) byKind(t reflect.Type) *Schema {
	switch t.Kind() {
	case reflect.Bool:
		return &Schema{Type: "boolean"}
	case reflect.String:
		return &Schema{Type: "string"}
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64, reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return &Schema{Type: "integer", Format: "int64"}
	case reflect.Float32, reflect.Float64:
		// A number with a custom encoding is null if it is unknown.
		return &Schema{Type: "number", Format: "double", Nullable: t.Implements(reflect.TypeFor[json.Marshaler]())}
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return &Schema{Type: "string", Format: "byte", Nullable: true}
		}
		return &Schema{Type: "array", Items: d.schema(t.Elem()), Nullable: true}
	case reflect.Array:
		return &Schema{Type: "array", Items: d.schema(t.Elem())}
	case reflect.Map:
		return &Schema{Type: "object", Values: d.schema(t.Elem()), Nullable: true}
	case reflect.Struct:
		return d.object(t)
	}
	return &Schema{Nullable: true}
}

func nullable(s *Schema) *Schema {
	if s.Ref != "" {
		return &Schema{Type: "object", AllOf: []*Schema{s}, Nullable: true}
	}
	s.Nullable = true
	return s
}

var notInName = regexp.MustCompile(`[^\w.]+`)

// schemaName returns the name of a type's schema. Generated clients use these names, so a type that gets
// another name in Go keeps its published name here.
func schemaName(t reflect.Type) string {
	name := notInName.ReplaceAllString(strings.TrimPrefix(path.Base(t.PkgPath())+"."+t.Name(), "api."), "_")
	published := map[string]string{"Adoptions": "Takeover", "state.ServiceAdoption": "state.Takeover", "server.autoscaleEdit": "autoscaleEdit"}
	return cmp.Or(published[name], name)
}

// object returns a reference for a named struct type, and the schema itself otherwise.
func (d deriver) object(t reflect.Type) *Schema {
	object := &Schema{Type: "object", Properties: map[string]*Schema{}}
	if t.Name() == "" {
		d.addFields(object, t, d.require)
		return object
	}
	name := schemaName(t)
	if _, seen := d.named[name]; !seen {
		d.named[name] = object
		d.addFields(object, t, d.require)
		slices.Sort(object.Required)
	}
	return &Schema{Ref: "#/components/schemas/" + name}
}

// addFields adds a struct's fields, followed by those of its embedded structs that they
// do not shadow.
func (d deriver) addFields(object *Schema, t reflect.Type, require bool) {
	var embedded []reflect.Type
	for field := range t.Fields() {
		tag := field.Tag.Get("json")
		name, options, _ := strings.Cut(tag, ",")
		switch {
		case tag == "-":
		case field.Anonymous && name == "" && indirect(field.Type).Kind() == reflect.Struct:
			embedded = append(embedded, field.Type)
		case name == "inline" && perMetric(field.Type):
			d.addMetrics(object, field.Type)
		case field.IsExported() && object.Properties[cmp.Or(name, field.Name)] == nil:
			name = cmp.Or(name, field.Name)
			omitted := strings.Contains(options, "omit")
			object.Properties[name] = d.field(field.Type, omitted)
			if require && !omitted {
				object.Required = append(object.Required, name)
			}
		}
	}
	for _, e := range embedded {
		d.addFields(object, indirect(e), require && e.Kind() != reflect.Pointer)
	}
}

// field returns the schema of a field. If the field can be omitted, nil is never encoded.
func (d deriver) field(t reflect.Type, omitted bool) *Schema {
	if !omitted {
		return d.schema(t)
	}
	s := d.schema(indirect(t))
	if t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		s.Nullable = false
	}
	return s
}

func indirect(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// perMetric reports whether t is an autoscale.PerMetric, an array that is encoded as an
// object with a field for each metric.
func perMetric(t reflect.Type) bool {
	return t.PkgPath() == reflect.TypeFor[autoscale.Use]().PkgPath() && strings.HasPrefix(t.Name(), "PerMetric[")
}

func (d deriver) addMetrics(object *Schema, t reflect.Type) {
	for _, m := range autoscale.Metrics() {
		object.Properties[m.String()] = d.schema(t.Elem())
	}
}
