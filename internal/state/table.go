package state

import (
	"iter"
	"reflect"
	"time"
)

// Table is an immutable sorted map. Put and Delete return a new table that
// shares everything but the changed path with the old one, so a snapshot of a
// large cluster is free. Iteration is always in key order. The zero Table is
// empty and ready to use.
type Table[T any] struct{ tree tree }

// Every package that uses Cluster compiles each method of Table for each of its 35 value types, and
// again in two wrappers. A method therefore only converts types and leaves the work to tree. The
// iterators are inlined, or the variables that a loop uses would move to the heap.

// Len returns the number of keys.
func (t Table[T]) Len() int { return t.tree.len() }

// Get returns the value of a key and reports whether it exists.
//
//go:noinline
func (t Table[T]) Get(key string) (T, bool) {
	value, ok := t.tree.get(key).(T)
	return value, ok
}

// Put returns a table in which key has the value.
//
//go:noinline
func (t Table[T]) Put(key string, value T) Table[T] { return Table[T]{t.tree.put(key, value)} }

// Delete returns a table without the key.
func (t Table[T]) Delete(key string) Table[T] { return Table[T]{t.tree.delete(key)} }

// All iterates over the keys and values in key order.
func (t Table[T]) All() iter.Seq2[string, T] { return t.Prefix("") }

// Prefix iterates over the keys that start with prefix, in key order.
func (t Table[T]) Prefix(prefix string) iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		for c := t.tree.seek(prefix); c.next(); {
			if value, _ := c.value.(T); !yield(c.key, value) {
				return
			}
		}
	}
}

// Values iterates over the values in key order.
func (t Table[T]) Values() iter.Seq[T] {
	return func(yield func(T) bool) {
		for c := t.tree.seek(""); c.next(); {
			if value, _ := c.value.(T); !yield(value) {
				return
			}
		}
	}
}

// First returns the smallest key and its value.
//
//go:noinline
func (t Table[T]) First() (string, T, bool) {
	e := t.tree.first()
	value, ok := e.value.(T)
	return e.key, value, ok
}

// MarshalJSON writes the rows in key order.
//
//go:noinline
func (t Table[T]) MarshalJSON() ([]byte, error) { return t.tree.marshal((*T)(nil)) }

// UnmarshalJSON reads what MarshalJSON wrote.
//
//go:noinline
func (t *Table[T]) UnmarshalJSON(data []byte) error { return t.tree.unmarshal(data, (*T)(nil)) }

// convert returns a table with the same keys and converted values.
func convert[A, B any](t Table[A], value func(A) B) Table[B] {
	return Table[B]{buildTree(func(put func(string, any)) {
		for k, v := range t.All() {
			put(k, value(v))
		}
	})}
}

// shift adjusts times after the current time was set back, preserving their
// order.
type shift struct{ was, now time.Time }

func (s shift) moved(at time.Time) time.Time {
	switch {
	case at.After(s.was):
		return at.Add(s.now.Sub(s.was))
	case at.After(s.now):
		return s.now
	}
	return at
}

// shifted returns a table with the times in its values shifted.
func shifted[T any](s shift, t Table[T]) Table[T] {
	return convert(t, func(value T) T { return shiftedOne(s, value) })
}

func shiftedOne[T any](s shift, value T) T {
	moved, _ := s.move(reflect.ValueOf(value)).Interface().(T)
	return moved
}

// move returns a value with its times shifted. It copies referenced data, which
// may be shared.
func (s shift) move(v reflect.Value) reflect.Value {
	if at, ok := v.Interface().(time.Time); ok {
		return reflect.ValueOf(s.moved(at))
	}
	out := reflect.New(v.Type()).Elem()
	out.Set(v)
	switch v.Kind() {
	case reflect.Struct:
		for n := range v.NumField() {
			if v.Type().Field(n).IsExported() {
				out.Field(n).Set(s.move(v.Field(n)))
			}
		}
	case reflect.Pointer:
		if !v.IsNil() {
			out.Set(reflect.New(v.Type().Elem()))
			out.Elem().Set(s.move(v.Elem()))
		}
	case reflect.Slice:
		if of := v.Type().Elem().Kind(); !v.IsNil() && (of == reflect.Struct || of == reflect.Pointer) {
			out.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
			for n := range v.Len() {
				out.Index(n).Set(s.move(v.Index(n)))
			}
		}
	}
	return out
}

// filter returns a table with the rows for which keep is true.
func filter[T any](t Table[T], keep func(key string, value T) bool) Table[T] {
	for key, value := range t.All() {
		if !keep(key, value) {
			t = t.Delete(key)
		}
	}
	return t
}

func filterKeys[T any](t Table[T], keep func(key string) bool) Table[T] {
	return filter(t, func(key string, _ T) bool { return keep(key) })
}
