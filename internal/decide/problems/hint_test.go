package problems

import (
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
)

func TestAnInstanceWithoutItsImageNeedsABuild(t *testing.T) {
	for reason, want := range map[string]string{
		fmt.Sprintf("create web-1: %v: pull web: denied", agent.ErrNoImage): "supervisord up --build",
		"exited with code 1": "supervisord logs web",
	} {
		if got := failureHint("web", state.FailureStreak{Reason: reason}); !strings.Contains(got, want) {
			t.Errorf("%s: the hint is %q", reason, got)
		}
	}
}

func TestALaunchOnAFullDiskNeedsSpace(t *testing.T) {
	f := state.FailureStreak{Reason: agent.ErrNoImage.Error(), Fault: state.FaultDiskFull, Host: "b"}
	if got := failureHint("web", f); !strings.Contains(got, "disk space on b") {
		t.Errorf("the hint is %q", got)
	}
}
