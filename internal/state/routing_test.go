package state_test

import (
	"bytes"
	"errors"
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

var writeGlobalLog = flag.Bool("write-global-log", false, "write testdata/v7-global.log, which must never change again")

func routingSpec() state.Spec {
	php := &lbconfig.Ingress{Hosts: []string{"_"}, Port: 9000, Protocol: lbconfig.ProtocolFastCGI, BufferResponses: true,
		FastCGI: lbconfig.FastCGI{Root: "/app", Index: "index.php", Scripts: []string{"/*.php"}}}
	return state.Spec{Hash: "1", Services: map[string]state.Service{
		"agent": {Name: "agent", Hash: "1", Replicas: 1, Global: true},
		"php":   {Name: "php", Hash: "1", Replicas: 1, Ingress: php},
		"web":   {Name: "web", Hash: "1", Replicas: 1, MountedFiles: []string{"/srv/app.conf"}},
	}}
}

func TestGlobalAndMountedFilesInTheState(t *testing.T) {
	var entries bytes.Buffer
	c := state.New()
	commit := func(cmds ...state.Command) {
		t.Helper()
		p := state.Proposal{At: epoch, Commands: cmds}
		entry, err := state.Encode(p)
		entries.Write(append(entry, '\n'))
		var errs []error
		if c, errs = state.Apply(c, c.Index+1, p); errors.Join(append(errs, err)...) != nil {
			t.Fatal(errs, err)
		}
	}
	host := func(name string) state.Command {
		return state.RegisterHost{Name: name, Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 7}
	}
	commit(state.CreateCluster{ID: "c1"}, host("a"))
	commit(state.SetSpec{By: "a deploy", Spec: routingSpec()})
	commit(host("b"), host("c"), host("d"), state.DrainHost{Name: "c"}, state.LoseHost{Name: "d"})
	if scale, _ := c.Scales.Get("agent"); scale.Desired != 2 {
		t.Errorf("%d instances are desired on two eligible hosts", scale.Desired)
	}
	// A writable file must not cost a service the volume that its image declares.
	commit(state.Place{Service: "web", Slot: 1, Host: "b", Revision: "1"})
	id, volume := state.InstanceID("web", 1, c.Index), state.Mount{Type: "volume", Source: strings.Repeat("a", 64), Target: "/data"}
	commit(state.Observe{ID: id, Phase: state.Ready, Container: "c"}, state.RecordStorage{ID: id, Mounts: []state.Mount{volume}})
	if web := c.Spec.Services["web"]; !web.Stateful || !volume.Within(web.Container.Mounts) || c.HomeOf(web) != "b" {
		t.Errorf("the anonymous volume is not kept: %+v", web)
	}
	if *writeGlobalLog {
		err := errors.Join(os.WriteFile("testdata/v7-global.log", entries.Bytes(), 0o644),
			os.WriteFile("testdata/v7-global.state.json", []byte(indented(t, bytesOf(t, c))+"\n"), 0o644))
		if err != nil {
			t.Fatal(err)
		}
	}
}
