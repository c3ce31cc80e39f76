package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// WarnRepeated warns about each flag that takes one value and is given different ones. It is
// no error, because scripts may rely on the last value replacing an earlier one.
func WarnRepeated(stderr io.Writer, root *cobra.Command, args []string) {
	cmd, rest, err := root.Find(args)
	if err != nil || cmd.DisableFlagParsing {
		return
	}
	cmd.Flags().AddFlagSet(cmd.InheritedFlags())
	first := map[string]string{}
	warned := map[string]bool{}
	// This sets no flag. The command reports any error when it parses the arguments itself.
	_ = cmd.Flags().ParseAll(rest, func(f *pflag.Flag, value string) error {
		_, list := f.Value.(pflag.SliceValue)
		_, files := f.Value.(*FirstFile)
		if list || files || strings.HasPrefix(f.Value.Type(), "stringTo") || f.NoOptDefVal != "" {
			return nil
		}
		if earlier, seen := first[f.Name]; !seen {
			first[f.Name] = value
		} else if earlier != value && !warned[f.Name] {
			warned[f.Name] = true
			fmt.Fprintf(stderr, "warning: --%s takes one value, so only the last one is used\n", f.Name)
		}
		return nil
	})
}

// FirstFile is the value of -f. As with docker compose, further files are overrides.
type FirstFile struct {
	pflag.Value
	// Overrides receives the values after the first.
	Overrides pflag.Value
	set       bool
}

// Set implements pflag.Value.
func (f *FirstFile) Set(name string) error {
	switch {
	case !f.set:
		f.set = true
		return f.Value.Set(name)
	case name == "-":
		return errors.New("only the first file can be standard input")
	}
	return f.Overrides.Set(name)
}
