package supervisor

import (
	"reflect"
	"testing"

	"github.com/supervisord/supervisord/supervisor/adoption"
	"github.com/supervisord/supervisord/supervisor/agent"
	"github.com/supervisord/supervisord/supervisor/appmetric"
	"github.com/supervisord/supervisord/supervisor/lead"
	"github.com/supervisord/supervisord/supervisor/specsync"
)

func TestEveryOptionReachesTheDaemon(t *testing.T) {
	var o Options
	checkCopied(t, reflect.ValueOf(&o).Elem(), func() reflect.Value { return reflect.ValueOf(o.internal()) })
}

func TestEveryPartReachesTheNode(t *testing.T) {
	p := Parts{
		Log: struct{ Log }{}, Peers: struct{ Peers }{}, Sampler: struct{ Sampler }{},
		Engine: struct{ agent.Engine }{}, Balance: struct{ agent.LoadBalancer }{}, Prober: struct{ agent.Prober }{},
		File: struct{ specsync.File }{}, Others: struct{ adoption.Engine }{},
		Runtime: struct{ appmetric.Runtime }{}, Journal: struct{ lead.Journal }{},
	}
	checkCopied(t, reflect.ValueOf(&p).Elem(), func() reflect.Value { return reflect.ValueOf(p.internal()) })
}

// checkCopied sets and clears each field of a struct, and expects the same in the converted struct.
func checkCopied(t *testing.T, released reflect.Value, convert func() reflect.Value) {
	t.Helper()
	for field, value := range released.Fields() {
		fill(value)
		if convert().FieldByName(field.Name).IsZero() {
			t.Errorf("%s is not copied", field.Name)
		}
		value.SetZero()
		if !convert().FieldByName(field.Name).IsZero() {
			t.Errorf("%s is set although the released field is not", field.Name)
		}
	}
}

// fill sets v to a nonzero value, unless it is an interface.
func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString("x")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int64:
		v.SetInt(1)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case reflect.Func:
		v.Set(reflect.MakeFunc(v.Type(), nil))
	case reflect.Struct:
		fill(v.Field(0))
	}
}
