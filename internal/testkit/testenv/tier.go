package testenv

import (
	"fmt"
	"os"
	"slices"
	"testing"
)

// A Tier is a set of tests. Each tier includes the tiers before it.
type Tier string

// The tiers, in order. Each has the name of the make target that runs it.
const (
	TierUnit    Tier = "unit"
	TierTest    Tier = "test"
	TierCI      Tier = "ci"
	TierRelease Tier = "release"
	TierFull    Tier = "full"
)

// TierVariable is the environment variable that selects the tier.
const TierVariable = "SUPERVISORD_TEST_TIER"

// The prefixes of the messages with which a test is skipped.
const (
	SkipTier         = "in a later tier: "
	SkipOnRequest    = "runs only on request: "
	SkipInapplicable = "does not apply: "
)

// Includes reports whether t runs the tests of other.
func (t Tier) Includes(other Tier) bool { return t.rank() >= other.rank() }

func (t Tier) rank() int {
	return slices.Index([]Tier{TierUnit, TierTest, TierCI, TierRelease, TierFull}, t)
}

// selectTier returns the tier that the environment and the -short flag select.
func selectTier(getenv func(string) string, short bool) (Tier, error) {
	switch named := Tier(getenv(TierVariable)); {
	case named != "" && named.rank() < 0:
		return "", fmt.Errorf("%s is %q: expected unit, test, ci, release or full", TierVariable, named)
	case named != "":
		return named, nil
	case short:
		return TierUnit, nil
	}
	return TierCI, nil
}

func currentTier() Tier {
	tier, err := selectTier(os.Getenv, testing.Short())
	if err != nil {
		panic(err)
	}
	return tier
}

// IsQuick reports whether the run is part of "make test", in which a test uses fewer inputs.
func IsQuick() bool { return !currentTier().Includes(TierCI) }

// IsRelease reports whether the run includes the tests of "make test-release".
func IsRelease() bool { return currentTier().Includes(TierRelease) }

// IsFull reports whether the run is part of "make test-full", in which a test uses more inputs.
func IsFull() bool { return currentTier().Includes(TierFull) }

// MainJob puts a test into "make test". The test proves a part of the main job with Docker, nginx,
// PostgreSQL or Pebble.
func MainJob(t testing.TB) {
	t.Helper()
	skipBefore(t, TierTest)
}

// CI puts a test into "make test-ci". The test needs more than Go, or takes several seconds.
func CI(t testing.TB) {
	t.Helper()
	skipBefore(t, TierCI)
}

// Release puts a test into "make test-release". The test is too slow for each change.
func Release(t testing.TB) {
	t.Helper()
	skipBefore(t, TierRelease)
}

// Full puts a test into "make test-full".
func Full(t testing.TB) {
	t.Helper()
	skipBefore(t, TierFull)
}

func skipBefore(t testing.TB, tier Tier) {
	t.Helper()
	if !currentTier().Includes(tier) {
		t.Skipf("%sset %s=%s", SkipTier, TierVariable, tier)
	}
}

// OnRequest skips a test unless requested is true. It is for a test that needs a flag or a variable, which
// how names. A stage must supply that input, or the runner must list the test as a tool.
func OnRequest(t testing.TB, requested bool, how string) {
	t.Helper()
	if !requested {
		t.Skip(SkipOnRequest + how)
	}
}

// Inapplicable skips a test whose subject does not exist on this machine or in this version of a
// database. The runner lists such tests. If a package or root would provide the subject, call Missing.
func Inapplicable(t testing.TB, why string) {
	t.Helper()
	t.Skip(SkipInapplicable + why)
}
