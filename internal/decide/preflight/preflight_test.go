package preflight_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/preflight"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

func volume(name string) state.Mount {
	return state.Mount{Type: "volume", Source: name, Target: "/data"}
}

func directory(path string) state.Mount {
	return state.Mount{Type: "bind", Source: path, Target: "/data"}
}

func filled(mounts ...state.Mount) preflight.Findings { return preflight.Findings{Filled: mounts} }

// ran returns the findings of a host on which docker compose has run the service db.
func ran(m state.Mount) preflight.Findings {
	return preflight.Findings{Filled: []state.Mount{m}, Containers: []preflight.Container{{Service: "db", Hostname: "0123", Mounts: []state.Mount{m}}}}
}

// revision returns the first revision of hosts a and b, which is deployed from /srv/shop.
func revision(t *testing.T, file string) preflight.Revision {
	t.Helper()
	p, err := compose.Parse(t.Context(), "/etc/supervisord/compose.yml", []byte(file), compose.Options{})
	if err != nil {
		t.Fatal(err)
	}
	p.Spec.Inputs = &state.Inputs{Dir: "/etc/supervisord"}
	c := state.New()
	for _, name := range []string{"a", "b"} {
		c.Hosts = c.Hosts.Put(name, state.Host{Name: name})
	}
	return preflight.Revision{Cluster: c, Spec: p.Spec, Dir: "/srv/shop", MayRun: func(s state.Service, h state.Host) bool { return s.Eligible(h) }}
}

func TestData(t *testing.T) {
	anonymous := strings.Repeat("ab", 32)
	const named, relative = `volumes: ["db:/data"]`, `volumes: ["./data:/data"]`
	for name, tc := range map[string]struct {
		top, keys string
		a, b      preflight.Findings
		confirmed []string
		want      string
	}{
		"nothing yet":          {keys: named},
		"named volume":         {top: "name: shop", keys: named, b: filled(volume("shop_db")), want: "shop_db on b"},
		"where compose ran":    {top: "name: shop", keys: named, a: filled(volume("shop_db")), b: ran(volume("shop_db")), want: "shop_db on b as 0123"},
		"absolute directory":   {keys: `volumes: ["/srv/db:/data"]`, b: filled(directory("/srv/db")), want: "/srv/db on b"},
		"anonymous volume":     {b: ran(volume(anonymous)), want: anonymous + " on b as 0123"},
		"copied directory":     {keys: relative, a: filled(directory("/srv/shop/data"), directory("/etc/supervisord/data")), want: "/etc/supervisord/data on a"},
		"relative directory":   {keys: relative, a: filled(directory("/srv/shop/data")), want: "leaves /srv/shop/data on a"},
		"from another machine": {keys: relative, b: ran(directory("/opt/shop/data")), want: "leaves /opt/shop/data on b"},
		"confirmed":            {keys: relative, a: filled(directory("/srv/shop/data")), confirmed: []string{"db"}},
		"file without a name":  {keys: named, a: filled(volume("shop_db")), want: "leaves shop_db on a"},
		"renamed on purpose":   {top: "name: staging", keys: named, a: filled(volume("shop_db"))},
		"volume gets a name":   {keys: named, a: ran(volume(anonymous)), want: "leaves " + anonymous + " on a"},
		"tmpfs":                {keys: "tmpfs: [/data]", a: ran(volume(anonymous))},
		"dropped source code":  {a: ran(directory("/srv/shop"))},
		"shared by all hosts":  {keys: "volumes: [{type: bind, source: /mnt/nfs, target: /data, x-shared: any}]", a: filled(directory("/mnt/nfs"))},
		"two copies": {
			top: "name: shop", keys: named, a: filled(volume("shop_db")), b: filled(volume("shop_db")), want: "shop_db on a; leaves shop_db on b",
		},
		"outdated volume": {
			top: "name: shop", keys: named, want: "shop_db on a as 0123; leaves /opt/live on a",
			a: preflight.Findings{Filled: []state.Mount{volume("shop_db"), directory("/opt/live")}, Containers: ran(directory("/opt/live")).Containers},
		},
		"excluded host": {
			top: "name: shop", keys: named + `, deploy: {placement: {constraints: ["node.hostname == a"]}}`,
			b: filled(volume("shop_db")), want: "leaves shop_db on b",
		},
	} {
		r := revision(t, tc.top+"\nvolumes: {db: {}}\nservices:\n  db: {image: db, "+tc.keys+"}\n")
		r.Confirmed = tc.confirmed
		imports, abandoned := r.Data(map[string]preflight.Findings{"a": tc.a, "b": tc.b})
		var got []string
		for _, s := range imports {
			got = append(got, strings.TrimSuffix(fmt.Sprintf("%s on %s as %s", s.Source, s.Host, s.Hostname), " as "))
		}
		for _, a := range abandoned {
			got = append(got, fmt.Sprintf("leaves %s on %s", a.Data.Source, a.Host))
			if !strings.Contains(a.String(), a.Data.Source) || !strings.Contains(a.String(), a.Instead.Source) {
				t.Errorf("%s: %q does not name both places", name, a)
			}
		}
		if strings.Join(got, "; ") != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestServicesThatShareDataGetOneHost(t *testing.T) {
	r := revision(t, `{name: shop, volumes: {db: {}, own: {}}, services: {
  api: {image: api, volumes: ["db:/data"]}, db: {image: db, volumes: ["db:/data", "own:/own"]}}}`)
	imports, abandoned := r.Data(map[string]preflight.Findings{"a": filled(volume("shop_db")), "b": filled(volume("shop_db"), volume("shop_own"))})
	// Each service has a rival copy on b, and db's other volume is only there.
	if len(imports) != 2 || imports[0].Host != imports[1].Host || len(abandoned) != 3 {
		t.Errorf("got %+v, and %v", imports, abandoned)
	}
}

func TestUnchangedRevisionAsksNothing(t *testing.T) {
	r := revision(t, `{volumes: {db: {}}, networks: {default: {internal: true}}, services: {
  db: {image: db, volumes: [{type: volume, source: db, target: /data, volume: {subpath: a}}]}}}`)
	q := r.QueryFor(state.Host{Name: "a"})
	if len(q.Storage) != 2 || len(q.Changed.Services) != 1 || len(q.Changed.Volumes) != 1 || len(q.Changed.Networks) != 1 {
		t.Errorf("the first query is %+v", q)
	}
	r.Cluster.Spec = r.Spec
	if q := r.QueryFor(state.Host{Name: "a"}); !q.IsEmpty() {
		t.Errorf("the second query is %+v", q)
	}
}

func TestOnlyANewGRPCSiteAsksAboutNginx(t *testing.T) {
	const file = "services: {api: {image: %s, x-ingress: {internal: true, port: 80, protocol: %s}}}"
	for _, tc := range []struct {
		from, to string
		asks     bool
	}{{"http", "grpc", true}, {"grpc", "grpc", false}, {"grpc", "http", false}} {
		r := revision(t, fmt.Sprintf(file, "new", tc.to))
		r.Cluster.Spec = revision(t, fmt.Sprintf(file, "old", tc.from)).Spec
		if q := r.QueryFor(state.Host{Name: "a"}); q.GRPC != tc.asks || q.IsEmpty() == tc.asks {
			t.Errorf("from %s to %s, the query is %+v", tc.from, tc.to, q)
		}
	}
}
