package commands

import (
	"bytes"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/supervisor/api/apitest"
	"github.com/supervisord/supervisord/supervisor/state"
)

func TestReaderStaysWithItsData(t *testing.T) {
	b := recoveringBackend{Backend: apitest.Example()}
	socket := serveLostHost(t, b)
	mounts := func(readOnly bool) state.Container {
		return state.Container{Mounts: []state.Mount{{Type: "volume", Source: "uploads", Target: "/in", ReadOnly: readOnly}}}
	}
	c, _ := b.Current()
	b.Must(state.SetSpec{Base: c.Spec.Revision, Spec: state.Spec{Hash: "readers", Project: c.Spec.Project, Services: map[string]state.Service{
		"files": {Name: "files", Hash: "1", Replicas: 1, Stateful: true, Container: mounts(false)},
		"front": {Name: "front", Hash: "1", Replicas: 1, Container: mounts(true)},
	}}})
	startInstance(b.Backend, "files", "beta")
	startInstance(b.Backend, "front", "beta")
	for args, want := range map[string]string{
		"hosts drain beta --wait --timeout 1m": "beta is drained",
		"data recover front":                   "front only reads the storage of other services",
	} {
		var out bytes.Buffer
		Program{Args: strings.Fields(args), Environ: []string{"SUPERVISORD_SOCKET=" + socket}, Stdout: &out, Stderr: &out}.Run(t.Context())
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s printed %q, want %q", args, &out, want)
		}
	}
}
