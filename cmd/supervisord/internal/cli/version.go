package cli

import (
	"cmp"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
)

// versionNumber is the newest version in docs/reference/compatibility.md. The Makefile reads it here.
const versionNumber = "1.0.0-rc.2"

// VersionInfo describes the version and build of this binary.
type VersionInfo struct {
	Version  string `json:"version"`
	Commit   string `json:"commit,omitempty"`
	Modified bool   `json:"modified"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// ReadVersion returns the version of the running binary.
func (e Env) ReadVersion() VersionInfo {
	info, _ := debug.ReadBuildInfo()
	return versionOf(e.Version, info)
}

// pseudoVersion matches the module version that Go gives to an untagged commit.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})(\+dirty)?$`)

// versionOf returns the version that was set at build time, or else the version number
// with the commit as its build metadata, as in 0.11.0+0123abcd.
func versionOf(linked string, build *debug.BuildInfo) VersionInfo {
	v := VersionInfo{Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	build = cmp.Or(build, &debug.BuildInfo{})
	// After go install MODULE@COMMIT, only the module version has the commit.
	pseudo := pseudoVersion.FindStringSubmatch(build.Main.Version)
	if pseudo != nil {
		v.Commit = pseudo[1]
	}
	for _, s := range build.Settings {
		switch s.Key {
		case "vcs.revision":
			v.Commit = s.Value
		case "vcs.modified":
			v.Modified = s.Value == "true"
		}
	}
	tagged := pseudo == nil && strings.HasPrefix(build.Main.Version, "v")
	switch {
	case linked != "":
		v.Version = linked
	case tagged:
		v.Version = build.Main.Version
	case v.Commit == "":
		v.Version = versionNumber
	case v.Modified:
		v.Version = fmt.Sprintf("%s+%.8s.dirty", versionNumber, v.Commit)
	default:
		v.Version = fmt.Sprintf("%s+%.8s", versionNumber, v.Commit)
	}
	return v
}
