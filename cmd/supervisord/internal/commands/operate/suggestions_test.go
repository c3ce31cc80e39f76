package operate

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/base/suggest"
	"github.com/supervisord/supervisord/internal/decide/problems"
)

// The status of a side project also shows the cluster's problems that cause its own.
func TestProblemKeepsItsProjectInAnotherStatus(t *testing.T) {
	const command = "supervisord data switch db --force"
	var out strings.Builder
	screen := console.NewScreen(&out, func(string) (string, bool) { return "", false })
	screen = screen.WithHints(func(text string) string { return suggest.In("stg", text) })
	printProblem(screen, problems.Problem{Summary: "host b is lost", Hint: "run: " + command, Command: command}, time.Time{})
	if !strings.Contains(out.String(), command) {
		t.Errorf("the command would promote another project's standby:\n%s", &out)
	}
}
