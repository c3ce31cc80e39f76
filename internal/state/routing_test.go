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

func TestRoutingFieldsWaitForFormat7(t *testing.T) {
	l := founded(t)
	l.apply(state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 6})
	for name, s := range routingSpec().Services {
		spec := state.Spec{Services: map[string]state.Service{name: s}}
		if err := l.CanPropose(state.SetSpec{Spec: spec}); !errors.Is(err, state.ErrOlderHosts) {
			t.Errorf("%s: got %v", name, err)
		}
		// Only a writable file was accepted before, and made its service stateful.
		spec = l.Compatible(spec)
		if err := l.CanPropose(state.SetSpec{Spec: spec}); (err == nil) != (name == "web") || spec.Services[name].Stateful != (name == "web") {
			t.Errorf("%s during an upgrade: stateful %v, %v", name, spec.Services[name].Stateful, err)
		}
	}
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

func TestUnbufferedSiteIsDeployableDuringAnUpgrade(t *testing.T) {
	l := founded(t)
	spec := state.Spec{Hash: "1", Services: map[string]state.Service{"web": {Ingress: &lbconfig.Ingress{StreamResponses: true}}}}
	for _, format := range []int{10, state.Format} {
		l.apply(state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: format})
		got, upgraded := l.Compatible(spec), format == state.Format
		stored := got.Services["web"].Ingress.StreamResponses
		if err := l.CanPropose(state.SetSpec{Spec: got}); err != nil || stored != upgraded || got.Same(spec) != upgraded {
			t.Errorf("format %d: stored %t with hash %s: %v", format, stored, got.Hash, err)
		}
	}
}
