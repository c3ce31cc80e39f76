package kubernetes

import (
	"reflect"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

// meaningless returns the fields of state.Spec that describe no setting of their
// own, with the reason.
func meaningless() map[string]string {
	const (
		bookkeeping = "identifies a revision"
		deployed    = "is set only in a deployed spec"
		external    = "is set only for external databases"
		claim       = "is covered by the note that the claim starts empty"
	)
	return map[string]string{
		"Revision": bookkeeping, "Hash": bookkeeping, "Source": bookkeeping, "Stays": bookkeeping, "Services.Hash": bookkeeping,
		"Project":  "corresponds to the namespace, which kubectl selects",
		"Networks": "is listed as a whole by listUnconverted",

		"Inputs": deployed, "Services.Container.Mounts.Copy": deployed, "Services.Container.Mounts.Edit": deployed,

		"Services.Project": "is set only with --project, which the export rejects",

		"Services.Autoscale.ExplicitCPU": "marks the CPU band as written; the band is converted either way",
		"Services.ExplicitDrain":         "marks the drain time as written; the time is converted either way",

		"Services.Declared": deployed, "Services.Container.Named": deployed, "Services.Container.Digest": deployed,
		"Services.Database.Address": external, "Services.Database.Backup": external, "Services.Database.Login": external,
		"Services.Database.Name": "repeats the service's name", "Services.Database.Engine": "only selects the default port",
		"Services.HasBuild":      "only keeps the last build at a deploy; the export names the image",
		"Services.Ingress.Users": "is the content of basic_auth, whose note covers it",
		"Services.SharedMounts":  claim, "Volumes.External": claim, "Services.Container.Mounts.NoCopy": claim,
	}
}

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

// leaves returns the paths of the fields below a type. It does not descend into
// the fields for which skip returns true.
func leaves(t reflect.Type, path string, skip func(path string) bool) (all []string) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return leaves(t.Elem(), path, skip)
	case reflect.Struct:
		for f := range t.Fields() {
			if below := pathOf(path, f); f.IsExported() && (f.Anonymous || !skip(below)) {
				all = append(all, leaves(f.Type, below, skip)...)
			}
		}
		return all
	}
	return []string{path}
}

// A field counts as converted if clearing it changes the output for
// testdata/shop.yml.
func TestEveryFieldIsConvertedOrListed(t *testing.T) {
	unseen := meaningless()
	for path, g := range gaps() {
		unseen[path] = g.key
	}
	project := shop(t)
	spec, want := project.Spec, Convert(project, options(true)).YAML()
	for _, path := range leaves(reflect.TypeFor[state.Spec](), "", func(path string) bool {
		_, known := unseen[path]
		delete(unseen, path)
		return known
	}) {
		project.Spec = without(reflect.ValueOf(spec), "", path).Interface().(state.Spec)
		if Convert(project, options(true)).YAML() == want {
			t.Errorf("%s is lost: convert it and set it in testdata/shop.yml, or add it to gaps in unconverted.go", path)
		}
	}
	for path := range unseen {
		t.Errorf("%s is not a field of the spec", path)
	}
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
