package plan

import (
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state/statetest"
)

func TestLostHostHasNoVoteOnTheExpiryOfAPreview(t *testing.T) {
	expect := statetest.Rules(t, healthyScene, func(s *scene) string { return fmt.Sprint(clocksPassed(s.round().View, s.Time)) })
	behind := func(s *scene) { s.view.Clocks = map[string]Clock{"c": {Ahead: -time.Hour}} }
	expect("one of three clocks is behind", "true", behind)
	expect("the other hosts are lost", "false", behind, loseA, loseB)
}
