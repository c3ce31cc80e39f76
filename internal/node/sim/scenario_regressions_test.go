package sim

import (
	"fmt"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// TestSimRegressions plays every seed that has ever failed. A change to a generator gives a seed another
// scenario, so a defect also needs a directed scenario or a unit test.
func TestSimRegressions(t *testing.T) {
	testenv.CI(t)
	drawn := func(draw func(seed uint64) scenario) func(*testing.T, uint64) {
		return func(t *testing.T, seed uint64) { playFixed(t, draw(seed)) }
	}
	fixedProject := func(cfg simConfig) func(*testing.T, uint64) {
		return func(t *testing.T, seed uint64) { simulateSeed(t, cfg, seed) }
	}
	generated := func(seed uint64) scenario { return generate(seed, nil) }
	for _, kind := range []struct {
		name  string
		play  func(*testing.T, uint64)
		seeds []uint64
	}{
		{"generated", drawn(generated), []uint64{
			12, 59, 131, 199, 241, 532, 605, 728, 749, 820, 1747, 1798, 1897, 2675, 3074,
			208280003, 208280087, 208280301, 208280359, 208280450, 208280517, 208280557, 208280660, 208280704, 208280843, 208280922, 208281153,
		}},
		{"collision", drawn(collide), []uint64{328, 675, 863, 1243, 1579, 1987, 7615, 8477, 9024, 8000320, 208280092, 208280400}},
		{"pool", drawn(poolScenario), []uint64{59, 77}},
		{"chaos", fixedProject(simConfig{hosts: 1, disturb: chaotic}), []uint64{15}},
		{"global", fixedProject(simConfig{hosts: 3, disturb: withGlobals}), []uint64{36}},
		{"lifecycle", fixedProject(lifecycleConfig()), []uint64{88}},
	} {
		for _, seed := range kind.seeds {
			t.Run(fmt.Sprintf("%s=%d", kind.name, seed), func(t *testing.T) {
				inParallel(t)
				kind.play(t, seed)
			})
		}
	}
}
