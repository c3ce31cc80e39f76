package compose

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/supervisord/supervisord/lbconfig"
)

func TestPreviewHostnames(t *testing.T) {
	for hosts, want := range map[string]string{
		"_":                                  "pr-1",
		"_ shop.test":                        "any-pr-1 pr-1",
		"app.shop.test api.shop.test":        "pr-1 api-pr-1",
		"www.shop.test shop.test shop.other": "www-pr-1 pr-1 shop-pr-1",
		"a.test api.a.test api.b.test":       "pr-1 api-pr-1 api-2-pr-1",
		"shop.test pr-1.p.test":              "shop-pr-1 pr-1",
		"api-pr-1.p.test":                    "api-pr-1",
		"pr-2.p.test api-pr-11.p.test":       "pr-1 api-pr-11-pr-1",
	} {
		moved := previewHostnames("pr-1", "p.test", strings.Fields(hosts))
		var got []string
		for host := range strings.FieldsSeq(hosts) {
			got = append(got, strings.TrimSuffix(moved[host], ".p.test"))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %s, want %s", hosts, got, want)
		}
	}
}

func TestPreviewHostnamesAreValidDistinctAndInTheDomain(t *testing.T) {
	name := rapid.StringMatching(`_|(\*\.)?([ab]|a{63}|a{18}-b|a-PROJECT|PROJECT)(\.[ab]){0,2}(\.p\.test)?`)
	rapid.Check(t, func(t *rapid.T) {
		project := rapid.SampledFrom([]string{"a", strings.Repeat("p", 40)}).Draw(t, "project")
		hosts := strings.Fields(strings.ReplaceAll(strings.Join(rapid.SliceOfN(name, 1, 12).Draw(t, "hosts"), " "), "PROJECT", project))
		moved := previewHostnames(project, "p.test", slices.Clone(hosts))
		in := lbconfig.Ingress{Port: 80}
		for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
			if label, found := strings.CutSuffix(moved[host], project+".p.test"); !found || strings.Contains(label, ".") {
				t.Fatalf("%s becomes %s", host, moved[host])
			}
			in.Hosts = append(in.Hosts, moved[host])
		}
		if err := in.WithDefaults().Validate(); err != nil {
			t.Fatal(fmt.Sprint(moved), err)
		}
	})
}
