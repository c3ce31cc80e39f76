package operate

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestStatusShowsPublicInstances(t *testing.T) {
	var out strings.Builder
	var status api.Status
	status.Problems = []problems.Problem{{Key: problems.InstancesPublic, Severity: state.SeverityInfo, Summary: "public"}}
	if printProblems(console.NewScreen(&out, nil), status); !strings.Contains(out.String(), "public") {
		t.Errorf("got %q", &out)
	}
}
