package e2e_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/raftstore/pki"
)

// BenchmarkServiceName compares three ways from one container to another on the same host:
// directly, through the load balancer's nftables rules, and through a relay in user space.
func BenchmarkServiceName(b *testing.B) {
	p := newProxied(b, "bench")
	p.run(p.stack(1, "", ""))
	p.url(p.proxy, "8080")
	caller, instance, balancer := p.url(p.caller, "4000"), p.ip(p.only(1)[0]), p.balancers(p.web)[0]
	userSpace := p.startRelay(balancer, instance)
	defer p.docker("rm", "-f", userSpace)
	ways := []struct{ name, host string }{{"direct", instance}, {"nftables", p.web}, {"relay", p.ip(userSpace)}}
	medians := map[string][]time.Duration{}
	for b.Loop() {
		for _, way := range slices.Repeat(ways, 21) {
			median, err := time.ParseDuration(p.responds(caller+"/ping/"+way.host+":4000", func(string) bool { return true }))
			if err != nil {
				b.Fatal(err)
			}
			medians[way.name] = append(medians[way.name], median)
		}
	}
	for name, all := range medians {
		slices.Sort(all)
		b.ReportMetric(float64(all[len(all)/2])/1e3, name+"-µs")
	}
	for name, container := range map[string]string{"nftables": balancer, "relay": userSpace} {
		pid := p.docker("inspect", "-f", "{{.State.Pid}}", container)
		b.ReportMetric(p.statusField(pid, "RssAnon")/1024, name+"-private-MiB")
		b.ReportMetric(p.statusField(pid, "RssFile")/1024, name+"-shared-MiB")
		if name == "nftables" {
			b.ReportMetric(p.statusField(fmt.Sprintf("%.0f", p.statusField(pid, "PPid")), "RssAnon")/1024, "shim-private-MiB")
		}
	}
}

// statusField returns a number from a process's status file.
func (p *proxied) statusField(pid, name string) (value float64) {
	p.t.Helper()
	text, err := os.ReadFile("/proc/" + pid + "/status")
	if err == nil {
		_, rest, _ := strings.Cut(string(text), "\n"+name+":")
		_, err = fmt.Sscan(rest, &value)
	}
	if err != nil {
		p.t.Fatal(err)
	}
	return value
}

// startRelay runs a local proxy for an instance, with the image and network of a load balancer.
func (p *proxied) startRelay(balancer, instance string) (container string) {
	p.t.Helper()
	must := func(err error) {
		p.t.Helper()
		if err != nil {
			p.t.Fatal(err)
		}
	}
	authority, err := pki.NewAuthority("bench", time.Now())
	must(err)
	key, request, err := pki.NewRequest()
	must(err)
	cert, err := authority.Issue(request, "a", "a", time.Now())
	must(err)
	identity, dir := p.t.TempDir(), p.t.TempDir()
	must(pki.Identity{CA: authority.Cert, Cert: cert, Key: key}.Save(identity))
	must(relay.Write(dir, relay.Config{Instances: []relay.Instance{{ID: "web", IP: instance, Ports: []int{4000}}}}))
	network, image, _ := strings.Cut(p.docker("inspect", "-f", "{{.HostConfig.NetworkMode}} {{.Image}}", balancer), " ")
	return p.docker("run", "-d", "--network", network, "-v", dir+":/relay", "-v", identity+":/identity", image,
		"/supervisord", "relay", "--dir", "/relay", "--identity", "/identity")
}
