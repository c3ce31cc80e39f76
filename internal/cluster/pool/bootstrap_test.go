package pool

import (
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/raftstore/pki"
	"github.com/supervisord/supervisord/raftstore/wire"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// boot is a cluster with one ordered machine. The machine is a directory with fake programs, apart
// from curl and the basic utilities.
type boot struct {
	*testing.T
	cluster   *replicatest.Cluster
	ca        pki.Authority
	token     pki.Token
	binary    *Binary
	name, dir string
}

func newBoot(t *testing.T) *boot {
	b := &boot{T: t, cluster: replicatest.New(t), token: pki.NewToken(strings.Repeat("0", 64)), dir: t.TempDir()}
	var err error
	b.ca, err = pki.NewAuthority("test", time.Now())
	must(t, err)
	pool := &state.HostPool{Max: 1, JoinWithin: time.Hour, Exec: []string{"pool"}, Labels: map[string]string{"tier": "it's $x"}}
	b.cluster.Must(t, state.OpenCluster{Authority: state.Authority{Cert: string(b.ca.Cert), Key: "key"}},
		state.SetSpec{Spec: state.Spec{Hash: "1", HostPool: pool}}, state.RequestMachine{})
	for name := range b.state().Machines.All() {
		b.name = name
	}
	b.cluster.Must(t, state.OrderMachine{Name: b.name, Revision: 1, Token: b.token.ID, Hash: b.token.Hash()})
	for tool := range strings.FieldsSeq("curl cat chmod cut ls mktemp rm sha256sum tail") {
		path := testenv.Tool(t, tool)
		b.program(tool, `exec `+path+` "$@"`)
	}
	for name := range strings.FieldsSeq("dockerd nginx systemctl apt-get sleep") {
		b.program(name, "")
	}
	b.program("uname", "echo "+runtime.GOARCH)
	b.binary = &Binary{Path: b.program("build", `[ "$1" != join ] || cat >stdin`)}
	return b
}

func (b *boot) state() state.Cluster { c, _ := b.cluster.Current(); return c }

// program writes a script that records its arguments in the file "calls".
func (b *boot) program(name, body string) string {
	path := filepath.Join(b.dir, name)
	must(b.T, os.WriteFile(path, fmt.Appendf(nil, "#!/bin/sh\necho \"%s $*\" >>calls\n%s\n", name, body), 0o755))
	return path
}

func (b *boot) read(name string) string {
	data, err := os.ReadFile(filepath.Join(b.dir, name))
	must(b.T, err)
	return string(data)
}

func (b *boot) handler(binary *Binary) http.Handler {
	return BootServer{Cluster: b.cluster, Binary: binary, Log: slog.New(slog.DiscardHandler)}.Handler(http.NotFoundHandler())
}

// host adds a permanent host, and returns its address.
func (b *boot) host(name string, joining http.Handler) string {
	key, request, err := pki.NewRequest()
	must(b.T, err)
	cert, err := b.ca.Issue(request, name, name, time.Now())
	must(b.T, err)
	ca := b.ca
	w, err := wire.Listen(wire.Options{
		Listen: "127.0.0.1:0", Advertise: "127.0.0.1:1", Log: slog.New(slog.DiscardHandler),
		Identity: pki.Identity{CA: b.ca.Cert, Cert: cert, Key: key}, Authority: func() pki.Authority { return ca },
	})
	must(b.T, err)
	var serving sync.WaitGroup
	serving.Go(func() { _ = w.Serve(b.Context(), http.NotFoundHandler(), joining) })
	b.Cleanup(func() {
		serving.Wait()
		must(b.T, w.Close())
	})
	b.cluster.Must(b, state.RegisterHost{Name: name, Server: name, Peer: w.Addr().String(), Format: state.Format})
	return w.Addr().String()
}

// run runs the user data of leader "a".
func (b *boot) run(joinWithin time.Duration) (output string, err error) {
	c := b.state()
	pool := *c.Spec.HostPool
	pool.JoinWithin, c.Spec.HostPool = joinWithin, &pool
	settings := BootSettings{WAN: true, HostGrace: time.Minute, NginxListen: []string{"8080", "192.0.2.1:81"}}
	data, err := BootSource{Host: "a", Binary: b.binary, Settings: settings}.UserData(c, b.name, b.token)
	must(b.T, err)
	text := strings.NewReplacer("/var/lib/", "./", "/var/run/", "./", "/etc/default/supervisord", "settings").Replace(string(data))
	must(b.T, os.WriteFile(filepath.Join(b.dir, "user-data"), []byte(text), 0o600))
	cmd := exec.CommandContext(b.Context(), "/bin/sh", "user-data")
	cmd.Dir, cmd.Env = b.dir, []string{"PATH=" + b.dir}
	out, err := cmd.CombinedOutput()
	for _, secret := range []string{b.token.Secret, b.token.Hash()} {
		if strings.Contains(string(out)+b.read("calls"), secret) {
			b.Error("a secret is in the output or in an argument list")
		}
	}
	return string(out), err
}

func (b *boot) expect(text string, parts ...string) {
	b.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			b.Errorf("%q is missing from:\n%s", part, text)
		}
	}
}

