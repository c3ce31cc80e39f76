package commands

import (
	"bytes"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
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
	prints(t, socket, "data recover front", "front only reads the storage of other services")
	prints(t, socket, "hosts drain beta --wait --timeout 1s", "old is lost, so the cluster needs beta for its quorum")
	b.Must(state.HostReturned{Name: "old"})
	prints(t, socket, "hosts drain beta --wait --timeout 1m", `beta is drained
while beta reboots, files is down: its data is on beta
while beta reboots, front is down: it reads data on beta
`)
}

// prints runs a command and checks its output.
func prints(t *testing.T, socket, args, want string) {
	t.Helper()
	var out bytes.Buffer
	Program{Args: strings.Fields(args), Environ: []string{"SUPERVISORD_SOCKET=" + socket}, Stdout: &out, Stderr: &out}.Run(t.Context())
	if !strings.Contains(out.String(), want) {
		t.Errorf("%s printed %q, want %q", args, &out, want)
	}
}

func TestMaintainPlansFollowsAndCancels(t *testing.T) {
	b := recoveringBackend{Backend: apitest.Example()}
	socket := serveLostHost(t, b)
	prints(t, socket, "hosts maintain", "the maintenance cannot start: host old is lost")
	prints(t, socket, "hosts maintain gamma", `host "gamma" not found`)
	prints(t, socket, "hosts maintain --cancel alpha", "cannot be combined")
	prints(t, socket, "hosts maintain --cancel", "no round of maintenance is in progress")
	prints(t, socket, "hosts maintain --dry-run old beta", "in this order: beta, old\nwhile old reboots, cache is down: its data is on old")

	prints(t, socket, "hosts maintain --follow", "there has been no round")
	b.Must(state.StartMaintenance{By: "root", Hosts: []string{"beta", "alpha"}})
	prints(t, socket, "hosts maintain --follow --timeout 1s", "beta: waiting: host old is lost")
	prints(t, socket, "hosts maintain alpha", "a round is in progress, at host beta")
	prints(t, socket, "hosts", "maintenance: waiting")
	c, _ := b.Current()
	b.Must(state.AdvanceMaintenance{ID: c.Maintenance.ID, Host: "beta", Phase: state.MaintenanceWaiting, Error: "no luck"})
	prints(t, socket, "hosts maintain --follow", "the maintenance failed at host beta: no luck")
	prints(t, socket, "status", "the maintenance failed at host beta: no luck")
	prints(t, socket, "hosts maintain --cancel", "the failure is dismissed")
}
