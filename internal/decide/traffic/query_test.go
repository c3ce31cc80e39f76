package traffic_test

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// visits are equal requests, except that "#" in the URI becomes a different word in each.
type visits struct {
	uri     string
	count   int
	seconds float64
}

// rankOnThreeHosts spreads the requests over hosts, and merges what they send.
func rankOnThreeHosts(t *testing.T, all []visits) (merged traffic.Ranking) {
	t.Helper()
	var hosts [3]traffic.Ranking
	for _, v := range all {
		for n := range v.count {
			word := string([]rune{'a' + rune(n%26), 'a' + rune(n/26%26), 'a' + rune(n/676)})
			e := accesslog.Entry{Method: "GET", URI: strings.ReplaceAll(v.uri, "#", word), Status: 200}
			line := fmt.Appendf(nil, `{"status":"200","upstream":"10.0.0.1:80","upstream_status":"200","upstream_response_time":"%.3f"}`, v.seconds)
			hosts[n%len(hosts)].Count(traffic.ByRoute, e, line)
		}
	}
	for _, host := range hosts {
		var sent bytes.Buffer
		if err := host.Encode(&sent); err != nil {
			t.Fatal(err)
		}
		received, err := traffic.DecodeRanking(&sent)
		if err != nil {
			t.Fatal(err)
		}
		merged.Merge(received)
	}
	return merged
}

func TestRankingNamesCostlyPagesByTheirQuery(t *testing.T) {
	for name, tc := range map[string]struct {
		visits []visits
		want   string
	}{
		"a slow page": {
			[]visits{{"/index.php?title=#", 900, 0.05}, {"/index.php?search=#&title=Special%3ASearch", 60, 2}, {"/index.php?search=&title=Help", 30, 0.05}},
			"/index.php?title=Special:Search 60, /index.php 930",
		},
		"a slow action on any page": {
			[]visits{{"/w?title=#&lang=en", 900, 0.05}, {"/w?title=#&lang=de", 90, 0.05}, {"/w?lang=en&title=#&action=history", 60, 2}},
			"/w?action=history 60, /w 990",
		},
		"two slow pages": {
			[]visits{{"/?route=home", 900, 0.05}, {"/?route=product/search", 30, 3}, {"/?route=report", 30, 2}},
			"/?route=product/search 30, /?route=report 30, / 900",
		},
		"a slow key":        {[]visits{{"/?p=#", 900, 0.05}, {"/?s=#", 60, 2}}, "/?s=* 60, / 900"},
		"a numbered page":   {[]visits{{"/?page_id=7", 900, 0.05}, {"/?page_id=42", 60, 2}}, "/?page_id=42 60, / 900"},
		"a flooded page":    {[]visits{{"/?do=#", 100, 0.1}, {"/?do=feed", 900, 0.1}}, "/?do=feed 900, / 100"},
		"a repeated key":    {[]visits{{"/?a=x&a=x&a=y", 60, 2}, {"/?a=#", 60, 0.1}}, "/?a=x 60, / 60"},
		"a token":           {[]visits{{"/?key=xKqPzRtWb9f", 60, 2}, {"/?key=12345678", 60, 2}, {"/", 900, 0.05}}, "/?key=* 120, / 900"},
		"control codes":     {[]visits{{"/?a=%1b[2J&\x1b=b", 60, 2}, {"/", 900, 0.05}}, "/?a=* 60, / 900"},
		"search terms":      {[]visits{{"/search?q=#", 900, 1}}, "/search 900"},
		"one slow request":  {[]visits{{"/search?q=#", 90, 0.1}, {"/search?q=rare", 1, 30}}, "/search 91"},
		"equal pages":       {[]visits{{"/list?page=1", 400, 1}, {"/list?page=2", 300, 1.1}, {"/list", 300, 1}}, "/list 1000"},
		"a constant":        {[]visits{{"/api?format=json", 900, 1}, {"/api", 100, 1}}, "/api 1000"},
		"an ordinary route": {[]visits{{"/report?year=#", 30, 3}, {"/", 900, 0.05}}, "/report 30, / 900"},
	} {
		ranking := rankOnThreeHosts(t, tc.visits)
		var rows []string
		seconds := 0.0
		for _, g := range ranking.Top(20) {
			rows = append(rows, fmt.Sprint(strings.TrimPrefix(g.Name, "GET "), " ", g.Requests))
			seconds += g.Seconds
		}
		if got := strings.Join(rows, ", "); got != tc.want || math.Abs(seconds-ranking.Total.Seconds) > 1e-6 {
			t.Errorf("%s: got %q with %g of %g s, want %q", name, got, seconds, ranking.Total.Seconds, tc.want)
		}
	}
}
