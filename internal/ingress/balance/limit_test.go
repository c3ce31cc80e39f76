package balance

import (
	"strings"
	"testing"
)

func TestLinesNameTheirLimit(t *testing.T) {
	const request = `{"time":"2026-01-02T03:04:05Z","host":"a.test",`
	const failure = "2026/01/02 03:04:05 [error] 7#7: *1 "
	for text, want := range map[string]string{
		request + `"status":"413","upstream":""}`:                                   "x-ingress.max_body",
		request + `"status":"413","upstream":"10.0.0.1:4000"}`:                      "",
		request + `"status":"414","upstream":""}`:                                   "x-supervisor.nginx.max_request_headers",
		failure + "client intended to send too large chunked body: 0+3145728 bytes": "x-ingress.max_body",
		failure + "upstream sent too big header while reading response header":      "x-ingress.max_response_headers",
		failure + "upstream timed out (110: timed out) while reading upstream":      "x-ingress.timeouts.read",
		failure + `failed, client: ::1, referrer: "upstream sent too big header"`:   "",
	} {
		l := logFormat{errors: strings.HasPrefix(text, failure)}.read([]byte(text))
		if _, got, _ := strings.Cut(l.text, " limit="); got != want || l.text == "" {
			t.Errorf("%q names %q, want %q", l.text, got, want)
		}
	}
}
