// Command advisories reads the JSON output of govulncheck, which has no way to accept an advisory. It fails
// if the code reaches a vulnerability that has not been accepted.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
)

// accepted maps each advisory that does not affect supervisord to the reason. An entry stops applying
// once its module has a fixed version.
func accepted() map[string]string {
	return map[string]string{
		"GO-2026-4883": "concerns the validation of plugin privileges in Docker's daemon; supervisord links only the module's client",
		"GO-2026-4887": "concerns authorization plugins in Docker's daemon; supervisord links only the module's client",
	}
}

// message is an entry of govulncheck's output.
type message struct {
	Config  *struct{} `json:"config"`
	Finding finding   `json:"finding"`
}

type finding struct {
	ID    string `json:"osv"`
	Fixed string `json:"fixed_version"`
	// Trace starts at the vulnerable code. It names a function only if that code is reachable.
	Trace []struct {
		Module   string `json:"module"`
		Function string `json:"function"`
	} `json:"trace"`
}

func main() {
	notes, err := check(os.Stdin)
	fmt.Println(strings.Join(notes, "\n"))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// check returns a note for each accepted advisory in a report, and an error for the others.
func check(report io.Reader) (notes []string, err error) {
	found, err := reachable(report)
	for _, id := range slices.Sorted(maps.Keys(found)) {
		f := found[id]
		switch reason := accepted()[id]; {
		case f.Fixed != "":
			err = errors.Join(err, fmt.Errorf("%s: upgrade %s to %s", id, f.Trace[0].Module, f.Fixed))
		case reason == "":
			err = errors.Join(err, fmt.Errorf("%s: %s has no fix; see https://pkg.go.dev/vuln/%s", id, f.Trace[0].Module, id))
		default:
			notes = append(notes, "accepted: "+id+" "+reason)
		}
	}
	return notes, err
}

// reachable returns the findings that govulncheck's text format fails on, by advisory.
func reachable(report io.Reader) (map[string]finding, error) {
	found := map[string]finding{}
	scanned := false
	for messages := json.NewDecoder(report); ; {
		var m message
		err := messages.Decode(&m)
		if errors.Is(err, io.EOF) && scanned {
			return found, nil
		}
		if err != nil {
			return nil, fmt.Errorf("read the report of govulncheck: %w", err)
		}
		scanned = scanned || m.Config != nil
		if f := m.Finding; len(f.Trace) > 0 && f.Trace[0].Function != "" {
			found[f.ID] = f
		}
	}
}
