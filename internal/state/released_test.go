package state

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// releasedLists maps a released format to the start of the SHA-256 of testdata/format-N.txt, which lists
// the commands and fields that the format added. The first list also covers all earlier formats.
// Add a list instead of changing one.
func releasedLists() map[int]string {
	return map[int]string{
		17: "89ea83747694d4ac", 18: "0b24b09754e62a03", 19: "31cb2ee7d854ccb8",
		20: "bfcb32990261f693", 21: "f7c6e35e8c899aff", 22: "6f8cb19bc24a1bb1", 23: "0b94e946bb963058", 24: "8f8d59b7794aea0b",
		25: "9bb7e83842322875", 26: "e3b0c44298fc1c14",
	}
}

// An older host stops at an unknown command, and silently drops an unknown field.
func TestReleasedFormatsDoNotChange(t *testing.T) {
	released, newest := readReleasedLists(t)
	current := storedShape()
	// Only the API set this field, so no log or snapshot has it.
	const neverStored = "field state.Event.former_kind state.EventKind"
	for _, line := range released {
		if !current[line] && line != neverStored {
			t.Errorf("released, but removed or changed: %s", line)
		}
		delete(current, line)
	}
	added := slices.Sorted(maps.Keys(current))
	if published := newestPublishedFormat(t); published > newest {
		t.Fatalf("format %d is released; add testdata/format-%[1]d.txt with these lines:\n%s", published, strings.Join(added, "\n"))
	}
	for _, line := range added {
		if needs := requiredFormat(line); needs <= newest {
			t.Errorf("%s: new, but hosts with the released format %d would get it; see docs/reference/compatibility.md", line, needs)
		}
	}
}

func TestRequiredFormatFollowsNestedFields(t *testing.T) {
	for line, want := range map[string]int{
		"field state.Mount.edit string":             stateformat.ExactDeploys,
		"field lbconfig.Ingress.port int":           stateformat.Floor,
		"command 04 correct_time state.CorrectTime": stateformat.Files,
	} {
		if got := requiredFormat(line); got != want {
			t.Errorf("%s requires format %d, want %d", line, got, want)
		}
	}
}

func readReleasedLists(t *testing.T) (lines []string, newest int) {
	t.Helper()
	for format, want := range releasedLists() {
		path := fmt.Sprintf("testdata/format-%d.txt", format)
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if sum := fmt.Sprintf("%x", sha256.Sum256(text)); !strings.HasPrefix(sum, want) {
			t.Errorf("%s was changed: its checksum is %s", path, sum)
		}
		for line := range strings.Lines(string(text)) {
			lines = append(lines, strings.TrimSpace(line))
		}
		newest = max(newest, format)
	}
	return lines, newest
}

// newestPublishedFormat returns the format of the first row with a commit in the table of versions.
func newestPublishedFormat(t *testing.T) int {
	t.Helper()
	text, err := os.ReadFile("../../docs/reference/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	row := regexp.MustCompile("`[0-9a-f]{7,}` \\| (\\d+) \\|").FindSubmatch(text)
	if row == nil {
		t.Fatal("docs/reference/compatibility.md has no table of versions")
	}
	format, err := strconv.Atoi(string(row[1]))
	if err != nil {
		t.Fatal(err)
	}
	return format
}

// shape is a set of lines that each describe a command or a field.
type shape map[string]bool

// storedShape describes everything that the Raft log and snapshots can hold.
func storedShape() shape {
	s := shape{}
	for _, d := range definitions {
		s[commandLine(d)] = true
		s.add(d.goType)
	}
	s.add(reflect.TypeFor[envelope]())
	s.add(reflect.TypeFor[encodedInProject]())
	s.add(reflect.TypeFor[snapshot]())
	s.add(reflect.TypeFor[sealedSpecs]())
	return s
}

func (s shape) add(t reflect.Type) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		s.add(t.Elem())
	case reflect.Struct:
		if strings.HasPrefix(t.Name(), "Table[") {
			get, _ := t.MethodByName("Get")
			s.add(get.Type.Out(0))
		}
		for line, f := range storedFields(t) {
			if !s[line] {
				s[line] = true
				s.add(f.Type)
			}
		}
	}
}

func commandLine(d definition) string {
	return fmt.Sprintf("command %02d %s %s", d.since, d.kind, d.goType)
}

// storedFields returns the fields of a struct that JSON has, by their lines.
func storedFields(t reflect.Type) map[string]reflect.StructField {
	fields := map[string]reflect.StructField{}
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if (f.IsExported() || f.Anonymous) && name != "-" {
			fields[fmt.Sprintf("field %s.%s %s", typeName(t), cmp.Or(name, f.Name), typeName(f.Type))] = f
		}
	}
	return fields
}

var importPath = regexp.MustCompile(`[\w./]+/`)

func typeName(t reflect.Type) string {
	if t.Kind() == reflect.Array {
		// autoscale.PerMetric has a JSON field for each element.
		return fmt.Sprintf("[%d]%s", t.Len(), typeName(t.Elem()))
	}
	// The lists have the names that the types had in their release.
	released := strings.NewReplacer("state.ServiceAdoption", "state.Takeover", "state.AdoptionState", "state.TakeoverState",
		"jsontext.Value", "json.RawMessage")
	return released.Replace(importPath.ReplaceAllString(t.String(), ""))
}

// requiredFormat returns the format that CanPropose requires for a command or for a field of a spec.
// For other fields it returns Format, because their writers may check Supports instead.
func requiredFormat(line string) int {
	for _, d := range definitions {
		if commandLine(d) == line {
			return d.since
		}
	}
	var spec Spec
	if setField(reflect.ValueOf(&spec).Elem(), line, shape{}) {
		return formatOf(SetSpec{Spec: spec})
	}
	return Format
}

// setField gives a value to the field within v that a line describes, and reports whether there is
// such a field. An empty line selects all of v.
func setField(v reflect.Value, line string, visited shape) (found bool) {
	switch t := v.Type(); t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		element := reflect.New(t.Elem()).Elem()
		if found = setField(element, line, visited); found {
			setElement(v, element)
		}
		return found
	case reflect.Struct:
		fields := storedFields(t)
		if f, ok := fields[line]; ok {
			return setField(v.FieldByIndex(f.Index), "", shape{})
		}
		for key, f := range fields {
			if !visited[key] {
				visited[key] = true
				found = setField(v.FieldByIndex(f.Index), line, visited) || found
				delete(visited, key)
			}
		}
	}
	if line != "" {
		return found
	}
	for _, example := range []reflect.Value{reflect.ValueOf("x"), reflect.ValueOf(true), reflect.ValueOf(1.0), reflect.ValueOf(time.Unix(1, 0))} {
		if example.CanConvert(v.Type()) {
			v.Set(example.Convert(v.Type()))
		}
	}
	return true
}

// setElement makes a pointer or collection hold one element.
func setElement(v, element reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(element.Addr())
	case reflect.Slice:
		v.Set(reflect.Append(v, element))
	case reflect.Array:
		v.Index(0).Set(element)
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), element)
	}
}
