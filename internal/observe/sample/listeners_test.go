package sample

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestListenersScanOnlyAfterAChange(t *testing.T) {
	proc, start := t.TempDir(), time.Now()
	var l Listeners
	for _, step := range []struct {
		name string
		at   time.Duration
		// The container has Docker's DNS server too.
		listens              []int
		connected, inTransit int
		mayLag               bool
		want                 []int
	}{
		{name: "it is connecting to its database", inTransit: 1},
		{name: "it listens instead", at: time.Second, listens: []int{80}, want: []int{80}},
		{name: "a young container changes its port", at: 2 * time.Second, listens: []int{81}, want: []int{81}},
		{name: "an hour later", at: time.Hour, listens: []int{81}, inTransit: 1, want: []int{81}},
		{name: "a new port hides behind a closed connection", at: time.Hour, listens: []int{81, 90}, want: []int{81, 90}},
		{name: "a port closes", at: time.Hour, listens: []int{90}, want: []int{90}},
		{name: "connections cause no scan", at: time.Hour + time.Second, listens: []int{91}, connected: 7, want: []int{90}},
		{name: "the scan expires", at: time.Hour + longestListed, listens: []int{91}, connected: 7, want: []int{91}},
		{name: "an old container is not read for every caller", at: time.Hour + longestListed, listens: []int{91, 92}, mayLag: true, want: []int{91}},
		{name: "but in the end", at: time.Hour + 2*longestListed, listens: []int{91, 92}, mayLag: true, want: []int{91, 92}},
	} {
		table := "header\n"
		for _, port := range step.listens {
			table += fmt.Sprintf("0: 00000000000000000000000000000000:%04X 00000000000000000000000000000000:0000 0A 00000000:00000000\n", port)
		}
		testenv.WriteFiles(t, proc, map[string]string{
			"net/tcp":       "header\n0: 0B00007F:9C41 00000000:0000 0A 00000000:00000000\n",
			"net/tcp6":      table,
			"net/sockstat":  fmt.Sprintf("sockets: used 36\nTCP: inuse %d orphan 0 tw 5 alloc 4 mem 46\nUDP: inuse 1 mem 0\n", 1+step.inTransit),
			"net/sockstat6": fmt.Sprintf("TCP6: inuse %d\nUDP6: inuse 0\n", len(step.listens)+step.connected),
			"net/snmp": "Tcp: RtoAlgorithm RtoMin RtoMax MaxConn ActiveOpens PassiveOpens AttemptFails EstabResets CurrEstab InSegs\n" +
				fmt.Sprintf("Tcp: 1 200 120000 -1 26089 14523 1247 914 %d 1237399\n", step.connected),
		})
		if got, err := l.of(proc, !step.mayLag, start.Add(step.at)); err != nil || !slices.Equal(got.Ports(), step.want) {
			t.Errorf("%s: got %v, %v, want %v", step.name, got, err, step.want)
		}
	}
	if err := os.RemoveAll(proc); err != nil {
		t.Fatal(err)
	}
	if got, err := l.of(proc, true, start.Add(time.Hour+2*longestListed)); err == nil {
		t.Errorf("a container that has exited listens on %v", got)
	}
}

func TestPortThatIsOpenOnlyOnLoopback(t *testing.T) {
	var l Listening
	for _, address := range []string{"127.0.0.1:80", "[::1]:80", "127.0.0.1:81", "[::]:81"} {
		l = append(l, netip.MustParseAddrPort(address))
	}
	for port, want := range map[int]bool{80: true, 81: false, 82: false} {
		if got := l.IsOnlyOnLoopback(port); got != want {
			t.Errorf("port %d: got %v, want %v", port, got, want)
		}
	}
}

// The kernel's table takes several reads, each of which must be full.
func TestEveryRealListenerIsFound(t *testing.T) {
	var want []int
	for range 40 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		want = append(want, l.Addr().(*net.TCPAddr).Port)
	}
	// Sockets of other processes that close during a scan can hide one.
	wait.Until(t, "all ports", func(context.Context) error {
		found, err := scanListeners("/proc/self")
		if err != nil {
			return wait.Stop(err)
		}
		missing := slices.DeleteFunc(slices.Clone(want), found.IsOnlyOnLoopback)
		return wait.Expect(len(missing) == 0, "%v are missing", missing)
	})
}