func TestMachineJoinsThroughAnyHostWithTheLeadersBuild(t *testing.T) {
	b := newBoot(t)
	b.host("a", http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	other := b.host("b", b.handler(&Binary{Path: b.program("other", "")}))
	b.host("c", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "damaged") }))
	b.host("d", b.handler(b.binary))
	b.program("build", `[ "$1" != join ] || { cat >stdin; [ "$2" = `+other+` ]; }`)
	out, err := b.run(time.Minute)
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	b.expect(out, "wrong checksum")
	b.expect(b.read("calls"), "build install", "build join "+other+" --token - --host "+b.name, "systemctl restart")
	b.expect(b.read("stdin"), b.token.String())
	b.expect(b.read("settings"), `_LABEL="tier=it's \$x"`, `_WAN="true"`, `_GRACE="1m0s"`, `_LISTEN="8080,127.0.0.1:81"`)
	if strings.Contains(b.read("calls"), "apt-get") {
		t.Error("apt ran although all packages are present")
	}
}

func TestMachineSendsNothingToAnotherCluster(t *testing.T) {
	b := newBoot(t)
	b.host("b", b.handler(b.binary))
	var err error
	b.ca, err = pki.NewAuthority("other", time.Now())
	must(t, err)
	b.host("a", http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("another cluster got a request") }))
	out, err := b.run(time.Minute)
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	b.expect(out, "curl: (60)")
}

func TestMachineWaitsForAptAndInstallsOnlyMissingPackages(t *testing.T) {
	b := newBoot(t)
	b.host("a", b.handler(b.binary))
	must(t, os.Remove(filepath.Join(b.dir, "nginx")))
	b.program("apt-get", "[ -e unlocked ]")
	b.program("sleep", ": >unlocked")
	if out, err := b.run(time.Minute); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	if calls := b.read("calls"); strings.Count(calls, " install nginx\n") != 2 {
		t.Errorf("want two attempts to install only nginx:\n%s", calls)
	}
}

func TestMachineInstallsTheDockerCommandOnlyIfItIsAPackage(t *testing.T) {
	// For a name that other packages only mention, apt-cache prints nothing and succeeds.
	for answer, want := range map[string]string{"echo Package: docker-cli": " docker-cli\n", "exit 100": "\n", "exit 0": "\n"} {
		b := newBoot(t)
		b.host("a", b.handler(b.binary))
		must(t, os.Remove(filepath.Join(b.dir, "dockerd")))
		b.program("apt-cache", answer)
		if out, err := b.run(time.Minute); err != nil {
			t.Fatalf("%v:\n%s", err, out)
		}
		b.expect(b.read("calls"), " install docker.io apparmor ca-certificates"+want)
	}
}

