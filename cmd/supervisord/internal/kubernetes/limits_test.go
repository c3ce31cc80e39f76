package kubernetes

import (
	"strings"
	"testing"
)

// TestValuesThatTheAPIRejects checks values that are valid in a compose file, and that the
// validation of Kubernetes rejects although they decode.
func TestValuesThatTheAPIRejects(t *testing.T) {
	e := Convert(parse(t, `
services:
  web:
    image: web
    dns: [192.0.2.1, 192.0.2.2, 192.0.2.3, 192.0.2.4]
    dns_search: ["", Corp.Example.COM., "no such"]
    deploy: {placement: {constraints: [node.labels.a/b/c == eu/west, node.labels.Disk == Fast_1]}}
    extra_hosts: ["Legacy.Example.com:192.0.2.5", "old_db:192.0.2.6"]
    environment: {"ConnectionStrings:Default": x}
    volumes: [{type: bind, source: /mnt, target: /mnt, read_only: true, bind: {propagation: rshared}}]
    x-ingress: {hosts: [example.com, 192.0.2.7], port: 80}
  bare:
    image: web
    x-ingress: {hosts: [192.0.2.8], port: 80}
  db:
    image: postgres:15
    volumes: ["data:/var/lib/postgresql/data"]
    x-database: {engine: postgres, standby: true}
volumes: {data: {}}
`, nil), options(false))
	if all := decode(t, e); all["Ingress/web"] == nil || all["Ingress/bare"] != nil || all["Service/db-ro"] == nil {
		t.Errorf("wrong objects:\n%s", e.YAML())
	}
	for text, want := range map[string]bool{
		"192.0.2.3": true, "192.0.2.4": false, "only 3 servers": true,
		"legacy.example.com": true, "192.0.2.6": false, "not a valid host name": true,
		"- corp.example.com\n": true, `- ""`: false, "- no such": false, "not a valid domain": true,
		"key: a-b-c": true, "- eu-west": true, "key: Disk": true, "- Fast_1": true,
		"192.0.2.7": false, "accepts only names": true,
		"HostToContainer": true, "Bidirectional": false,
		"requires Kubernetes 1.32": true,
	} {
		if strings.Contains(e.YAML(), text) != want {
			t.Errorf("the export contains %q: %t, want %t", text, !want, want)
		}
	}
}
