package sample

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

func TestPressureIsAbsentWhereTheKernelHasNone(t *testing.T) {
	dir := t.TempDir()
	if all, err := waited(dir); all != nil || err != nil {
		t.Errorf("%v, %v", all, err)
	}
	for name, text := range map[string]string{
		"cpu":    "some avg10=95.43 avg60=95.36 avg300=95.59 total=1863011738\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=0\n",
		"memory": "some avg10=0.25 avg60=0.21 avg300=0.64 total=22998600\n",
		"io":     "some avg10=0.95 avg60=0.88 avg300=0.80 total=0\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	all, err := waited(dir)
	if want := map[string]time.Duration{"cpu": 1863011738 * time.Microsecond, "memory": 22998600 * time.Microsecond, "io": 0}; err != nil || !cmp.Equal(want, all) {
		t.Errorf("%v, %v: want %v", all, err, want)
	}
	if err := os.WriteFile(filepath.Join(dir, "io"), []byte("none\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := waited(dir); err == nil {
		t.Error("a text that is none: no error")
	}
	if p := (HostStats{}).pressureSince(HostStats{}); p != nil {
		t.Errorf("the pressure of a kernel without: %v", p)
	}
}

func TestRatesAreSincePreviousSample(t *testing.T) {
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	first := HostStats{At: at, Uptime: 100 * time.Second, Received: 1000, Sent: 500, ReceiveErrors: 10, Waited: map[string]time.Duration{"io": 50 * time.Second}}
	second := HostStats{At: at.Add(10 * time.Second), Received: 2000, Sent: 400, ReceiveErrors: 10, SendErrors: 5, Waited: map[string]time.Duration{"io": 51 * time.Second}}
	for _, c := range []struct {
		name        string
		now, before HostStats
		network     exchange.Network
		io          exchange.Wait
	}{
		{"the first look", first, HostStats{}, exchange.Network{ReceivedBytes: 1000, SentBytes: 500, ReceiveErrors: 10, Received: 10, Sent: 5, Errors: .1}, exchange.Wait{Seconds: 50, Share: .5}},
		{"an interface is gone", second, first, exchange.Network{ReceivedBytes: 2000, SentBytes: 400, ReceiveErrors: 10, SendErrors: 5, Received: 100, Errors: .5}, exchange.Wait{Seconds: 51, Share: .1}},
	} {
		if diff := cmp.Diff(c.network, c.now.networkSince(c.before)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, diff)
		}
		if got := c.now.pressureSince(c.before).IO; got != c.io {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.io)
		}
	}
}
