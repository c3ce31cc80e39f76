package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

const (
	survivorsFile = "test/internal/mutants/survivors.yaml"
	// untested starts the reason for a survivor that is not known to be harmless.
	untested = "UNTESTED"
)

// survivors maps a file and the key of a generated mutant to the reason why it has no test.
type survivors map[string]map[string]string

func readSurvivors(path string) (s survivors, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if err := yaml.Unmarshal(text, &s); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return s, nil
}

// check fails if a survivor among the results has no reason, or if a listed mutant does not exist. A
// listed mutant may be caught, because a slow machine can look like a hang.
func (s survivors) check(all, results []guard) error {
	var faults []error
	for _, g := range results {
		if g.caught == "" && s[g.file][g.key] == "" {
			faults = append(faults, fmt.Errorf("%s:%d: add a test or a reason for %s", g.file, g.line, g.key))
		}
	}
	for _, file := range slices.Sorted(maps.Keys(s)) {
		for _, key := range slices.Sorted(maps.Keys(s[file])) {
			if !slices.ContainsFunc(all, func(g guard) bool { return g.file == file && g.key == key }) {
				faults = append(faults, fmt.Errorf("%s no longer has %s", file, key))
			}
		}
	}
	if len(faults) > 0 {
		return fmt.Errorf("the survivors differ from %s:\n%w", survivorsFile, errors.Join(faults...))
	}
	return nil
}

// scores returns a line for each subject that has results.
func (s survivors) scores(results []guard) string {
	var lines strings.Builder
	for _, subject := range subjects() {
		var caught, harmless, open int
		for _, g := range results {
			switch reason := s[g.file][g.key]; {
			case g.subject != subject.name:
			case g.caught != "":
				caught++
			case reason == "" || strings.HasPrefix(reason, untested):
				open++
			default:
				harmless++
			}
		}
		if total := caught + harmless + open; total > 0 {
			fmt.Fprintf(&lines, "%s: caught %d of %d mutants; %d harmless, %d untested\n", subject.name, caught, total, harmless, open)
		}
	}
	return lines.String()
}
