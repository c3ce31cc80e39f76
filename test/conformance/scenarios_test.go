package conformance_test

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var (
	update      = flag.Bool("update", false, "record the results of docker compose")
	stepTimeout = flag.Duration("step-timeout", 5*time.Minute, "how long to wait for the expected result of a step")
)

// absent is the value of a fact that does not exist.
const absent = "none"

func scenarios(t *testing.T) []string {
	t.Helper()
	testenv.CI(t)
	names, err := filepath.Glob("testdata/*.txtar")
	if err != nil || len(names) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	for i, name := range names {
		names[i] = strings.TrimSuffix(filepath.Base(name), ".txtar")
	}
	return names
}

// TestScenarios fails on any difference from docker compose that the manual does not list,
// and on any listed difference that does not occur.
func TestScenarios(t *testing.T) {
	t.Parallel()
	names, rules := scenarios(t), readDifferences(t).rules
	var used, played sync.Map
	t.Cleanup(func() {
		for _, name := range names {
			if _, ok := played.Load(name); !ok {
				return
			}
		}
		for _, r := range rules {
			if _, ok := used.Load(r.text); !ok {
				t.Errorf("this difference does not occur: %s", r.text)
			}
		}
	})
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			recorded := readRecording(t, name)
			play(t, name, func() tool { return supervisord(t) }, func(step string, got facts) error {
				matched, err := compare(name+"/"+step, recorded[step], got, rules)
				for _, r := range matched {
					used.Store(r.text, true)
				}
				return err
			})
			played.Store(name, true)
		})
	}
}

func TestRecordingsMatchDockerCompose(t *testing.T) {
	t.Parallel()
	if !*update {
		testenv.Full(t)
	}
	for _, name := range scenarios(t) {
		// The downloads must not run concurrently.
		binary := composeBinary(t, name)
		version, err := output(exec.CommandContext(t.Context(), binary, "version"))
		if err != nil {
			t.Fatal(err)
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			newTool := func() tool { return dockerCompose(t, binary) }
			if *update {
				record(t, name, version, newTool)
				return
			}
			recorded := readRecording(t, name)
			play(t, name, newTool, func(step string, got facts) error {
				_, err := compare(name+"/"+step, recorded[step], got, nil)
				return err
			})
		})
	}
}

// record writes a recording, which lists the facts that each step changed.
func record(t *testing.T, name, version string, newTool func() tool) {
	text, before := "# Recorded with -update from "+version, facts{}
	play(t, name, newTool, func(step string, now facts) error {
		if slices.Contains(slices.Collect(maps.Values(now)), "unreachable") {
			return errors.New("a service does not listen yet")
		}
		text += "\n== " + step + "\n"
		for _, key := range keysOf(before, now) {
			if before.get(key) != now.get(key) {
				text += key + ": " + now.get(key) + "\n"
			}
		}
		before = now
		return nil
	})
	if err := os.WriteFile(filepath.Join("testdata", name+".recorded"), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// readRecording returns the facts after each step.
func readRecording(t *testing.T, name string) map[string]facts {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name+".recorded"))
	if err != nil {
		t.Fatal(err)
	}
	steps, now := map[string]facts{}, facts{}
	for line := range strings.SplitSeq(string(text), "\n") {
		key, value, isFact := strings.Cut(line, ": ")
		switch step, isStep := strings.CutPrefix(line, "== "); {
		case isStep:
			now = maps.Clone(now)
			steps[step] = now
		case isFact && value == absent:
			delete(now, key)
		case isFact:
			now[key] = value
		}
	}
	return steps
}

func (f facts) get(key string) string {
	if value, ok := f[key]; ok {
		return value
	}
	return absent
}

func keysOf(a, b facts) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}

// compare returns the rules that explain how got differs from docker compose's facts, or
// an error that lists the unexpected facts.
func compare(step string, recorded, got facts, rules []rule) (matched []rule, err error) {
	if recorded == nil {
		return nil, errors.New("the step is not recorded: run the tests with -update")
	}
	var unexpected []string
	for _, key := range keysOf(recorded, got) {
		fact := step + " " + key + ": " + recorded.get(key)
		switch at := slices.IndexFunc(rules, func(r rule) bool { return r.compose.MatchString(fact) }); {
		case at >= 0 && rules[at].ours.MatchString(got.get(key)):
			matched = append(matched, rules[at])
		case at >= 0:
			unexpected = append(unexpected, fmt.Sprintf("%s => %s (expected by %s)", fact, got.get(key), rules[at].text))
		case recorded.get(key) != got.get(key):
			unexpected = append(unexpected, fact+" => "+got.get(key))
		}
	}
	if len(unexpected) > 0 {
		return nil, fmt.Errorf("unexpected facts (recorded => observed):\n%s", strings.Join(unexpected, "\n"))
	}
	return matched, nil
}
