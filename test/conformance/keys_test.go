package conformance_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/docker/build"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/project/composebuild"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// Outcomes of a key. testdata/keys.yml explains them.
const (
	sent     = "sent"
	planned  = "planned"
	warned   = "warned"
	rejected = "rejected"
	inert    = "inert"
)

// keyCase sets one key in a file and names the expected outcome.
type keyCase struct {
	key, outcome, want string
	value              any
	// with is merged into the file before the key is set.
	with map[string]any
}

func readKeyCases(t *testing.T) (all []keyCase) {
	t.Helper()
	text, err := os.ReadFile("testdata/keys.yml")
	if err != nil {
		t.Fatal(err)
	}
	var groups []struct {
		Under string
		With  map[string]any
		Keys  map[string][]any
	}
	if err := yaml.Unmarshal(text, &groups); err != nil {
		t.Fatal(err)
	}
	for _, g := range groups {
		for _, name := range slices.Sorted(maps.Keys(g.Keys)) {
			row := append(g.Keys[name], "")
			all = append(all, keyCase{key: strings.TrimPrefix(g.Under+"."+name, "."), with: g.With, value: row[0], outcome: fmt.Sprint(row[1]), want: fmt.Sprint(row[2])})
		}
	}
	return all
}

// unaccounted returns the keys that have no case. A key needs none if its subkeys have
// cases, or if one of its parents is never honored.
func unaccounted(keys []string, cases []keyCase) []string {
	honored := func(key string) bool {
		return slices.ContainsFunc(cases, func(c keyCase) bool {
			return (c.key == key || strings.HasPrefix(c.key, key+".")) && (c.outcome == sent || c.outcome == planned)
		})
	}
	return slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
		return slices.ContainsFunc(cases, func(c keyCase) bool {
			return c.key == key || strings.HasPrefix(c.key, key+".") || (strings.HasPrefix(key, c.key+".") && !honored(c.key))
		})
	})
}

func TestEveryKeyIsAccountedFor(t *testing.T) {
	t.Parallel()
	keys, cases, dir := schemaKeys(t), readKeyCases(t), projectDirectory(t)
	for _, key := range unaccounted(keys, cases) {
		t.Errorf("%s has no case in testdata/keys.yml", key)
	}
	counts := map[string]int{}
	for _, c := range cases {
		counts[c.outcome]++
		if !slices.Contains(keys, c.key) {
			t.Errorf("%s is not in the Compose specification", c.key)
		}
		if problem := c.check(t, dir); problem != "" {
			t.Errorf("%s: %s", c.key, problem)
		}
	}
	t.Logf("%d keys; cases: %v", len(keys), counts)
}

func TestDroppedKeysAreDetected(t *testing.T) {
	t.Parallel()
	dir := projectDirectory(t)
	for _, c := range []keyCase{
		{key: "services.*.attach", value: false, outcome: sent, want: `"AttachStdout":false`},
		{key: "services.*.attach", value: false, outcome: warned, want: "no effect"},
		{key: "services.*.attach", value: false, outcome: rejected},
		{key: "services.*.user", value: "7", outcome: inert},
		{key: "services.*.user", value: "7", outcome: planned, want: `"user":"7"`},
	} {
		if c.check(t, dir) == "" {
			t.Errorf("%s passes as %s", c.key, c.outcome)
		}
	}
	keys, cases := []string{"a", "a.new", "b", "b.c", "d"}, []keyCase{{key: "a", outcome: sent}, {key: "b", outcome: rejected}}
	if got := unaccounted(keys, cases); !slices.Equal(got, []string{"a.new", "d"}) {
		t.Errorf("unaccounted keys: %v", got)
	}
}

// check returns why the key does not have its outcome, or "". The expected text must
// appear with the key and must not appear without it.
func (c keyCase) check(t *testing.T, dir string) string {
	file := map[string]any{"services": map[string]any{"web": map[string]any{"image": "web"}}}
	merge(file, c.with)
	without := effectsOf(t, dir, file)
	with := effectsOf(t, dir, set(file, strings.Split(c.key, "."), c.value))
	name := c.key[strings.LastIndex(c.key, ".")+1:]
	switch want := cmp.Or(c.want, name+": not supported"); {
	case c.outcome != rejected && with[rejected] != "":
		return "rejected: " + with[rejected]
	case c.outcome == inert:
		if !maps.Equal(with, without) {
			return fmt.Sprintf("the key has an effect:\n%v\nwithout the key:\n%v", with, without)
		}
	case !strings.Contains(with[c.outcome], want):
		return fmt.Sprintf("not %s as %s:\n%s", c.outcome, want, with[c.outcome])
	case strings.Contains(without[c.outcome], want):
		return fmt.Sprintf("%s is %s even without the key", want, c.outcome)
	}
	return ""
}