func TestMachineReportsWhyItCannotJoin(t *testing.T) {
	for want, fault := range map[string]struct{ program, body string }{
		"the machine is vax, but the leader's binary is for " + runtime.GOARCH: {"uname", "echo vax"},
		"cannot install docker.io apparmor ca-certificates: E: disk full":      {"apt-get", `[ "$4" = update ] || { echo E: disk full; exit 1; }`},
	} {
		b := newBoot(t)
		b.host("a", b.handler(b.binary))
		must(t, os.Remove(filepath.Join(b.dir, "dockerd")))
		b.program(fault.program, fault.body)
		out, err := b.run(0)
		if m, _ := b.state().Machines.Get(b.name); err == nil || m.Phase != state.MachineDeleting {
			t.Errorf("the machine is %s after %v:\n%s", m.Phase, err, out)
		}
		b.expect(b.state().Pool.Error, want)
	}
}

func TestUnusableImageDoesNotJoin(t *testing.T) {
	for _, tc := range []struct{ file, systemctl, want string }{
		{"supervisord/membership.json", "", "the image has a host's state"},
		{"supervisord/log/1.wal", "", "the image has a host's state"},
		{"supervisord/unrelated", `[ "$2" != docker.service ]`, "cannot start Docker: unable to configure the Docker daemon"},
	} {
		b := newBoot(t)
		b.host("a", b.handler(b.binary))
		testenv.WriteFiles(t, b.dir, map[string]string{tc.file: "x"})
		b.program("systemctl", tc.systemctl)
		b.program("journalctl", "echo unable to configure the Docker daemon")
		if out, err := b.run(0); err == nil || strings.Contains(b.read("calls"), "build join") {
			t.Errorf("with %s, the machine joined: %v\n%s", tc.file, err, out)
		}
		b.expect(b.state().Pool.Error, tc.want)
	}
}

func TestCredentialWorksOnlyUntilTheMachineHasJoined(t *testing.T) {
	b := newBoot(t)
	checksum, _, err := b.binary.identify()
	must(t, err)
	check := func(method, path, credential string, want int) {
		t.Helper()
		w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, nil)
		r.Header.Set("Authorization", "Bearer "+credential)
		if b.handler(b.binary).ServeHTTP(w, r); w.Code != want {
			t.Errorf("%s with %q: status %d, want %d", path, credential, w.Code, want)
		}
	}
	valid, later := b.token.ID+"."+b.token.Hash(), time.Now().Add(time.Hour)
	check("GET", pathBinary+checksum, valid, http.StatusOK)
	b.cluster.Must(t, state.AddToken{ID: "operator", Hash: "hash", Expires: later})
	for _, credential := range []string{"", b.token.ID, b.token.ID + ".wrong", "operator.hash"} {
		check("GET", pathBinary+checksum, credential, http.StatusForbidden)
	}
	b.cluster.Must(t, state.Admit{Token: b.token.ID, Server: "s", Host: b.name, Serial: "1", Expires: later},
		state.RegisterHost{Name: b.name, Server: "s", Format: state.Format})
	check("GET", pathBinary+checksum, valid, http.StatusForbidden)
	check("POST", pathFailure, valid, http.StatusForbidden)
}

func TestUserDataErrors(t *testing.T) {
	b := newBoot(t)
	source := BootSource{Host: "a", Binary: b.binary}
	_, err := source.UserData(b.state(), b.name, b.token)
	b.expect(fmt.Sprint(err), "supervisord init")
	b.host("a", http.NotFoundHandler())
	c := b.state()
	c.Spec.HostPool = &state.HostPool{Labels: map[string]string{"long": strings.Repeat("x", maxUserData)}}
	_, err = source.UserData(c, b.name, b.token)
	b.expect(fmt.Sprint(err), "shorten host_pool.labels")
}

func TestLabelsSurviveTheFlagParser(t *testing.T) {
	for _, want := range []map[string]string{{"a": ""}, {"a": `"x"`}, {"a": "x,y"}, {"a": "x=y", "b": `, "z"`}} {
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		got := flags.StringToString("label", nil, "")
		if err := flags.Set("label", labelFlag(want)); err != nil || !maps.Equal(*got, want) {
			t.Errorf("got %q, %v, want %q", *got, err, want)
		}
	}
}
