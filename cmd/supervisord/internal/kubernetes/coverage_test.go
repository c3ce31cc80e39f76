package kubernetes

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

// without returns a copy of v, which is at the given path, in which the field at
// target is zero.
func without(v reflect.Value, path, target string) reflect.Value {
	out := reflect.New(v.Type()).Elem()
	if path == target {
		return out
	}
	if out.Set(v); v.IsZero() || (path != "" && !strings.HasPrefix(target, path+".")) {
		return out
	}
	switch v.Kind() {
	case reflect.Pointer:
		out.Set(without(v.Elem(), path, target).Addr())
	case reflect.Slice:
		out.SetZero()
		for _, item := range v.Seq2() {
			out.Set(reflect.Append(out, without(item, path, target)))
		}
	case reflect.Map:
		out.Set(reflect.MakeMap(v.Type()))
		for key, item := range v.Seq2() {
			out.SetMapIndex(key, without(item, path, target))
		}
	case reflect.Struct:
		for f, value := range v.Fields() {
			if f.IsExported() {
				out.FieldByIndex(f.Index).Set(without(value, pathOf(path, f), target))
			}
		}
	}
	return out
}

func pathOf(parent string, f reflect.StructField) string {
	if f.Anonymous {
		return parent
	}
	return strings.TrimPrefix(parent+"."+f.Name, ".")
}

// eachField calls visit with the path of each field below a type. It descends into the fields for which
// visit returns true.
func eachField(t reflect.Type, path string, visit func(path string) bool) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		eachField(t.Elem(), path, visit)
	case reflect.Struct:
		for f := range t.Fields() {
			if below := pathOf(path, f); f.IsExported() && (f.Anonymous || visit(below)) {
				eachField(f.Type, below, visit)
			}
		}
	}
}

// A field counts as converted if clearing it changes the output for testdata/shop.yml. The golden file
// shows in a diff every field that is new or no longer converted.
func TestFieldsThatAreNotConverted(t *testing.T) {
	unseen := gaps()
	project := shop(t)
	spec, want := project.Spec, Convert(project, options(true)).YAML()
	var lost strings.Builder
	eachField(reflect.TypeFor[state.Spec](), "", func(path string) bool {
		_, isGap := unseen[path]
		delete(unseen, path)
		project.Spec = without(reflect.ValueOf(spec), "", path).Interface().(state.Spec)
		isLost := !isGap && Convert(project, options(true)).YAML() == want
		if isLost {
			lost.WriteString(path + "\n")
		}
		return !isGap && !isLost
	})
	for path := range unseen {
		t.Errorf("%s is not a field of the spec", path)
	}
	golden(t, "testdata/unconverted.golden", lost.String())
}

// set makes the field at target non-zero, creating the values that contain it.
func set(v reflect.Value, path, target string) {
	if path != "" && !strings.HasPrefix(target+".", path+".") && !strings.HasPrefix(path, target+".") {
		return
	}
	switch kind := v.Kind(); {
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		set(v.Elem(), path, target)
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		set(v.Index(0), path, target)
	case kind == reflect.Map:
		item := reflect.New(v.Type().Elem()).Elem()
		set(item, path, target)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), item)
	case kind == reflect.Struct:
		for f, value := range v.Fields() {
			if f.IsExported() {
				set(value, pathOf(path, f), target)
			}
		}
	case kind == reflect.String:
		v.SetString("x")
	case kind == reflect.Bool:
		v.SetBool(true)
	case v.CanInt(), v.CanUint(), v.CanFloat():
		v.Set(reflect.ValueOf(7).Convert(v.Type()))
	}
}

func TestEveryGapIsListedOnlyIfSet(t *testing.T) {
	project := parse(t, "services: {web: {image: web, x-autoscale: {min: 1, max: 2}, x-ingress: {hosts: [a.example.com], port: 80}}}", nil)
	c := &converter{Project: project}
	if c.listUnconverted(); len(c.Notes) > 0 {
		t.Errorf("defaults are listed: %v", c.Notes)
	}
	for path, g := range gaps() {
		project.Spec, c.Notes = state.Spec{}, nil
		set(reflect.ValueOf(&project.Spec).Elem(), "", path)
		if c.listUnconverted(); len(c.Notes) != 1 || !strings.HasSuffix(c.Notes[0].Key, g.key) {
			t.Errorf("%s: %v", path, c.Notes)
		}
	}
}

func TestKeysThatAreNotHandledAreListed(t *testing.T) {
	project := parse(t, `
x-supervisor: {alerts: {host_cpu: false}}
services:
  base: {image: web, profiles: [unused], x-ingress: {hosts: [a.example.com], port: 80, max_body: 1m}}
  web:
    extends: base
    profiles: [used]
    x-autoscale: {min: 1, max: 2, scale_in: {window: 1m, cooldown: 1m}}
    x-ingress: {hosts: [a.example.com], port: 80, timeouts: {read: 1s}, health: {path: /, method: HEAD}}
`, map[string]string{".env": "COMPOSE_PROFILES=used\n"})
	c := &converter{Project: project}
	c.listUnhandled()
	slices.SortFunc(c.Notes, func(a, b Note) int { return strings.Compare(a.Key, b.Key) })
	want := []Note{
		{"services.web.x-autoscale.scale_in.window", noEquivalent},
		{"services.web.x-ingress.health.method", "a probe always uses GET"},
		{"services.web.x-ingress.max_body", "configure it in your ingress controller"},
		{"services.web.x-ingress.timeouts", "configure it in your ingress controller"},
		{"x-supervisor.alerts", "write Prometheus alerting rules"},
	}
	if !slices.Equal(c.Notes, want) {
		t.Errorf("got %v, want %v", c.Notes, want)
	}
}

func TestHandledKeysExist(t *testing.T) {
	keys := compose.Keys()
	for parent, names := range handledKeys() {
		for name := range strings.FieldsSeq(names) {
			if !slices.ContainsFunc(keys, func(k compose.Key) bool { return k.Parent() == parent && k.Name() == name }) {
				t.Errorf("%s has no key %s", parent, name)
			}
		}
	}
}
