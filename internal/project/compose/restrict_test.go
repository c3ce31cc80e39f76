package compose

import (
	"encoding/json"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/schema"
	"github.com/google/go-cmp/cmp"
)

// deniedKeys lists keys that a project token must never get, including their subkeys. Other keys are denied
// too unless their rows allow them.
func deniedKeys() (all []string) {
	for parent, keys := range map[string]string{
		"x-supervisor":  "alerts backup databases host_pool maintenance nginx notify public_address status_page tls",
		"networks.NAME": "driver_opts enable_ipv6 external ipam name",
		"volumes.NAME":  "driver_opts external name",
		"secrets.NAME":  "driver_opts name x-local",
		"configs.NAME":  "driver_opts name x-local",
		"services.NAME": `annotations cap_add cgroup cgroup_parent cpu_shares cpuset device_cgroup_rules devices dns gpus
			ipc mac_address mem_swappiness oom_kill_disable oom_score_adj pid ports privileged runtime storage_opt sysctls
			userns_mode uts x-backup deploy.resources.reservations.devices x-ingress.files.dir x-ingress.files.subpath x-ingress.nginx
			post_start.privileged pre_stop.privileged`,
		"services.NAME.volumes":       "x-local bind.propagation bind.recursive volume.labels volume.subpath",
		"services.NAME.networks.NAME": "driver_opts interface_name ipv4_address ipv6_address link_local_ips mac_address",
	} {
		for key := range strings.FieldsSeq(keys) {
			all = append(all, parent+"."+key)
		}
	}
	return all
}

// treeWith returns a tree that has only the key with a path from Keys.
func treeWith(key string) *value {
	v := &value{kind: scalarKind}
	for _, part := range slices.Backward(split(key)) {
		parent := &value{kind: mapKind}
		if part == "[]" {
			parent.kind, parent.items = listKind, []*value{v}
		} else {
			parent.set(strings.ReplaceAll(part, anyName, "x-chosen"), v)
		}
		v = parent
	}
	return v
}

// The golden file shows in a diff every key that a change opens.
func TestKeysAllowedForProjectTokens(t *testing.T) {
	denied, a := deniedKeys(), newAllowlist(nil)
	var allowed []string
	for _, k := range Keys() {
		a.report = &report{side: Side{Restricted: true}}
		if a.check("", nil, treeWith(k.Path)); len(a.errs) > 0 {
			continue
		}
		allowed = append(allowed, k.Path+"\n")
		dangerous := slices.ContainsFunc(denied, func(d string) bool { return strings.HasPrefix(k.Pattern()+".", d+".") })
		if k.Refused || !k.Previews || dangerous {
			t.Errorf("%s must not be allowed", k.Path)
		}
	}
	const golden = "testdata/previews.golden"
	got := strings.Join(slices.Compact(slices.Sorted(slices.Values(allowed))), "")
	if *update {
		write(t, golden, got)
	}
	want, err := os.ReadFile(golden)
	if diff := cmp.Diff(string(want), got); err != nil || diff != "" {
		t.Errorf("if the change is safe, run make generate: %v (-want +got):\n%s", err, diff)
	}
}

type schemaNode struct {
	Ref                                        string                 `json:"$ref"`
	Defs                                       map[string]*schemaNode `json:"$defs"`
	Definitions, Properties, PatternProperties map[string]*schemaNode
	OneOf, AllOf, AnyOf                        []*schemaNode
	Items                                      *schemaNode
}

// A key of the compose schema that Keys lacks must not get through as a free-form key.
func TestSchemaKeysAreKnownOrRejectedForProjectTokens(t *testing.T) {
	var root schemaNode
	if err := json.Unmarshal([]byte(schema.Schema), &root); err != nil {
		t.Fatal(err)
	}
	// The daemon applies nothing under these keys.
	inert := []string{"services.NAME.build", "services.NAME.develop", "services.NAME.deploy.rollback_config"}
	a, count := newAllowlist(nil), 0
	var walk func(p place, n *schemaNode)
	walk = func(p place, n *schemaNode) {
		if n == nil || slices.Contains(inert, p.String()) {
			return
		}
		ref := path.Base(n.Ref)
		for _, form := range slices.Concat(n.OneOf, n.AllOf, n.AnyOf, []*schemaNode{n.Items, root.Defs[ref], root.Definitions[ref]}) {
			walk(p, form)
		}
		for _, named := range n.PatternProperties {
			walk(p.child(anyName), named)
		}
		for name, field := range n.Properties {
			key := p.child(name).String()
			count++
			a.report = &report{side: Side{Restricted: true}}
			if a.check("", nil, treeWith(key)); len(a.errs) == 0 && !a.known[key] {
				t.Errorf("%s is neither classified nor rejected", key)
			}
			walk(p.child(name), field)
		}
	}
	if walk(nil, &root); count < 250 {
		t.Errorf("found only %d keys in the schema", count)
	}
}

