package main

import (
	"strings"
	"testing"
)

func TestOnlyAcceptedAdvisoriesPass(t *testing.T) {
	const config = `{"config": {"protocol_version": "v1.0.0"}}`
	const called = `"trace": [{"module": "m", "function": "init"}]}}`
	for name, test := range map[string]struct {
		report string
		passes bool
	}{
		"no findings":         {config, true},
		"accepted":            {config + `{"finding": {"osv": "GO-2026-4883", ` + called, true},
		"not called":          {config + `{"finding": {"osv": "GO-1", "trace": [{"module": "m"}]}}`, true},
		"new":                 {config + `{"finding": {"osv": "GO-1", ` + called, false},
		"accepted, but fixed": {config + `{"finding": {"osv": "GO-2026-4883", "fixed_version": "v2", ` + called, false},
		"empty":               {"", false},
		"truncated":           {config + `{"finding":`, false},
	} {
		if _, err := check(strings.NewReader(test.report)); (err == nil) != test.passes {
			t.Errorf("%s: %v", name, err)
		}
	}
}
