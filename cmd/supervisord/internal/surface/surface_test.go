// Package surface_test checks that nothing which users' scripts, files and dashboards
// rely on disappears without an upgrade step. Each list in testdata has every entry that was ever released.
package surface_test

import (
	"errors"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var appendNew = flag.Bool("append", false, "append new entries to the lists in testdata")

// surfaces maps the name of each list to the function that returns its current entries.
func surfaces() map[string]func(*testing.T) []string {
	return map[string]func(*testing.T) []string{
		"commands":          commandNames,
		"flags":             flags,
		"variables":         variables,
		"exit-codes":        exitCodes,
		"routes":            routes,
		"schema-names":      schemaNames,
		"json-types":        jsonTypes,
		"enumerated-values": enumeratedValues,
		"flag-defaults":     flagDefaults,
		"metrics":           metrics,
		"event-kinds":       func(t *testing.T) []string { return constants(t, "internal/state", "EventKind") },
		"problem-keys":      func(t *testing.T) []string { return constants(t, "internal/decide/problems", "Key") },
		"compose-keys":      composeKeys,
	}
}

func TestRemovalsHaveUpgradeSteps(t *testing.T) {
	changelog, err := os.ReadFile("../../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	for name, current := range surfaces() {
		t.Run(name, func(t *testing.T) {
			removed, _ := compare(t, filepath.Join("testdata", name+".txt"), current(t), *appendNew)
			for _, entry := range removed {
				if !hasUpgradeStep(string(changelog), entry) {
					t.Errorf("%q was released and is gone; keep it, or give it a step under %q in CHANGELOG.md", entry, stepsHeading)
				}
			}
		})
	}
}

const stepsHeading = "## Upgrade steps"

// hasUpgradeStep reports whether an upgrade step in the changelog covers an entry of a list. A step ends with
// the entries that it covers, each as <!-- removes: ENTRY -->. An ENTRY that ends in * is a prefix.
func hasUpgradeStep(changelog, entry string) bool {
	marker := regexp.MustCompile(`<!-- removes: (.+?) -->`)
	_, steps, _ := strings.Cut(changelog, "\n"+stepsHeading+"\n")
	steps, _, _ = strings.Cut(steps, "\n## ")
	for _, match := range marker.FindAllStringSubmatch(steps, -1) {
		prefix, isPrefix := strings.CutSuffix(match[1], "*")
		if entry == match[1] || (isPrefix && strings.HasPrefix(entry, prefix)) {
			return true
		}
	}
	return false
}

func TestOnlyUpgradeStepsCoverRemovals(t *testing.T) {
	const changelog = "## 2.0\n\n- A flag is gone. <!-- removes: ps --other -->\n\n" +
		"## Upgrade steps\n\n### From 1.0\n\n- Pass the flag. <!-- removes: ps --old --> <!-- removes: Status.outside* -->\n"
	for entry, want := range map[string]bool{"ps --old": true, "Status.outside.name": true, "ps --older": false, "ps --other": false} {
		if got := hasUpgradeStep(changelog, entry); got != want {
			t.Errorf("%q has a step: %t, want %t", entry, got, want)
		}
	}
}

func TestEverythingIsListed(t *testing.T) {
	for name, current := range surfaces() {
		_, added := compare(t, filepath.Join("testdata", name+".txt"), current(t), false)
		for _, entry := range added {
			t.Errorf("%s: %q is not listed; run make generate", name, entry)
		}
	}
}

// compare returns the entries that only the file has, and those that only current has.
// If record is set, it appends the latter to the file.
func compare(t *testing.T, file string, current []string, record bool) (removed, added []string) {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil && !(record && errors.Is(err, fs.ErrNotExist)) {
		t.Fatal(err)
	}
	listed := strings.FieldsFunc(string(data), func(r rune) bool { return r == '\n' })
	removed, added = difference(listed, current), difference(current, listed)
	if record && len(added) > 0 {
		if err := os.WriteFile(file, []byte(strings.Join(append(listed, added...), "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return removed, added
}

// difference returns the sorted entries of a that b lacks.
func difference(a, b []string) []string {
	b = slices.Sorted(slices.Values(b))
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(a))), func(entry string) bool {
		_, found := slices.BinarySearch(b, entry)
		return found
	})
}

func TestAppendRemovesNothing(t *testing.T) {
	file := filepath.Join(t.TempDir(), "list.txt")
	compare(t, file, []string{"old", "kept"}, true)
	for range 2 {
		if removed, _ := compare(t, file, []string{"kept", "added"}, true); !slices.Equal(removed, []string{"old"}) {
			t.Errorf("removed %q, want old", removed)
		}
	}
	if data, err := os.ReadFile(file); err != nil || string(data) != "kept\nold\nadded\n" {
		t.Errorf("the list is %q, %v", data, err)
	}
}
