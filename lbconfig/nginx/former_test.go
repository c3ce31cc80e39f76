package nginx

import (
	"testing"

	"github.com/supervisord/supervisord/lbconfig"
)

func TestRenamedSiteStaysListedWhileItsServersDo(t *testing.T) {
	list := []byte("site gone\nserver 10.0.0.1:4000 1\nsite web\nserver 10.0.0.1:4001 1\nserver 10.0.0.1:4002 1\nend 5\n")
	for _, step := range []struct{ address, want string }{
		{"10.0.0.1:4002", "site api\nserver 10.0.0.1:4002 1\nsite web\nserver 10.0.0.1:4002 1\nend 4\n"},
		{"10.0.0.1:4002", "site api\nserver 10.0.0.1:4002 1\nsite web\nserver 10.0.0.1:4002 1\nend 4\n"},
		{"10.0.0.1:4003", "site api\nserver 10.0.0.1:4003 1\nend 2\n"},
	} {
		cfg := lbconfig.Config{Sites: []lbconfig.Site{{Service: "api", Servers: []lbconfig.Server{{Address: step.address}}}}}
		if list = lbconfig.Instances(withFormerSites(cfg, list, tree{})); string(list) != step.want {
			t.Fatalf("got\n%swant\n%s", list, step.want)
		}
	}
}

func TestRemovedInternalSiteStaysListedUntilTheReload(t *testing.T) {
	cfg := lbconfig.Config{Listen: []string{"80"}, Status: "127.0.0.1:9371", Sites: []lbconfig.Site{{
		Service: "api", Ingress: lbconfig.Ingress{Port: 4000, Internal: &lbconfig.Internal{}}, Servers: []lbconfig.Server{{Address: "10.0.0.1:4000"}},
	}}}
	files, err := lbconfig.Render(cfg)
	if err != nil {
		t.Fatal(err)
	}
	live, list := tree{files: map[string][]byte{}}, lbconfig.Instances(cfg)
	for _, f := range files {
		live.files[f.Name] = f.Data
	}
	if got := lbconfig.Instances(withFormerSites(lbconfig.Config{}, list, live)); string(got) != string(list) {
		t.Errorf("before the reload:\n%s", got)
	}
	if got := lbconfig.Instances(withFormerSites(lbconfig.Config{}, list, tree{})); string(got) != "end 0\n" {
		t.Errorf("after the reload:\n%s", got)
	}
}
