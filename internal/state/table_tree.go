package state

import (
	"encoding/json"
	"fmt"
	"reflect"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
)

// tree implements Table without type parameters. Its fields do not name the generic types of iradix and
// its methods are not inlined, because every package that uses a Table would compile them again.
type tree struct{ root *root }

// root holds an *iradix.Tree[entry].
type root struct{ radix any }

// entry repeats its key, so that iteration does not allocate a string for each row.
type entry struct {
	key   string
	value any
}

func radixOf(t tree) *iradix.Tree[entry] {
	if t.root == nil {
		return iradix.New[entry]()
	}
	return t.root.radix.(*iradix.Tree[entry])
}

// buildTree builds a tree from the entries that fill puts.
//
//go:noinline
func buildTree(fill func(put func(key string, value any))) tree {
	txn := iradix.New[entry]().Txn()
	fill(func(key string, value any) { txn.Insert([]byte(key), entry{key, value}) })
	return tree{&root{txn.Commit()}}
}

//go:noinline
func (t tree) len() int {
	if t.root == nil {
		return 0
	}
	return radixOf(t).Len()
}

// get returns nil if the key does not exist.
//
//go:noinline
func (t tree) get(key string) any {
	if t.root == nil {
		return nil
	}
	e, _ := radixOf(t).Get([]byte(key))
	return e.value
}

//go:noinline
func (t tree) put(key string, value any) tree {
	radix, _, _ := radixOf(t).Insert([]byte(key), entry{key, value})
	return tree{&root{radix}}
}

//go:noinline
func (t tree) delete(key string) tree {
	if t.root == nil {
		return t
	}
	radix, _, _ := radixOf(t).Delete([]byte(key))
	return tree{&root{radix}}
}

// first returns the zero entry if the tree is empty.
//
//go:noinline
func (t tree) first() entry {
	if t.root == nil {
		return entry{}
	}
	_, e, _ := radixOf(t).Root().Minimum()
	return e
}

// cursor visits the entries of a tree in key order.
type cursor struct {
	entry
	// iterator is an *iradix.Iterator[entry], or nil if the tree is empty.
	iterator any
}

// seek returns a cursor that is before the first key that starts with prefix.
//
//go:noinline
func (t tree) seek(prefix string) cursor {
	if t.len() == 0 {
		return cursor{}
	}
	iterator := radixOf(t).Root().Iterator()
	iterator.SeekPrefix([]byte(prefix))
	return cursor{iterator: iterator}
}

// next advances to the next entry and reports whether there is one.
//
//go:noinline
func (c *cursor) next() (ok bool) {
	if c.iterator != nil {
		_, c.entry, ok = c.iterator.(*iradix.Iterator[entry]).Next()
	}
	return ok
}

// newRows returns a pointer to a slice of n rows in their stored form. like is a nil pointer to the
// type of the values.
func newRows(like any, n int) reflect.Value {
	rows := reflect.New(reflect.SliceOf(reflect.StructOf([]reflect.StructField{
		{Name: "Key", Type: reflect.TypeFor[string](), Tag: `json:"k"`},
		{Name: "Value", Type: reflect.TypeOf(like).Elem(), Tag: `json:"v"`},
	})))
	rows.Elem().Set(reflect.MakeSlice(rows.Type().Elem(), n, n))
	return rows
}

//go:noinline
func (t tree) marshal(like any) ([]byte, error) {
	rows := newRows(like, t.len()).Elem()
	for c, n := t.seek(""), 0; c.next(); n++ {
		rows.Index(n).Field(0).SetString(c.key)
		if c.value != nil {
			rows.Index(n).Field(1).Set(reflect.ValueOf(c.value))
		}
	}
	return json.Marshal(rows.Interface())
}

//go:noinline
func (t *tree) unmarshal(data []byte, like any) error {
	rows := newRows(like, 0)
	if err := json.Unmarshal(data, rows.Interface()); err != nil {
		return fmt.Errorf("read table: %w", err)
	}
	*t = buildTree(func(put func(string, any)) {
		for _, row := range rows.Elem().Seq2() {
			put(row.Field(0).String(), row.Field(1).Interface())
		}
	})
	return nil
}
