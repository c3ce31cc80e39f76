package cli

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

func TestVersionPrefersMostSpecificBuildInfo(t *testing.T) {
	built := func(version, commit, modified string) *debug.BuildInfo {
		b := &debug.BuildInfo{Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: commit}, {Key: "vcs.modified", Value: modified}}}
		b.Main.Version = version
		return b
	}
	for _, c := range []struct {
		name, told string
		build      *debug.BuildInfo
		want       string
	}{
		{"told by the linker", "1.2.3", built("v1.0.0", "abc", "false"), "1.2.3"},
		{"of the module", "", built("v1.0.0", "abc", "false"), "v1.0.0"},
		{"of the commit", "", built("(devel)", "0123456789abcdef", "false"), versionNumber + "+01234567"},
		{"of a changed tree", "", built("(devel)", "0123456789abcdef", "true"), versionNumber + "+01234567.dirty"},
		{"go install", "", &debug.BuildInfo{Main: debug.Module{Version: "v0.0.0-20260301120000-0123456789ab"}}, versionNumber + "+01234567"},
		{"after a tag", "", built("v0.1.1-0.20260301120000-0123456789ab+dirty", "0123456789abcdef", "true"), versionNumber + "+01234567.dirty"},
		{"none", "", built("(devel)", "", ""), versionNumber},
		{"no information at all", "", nil, versionNumber},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := versionOf(c.told, c.build).Version; got != c.want {
				t.Errorf("%s, want %s", got, c.want)
			}
		})
	}
}

func TestVersionNumberIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	if row := "| " + versionNumber + " | This version |"; !strings.Contains(string(page), row) {
		t.Errorf("the table of versions lacks the row %q", row)
	}
}