func TestProjectTokenRestrictions(t *testing.T) {
	web := func(keys string) string { return "services: {web: {image: web, " + keys + "}}\n" }
	site := func(keys string) string { return web("x-ingress: {port: 80, " + keys + "}") }
	privileged := web("privileged: true")
	for _, c := range [][]string{
		{privileged},
		{"x-a: &a {cap_add: [NET_ADMIN]}\n" + web("<<: *a")},
		{"include: [other.yml]", "other.yml", privileged},
		{web("extends: {file: other.yml, service: web}"), "other.yml", privileged},
		{web(""), "override.yml", privileged},
		{"services: {base: {image: web, profiles: [unused], pid: host}, web: {extends: base}, other: {image: web}}"},
		{web(`network_mode: "${MODE}"`), ".env", "MODE=host"},
		{web("network_mode: bridge")},
		{web("ports: [80]")},
		{web(`volumes: ["/srv:/data:ro"]`)},
		{web(`volumes: ["./data:/data"]`)},
		{web(`volumes: ["./missing:/data:ro"]`)},
		{web(`volumes: ["../a.conf:/a.conf:ro"]`), "../a.conf", "a"},
		{web("secrets: [a]") + "secrets: {a: {file: ../a}}", "../a", "a"},
		{web("secrets: [a]") + "secrets: {a: {file: a, x-local: true}}", "a", "a"},
		{web("configs: [{source: a, mode: 04755}]") + "configs: {a: {content: a}}"},
		{web("") + "volumes: {data: {driver_opts: {type: none, o: bind, device: /srv}}}"},
		{web("") + "volumes: {data: {driver: plugin}}"},
		{web("") + "volumes: {data: {name: shop_data}}"},
		{web("") + "networks: {default: {driver: macvlan}}"},
		{web("") + "networks: {default: {external: true}}"},
		{web(`security_opt: ["seccomp:unconfined"]`)},
		{web(`tmpfs: ["/tmp:suid"]`)},
		{web("ulimits: {rtprio: 99}")},
		{web("logging: {driver: journald}")},
		{web("labels: [io.supervisord.relay=a]")},
		{web("x-backup: {engine: files, to: [/backups]}")},
		{web("") + "x-supervisor: {backup: {age_identity_file: /srv/key}}"},
		{"services: {web: {image: 0123456789ab}}"},
		{site("hosts: [_]")},
		{site(`hosts: ["*.a.test"]`)},
		{site("hosts: [a.test], nginx: ./a.conf"), "a.conf", "gzip off;"},
		{site("hosts: [a.test], files: [{path: /a/, dir: /srv}]")},
		{site("hosts: [a.test], basic_auth: /srv/app/users"), "users", "a:b"},
	} {
		if _, err := gatherSide(t, Side{Name: "pr-1"}, c[0], c[1:]...); err != nil {
			t.Errorf("%q is invalid without restrictions: %v", c, err)
		}
		_, err := gatherSide(t, Side{Name: "pr-1", Restricted: true}, c[0], c[1:]...)
		if text := fmt.Sprint(err); !strings.Contains(text, "not allowed with a token that is limited to projects") && !strings.Contains(text, "is reserved") {
			t.Errorf("%q: got %v, want a restriction", c, err)
		}
	}
	allowed := `services: {web: {image: web, x-other: 1, environment: {pid: a}}, debug: {image: web, profiles: [debug], pid: host}}`
	if _, err := gatherSide(t, Side{Name: "pr-1", Restricted: true}, allowed); err != nil {
		t.Error(err)
	}
}
