package state_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// guarded describes whom a revision lets in.
type guarded struct {
	users, token, secret, port string
	allow                      []string
}

func (g guarded) spec(hash string) state.Spec {
	web := state.Service{Name: "web", Hash: hash, Replicas: 1, Ingress: &lbconfig.Ingress{Hosts: []string{"_"}, Port: 80}}
	in := &state.Inputs{Dir: "/shop"}
	add := func(name, text string) {
		in.Files = append(in.Files, state.InputFile{Name: name, Data: []byte(text), Kind: state.InputSecret, ID: text})
	}
	if g.secret != "" {
		add("key", g.secret)
	}
	if web.Ingress.Allow = g.allow; g.users != "" {
		web.Ingress.BasicAuth, web.Ingress.Users.Text = "users", g.users
		add("users", g.users)
	}
	if g.token != "" {
		web.Container.Environment = []string{"ADMIN_TOKEN=" + g.token}
	}
	if g.port != "" {
		web.Container.Ports = []state.Port{{HostIP: g.port, Published: "9000", Target: 9000}}
	}
	return state.Spec{Project: "shop", Hash: hash, Inputs: in, Services: map[string]state.Service{"web": web}}
}

// afterRelease returns a cluster in which the second of two revisions is being rolled out.
func afterRelease(t *testing.T, first, second guarded) storageCluster {
	c := storageCluster{&log{Cluster: state.New(), now: epoch}, t}
	c.ok(state.RegisterHost{Name: "a", Address: "127.0.0.1", Format: state.Format})
	c.ok(c.set(first.spec("1"), nil), state.FinishRollout{Revision: 1})
	c.ok(c.set(second.spec("2"), nil))
	return c
}

func TestReadmissions(t *testing.T) {
	office, network := []string{"10.1.2.3"}, []string{"10.0.0.0/8"}
	for name, tc := range map[string]struct {
		first, second guarded
		want          string
	}{
		"removed user":     {guarded{users: "ann:a\nbob:b"}, guarded{users: "ann:a"}, `web accepts an earlier password of "bob"`},
		"changed password": {guarded{users: "ann:a"}, guarded{users: "ann:b"}, `web accepts an earlier password of "ann"`},
		"first password":   {guarded{}, guarded{users: "ann:a"}, "web asks for no password"},
		"first addresses":  {guarded{}, guarded{allow: office}, "web admits every address"},
		"fewer addresses":  {guarded{allow: network}, guarded{allow: office}, "web admits 10.0.0.0/8"},
		"rotated token":    {guarded{token: "a"}, guarded{token: "b"}, "web gets its earlier ADMIN_TOKEN"},
		"rotated secret":   {guarded{secret: "a"}, guarded{secret: "b"}, "the secret key gets its earlier content"},
		"closed port":      {guarded{port: "0.0.0.0"}, guarded{port: "127.0.0.1"}, "web publishes port 9000"},
		"added user":       {guarded{users: "# bob: left\nann:a"}, guarded{users: "bob:b\nann:a"}, ""},
		"dropped rules":    {guarded{users: "ann:a", allow: office}, guarded{}, ""},
		"more addresses":   {guarded{allow: office}, guarded{allow: network}, ""},
		"new credentials":  {guarded{}, guarded{token: "a", secret: "b"}, ""},
		"opened port":      {guarded{port: "10.0.0.1"}, guarded{port: "0.0.0.0"}, ""},
		"local port":       {guarded{port: "127.0.0.1"}, guarded{}, ""},
	} {
		c := afterRelease(t, tc.first, tc.second)
		c.ok(state.FinishRollout{Revision: 2})
		if got := strings.Join(c.Readmissions(tc.first.spec("1")), "; "); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestUndoingAnUnfinishedRotationReadmitsNoOne(t *testing.T) {
	first := guarded{token: "a", secret: "a", port: "0.0.0.0"}
	if got := afterRelease(t, first, guarded{token: "b", secret: "b"}).Readmissions(first.spec("1")); got != nil {
		t.Errorf("got %q", got)
	}
}

func TestAutomaticRollbackKeepsSitesClosed(t *testing.T) {
	first, second := guarded{users: "ann:a\nbob:b"}, guarded{users: "ann:a", allow: []string{"10.0.0.0/8"}}
	c := afterRelease(t, first, second)
	c.ok(state.RollBack{Revision: 2, To: 1, Failed: true})
	web := c.Spec.Services["web"]
	file, _ := c.Spec.Inputs.File("users")
	if web.Hash != "1" || web.Ingress.Users.Text != second.users || string(file.Data) != second.users || !slices.Equal(web.Ingress.Allow, second.allow) {
		t.Errorf("the site is %+v, with the file %q", web.Ingress, file.Data)
	}
	if retained, _ := c.Releases.Get(state.ReleaseKey(1)); retained.Spec.Services["web"].Ingress.Users.Text != first.users {
		t.Error("the rollback changed revision 1")
	}

	c = afterRelease(t, guarded{}, guarded{allow: second.allow})
	c.ok(state.RollBack{Revision: 2, To: 1, Failed: true})
	if c.ok(c.set(guarded{}.spec("1"), nil)); c.Spec.Revision != 4 || c.Spec.Services["web"].Ingress.Allow != nil {
		t.Errorf("deploying the earlier file left revision %d with %+v", c.Spec.Revision, c.Spec.Services["web"].Ingress)
	}
}
