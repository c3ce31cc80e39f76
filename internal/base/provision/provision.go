// Package provision has the shell functions that install Docker and nginx on Debian and Ubuntu.
// The setup command and the host pool's boot script share them.
package provision

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strings"
)

//go:embed functions.sh
var functions string

// Preamble returns the start of a script that defines the functions and the given variables. The script
// must set $work to a temporary directory, $deadline before retry, and $packages before install_packages.
func Preamble(variables map[string]string) string {
	var out strings.Builder
	out.WriteString("#!/bin/sh\n" + functions + "\n")
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		fmt.Fprintf(&out, "%s='%s'\n", name, strings.ReplaceAll(variables[name], "'", `'\''`))
	}
	return out.String()
}
