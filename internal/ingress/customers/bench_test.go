package customers

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

// BenchmarkDomains restarts nginx, and then alternates handshakes for a static name with the first
// and the second handshake for each domain. It reports medians. Run it with -benchtime 1x.
func BenchmarkDomains(b *testing.B) {
	for _, count := range []int{1, 500, 5000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			h := newHost(b)
			all := h.many(count)
			h.put(all...)
			h.awaitAll()
			h.stopDaemon()
			times, memory := map[string][]time.Duration{}, map[string]float64{}
			measure := func(name string, f func()) {
				start := time.Now()
				f()
				times[name] = append(times[name], time.Since(start))
			}
			for b.Loop() {
				for range 5 {
					h.stopNginx()
					measure("test", func() { h.check(exec.Command("nginx", "-e", "stderr", "-t", "-c", h.path("nginx.conf")).Run()) })
					h.check(os.RemoveAll(h.path("nginx.pid")))
					measure("start", func() { h.startNginx(); h.handshake("app.test") })
				}
				memory["idle-MiB"] = h.memory()
				for _, round := range []string{"first", "later"} {
					for _, d := range all {
						measure("static-"+round, func() { h.handshake("app.test") })
						measure(round, func() { h.handshake(d.Name) })
					}
				}
				memory["used-MiB"] = h.memory()
			}
			for name, all := range times {
				slices.Sort(all)
				b.ReportMetric(all[len(all)/2].Seconds()*1000, name+"-ms")
			}
			for name, size := range memory {
				b.ReportMetric(size, name)
			}
		})
	}
}

// handshake omits the verification of the chain, which is the client's cost.
func (h *host) handshake(name string) {
	conn := must(tls.DialWithDialer(&net.Dialer{Timeout: time.Minute}, "tcp", h.secure,
		&tls.Config{ServerName: name, InsecureSkipVerify: true}))
	h.check(conn.ConnectionState().PeerCertificates[0].VerifyHostname(name))
	h.check(conn.Close())
}

// memory returns the proportional set size of nginx's processes in MiB.
func (h *host) memory() (total float64) {
	for _, pid := range append(h.children(), fmt.Sprint(h.nginx.Process.Pid)) {
		var kib float64
		_, line, _ := strings.Cut(string(must(os.ReadFile("/proc/"+pid+"/smaps_rollup"))), "\nPss:")
		must(fmt.Sscan(line, &kib))
		total += kib / 1024
	}
	return total
}
