package deploy

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

func TestRebuildLeavesNoBackedUpDataOutSilently(t *testing.T) {
	volume := func(target string) []state.Mount {
		return []state.Mount{{Type: "volume", Source: "data", Target: target}}
	}
	dumps, files := &state.Backup{Engine: "postgres"}, &state.Backup{Engine: state.EngineFiles}
	for name, tc := range map[string]struct {
		service       state.Service
		mounts        []state.Mount
		rejected      bool
		warningSuffix string
	}{
		"named volume":     {service: state.Service{Stateful: true, Backup: dumps}, mounts: volume("/var/lib/postgresql/data")},
		"anonymous volume": {service: state.Service{Backup: dumps}, rejected: true, warningSuffix: "backup restore ID"},
		"shared storage":   {service: state.Service{Backup: files, SharedMounts: []string{"data"}}, mounts: volume("/uploads"), warningSuffix: "backup restore ID"},
		"no backup":        {service: state.Service{Stateful: true}, mounts: volume("/uploads"), warningSuffix: "is not restored"},
	} {
		tc.service.Name, tc.service.Container.Mounts = "s", tc.mounts
		spec := state.Spec{Services: map[string]state.Service{"s": tc.service}}
		d := exchange.Deploy{Restore: &state.RebuildSource{Location: "s3://bucket"}}
		warning := strings.Join(rebuildWarnings(spec, d), "; ")
		if err := checkRestorable(spec, d); (err != nil) != tc.rejected || !strings.HasSuffix(warning, tc.warningSuffix) || (warning == "") != (tc.warningSuffix == "") {
			t.Errorf("%s: error %v, warning %q", name, err, warning)
		}
	}
}
