package balance_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/ingress/balance"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

func timed(minute int, uri string, status, seconds int, agent string) string {
	return strings.TrimSuffix(request(minute, uri, status, "10.0.0.1:4000"), "}") +
		fmt.Sprintf(`,"upstream_status":"%d","upstream_response_time":"%d.000","user_agent":"%s"}`, status, seconds, agent)
}

func rankCart(t *testing.T, b *balance.Nginx, by string) traffic.Ranking {
	t.Helper()
	var out bytes.Buffer
	if err := b.Logs(t.Context(), exchange.LogQuery{Nginx: traffic.LogPrefix + by, Service: "cart", Since: noon}, &out); err != nil {
		t.Fatal(err)
	}
	tally, err := traffic.DecodeRanking(&out)
	if err != nil {
		t.Fatal(err)
	}
	return tally
}

func TestRankingIsByInstanceTime(t *testing.T) {
	b := shop(t)
	write(t, b.AccessLog+".1", timed(-1, "/cart/old", 200, 50, ""), timed(1, "/cart/1", 200, 1, ""))
	write(t, b.AccessLog, timed(2, "/cart/2?key=x", 200, 1, ""), "another format",
		timed(2, "/other", 200, 50, ""), timed(2, "/cart/socket", 101, 50, ""), request(2, "/cart/cached", 200, ""))
	write(t, nginx.RequestLog(b.AccessLog), strings.Replace(timed(3, "/cart/search", 200, 7, `bot\u001b[2J`), "192.0.2.7", "2001:db8::7", 1))
	for by, want := range map[string]string{
		traffic.ByRoute:  "[{GET /cart/search 1 7} {GET /cart/:id 2 2}]",
		traffic.ByAgent:  "[{bot\ufffd[2J 1 7} {- 2 2}]",
		traffic.ByClient: "[{2001:db8::/64 1 7} {192.0.2.7 2 2}]",
	} {
		if got := rankCart(t, b, by); fmt.Sprint(got.Top(10)) != want || got.Total.Seconds != 9 || got.Truncated {
			t.Errorf("by %s: got %+v, want %s", by, got, want)
		}
	}
}

func TestRankingReadsABoundedTail(t *testing.T) {
	b := shop(t)
	write(t, b.AccessLog, timed(1, "/cart/early", 200, 1, ""))
	write(t, b.AccessLog, slices.Repeat([]string{timed(1, "/other", 200, 1, strings.Repeat("x", 4096))}, 4096)...)
	write(t, b.AccessLog, timed(1, "/cart/late", 200, 1, ""))
	if got := rankCart(t, b, traffic.ByRoute); !got.Truncated || fmt.Sprint(got.Top(10)) != "[{GET /cart/late 1 1}]" {
		t.Errorf("got %+v", got)
	}
}