func merge(into, from map[string]any) {
	for name, value := range from {
		mapping, ok := value.(map[string]any)
		if !ok {
			into[name] = value
			continue
		}
		if into[name] == nil {
			into[name] = map[string]any{}
		}
		merge(into[name].(map[string]any), mapping)
	}
}

// set returns a copy of node with a value at path. A * selects the only entry of a
// mapping, or else the entry "web".
func set(node any, path []string, value any) any {
	if len(path) == 0 {
		return value
	}
	if path[0] == "[]" {
		var item any
		if list, ok := node.([]any); ok {
			item = list[0]
		}
		return []any{set(item, path[1:], value)}
	}
	old, _ := node.(map[string]any)
	mapping, name := map[string]any{}, path[0]
	maps.Copy(mapping, old)
	if names := slices.Collect(maps.Keys(old)); name == "*" && len(names) == 1 {
		name = names[0]
	} else if name == "*" {
		name = "web"
	}
	mapping[name] = set(old[name], path[1:], value)
	return mapping
}

// projectDirectory creates the files that the cases refer to.
func projectDirectory(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "acme")
	for name, text := range map[string]string{
		"vars.env": `QUOTED="text"`, "token.txt": "token", "Dockerfile": "FROM root", "Dockerfile.other": "FROM other",
		"sub/Dockerfile": "FROM sub", "sub/vars.env": "TAG=from-file",
		"sub/other.yml": `services: {base: {image: "included:${TAG:-default}", user: "77", volumes: ["./data:/data:ro"]}}`,
	} {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// effectsOf loads a file and returns, by outcome, the errors, the warnings, the planner's
// input and the requests to Docker.
func effectsOf(t *testing.T, dir string, file any) map[string]string {
	p, err := compose.Parse(t.Context(), "compose.yml", []byte(toJSON(t, file)), compose.Options{Dir: dir, FS: os.DirFS("/"), Environ: []string{"TOKEN=from-variable"}})
	if err != nil {
		return map[string]string{rejected: err.Error()}
	}
	effects := map[string]string{}
	for _, w := range p.Warnings {
		effects[warned] += w.Key + ": " + w.Text + "\n"
	}
	// Hosts receive the spec as JSON, through the Raft log.
	var spec state.Spec
	if err := json.Unmarshal([]byte(toJSON(t, p.Spec)), &spec); err != nil {
		t.Fatal(err)
	}
	effects[sent] = strings.ReplaceAll(requestsFor(t, spec, p.Builds), dir, "DIR")
	for name, s := range spec.Services {
		// A container setting counts only if it reaches Docker.
		s.Container, s.Hash = state.Container{}, ""
		spec.Services[name] = s
	}
	// A deploy reads the pull policy before the spec is replicated.
	effects[planned] = toJSON(t, spec.Services) + "\npull_policy of web: " + p.Spec.Services["web"].PullPolicy
	return effects
}

// requestsFor builds and launches every service on a mock engine, and returns the requests.
func requestsFor(t *testing.T, spec state.Spec, builds []compose.Build) string {
	var log testenv.Log
	host, stop := mockEngine(t, &log)
	defer stop()
	for _, b := range builds {
		options := composebuild.Options(b)
		if _, err := build.Image(t.Context(), host, options); err != nil {
			t.Fatal(err)
		}
		// BuildKit requests secrets only when a step needs them.
		fmt.Fprintf(&log, "offered secrets: %v\n", options.Secrets)
	}
	e, err := docker.Dial(t.Context(), docker.Options{Host: host, Cluster: mockCluster, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	if err := e.Prepare(t.Context(), spec); err != nil {
		fmt.Fprintln(&log, err)
	}
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		if _, err := e.Launch(t.Context(), agent.Launch{Cluster: mockCluster, Name: name + "-1", Service: name, Spec: spec.Services[name].Container}); err != nil {
			t.Fatal(err)
		}
		for _, h := range slices.Concat(spec.Services[name].Container.PostStart, spec.Services[name].Container.PreStop) {
			if _, err := (docker.Hooks{Engine: e}).Run(t.Context(), "1", h, io.Discard); err != nil {
				t.Fatal(err)
			}
		}
	}
	return log.String()
}

func toJSON(t *testing.T, v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
