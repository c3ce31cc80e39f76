package balance_test

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

func TestUntrustedProxy(t *testing.T) {
	const proxy = "10.0.0.9"
	from := func(n int) []string { return slices.Repeat([]string{proxy}, n) }
	calls := slices.Repeat([]string{lbconfig.CallAddress("api").String()}, 100)
	direct := func(n int) (all []string) {
		for i := range n {
			all = append(all, fmt.Sprintf("192.0.2.%d", i))
		}
		return all
	}
	for _, tc := range []struct {
		name               string
		clients, forwarded []string
		age                time.Duration
		want               string
	}{
		{"most requests", append(from(60), direct(40)...), from(60), 0, proxy},
		{"a minority", append(from(40), direct(60)...), from(40), 0, ""},
		{"one busy client without the header", from(100), nil, 0, ""},
		{"many clients with the header", direct(100), direct(100), 0, ""},
		{"too few requests", from(5), from(5), 0, ""},
		{"trusted since", append(from(100), direct(200)...), from(100), 0, ""},
		{"internal calls", calls, calls, 0, ""},
		{"among internal calls", append(from(60), calls...), append(from(60), calls...), 0, proxy},
		{"long ago", from(100), from(100), time.Hour, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			b, at := shop(t), noon.Add(-tc.age)
			var requests []string
			for _, client := range tc.clients {
				requests = append(requests, fmt.Sprintf(`{"time":%q,"remote_addr":%q,"host":"a.test","status":"200"}`, at.Format(time.RFC3339), client))
			}
			for path, lines := range map[string][]string{b.AccessLog: requests, nginx.ForwardedLog(b.AccessLog): tc.forwarded} {
				write(t, path, lines...)
				if err := os.Chtimes(path, at, at); err != nil {
					t.Fatal(err)
				}
			}
			if got, err := b.UntrustedProxy(noon); got != tc.want || err != nil {
				t.Errorf("got %q, %v; want %q", got, err, tc.want)
			}
		})
	}
}
