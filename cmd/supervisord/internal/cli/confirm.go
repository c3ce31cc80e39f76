package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/internal/state"
)

// Confirm prompts for confirmation and returns an error unless the user types
// "yes".
func (e Env) Confirm(text string) error {
	fmt.Fprintf(e.Err, "%s\nContinue? Type yes: ", e.ScopeHints(text))
	line, err := bufio.NewReader(e.In).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if strings.TrimSpace(line) != "yes" {
		return errors.New("not confirmed; nothing was changed (--yes skips this question)")
	}
	return nil
}

// ConfirmFlags are the flags that confirm a change of storage or project.
type ConfirmFlags struct {
	state.Confirmation
	NoVersionCheck bool
}

func (f *ConfirmFlags) Register(c *cobra.Command) {
	c.Flags().StringArrayVar(&f.Storage, "change-storage", nil, "let `SERVICE` leave its volume or directory behind; can be repeated")
	c.Flags().StringVar(&f.Project, "replace-project", "", "replace the running project `NAME` with another one")
	c.Flags().BoolVar(&f.NoVersionCheck, "no-version-check", false, "start a database even if its new image seems unable to open its data")
}

// Confirmed returns nil if no flag is set.
func (f *ConfirmFlags) Confirmed() *state.Confirmation {
	if len(f.Storage) == 0 && f.Project == "" {
		return nil
	}
	return &f.Confirmation
}

// RestoreFlags are the flags with which up rebuilds a lost cluster.
type RestoreFlags struct {
	state.RebuildSource
	trust bool
}

func (f *RestoreFlags) Register(c *cobra.Command) {
	c.Flags().StringVar(&f.Location, "restore-from", "", "on a new cluster, first restore all data from the backups in this `LOCATION`")
	c.Flags().StringVar(&f.SignedBy, "signed-by", "", "with --restore-from, the `KEY` that the backups must be signed with, as printed by backup key")
	c.Flags().BoolVar(&f.trust, "trust", false, "with --restore-from, restore backups without checking their signatures")
}

// Source returns the backups to restore, or nil if there are none.
func (f *RestoreFlags) Source(c *cobra.Command) (*state.RebuildSource, error) {
	trusted := f.trust || f.SignedBy != ""
	switch {
	case f.Location == "" && (trusted || c.Flags().Changed("restore-from")):
		return nil, Usage(errors.New("--restore-from needs the location of the backups, such as s3://bucket/prefix"))
	case f.Location == "":
		return nil, nil
	case !trusted:
		return nil, Usage(errors.New("--restore-from requires --signed-by KEY, or --trust if no one else can write to the location: " +
			"a restore runs SQL as the database administrator"))
	}
	return &f.RebuildSource, nil
}
