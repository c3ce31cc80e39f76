package testenv

import "testing"

func TestTierAndStrictness(t *testing.T) {
	for _, tc := range []struct {
		name, variable, value string
		short                 bool
		tier                  Tier
		strict                bool
	}{
		{name: "go test", tier: TierCI},
		{name: "go test -short", short: true, tier: TierUnit},
		{name: "CI", variable: "CI", value: "true", tier: TierCI, strict: true},
		{name: "go test -short in CI", variable: "CI", value: "true", short: true, tier: TierUnit},
		{name: "make unit", variable: TierVariable, value: "unit", tier: TierUnit},
		{name: "make test", variable: TierVariable, value: "test", tier: TierTest, strict: true},
		{name: "the variable beats -short", variable: TierVariable, value: "full", short: true, tier: TierFull, strict: true},
	} {
		getenv := func(name string) string { return map[string]string{tc.variable: tc.value}[name] }
		tier, err := selectTier(getenv, tc.short)
		if strict := required(getenv, tier); err != nil || tier != tc.tier || strict != tc.strict {
			t.Errorf("%s: tier %q, strict %v, error %v; want %q, %v", tc.name, tier, strict, err, tc.tier, tc.strict)
		}
	}
}

func TestUnknownTierIsRejected(t *testing.T) {
	if tier, err := selectTier(func(string) string { return "ful" }, false); err == nil {
		t.Errorf("got tier %q, want an error", tier)
	}
}
