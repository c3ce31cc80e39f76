// Package subcommands has the hidden commands with which helper containers start the daemon's binary.
package subcommands

import "github.com/spf13/cobra"

// All returns the commands. Every program that runs a daemon must have them.
func All() []*cobra.Command {
	return []*cobra.Command{relayCommand(), mirrorCommand(), volumeToolCommand()}
}
