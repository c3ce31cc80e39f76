package health

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestNearlyFullConnectionTableIsReported(t *testing.T) {
	for _, tc := range []struct{ used, most, want string }{
		{"7500\n", "8192\n", "degraded: 7500 of 8192 entries are in use"},
		{"7000\n", "8192\n", ""},
		{"7500\n", "0\n", ""},
		{"", "", ""},
		{"many\n", "8192\n", "healthy: not checked: read nf_conntrack_count"},
	} {
		dir := fstest.MapFS{}
		if tc.used != "" {
			dir["nf_conntrack_count"] = &fstest.MapFile{Data: []byte(tc.used)}
			dir["nf_conntrack_max"] = &fstest.MapFile{Data: []byte(tc.most)}
		}
		got := ""
		for _, c := range NewReporter(Options{Netfilter: dir}).connectionTable() {
			status, detail := c.run(t.Context())
			got += status + ": " + detail
		}
		if !strings.HasPrefix(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("%q of %q: got %q, want %q", tc.used, tc.most, got, tc.want)
		}
	}
}
