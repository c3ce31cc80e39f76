package commands

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/internal/base/suggest"
)

func TestSuggestionHasProjectIfCommandTakesOne(t *testing.T) {
	everyCommand(func(_ string, c *cobra.Command) {
		_, path, _ := strings.Cut(c.CommandPath(), " ")
		line := suggest.Command{Project: "stg", Args: path}.String()
		if !c.Hidden && strings.Contains(line, "--project stg") != suggest.TakesProject(path) {
			t.Errorf("%s is suggested as %q", path, line)
		}
	})
}
