package state

import (
	"encoding/json"
	"fmt"
	"iter"
	"reflect"
	"time"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
)

// Table is an immutable sorted map. Put and Delete return a new table that
// shares everything but the changed path with the old one, so a snapshot of a
// large cluster is free. Iteration is always in key order. The zero Table is
// empty and ready to use.
type Table[T any] struct{ tree tree }

// Len returns the number of keys.
func (t Table[T]) Len() int { return t.tree.len() }

// Get returns the value of a key and reports whether it exists.
func (t Table[T]) Get(key string) (T, bool) {
	value, ok := t.tree.get(key).(T)
	return value, ok
}

// Put returns a table in which key has the value.
func (t Table[T]) Put(key string, value T) Table[T] { return Table[T]{t.tree.put(key, value)} }

// Delete returns a table without the key.
func (t Table[T]) Delete(key string) Table[T] { return Table[T]{t.tree.delete(key)} }

// All iterates over the keys and values in key order.
func (t Table[T]) All() iter.Seq2[string, T] { return t.Prefix("") }

// Prefix iterates over the keys that start with prefix, in key order.
func (t Table[T]) Prefix(prefix string) iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		t.tree.walk(prefix, func(k string, v any) bool {
			value, _ := v.(T)
			return yield(k, value)
		})
	}
}

// Values iterates over the values in key order.
func (t Table[T]) Values() iter.Seq[T] {
	return func(yield func(T) bool) {
		for _, v := range t.All() {
			if !yield(v) {
				return
			}
		}
	}
}

// First returns the smallest key and its value.
func (t Table[T]) First() (string, T, bool) {
	for k, v := range t.All() {
		return k, v, true
	}
	var zero T
	return "", zero, false
}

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

type row[T any] struct {
	Key   string `json:"k"`
	Value T      `json:"v"`
}

// MarshalJSON writes the rows in key order.
func (t Table[T]) MarshalJSON() ([]byte, error) {
	rows := make([]row[T], 0, t.Len())
	for k, v := range t.All() {
		rows = append(rows, row[T]{k, v})
	}
	return json.Marshal(rows)
}

// UnmarshalJSON reads what MarshalJSON wrote.
func (t *Table[T]) UnmarshalJSON(data []byte) error {
	var rows []row[T]
	if err := json.Unmarshal(data, &rows); err != nil {
		return fmt.Errorf("read table: %w", err)
	}
	t.tree = buildTree(func(put func(string, any)) {
		for _, r := range rows {
			put(r.Key, r.Value)
		}
	})
	return nil
}

// tree implements Table. It is not generic, because every package that uses a
// Table would otherwise recompile the tree for each value type.
type tree struct{ of *iradix.Tree[any] }

// buildTree builds a tree from the entries that fill puts.
func buildTree(fill func(put func(key string, value any))) tree {
	txn := iradix.New[any]().Txn()
	fill(func(key string, value any) { txn.Insert([]byte(key), value) })
	return tree{txn.Commit()}
}

func (t tree) len() int {
	if t.of == nil {
		return 0
	}
	return t.of.Len()
}

// get returns nil if the key does not exist.
func (t tree) get(key string) any {
	if t.of == nil {
		return nil
	}
	value, _ := t.of.Get([]byte(key))
	return value
}

func (t tree) put(key string, value any) tree {
	if t.of == nil {
		t.of = iradix.New[any]()
	}
	t.of, _, _ = t.of.Insert([]byte(key), value)
	return t
}

func (t tree) delete(key string) tree {
	if t.of != nil {
		t.of, _, _ = t.of.Delete([]byte(key))
	}
	return t
}

func (t tree) walk(prefix string, yield func(key string, value any) bool) {
	if t.of != nil {
		t.of.Root().WalkPrefix([]byte(prefix), func(k []byte, v any) bool { return !yield(string(k), v) })
	}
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
