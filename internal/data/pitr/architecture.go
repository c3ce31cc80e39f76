package pitr

import (
	"cmp"
	"fmt"
	"runtime"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// architectureOf returns the CPU architecture of a service's containers on this host.
func architectureOf(s state.Service) string {
	for part := range strings.SplitSeq(strings.ToLower(s.Container.Settings.Platform), "/") {
		if part != "" && part != "linux" {
			aliases := map[string]string{"x86_64": "amd64", "x86-64": "amd64", "aarch64": "arm64"}
			return cmp.Or(aliases[part], part)
		}
	}
	return runtime.GOARCH
}

// checkArchitecture applies the rule of state.Cluster.SuitsFiles to the archive of another cluster.
func (r *Replay) checkArchitecture(s state.Service) error {
	written := r.labels[r.chain.ID].Architecture
	here := architectureOf(s)
	if written == "" || written == here {
		return nil
	}
	return fmt.Errorf("the archive was written on %s, and its indexes can miss rows on %s; "+
		"use a host with %[1]s, set platform: linux/%[1]s for %[3]s, or restore a dump", written, here, s.Name)
}
